import AdminAPI
import BackupFormat
import Files
import Replication

/// Writes the objects of a backup into a bucket, then reads them back and compares them.
struct BucketRestorer {
    typealias Settings = [(name: [UInt8], value: [UInt8])]

    /// Where a bucket keeps its access keys, among its settings.
    static let accessKeyPrefix = Array("key/".utf8)

    private let bucket: BucketClient
    private let reader: SpaceReader
    private let prefix: [UInt8]
    /// What the check has found. Any other damage is a failure.
    private let losses: BucketStream.Losses

    init(_ name: String, in cluster: ClusterClient, from reader: SpaceReader, of source: RestoreSource) throws {
        let key = try cluster.ask(.files(.environment), for: FilesEnvironment.self)
        self.bucket = try BucketClient(name, key: key, in: cluster)
        self.reader = reader
        self.prefix = source.prefix
        self.losses = source.losses
    }

    static func accessKeys(of name: String, in cluster: ClusterClient) throws -> Settings {
        let key = try cluster.ask(.files(.environment), for: FilesEnvironment.self)
        let reply = try BucketClient(name, key: key, in: cluster).call(.ask(.settings(prefix: Self.accessKeyPrefix)))
        guard case .settings(let settings) = reply else { throw BucketClient.unexpectedReply }
        return settings.map { (name: $0.name, value: $0.value) }
    }

    /// Into an empty bucket.
    ///
    /// - Parameter accessKeys: called last. Nil stands for those of the backup.
    func fill(accessKeys: () throws -> Settings?) throws {
        let stream = try BucketStream(self.reader, under: self.prefix)
        try self.restore(stream.settings.filter { !$0.name.starts(with: Self.accessKeyPrefix) })
        var loader = BucketLoader(self.bucket, lastNumber: stream.lastNumber)
        try self.forEachEntry { try loader.add($0, from: self.reader) }
        try loader.commit()
        try self.forEachEntry { try self.compare($0, hasTime: ==) }
        try self.restore(accessKeys() ?? stream.settings.filter { $0.name.starts(with: Self.accessKeyPrefix) })
    }

    private func restore(_ settings: Settings) throws {
        for (name, value) in settings { try self.bucket.call(.send(.restoring(setting: name, value))) }
    }

    /// Into a live bucket, whose settings and other objects stay.
    ///
    /// - Parameter canSkip: the nodes can skip a key that a client has written meanwhile.
    /// - Returns: the keys that have other contents there, and were not overwritten.
    func merge(overwrites: Bool, canSkip: Bool) throws -> [[UInt8]] {
        var loader = BucketLoader(self.bucket, lastNumber: 0, overwrites: overwrites || !canSkip)
        try loader.abortEarlierUploads()
        var untouched: Set<[UInt8]> = []
        var differing: [[UInt8]] = []
        try self.forEachEntry { entry in
            if entry.object == nil || entry.isDirectory(above: self.prefix), try self.bucket.hasDirectory(entry.key) {
                untouched.insert(entry.key)
                return
            }
            if !overwrites, let isChanged = try self.isChanged(entry) {
                untouched.insert(entry.key)
                if isChanged { differing.append(entry.key) }
                return
            }
            // A live file may have the inode, for example after a rename.
            var unlinked = entry
            unlinked.file?.status?.inode = 0
            try loader.add(unlinked, from: self.reader)
        }
        try loader.commit()
        try self.forEachEntry { entry in
            guard !untouched.contains(entry.key) else { return }
            // Below a directory that was renamed, no object is older than the rename.
            do { try self.compare(entry, hasTime: >=) } catch {
                guard !overwrites, try self.isChanged(entry) == true else { throw error }
                differing.append(entry.key)
            }
        }
        return differing
    }

    /// Nil unless both the backup and the bucket have an object of that key.
    private func isChanged(_ entry: RestoredEntry) throws -> Bool? {
        guard let wanted = entry.object, let live = try self.bucket.object(entry.key, limit: 0)?.file else {
            return nil
        }
        return live.tag != wanted.tag || live.size != wanted.size
    }

    private func forEachEntry(_ body: (RestoredEntry) throws -> Void) throws {
        let lost = Set(self.losses.keys)
        var stream = try BucketStream(self.reader, under: self.prefix)
        let found = try stream.forEach { if !lost.contains($0.key) { try body($0) } }
        if let cause = found.cause, !found.keys.isEmpty || found.endsAfter != self.losses.endsAfter { throw cause }
    }

    private func compare(_ entry: RestoredEntry, hasTime: (_ found: UInt64, _ wanted: UInt64) -> Bool) throws {
        guard try !self.matches(entry, hasTime) else { return }
        throw BackupError("\(listed(keys: [entry.key])) differs from the backup after it was restored")
    }

    private func matches(_ entry: RestoredEntry, _ hasTime: (UInt64, UInt64) -> Bool) throws -> Bool {
        guard let wanted = entry.object else { return try self.bucket.hasDirectory(entry.key) }
        guard let (file, beginning) = try self.bucket.object(entry.key, limit: BucketLoader.smallBytes),
            file.size == wanted.size, file.tag == wanted.tag,
            hasTime(file.modified.nanoseconds, wanted.modified.nanoseconds),
            file.metadata == wanted.metadata, try self.reader.read(beginning.count) == beginning
        else { return false }
        var offset = UInt64(beginning.count)
        while offset < file.size {
            let length = min(file.size - offset, MountRequest.maxReadBytes)
            let request = MountRequest.read(.file(key: entry.key, number: file.number, offset: offset, length: length))
            guard case .pieces(let pieces) = try self.bucket.call(request), case .bytes(let bytes)? = pieces.first,
                !bytes.isEmpty
            else { throw BucketClient.unexpectedReply }
            guard try self.reader.read(bytes.count) == bytes else { return false }
            offset += UInt64(bytes.count)
        }
        return true
    }
}

extension BucketClient {
    /// With those of its first `limit` bytes that the bucket's state holds itself.
    fileprivate func object(_ key: [UInt8], limit: Int) throws -> (file: FileDescription, beginning: [UInt8])? {
        let reply = try self.reply(to: .ask(.object(key: key, .all, limit: UInt32(limit))), [])
        if reply == .refused(.noSuchKey) { return nil }
        guard case .object(let file, _, _, let pieces) = reply else { throw Self.unexpectedReply }
        guard case .bytes(let bytes)? = pieces.first else { return (file, []) }
        return (file, bytes)
    }

    fileprivate func hasDirectory(_ key: [UInt8]) throws -> Bool {
        let reply = try self.reply(to: .ask(.directory(key: key, after: [], limit: 1)), [])
        if reply == .refused(.noSuchKey) { return false }
        guard case .entries = reply else { throw Self.unexpectedReply }
        return true
    }
}
