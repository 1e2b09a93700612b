import Formats
import Replication

/// A file or a directory as a backup has it. Unlike a write, it keeps its time.
///
/// The file's `modified` is the time that S3 shows. If that comes of a rename, its status has the mounts' time in `touched`.
package struct RestoredEntry: Hashable, Sendable {
    /// In one command.
    package static let maxCount = 256

    /// It may exceed S3's limit, because a mount can rename the directories above it.
    package var key: [UInt8]
    /// For a directory that is not an object: nil, or only a status and attributes under the number 0.
    package var file: FileDescription?
    package var contents = ContentSource.bytes([])

    package init(key: [UInt8], file: FileDescription?) {
        self.key = key
        self.file = file
    }

    package var encoded: [UInt8] {
        var out: [UInt8] = []
        out.append(string: self.key)
        out.append(self.file == nil ? 0 : 1)
        if let file { out.append(file) }
        FilesCommand.encode(self.contents, into: &out)
        return out
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.key = try reader.string()
        if try reader.flag() { self.file = try reader.file() }
        self.contents = try FilesCommand.source(&reader)
    }

    package init(encoded bytes: [UInt8]) throws {
        self = try bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            let entry = try RestoredEntry(&reader)
            try reader.end()
            return entry
        }
    }
}

extension FilesMachine {
    func restore(_ entries: [RestoredEntry], lastNumber: UInt64, at time: WallTime) throws(FilesReply.Refusal)
        -> FilesReply
    {
        guard entries.count <= RestoredEntry.maxCount, lastNumber < 1 << 62,
            entries.allSatisfy({ NameTree.names(in: $0.key).allSatisfy { $0.count <= Self.maxKeyLength } }),
            entries.allSatisfy({ $0.file == nil ? $0.key.last == NameTree.slash : !$0.key.isEmpty })
        else { throw .malformed }
        try self.checkExtents(of: entries.map(\.contents))
        // An earlier entry could replace the file that a later one refers to.
        for case .file in entries.map(\.contents) { throw .malformed }
        for case .inode in entries.map(\.contents) { throw .malformed }
        guard entries.allSatisfy({ $0.file?.status?.inode ?? 0 <= lastNumber }) else { throw .malformed }
        // Directories keep the times that the backup has.
        self.inodeTime = WallTime(nanoseconds: 0)
        self.lastNumber = max(self.lastNumber, lastNumber)
        for entry in entries {
            defer {
                if let status = entry.file?.status, let directory = self.names.directory(at: entry.key) {
                    self.setTouched(status.touched, of: directory)
                }
            }
            guard let file = entry.file, file.number != 0 || file.status == nil else {
                _ = self.makeDirectories(above: entry.key + [0])
                self.keepAttributes(in: entry.file?.metadata ?? [], at: entry.key)
                continue
            }
            var record = FileRecord()
            record.modified = file.modified
            if self.sharesFiles, entry.key.last != NameTree.slash, let written = file.status?.touched, written != 0 {
                record.modified = WallTime(nanoseconds: written)
                record.arrived = file.modified
            }
            record.tag = file.tag
            record.metadata = file.metadata
            record.inode.changed = file.status?.changed
            if let status = file.status, status.inode != 0, entry.key.last != NameTree.slash {
                record.inode.number = status.inode
                record.inode.links = status.links
            }
            let number = self.publish(try self.body(of: entry.contents), record, at: entry.key, time: time).number
            if record.inode.links > 1 { self.track(Link(file: number, key: entry.key), of: self.inode(of: number)) }
        }
        return .done
    }
}
