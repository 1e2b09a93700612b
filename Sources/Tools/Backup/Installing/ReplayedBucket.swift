import BackupFormat
package import Files
import Replication

/// Reads a bucket's state machine, which no node drives, as a backup reads a snapshot.
package struct ReplayedBucket {
    private let machine: FilesMachine
    private let readChunk: (Chunk, Range<Int>) throws -> [UInt8]

    package init(_ machine: FilesMachine, readChunk: @escaping (Chunk, Range<Int>) throws -> [UInt8]) {
        self.machine = machine
        self.readChunk = readChunk
    }

    /// No inode has a higher one.
    var lastNumber: UInt64 { self.machine.lastNumber }

    func ask(_ query: FilesQuery) throws -> FilesReply {
        var call = Call()
        _ = query.encoded.withUnsafeBytes { self.machine.read($0, &call) }
        return try FilesReply(call.reply)
    }

    func settings() throws -> BucketRestorer.Settings {
        guard case .settings(let settings) = try self.ask(.settings(prefix: [])) else { throw Self.unreadable }
        // A reply holds no more.
        guard settings.count < 10_000 else { throw BackupError("the bucket has too many keys") }
        // What nodes say of their volumes is no property of the bucket.
        return settings.filter { !$0.name.starts(with: VolumeDeclaration.settingPrefix) }.map { ($0.name, $0.value) }
    }

    func isEmpty() throws -> Bool {
        guard case .entries(let entries, _) = try self.ask(.directory(key: [], after: [], limit: 1)) else {
            throw Self.unreadable
        }
        return entries.isEmpty
    }

    /// The bytes of its objects, and roughly what their names take in a node's memory.
    package func size() throws -> (bytes: Int, names: Int) {
        var size = (bytes: 0, names: 0)
        try self.forEachEntry { entry in
            size.bytes += min(entry.size, .max - size.bytes)
            size.names += RestoreSource.memory(ofName: entry)
        }
        return size
    }

    /// A directory comes before what is in it.
    func forEachEntry(_ body: (RestoredEntry) throws -> Void) throws {
        var pending: [(directory: [UInt8], after: [UInt8])] = [([], [])]
        while let (directory, after) = pending.popLast() {
            let query = FilesQuery.savedDirectory(key: directory, after: after, limit: UInt32(RestoredEntry.maxCount))
            guard case .entries(let entries, let isTruncated) = try self.ask(query) else { throw Self.unreadable }
            if isTruncated, let last = entries.last { pending.append((directory, last.name)) }
            for entry in entries {
                let key = directory + entry.name
                try body(RestoredEntry(key: key, file: entry.file))
                if key.last == UInt8(ascii: "/") { pending.append((key, [])) }
            }
        }
    }

    /// Returns a function that gives the entry's next bytes, exactly as many as it is asked for.
    func contents(of entry: RestoredEntry) -> (Int) throws -> [UInt8] {
        var offset: UInt64 = 0
        return { count in
            var bytes: [UInt8] = []
            while bytes.count < count {
                let part = try self.read(entry, at: offset, atMost: count - bytes.count)
                offset += UInt64(part.count)
                bytes += part
            }
            return bytes
        }
    }

    /// Returns at least one byte.
    private func read(_ entry: RestoredEntry, at offset: UInt64, atMost count: Int) throws -> [UInt8] {
        let length = min(UInt64(count), MountRequest.maxReadBytes)
        let source = ContentSource.file(key: entry.key, number: entry.file?.number ?? 0, offset: offset, length: length)
        guard case .pieces(let pieces) = try self.ask(.contents(source, limit: UInt32(length))) else {
            throw Self.unreadable
        }
        let bytes = try pieces.flatMap(self.read)
        guard !bytes.isEmpty else { throw Self.unreadable }
        return bytes
    }

    private func read(_ piece: ContentPiece) throws -> [UInt8] {
        switch piece {
        case .bytes(let bytes): bytes
        case .packed(let piece): try self.readChunk(piece.chunk, piece.range)
        case .chunk(let chunk, let start, let length): try self.readChunk(chunk, Int(start)..<Int(start) + Int(length))
        }
    }

    private static let unreadable = BackupError("the replayed bucket cannot be read")
}
