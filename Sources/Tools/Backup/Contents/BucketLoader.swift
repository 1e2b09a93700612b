import BackupFormat
import Files
import Platform
import Synchronization

/// Restores files in batches. Large contents go ahead as the parts of an upload, several at once, and one command names them all.
struct BucketLoader {
    /// Such contents stay in the log, as they do when a client writes them.
    static let smallBytes = (64 << 10) - 1
    private static let partBytes = 4 << 20
    private static let parallelParts = 4
    private static let uploadKey = Array("kintsugi-restore".utf8)

    private let bucket: BucketClient
    private let lastNumber: UInt64
    private let overwrites: Bool
    private var entries: [RestoredEntry] = []
    private var commandBytes = 0
    private var upload: UInt64?
    private var partCount = 0
    private var unsent: [(request: MountRequest, bytes: [UInt8])] = []

    init(_ bucket: BucketClient, lastNumber: UInt64, overwrites: Bool = true) {
        self.bucket = bucket
        self.lastNumber = lastNumber
        self.overwrites = overwrites
    }

    /// Those of restores that were killed. If such a restore still runs, it fails.
    func abortEarlierUploads() throws {
        let query = FilesQuery.uploads(prefix: Self.uploadKey, afterKey: [], afterUpload: 0, limit: 100)
        guard case .uploads(let uploads, _) = try self.bucket.call(.ask(query)) else {
            throw BucketClient.unexpectedReply
        }
        for upload in uploads where upload.key == Self.uploadKey {
            try self.bucket.call(.send(.abortUpload(upload.number, key: upload.key)))
        }
    }

    mutating func add(_ entry: RestoredEntry, from reader: SpaceReader) throws {
        try self.add(entry, read: reader.read)
    }

    /// - Parameter read: returns exactly so many of its next bytes.
    mutating func add(_ entry: RestoredEntry, read: (Int) throws -> [UInt8]) throws {
        var entry = entry
        let (size, maxParts) = (Int(clamping: entry.file?.size ?? 0), Int(FilesMachine.maxPartNumber))
        let partBytes = max(Self.partBytes, size / maxParts + 1)
        if size <= Self.smallBytes { entry.contents = .bytes(try read(size)) }
        let length = entry.encoded.count
        if self.entries.count == RestoredEntry.maxCount || self.commandBytes + length > MountRequest.maxBytes / 2
            || self.partCount + size / partBytes >= maxParts
        {
            try self.commit()
        }
        let isSparse = entry.file?.status?.holeBytes ?? 0 > 0
        if size > Self.smallBytes {
            entry.contents = try self.store(size, inPartsOf: partBytes, isSparse: isSparse, read: read)
        }
        self.entries.append(entry)
        self.commandBytes += length
    }

    private mutating func store(
        _ size: Int, inPartsOf partBytes: Int, isSparse: Bool, read: (Int) throws -> [UInt8]
    ) throws -> ContentSource {
        if self.upload == nil,
            case .begun(let upload) = try self.bucket.call(.send(.beginUpload(key: Self.uploadKey, metadata: [])))
        {
            self.upload = upload
        }
        guard let upload else { throw BucketClient.unexpectedReply }
        let first = UInt16(self.partCount + 1)
        for offset in stride(from: 0, to: size, by: partBytes) {
            self.partCount += 1
            let part = ContentDestination.part(upload: upload, key: Self.uploadKey, number: UInt16(self.partCount))
            let bytes = try read(min(partBytes, size - offset))
            if isSparse, bytes.allSatisfy({ $0 == 0 }) {
                self.unsent.append((.send(.write(.zeros(UInt64(bytes.count)), to: part, .none, metadata: [])), []))
            } else {
                self.unsent.append((.store(to: part, .none, metadata: []), bytes))
            }
            if self.unsent.count == Self.parallelParts { try self.sendParts() }
        }
        return .parts(
            upload: upload, key: Self.uploadKey, first...UInt16(self.partCount), offset: 0, length: UInt64(size))
    }

    private mutating func sendParts() throws {
        let (bucket, parts) = (self.bucket, self.unsent)
        let failure = Mutex<(any Error)?>(nil)
        self.unsent = []
        let threads = parts.map { part in
            let thread = JoinableThread()
            thread.start(name: "restore") {
                do { try bucket.call(part.request, part.bytes) } catch { failure.withLock { $0 = error } }
            }
            return thread
        }
        for thread in threads { thread.join() }
        if let error = failure.withLock({ $0 }) { throw error }
    }

    mutating func commit() throws {
        try self.sendParts()
        try self.bucket.call(.send(.restore(self.entries, lastNumber: self.lastNumber, overwrites: self.overwrites)))
        if let upload = self.upload.take() { try self.bucket.call(.send(.abortUpload(upload, key: Self.uploadKey))) }
        self.entries = []
        self.commandBytes = 0
        self.partCount = 0
    }
}
