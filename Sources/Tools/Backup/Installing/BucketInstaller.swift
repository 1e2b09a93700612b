import AdminAPI
import BackupFormat
import Files
import Replication

/// Gives an empty bucket the objects of a replayed one. It sends hundreds of small ones in each command, and compares the
/// listings afterwards, so no object costs a request of its own.
struct BucketInstaller {
    private let source: ReplayedBucket
    private let bucket: BucketClient

    init(_ source: ReplayedBucket, into name: String, in cluster: ClusterClient) throws {
        let key = try cluster.ask(.files(.environment), for: FilesEnvironment.self)
        self.source = source
        self.bucket = try BucketClient(name, key: key, in: cluster)
    }

    /// - Parameter accessKeys: called last. Nil stands for those of the replayed bucket.
    func install(progress: (Int) throws -> Void, accessKeys: () throws -> BucketRestorer.Settings?) throws {
        let settings = try self.source.settings()
        let keyPrefix = BucketRestorer.accessKeyPrefix
        try self.restore(settings.filter { !$0.name.starts(with: keyPrefix) })
        var loader = BucketLoader(self.bucket, lastNumber: self.source.lastNumber)
        try self.source.forEachEntry { entry in
            let contents = self.source.contents(of: entry)
            try loader.add(entry) { count in
                try progress(count)
                return try contents(count)
            }
        }
        try loader.commit()
        try self.compareListings()
        try self.restore(accessKeys() ?? settings.filter { $0.name.starts(with: keyPrefix) })
    }

    private func restore(_ settings: BucketRestorer.Settings) throws {
        for (name, value) in settings { try self.bucket.call(.send(.restoring(setting: name, value))) }
    }

    private func compareListings() throws {
        var wanted = ObjectListing(ask: self.source.ask)
        var found = ObjectListing { [bucket] in try bucket.call(.ask($0)) }
        while true {
            let (original, copy) = (try wanted.next(), try found.next())
            guard let key = (original ?? copy)?.key else { return }
            guard original == copy else {
                throw BackupError("\(listed(keys: [key])) differs from the archive after it was restored")
            }
        }
    }
}

/// All objects of a bucket, in the order of their keys.
private struct ObjectListing {
    struct Object: Equatable {
        let key: [UInt8]
        /// Without what belongs to one bucket alone.
        let file: FileDescription
    }

    private let ask: (FilesQuery) throws -> FilesReply
    private var items: ArraySlice<FilesReply.Page.Item> = []
    /// Nil after the last page.
    private var after: [UInt8]? = []

    init(ask: @escaping (FilesQuery) throws -> FilesReply) { self.ask = ask }

    mutating func next() throws -> Object? {
        while self.items.isEmpty, let after {
            guard case .page(let page) = try self.ask(.list(FilesQuery.Listing(after: after))) else {
                throw BucketClient.unexpectedReply
            }
            self.items = page.items[...]
            self.after = page.next
        }
        guard case .object(let key, let file)? = self.items.popFirst() else { return nil }
        let common = FileDescription(number: 0, size: file.size, modified: file.modified, tag: file.tag)
        return Object(key: key, file: common)
    }
}
