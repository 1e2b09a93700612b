import CFuse
import Files
import Glibc

/// What a file system says of a file beside its contents. Kept among the object's metadata under the names that rclone and s3fs
/// use too, so each shows what another has written.
package struct Attributes: Hashable, Sendable {
    /// With the kind of file.
    package var mode: UInt32
    package var user: UInt32
    package var group: UInt32
    /// Since 1970; not before it.
    package var modified: UInt64
    /// Nil: as `modified`. Reading does not change it.
    var accessed: UInt64?
    var changed: UInt64?
    var device: UInt32 = 0

    enum Field: CaseIterable { case mode, user, group, modified, accessed, device }

    static let kind: UInt32 = 0o170000
    static let directory: UInt32 = 0o040000
    static let file: UInt32 = 0o100000
    static let link: UInt32 = 0o120000

    package init(mode: UInt32, user: UInt32, group: UInt32, modified: UInt64) {
        self.mode = mode
        self.user = user
        self.group = group
        self.modified = modified
    }

    private static let prefix = "x-amz-meta-"
    private static let accessTime = MetadataLine.mountPrefix + "atime"
    private static let deviceNumber = MetadataLine.mountPrefix + "rdev"
    private static let names = ["mode", "uid", "gid", "mtime"]
    private static let billion: UInt64 = 1_000_000_000

    /// - Parameter standard: for what the metadata does not say; its kind stays.
    init(_ metadata: [UInt8], standard: Attributes) {
        self = standard
        for line in Self.lines(metadata) {
            guard let colon = line.firstIndex(of: UInt8(ascii: ":")) else {
                continue
            }
            let value = String(decoding: line[(colon + 1)...], as: UTF8.self)
            switch String(decoding: line[..<colon], as: UTF8.self) {
            case "x-amz-meta-mode":
                guard let mode = Self.mode(value, isDirectory: standard.mode & Self.kind == Self.directory) else {
                    continue
                }
                let isOther = mode & Self.kind != 0 && standard.mode & Self.kind != Self.directory
                self.mode = mode & 0o7777 | (isOther ? mode & Self.kind : standard.mode & Self.kind)
            case "x-amz-meta-uid": self.user = UInt32(value) ?? self.user
            case "x-amz-meta-gid": self.group = UInt32(value) ?? self.group
            case Self.accessTime: self.accessed = Self.time(value)
            case Self.deviceNumber: self.device = UInt32(value) ?? 0
            case MetadataLine.modificationTime: self.modified = Self.time(value) ?? self.modified
            default: continue
            }
        }
    }

    private static func lines(_ metadata: [UInt8]) -> [ArraySlice<UInt8>] {
        metadata.split(separator: UInt8(ascii: "\n"))
    }

    /// s3fs writes decimal. rclone writes octal without a leading zero, which gives more than any decimal mode of the kind.
    private static func mode(_ text: String, isDirectory: Bool) -> UInt32? {
        guard let decimal = UInt32(text) else { return nil }
        let isOctal = text.first == "0" || decimal >= (isDirectory ? 40_000 : 100_000)
        return isOctal ? UInt32(text, radix: 8) : decimal
    }

    /// Seconds, with or without a fraction.
    private static func time(_ text: String) -> UInt64? {
        let parts = text.split(separator: ".", maxSplits: 1)
        guard let first = parts.first, let seconds = UInt64(first), seconds < 1 << 33 else { return nil }
        guard parts.count == 2 else { return seconds * Self.billion }
        let digits = parts[1].prefix(9)
        guard let fraction = UInt64(digits) else { return nil }
        return seconds * Self.billion + fraction * (0..<(9 - digits.count)).reduce(1) { power, _ in power * 10 }
    }

    func lines(of fields: Set<Field>) -> [MetadataLine] {
        func text(_ time: UInt64) -> String {
            "\(time / Self.billion).\(String(time % Self.billion + Self.billion).dropFirst())"
        }
        return Field.allCases.filter(fields.contains).map { field in
            switch field {
            // The one form that both rclone and s3fs read.
            case .mode: MetadataLine(Self.prefix + "mode", "0" + String(self.mode, radix: 8))
            case .user: MetadataLine(Self.prefix + "uid", "\(self.user)")
            case .group: MetadataLine(Self.prefix + "gid", "\(self.group)")
            case .modified: MetadataLine(MetadataLine.modificationTime, text(self.modified))
            case .accessed: MetadataLine(Self.accessTime, self.accessed.map(text))
            case .device: MetadataLine(Self.deviceNumber, self.device == 0 ? nil : "\(self.device)")
            }
        }
    }

    /// The same metadata with these attributes.
    ///
    /// - Parameter newPieces: how many new contents have; what was said of the old ones goes. Nil where they are the same.
    func written(into metadata: [UInt8], newPieces: Int?) -> [UInt8] {
        var out: [UInt8] = []
        for line in Self.lines(metadata) {
            let isOwn = Self.names.contains { line.starts(with: "\(Self.prefix)\($0):".utf8) }
            // This copy of the metadata may be stale, and must not bring back an ACL that was withdrawn since.
            if line.starts(with: "x-upload-acl:".utf8) { continue }
            let isOfContents = line.starts(with: "x-amz-checksum-".utf8) || line.starts(with: "x-upload-".utf8)
            if !isOwn, !(isOfContents && newPieces != nil) { out += line + [UInt8(ascii: "\n")] }
        }
        out += self.lines(of: [.mode, .user, .group, .modified]).flatMap(\.encoded)
        // Few need no word, which would be in the memory of each node.
        if let newPieces, newPieces > 16 { out += Array("\(Self.pieces)\(newPieces)\n".utf8) }
        return out
    }

    /// S3's clients do not see it.
    private static let pieces = "x-upload-pieces:"

    /// How many the contents have, at least where mounts have put them together.
    static func pieces(in metadata: [UInt8]) -> Int {
        let line = Self.lines(metadata).first { $0.starts(with: Self.pieces.utf8) }
        return line.flatMap { Int(String(decoding: $0.dropFirst(Self.pieces.utf8.count), as: UTF8.self)) } ?? 1
    }

    /// Those that a write without privileges clears.
    var setIDBits: UInt32 { self.mode & (self.mode & S_IXGRP == 0 ? S_ISUID : S_ISUID | S_ISGID) }

    func allowOpening(_ flags: Int32, by user: UInt32, in groups: [UInt32]) -> Bool {
        let reads = flags & O_ACCMODE != O_WRONLY
        let writes = flags & O_ACCMODE != O_RDONLY || flags & O_TRUNC != 0
        let needed: UInt32 = (reads ? 4 : 0) | (writes ? 2 : 0)
        let shift: UInt32 = user == self.user ? 6 : groups.contains(self.group) ? 3 : 0
        return user == 0 || (self.mode >> shift) & needed == needed
    }

    /// As the kernel has them.
    func attr(number: UInt64, size: UInt64) -> fuse_attr {
        var attr = fuse_attr()
        attr.ino = number
        attr.size = size
        attr.blocks = (size + 511) / 512
        func split(_ time: UInt64) -> (UInt64, UInt32) { (time / Self.billion, UInt32(time % Self.billion)) }
        (attr.mtime, attr.mtimensec) = split(self.modified)
        (attr.atime, attr.atimensec) = split(self.accessed ?? self.modified)
        (attr.ctime, attr.ctimensec) = split(self.changed ?? self.modified)
        attr.rdev = self.device
        attr.mode = self.mode
        attr.nlink = 1
        attr.uid = self.user
        attr.gid = self.group
        attr.blksize = 128 << 10
        return attr
    }
}
