import BackupFormat
import Client
import Files

/// Writes the files and directories of a snapshot. A file whose contents cannot be read is left out, and named.
struct BucketSaver {
    private static let pieceBytes = 1 << 20
    /// The most unreadable objects that a backup leaves out of one bucket. Each costs two failed reads, so with more of
    /// them the backup gives up, and leaves out the whole bucket.
    private static let maxOmitted = 1000
    /// The time for each of the two attempts to read an object, which is then left out. The first time allows for a
    /// failover. Once an object has proved damaged, more damage is likelier than a failover, so the time is shorter.
    private static let patienceSeconds: (first: UInt64, later: UInt64) = (8, 2)

    private let snapshot: BucketClient
    private let writer: SpaceWriter
    private let unchanged: UnchangedFiles?
    private var omitted = 0

    init(_ snapshot: BucketClient, to writer: SpaceWriter) {
        self.snapshot = snapshot
        self.writer = writer
        self.unchanged = UnchangedFiles(for: writer)
    }

    mutating func saveTree() throws {
        let hasInodes = try self.snapshot.hasInodes()
        var pending: [(directory: [UInt8], after: [UInt8])] = [([], [])]
        while let (directory, after) = pending.popLast() {
            let reply = try self.entries(of: directory, after: after, hasInodes: hasInodes)
            guard case .entries(let entries, let isTruncated) = reply else { throw BucketClient.unexpectedReply }
            if isTruncated, let last = entries.last { pending.append((directory, last.name)) }
            var smallFiles = SmallFiles(among: entries, in: directory, of: self.snapshot)
            for entry in entries {
                let key = directory + entry.name
                if try !self.save(entry.file, at: key, &smallFiles) { try self.omit(key) }
                if key.last == UInt8(ascii: "/") { pending.append((key, [])) }
            }
        }
    }

    private func entries(of key: [UInt8], after: [UInt8], hasInodes: Bool) throws -> FilesReply {
        let limit = UInt32(RestoredEntry.maxCount)
        guard hasInodes else { return try self.snapshot.call(.ask(.directory(key: key, after: after, limit: limit))) }
        let reply = try self.snapshot.reply(to: .ask(.savedDirectory(key: key, after: after, limit: limit)), [])
        if case .entries = reply { return reply }
        // While a node does not know that query, S3 and mounts have the same times.
        return try self.snapshot.call(.ask(.inode(.directory(key: key, after: after, limit: limit))))
    }

    private mutating func omit(_ key: [UInt8]) throws {
        self.omitted += 1
        guard self.omitted <= Self.maxOmitted else {
            throw BackupError("more than \(Self.maxOmitted) objects cannot be read: run `kintsugi files check`")
        }
        try self.writer.omit(String(decoding: key, as: UTF8.self))
    }

    /// Returns false, and leaves nothing in the stream, if the file is damaged.
    private func save(_ file: FileDescription?, at key: [UInt8], _ smallFiles: inout SmallFiles) throws -> Bool {
        let entry = RestoredEntry(key: key, file: file)
        let record = entry.encoded
        guard let file, file.size > 0 else {
            try self.writer.write(record: record)
            return true
        }
        guard file.size > BucketLoader.smallBytes else {
            var contents = smallFiles.contents(of: file) ?? []
            guard try !contents.isEmpty || self.read(file, at: key, into: { contents += $0 }) else { return false }
            try self.writer.write(record: record)
            try self.writer.write(contents[...])
            return true
        }
        // A large file has pieces of its own, so it is not stored again after a rename or a change of its neighbors.
        return try self.writer.tentatively {
            try self.writer.write(record: record)
            try self.writer.cut()
            if try self.unchanged?.writeContents(of: entry, to: self.writer) == true { return true }
            let isWhole = try self.read(file, at: key) { try self.writer.write($0[...], inPiecesOf: Self.pieceBytes) }
            try self.writer.cut()
            return isWhole
        }
    }

    private func read(_ file: FileDescription, at key: [UInt8], into take: ([UInt8]) throws -> Void) throws -> Bool {
        var offset: UInt64 = 0
        while offset < file.size {
            let length = min(file.size - offset, MountRequest.maxReadBytes)
            let request = MountRequest.read(.file(key: key, number: file.number, offset: offset, length: length))
            guard let reply = try self.reply(to: request) else { return false }
            guard case .pieces(let pieces) = reply, case .bytes(let bytes)? = pieces.first, !bytes.isEmpty else {
                throw BucketClient.unexpectedReply
            }
            try take(bytes)
            offset += UInt64(bytes.count)
        }
        return true
    }

    /// Nil if the read fails twice, although the bucket answers other requests after each failure.
    private func reply(to read: MountRequest) throws -> FilesReply? {
        let seconds = self.omitted == 0 ? Self.patienceSeconds.first : Self.patienceSeconds.later
        for _ in 0..<2 {
            do { return try Impatience.after(seconds: seconds) { try self.snapshot.call(read) } } catch is ClientError {
                try self.snapshot.call(.ask(.directory(key: [], after: [], limit: 1)))
            }
        }
        return nil
    }
}
