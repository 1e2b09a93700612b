import Formats
import PageStore
import Replication

struct PendingSnapshot {
    var mark: SnapshotMark
    var size: Int
    var pages: StoredPages?
    /// When the last checkpoint entry was reached. That is a later one if it was skipped while this snapshot was written.
    var began: Instant
}

/// Snapshots of a group's state: the one being taken, and the newest that is durable.
struct Checkpointer {
    /// The payload that marks a checkpoint entry as one that a caller outside the core waits for.
    static let awaitedPayload: [UInt8] = [1]

    /// The snapshot that is being serialised or written.
    private(set) var running: SnapshotMark?
    private(set) var isSerialised = false
    /// The running snapshot is at no checkpoint entry, so no other replica has a digest that could confirm it.
    private(set) var isForced = false
    private(set) var blocksInFlight = 0
    /// The snapshots that are durable here but do not count yet, because no majority is known to agree. Oldest first.
    private(set) var pending: [PendingSnapshot] = []
    /// When the wait for a confirmation began: at the checkpoint of the first snapshot since `pending` was last empty.
    ///
    /// After a timeout from here, `StateJudge` lets the newest snapshot count unconfirmed, so that silent replicas
    /// cannot keep the log from being shortened. Neither a newer snapshot nor dropping the oldest moves this time.
    /// Otherwise the timeout would never come under frequent checkpoints.
    private(set) var waitsSince = Instant(nanoseconds: 0)
    /// The newest snapshot that counts. Its file is on the disk, but this is set as soon as the journal's record that
    /// names it is queued. Until that record is on the disk too, a crash can restart from the snapshot at `namedIndex`.
    private(set) var durable: SnapshotMark?
    /// How far `durable` is trusted, and with it the state that was built on it. It starts as confirmed, because before
    /// the first snapshot the state comes from the log alone.
    private(set) var standing = SnapshotStanding.confirmed
    /// The pages that `durable` names, if the state is paged.
    var pages: StoredPages?
    /// Bytes of `running` so far, and of `durable`.
    private(set) var runningSize = 0
    private(set) var durableSize = 0
    /// Bytes of log applied since the last checkpoint entry, roughly as much as they take in memory.
    private(set) var bytesSince = 0
    /// The journal's byte count at the last checkpoint entry.
    var journalBytes = 0
    /// When this node last asked for a checkpoint.
    var askedAt: Instant?
    private(set) var lastAt = Instant(nanoseconds: 0)
    private(set) var lastIndex: LogIndex = 0
    /// The group waits in the node's `CheckpointQueue`.
    var isQueued = false
    /// This node has proposed a checkpoint entry that is not applied yet.
    var isProposed = false
    /// A checkpoint is needed now, for example by a peer that could not read the newest file, or whose journal is long.
    var isWanted = false
    /// Whether a caller outside the core waits for the next checkpoint, and for the running one. Followers learn of the
    /// wait from the entry's `awaitedPayload`.
    var isNextAwaited = false
    var isAwaited = false
    /// A backup is about to pin the state, so a checkpoint that can wait does not begin before then.
    var reservedUntil = Instant(nanoseconds: 0)
    /// The newest snapshot that the journal durably names, or 0. It is behind `durable` while that one's record is on
    /// its way to the disk. Code that discards journal contents must go by this index, or a crash in between would
    /// leave the older snapshot without the entries after it.
    private(set) var namedIndex: LogIndex = 0
    /// Snapshot files before this index are obsolete, except those that peers need.
    private(set) var obsoleteBelow: LogIndex = 0
    private(set) var keptSnapshots: [LogIndex] = []

    // MARK: Following the log

    mutating func open(now: Instant, journalBytes: Int) {
        self.lastAt = now
        self.journalBytes = journalBytes
    }

    /// The journal named this snapshot at startup.
    mutating func recovered(at index: LogIndex) {
        self.namedIndex = index
        self.lastIndex = index
    }

    mutating func loaded(_ snapshot: IncomingSnapshot) {
        self.lastIndex = snapshot.mark.index
        self.bytesSince = 0
        self.durableSize = snapshot.loadedBytes
    }

    mutating func applied(_ entry: Entry) { self.bytesSince += entry.payload.count + 256 }

    mutating func truncated(after index: LogIndex) { self.lastIndex = min(self.lastIndex, index) }

    /// A checkpoint is due at this entry. The next is measured from here, even if this one is skipped.
    mutating func reached(_ entry: Entry, now: Instant, journalBytes: Int) {
        self.isProposed = false
        self.isWanted = false
        self.isNextAwaited = false
        self.isAwaited = entry.kind == .checkpoint && !entry.payload.isEmpty
        self.bytesSince = 0
        self.journalBytes = journalBytes
        self.lastAt = now
        self.lastIndex = entry.index
    }

    // MARK: Writing a snapshot

    mutating func begin(_ mark: SnapshotMark) {
        invariant(self.running == nil, "a second snapshot begins at \(mark.index)")
        self.running = mark
        self.isSerialised = false
        self.isForced = false
        self.runningSize = 0
        self.blocksInFlight = 0
    }

    mutating func force() { self.isForced = true }

    mutating func handed(bytes: Int) {
        self.blocksInFlight += 1
        self.runningSize += bytes
    }

    mutating func blockWritten() {
        // Reports on the last blocks of a failed snapshot can arrive after the next one has reset the count.
        self.blocksInFlight = max(0, self.blocksInFlight - 1)
    }

    mutating func serialised() { self.isSerialised = true }

    /// The running snapshot is durable, has failed or is abandoned.
    mutating func end() {
        self.running = nil
        self.isSerialised = true
    }

    // MARK: Finished snapshots

    mutating func awaitConfirmation(of snapshot: PendingSnapshot) {
        if self.pending.isEmpty { self.waitsSince = snapshot.began }
        self.pending.append(snapshot)
    }

    mutating func dropOldestPending() { self.pending.removeFirst() }

    mutating func dropPending(where matches: (LogIndex) -> Bool) { self.pending.removeAll { matches($0.mark.index) } }

    mutating func adopt(_ snapshot: PendingSnapshot) {
        self.dropPending { $0 <= snapshot.mark.index }
        self.durableSize = snapshot.size
        self.pages = snapshot.pages
    }

    mutating func name(_ mark: SnapshotMark, _ standing: SnapshotStanding) {
        self.durable = mark
        self.standing = standing
    }

    mutating func journalled(_ index: LogIndex) { self.namedIndex = max(self.namedIndex, index) }

    mutating func makeObsolete(below index: LogIndex, keeping wanted: [LogIndex]) {
        self.obsoleteBelow = index
        self.keptSnapshots = []
        for sent in wanted where sent < index && !self.keptSnapshots.contains(sent) {
            self.keptSnapshots.append(sent)
        }
    }
}
