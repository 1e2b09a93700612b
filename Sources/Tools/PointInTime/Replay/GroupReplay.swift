import Archiving
import BackupFormat
import Catalog
import Files
import Formats
import Glibc
import Journal
import NodeCore
import PageStore
import Pages
import PostgresFailover
import RedisServer
import Replication

/// What the replays of one directory's groups share.
struct ReplayRoom {
    private static let pageCacheBytes = 16 << 20

    let founding: Founding
    let snapshots: BlockingSnapshots
    private let pages = PageCache(bytes: ReplayRoom.pageCacheBytes)

    /// - Parameter path: of a node's directory.
    init(_ founding: Founding, in path: String) throws {
        self.founding = founding
        self.snapshots = try BlockingSnapshots(in: path + "/snapshots", key: HashKey(founding.cluster))
    }

    var key: HashKey { HashKey(self.founding.cluster) }

    func emptyMachine(for source: Source) -> any StateMachine {
        switch source.kind {
        case nil: CatalogMachine(hashKey: self.key, strategy: self.founding.strategy, founders: self.founding.founders)
        case .cache: RedisService.machine(of: source.stream.group, slots: source.slots, hashKey: self.key)
        case .database: DatabaseMachine(DatabaseViews(), cache: self.pages)
        case .files: FilesMachine(hashKey: self.key)
        case .postgres: FailoverMachine()
        }
    }
}

/// Replays a group's log into its real state machine, and compares the state with what the replicas have confirmed.
final class GroupReplay: StreamReplay {
    /// Each comparison costs as much as a checkpoint.
    enum Comparison {
        case never, always
        /// One digest covers all that came before, so the last ones suffice.
        case from(WallTime)
    }

    /// A database's changed pages go to the disk when they take this much memory.
    private static let maxChangedBytes = 32 << 20
    /// The replicas confirm a checkpoint only after later entries, and perhaps later checkpoints.
    private static let keptDigests = 8

    private(set) var replay: LogReplay
    private(set) var compared = 0
    var comparison = Comparison.never
    var watch: (any ChangeWatch)?
    private let group: GroupID
    private let part: ReplayPlan.Part
    private let room: ReplayRoom
    private var stored: SnapshotMark
    private var digests: [(position: StreamPosition, digest: Hash128)] = []

    init(_ part: ReplayPlan.Part, from reader: SpaceReader, in room: ReplayRoom) throws {
        let group = part.chain.source.stream.group
        let head = try reader.readChunkList { _ in }
        try room.snapshots.receive(group, head, read: reader.read)
        var replay = LogReplay(room.emptyMachine(for: part.chain.source))
        replay.pause = { usleep(100) }
        replay.skips = part.chain.source.skips
        let loaded = try room.snapshots.load(group, head.mark) { try replay.load($0) }
        try replay.endLoading(at: head.mark, pages: loaded.pages)
        self.replay = replay
        self.group = group
        self.part = part
        self.room = room
        self.stored = head.mark
        self.digests = [(replay.position, loaded.digest)]
    }

    var position: StreamPosition { self.replay.position }
    var time: WallTime { self.mark.time }
    private var mark: SnapshotMark { self.replay.mark ?? self.stored }

    func take(_ stretch: Stretch) throws -> Bool {
        if (stretch.from.index..<max(stretch.from.index, stretch.to.index)).contains(self.position.index) {
            for entry in try stretch.entries(key: self.room.key) where self.replay.isNext(entry) {
                guard self.part.includes(entry.index, at: entry.time) else {
                    try self.compare(with: stretch.confirmed)
                    return false
                }
                try self.apply(entry)
            }
        }
        try self.compare(with: stretch.confirmed)
        return true
    }

    private func apply(_ entry: Entry) throws {
        let watch = self.watch
        watch?.begin(entry)
        try self.replay.apply(entry) { watch?.applied($0) }
        if entry.kind == .checkpoint, self.compares(at: entry.time) {
            self.digests = self.digests.suffix(Self.keptDigests) + [(self.position, try self.digest())]
        } else if (self.replay.machine as? any PagedState)?.grownBytes ?? 0 > Self.maxChangedBytes {
            try self.writeSnapshot()
        }
    }

    private func compares(at time: WallTime) -> Bool {
        switch self.comparison {
        case .never: false
        case .always: true
        case .from(let start): time >= start
        }
    }

    private func compare(with confirmed: ConfirmedState?) throws {
        guard let confirmed, confirmed.form == StateDigest.form,
            let at = self.digests.firstIndex(where: { $0.position == confirmed.position })
        else { return }
        guard self.digests.remove(at: at).digest == confirmed.digest else {
            throw BackupError(
                "at entry \(confirmed.position.index), the state differs from the one that the replicas had")
        }
        self.compared += 1
    }

    /// Only the names of stored pages are digested, so a database has to be written for it.
    private func digest() throws -> Hash128 {
        if self.replay.machine is any PagedState { return try self.writeSnapshot() }
        var digest = SnapshotDigest(key: self.room.key)
        self.replay.serialize(as: self.group) { if case .block(_, let bytes) = $0 { digest.add(bytes) } }
        return digest.value
    }

    @discardableResult
    private func writeSnapshot() throws -> Hash128 {
        let written = try self.room.snapshots.write(self.group, self.mark) {
            try self.replay.serialize(as: self.group, $0)
        }
        if let pages = written.pages { (self.replay.machine as? any PagedState)?.rest(on: pages) }
        self.stored = self.mark
        self.room.snapshots.remove(self.group, below: self.stored.index)
        return written.digest
    }

    /// Returns whether it is of a bucket that had an enabled rule.
    func disableLifecycle() throws -> Bool {
        guard try (self.replay.machine as? FilesMachine)?.disableLifecycle() == true else { return false }
        try self.writeSnapshot()
        return true
    }

    /// Opens a bucket that was being deleted, and removes the objects that are not under the prefix.
    ///
    /// - Returns: the chunks that the others need, or nil for all that the bucket names.
    func prepareBucket(keeping prefix: [UInt8]) throws -> Set<ChunkName>? {
        guard let bucket = self.replay.machine as? FilesMachine else { return nil }
        let wasClosed = bucket.reopen()
        let chunks = prefix.isEmpty ? nil : bucket.keepOnly(under: prefix)
        if wasClosed || chunks != nil { try self.writeSnapshot() }
        return chunks
    }

    /// Leaves the state on the disk, as a snapshot without a log.
    func finish() throws -> RecoveredGroup {
        if self.stored != self.mark { try self.writeSnapshot() }
        var group = RecoveredGroup(group: self.group)
        group.snapshot = self.stored
        return group
    }
}
