/// Changes to a file, applied in the log to whatever it holds by then: first the truncation, then the writes, then the growth.
package struct FilePatch: Hashable, Sendable {
    package struct Write: Hashable, Sendable {
        /// Nil: the end of the file.
        package var offset: UInt64?
        /// In `data` followed by `sources`. No two writes use the same bytes.
        package var from: UInt64
        package var length: UInt64

        package init(at offset: UInt64?, from: UInt64, length: UInt64) {
            self.offset = offset
            self.from = from
            self.length = length
        }
    }

    package var address: InodeAddress
    /// Nil if the contents stay the same, as in a compaction.
    package var tag: EntityTag?
    /// The patch is refused unless the file still has this number.
    package var base: UInt64?
    package var truncation: UInt64?
    /// The bytes that came with the request.
    package var data = ContentSource.bytes([])
    package var sources: [ContentSource] = []
    package var writes: [Write] = []
    package var minimumSize: UInt64 = 0
    package var lines: [MetadataLine] = []
    /// The new ctime, by the mount's clock: programs have seen it before the commit.
    package var changed: UInt64?

    package static let maxFileBytes: UInt64 = 1 << 43
    package static let maxWrites = 4096
    static let maxLines = 16
    static let maxMetadataBytes = 64 << 10
    /// Files are compacted in aligned windows of this size, once one has more than `maxWindowExtents`.
    package static let windowBytes: UInt64 = 64 << 10
    static let maxWindowExtents = 32

    package init(_ address: InodeAddress) { self.address = address }

    var changesExtents: Bool {
        self.tag != nil || self.truncation != nil || !self.writes.isEmpty || self.minimumSize > 0
    }

    /// Whether the writes lie within what was supplied, and keep a file of `size` bytes within the limit.
    func fits(supplied: UInt64, size: UInt64) -> Bool {
        var used: UInt64 = 0
        for write in self.writes.sorted(by: { $0.from < $1.from }) {
            guard write.from >= used, write.from < supplied, (1...supplied - write.from).contains(write.length) else {
                return false
            }
            used = write.from + write.length
        }
        var size = min(size, self.truncation ?? .max)
        for write in self.writes {
            let start = write.offset ?? size
            guard start <= Self.maxFileBytes, write.length <= Self.maxFileBytes - start else { return false }
            size = max(size, start + write.length)
        }
        return self.minimumSize <= Self.maxFileBytes
    }

    /// New contents end the validity of checksums and of the sizes of parts.
    func metadata(after old: [UInt8]) -> [UInt8] {
        var stale = self.lines.map { $0.name + [MetadataLine.colon] }
        if self.tag != nil { stale += [Array("x-amz-checksum-".utf8), Array("x-upload-".utf8)] }
        var new: [UInt8] = []
        for line in old.split(separator: MetadataLine.end) where !stale.contains(where: { line.starts(with: $0) }) {
            new += line
            new.append(MetadataLine.end)
        }
        return new + self.lines.flatMap(\.encoded)
    }
}

/// Sets or removes one line `name:value` of an object's metadata, so that changes to different attributes merge.
package struct MetadataLine: Hashable, Sendable {
    package var name: [UInt8]
    package var value: [UInt8]?

    /// Of lines that only mounts see.
    package static let mountPrefix = "x-mount-"
    package static let modificationTime = "x-amz-meta-mtime"
    /// Removes the checksums that rclone and s3cmd keep among the user's metadata.
    static let withoutClientChecksums = ["md5chksum", "s3cmd-attrs"].map { MetadataLine("x-amz-meta-" + $0, nil) }
    static let colon = UInt8(ascii: ":")
    static let end = UInt8(ascii: "\n")

    package var encoded: [UInt8] {
        guard let value else { return [] }
        return Array([self.name, [Self.colon], value, [Self.end]].joined())
    }

    var isValid: Bool {
        !self.name.isEmpty && !self.name.contains(Self.colon) && !self.name.contains(Self.end)
            && self.value?.contains(Self.end) != true
    }
}

extension MetadataLine {
    package init(_ name: String, _ value: String?) {
        self.init(name: Array(name.utf8), value: value.map { Array($0.utf8) })
    }
}
