package import AdminAPI
package import BackupFormat
import Cache
import Catalog
import Files
import Replication

/// One space of a backup, and what it is to become.
package struct RestoreSource {
    /// Roughly, in bytes, beside its key and metadata.
    private static let memoryPerName = 256

    package let space: Manifest.Space
    /// Set if the space is installed from a replay. It then has no stream.
    package var replayed: ReplayedSpace?
    /// Under the name that it is restored to.
    package private(set) var definition: SpaceDefinition
    /// Of the objects that are wanted from a bucket.
    let prefix: [UInt8]
    /// It lacks objects, and the operator has not asked for this very backup.
    private let needsID: Bool

    // What `check` has found.
    private(set) var losses = BucketStream.Losses()
    private(set) var warning: String?
    private var evicts = false
    private var namesBytes = 0

    /// - Parameters:
    ///   - name: nil for its own.
    ///   - isChosen: the backup was named with `--id`.
    package init(_ space: Manifest.Space, as name: String?, prefix: String?, isChosen: Bool) throws(BackupError) {
        self.space = space
        self.definition = space.definition
        self.prefix = Array((prefix ?? "").utf8)
        self.needsID = !space.isWhole && !isChosen
        let isBucket = space.definition.kind == .files
        guard prefix == nil || isBucket else {
            throw BackupError("--prefix is for buckets, and '\(space.definition.name)' is none")
        }
        guard let name, name != space.definition.name else { return }
        guard name != RestorePlan.defaultSpace, SpaceTable.isName(name, of: isBucket ? .files : .cache) else {
            let rule = isBucket ? "3 to 63 of a-z 0-9 . -" : "1 to 63 of a-z 0-9 . _ -"
            throw BackupError("--as takes \(rule), and not 'default'")
        }
        self.definition.name = name
        self.definition.settings.number = nil
        self.definition.isProtected = nil
    }

    var name: String { self.definition.name }
    var isRenamed: Bool { self.name != self.space.definition.name }

    var need: RestoreRoom.Need {
        RestoreRoom.Need(
            of: self.definition, streamBytes: self.space.bytes, evicts: self.evicts, names: self.namesBytes)
    }

    /// Names the objects that damaged pieces have cost.
    var gap: String? {
        guard let cause = self.losses.cause else { return nil }
        var lost = self.losses.keys.isEmpty ? [] : [listed(keys: self.losses.keys)]
        if let key = self.losses.endsAfter { lost.append("all that the backup has after \(listed(keys: [key]))") }
        return "\(cause), which costs '\(self.name)' \(lost.joined(separator: " and "))"
    }

    /// Why it may not replace a live space.
    var objection: String? {
        if let gap { return "\(gap). Restore the other objects with --as or --prefix" }
        guard self.needsID else { return nil }
        return "no backup has a whole copy of '\(self.name)': to replace the live space with a part, pass --id"
    }

    /// Reads every byte that will be restored. Only a bucket outlasts damage.
    mutating func check(_ reader: SpaceReader) throws {
        switch self.definition.kind {
        case .files: return try self.checkBucket(reader)
        case .postgres:
            let archive = try PostgresArchive { try reader.next()?[...] }
            // Earlier releases did not record it, and the space may have been upgraded just before its dump.
            self.definition.settings.postgresVersion = archive?.version ?? self.definition.settings.postgresVersion
            if archive == nil { self.warning = "\(self.name) is not compared: pg_dump's format is unknown" }
        case .cache: try self.checkCache(reader)
        default: break
        }
        while try reader.next() != nil {}
    }

    /// The replay has read and checked its bytes.
    mutating func checkReplay() throws {
        switch self.replayed?.contents {
        case .bucket(let bucket): self.namesBytes = try bucket.size().names
        case .cache(let shards) where self.isRenamed && self.space.definition.name == RestorePlan.defaultSpace:
            let other = shards.flatMap(\.databaseSizes).first { $0.database > 0 && $0.keys > 0 }
            if let other { throw Self.refusal(ofDatabase: other.database) }
        case .cache, .database, .postgres, nil: break
        }
    }

    static func memory(ofName entry: RestoredEntry) -> Int {
        Self.memoryPerName + entry.key.count + (entry.file?.metadata.count ?? 0)
    }

    private static func refusal(ofDatabase database: Int) -> BackupError {
        BackupError("it has keys in database \(database), and only 'default' has several databases")
    }

    private mutating func checkBucket(_ reader: SpaceReader) throws {
        var stream = try BucketStream(reader, under: self.prefix)
        var namesBytes = 0
        var hasMatch = self.prefix.isEmpty
        self.losses = try stream.forEach { entry in
            if entry.key.starts(with: self.prefix) { hasMatch = true }
            namesBytes += Self.memory(ofName: entry)
            for offset in stride(from: 0, to: entry.size, by: BucketLoader.smallBytes) {
                _ = try reader.read(min(BucketLoader.smallBytes, entry.size - offset))
            }
        }
        self.namesBytes = namesBytes
        guard hasMatch || self.losses.cause != nil else {
            throw BackupError("the backup has no object whose key begins with \(listed(keys: [self.prefix]))")
        }
    }

    private mutating func checkCache(_ reader: SpaceReader) throws {
        let json = String(decoding: try reader.record(), as: UTF8.self)
        let policy = AdminJSON.decode([String: String].self, from: json)?[CacheSetting.policy.rawValue]
        self.evicts = policy.flatMap(EvictionPolicy.init)?.evictsKeys(withExpiry: true) == true
        guard self.isRenamed, self.space.definition.name == RestorePlan.defaultSpace else { return }
        try RedisFile.forEach(reading: reader.next) { part in
            guard case .value(let value) = part, value.database > 0 else { return }
            throw Self.refusal(ofDatabase: value.database)
        }
    }
}
