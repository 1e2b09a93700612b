import Glibc
package import Replication

/// The cache's state: keys and values, what decides their expiry, and what WATCH is checked against. Every replica
/// applies the same commands at the same indexes and times, and has the same state.
///
/// Not Sendable: one owner, the core loop. A command takes O(1) expected and no allocation in steady state, unless it
/// says otherwise. Fields that every write touches, and that no closure changes while they are borrowed, have no checks of
/// exclusive access.
package final class CacheMachine {
    let slabs = Slabs()
    /// Of values of many elements.
    let nodes: TreeNodes
    var shards: [Shard]
    let keySeed: HashKey
    let digestKey: HashKey
    /// Of each database.
    let shardCount: Int
    let shardMask: UInt64
    /// Those that it serves as a part of a sharded cache.
    let slots: Range<Int>?
    var databases = Databases()
    /// Clients can select only its first database. Set before the first command.
    package var hasOneDatabase = false
    /// What the command under way is on, and where its shards begin.
    var database = 0
    var firstShard = 0
    /// The state's time: that of the last applied entry. With `clock`, it alone decides expiry.
    package var time = WallTime(nanoseconds: 0) {
        didSet {
            invariant(self.time >= oldValue, "time goes back from \(oldValue) to \(self.time)")
            self.nowMilliseconds = self.steadyTime(at: self.time)
        }
    }
    @exclusivity(unchecked) package internal(set) var clock = CorrectedClock()
    /// An entry of version 10 has been applied, so the state includes `clock`.
    @exclusivity(unchecked) package internal(set) var takesCorrections = false
    /// `time` as a steady time (`Timescale`), which a correction does not change.
    @exclusivity(unchecked) private(set) var nowMilliseconds: UInt64 = 0
    package internal(set) var appliedIndex: LogIndex = 0
    package internal(set) var countWithExpiry = 0
    /// Bytes of all records, expired ones included until they are swept: the same on every replica.
    @exclusivity(unchecked) package internal(set) var contentBytes = 0
    /// The part of them in records with an expiry.
    var expiringBytes = 0
    /// The weight of all records' trees, which is the same on every replica too.
    @exclusivity(unchecked) var elementBytes = 0
    /// No command may grow `countedBytes` beyond this. It comes with the entry that is applied.
    package var contentLimit = Int.max
    /// Nil until `digest` is first asked for, which no node does.
    var runningDigest: Hash128?
    var expiries: ExpiryIndex
    /// Of the command under way: its arguments, without the name.
    var arguments: [UnsafeRawBufferPointer] = []
    /// Of the user whose script was loaded last; nil if nothing restricts it.
    var callerRules: CommandRules?
    /// Of the read under way: this node's clock, and whether a key was alive by the state's time and not by it.
    var readClock = WallTime(nanoseconds: 0)
    var needsTime = false
    var isReading = false
    /// The random number of the command under way. A write has the same one on every replica.
    var randomBits: UInt64 = 0
    /// The read under way is a script's trial.
    var isTrying = false
    /// The command under way is of an entry before version 5, and does what it did then: scripts may change their tables, and a
    /// few corners of sorted sets and streams differ from Redis's.
    var isBeforeVersion5 = false
    /// Such entries compute with the processor's own `long double` and mathematical functions.
    var isBeforeVersion7 = false
    /// Such entries know the commands of Redis 7.0 alone.
    var isBeforeVersion8 = false
    /// Such entries charge a script by the size of its data, keep only the first scripts that they see, and have the
    /// streams of Redis 7.0.
    var isBeforeVersion9 = false
    /// Such entries keep what a transaction or script wrote before it met a limit, and do not count the elements of values.
    /// They know no waiting lines.
    @exclusivity(unchecked) var isBeforeVersion10 = false
    /// The read under way does not count as a use of its keys.
    var isNoTouch = false
    /// For this node's clients: see `Notice`. Only where somebody takes them.
    package var notices: [Notice] = [] {
        didSet { if self.notices.isEmpty { self.keyNoticeBytes = 0 } }
    }
    /// Of the notices that name a key.
    var keyNoticeBytes = 0
    package var notifies = false
    /// Of the node that has this replica.
    package var statistics: CommandStatistics?
    /// Keys for whose elements this node's clients wait.
    package var awaited: Set<DatabaseKey> = [] { didSet { self.hasAwaitedChanged = true } }
    var hasAwaitedChanged = false
    /// The same of nodes that keep no copy: at how many of them.
    var awaitedElsewhere: [DatabaseKey: Int] = [:]
    var tracking = TrackedChanges()
    /// Those that clients of any node listen to: made from the state.
    var patterns: Set<[UInt8]> = []
    /// Which changes of keys are published, and those of the command under way. See `KeyspaceEvents`.
    var events = KeyspaceEvents()
    var changes: [KeyChange] = []
    var streamNodeEntries = CacheMachine.defaultStreamNodeEntries
    var eviction = EvictionSettings()
    /// The settings as `summary` last encoded or decoded them.
    var settingsSummary: [UInt8]?
    /// A command of version 7 has been applied, so the state includes `evictedKeys` and `tombstones`.
    var hasVersion7State = false
    package internal(set) var evictedKeys: UInt64 = 0
    /// By shard.
    var tombstones: [Tombstones]
    var access = AccessTracking()
    var compaction: Compaction?
    /// Made from the state.
    var installation: Installation?
    /// Of its pieces that wait. They do not count against the quota, which is for the clients' keys.
    @exclusivity(unchecked) var heldBytes = 0
    /// Libraries of functions, as they were loaded: made from the state.
    var libraries: [FunctionLibrary] = []
    /// Of a shard: see `ShardState`. Made from the state.
    package internal(set) var definitionsVersion: UInt64 = 0
    /// The change of the definitions that is under way may have been made before.
    var isRepeatable = false
    /// Hashes with fields that expire. Of a state that stands in for another node's, 1 if that has any.
    var expiringHashes = 0
    /// Bytes of the shards' tables.
    var tableBytes = 0
    var checkpoint: CheckpointState?
    var restoring: RestoreState?
    /// Work (`Work`) until a long command pauses; what others do counts too. The owner sets it.
    @exclusivity(unchecked) package var budget = Int.max
    /// A command has paused: the same one is to be given again, and nothing else.
    package internal(set) var isPaused = false
    var long = LongCommand()
    @exclusivity(unchecked) var attempt = Attempt()
    /// Until the call that has run the attempt is told.
    @exclusivity(unchecked) var hasUndoneAttempt = false
    @exclusivity(unchecked) var undo = UndoLog()
    /// Only tests change them, because all replicas must have the same.
    @exclusivity(unchecked) package var limits = AttemptLimits()
    var drafts = Drafts()
    var announcer = Announcer()
    var isAnnounced = false
    let scratch = Scratch()

    /// - Parameters:
    ///   - shardCount: a power of two. Belongs to the space: SCAN's cursors and the order of a checkpoint depend on it.
    ///   - hashKey: of the cluster; seeds the keys' hashes and the digest.
    package init(shardCount: Int, hashKey: HashKey, slots: Range<Int>? = nil) {
        self.slots = slots
        invariant(shardCount > 0 && shardCount & (shardCount - 1) == 0, "\(shardCount) shards")
        self.shards = Array(repeating: Shard(), count: shardCount)
        self.tombstones = Array(repeating: Tombstones(), count: shardCount)
        self.shardCount = shardCount
        self.shardMask = UInt64(shardCount - 1)
        self.expiries = ExpiryIndex(shardCount: shardCount)
        self.keySeed = HashKey(low: hashKey.low ^ 0x6b65_7973, high: hashKey.high)
        self.digestKey = hashKey
        self.nodes = TreeNodes(slabs: self.slabs)
    }

    /// A replica as a node has it, and the simulator.
    ///
    /// - Parameter statistics: a node sets them once it serves.
    package static func replica(
        shardCount: Int, hashKey: HashKey, slots: Range<Int>?, statistics: CommandStatistics?
    ) -> CacheMachine {
        let cache = CacheMachine(shardCount: shardCount, hashKey: hashKey, slots: slots)
        cache.notifies = true
        cache.statistics = statistics
        return cache
    }

    deinit {
        self.cancelCheckpoint()
        for at in self.shards.indices { self.shards[at].removeAll() }
    }

    /// Keys of all databases.
    package var count: Int { (0..<Databases.count).reduce(0) { $0 + self.databases.keys[$1] } }

    /// Bytes of keys, values and their tables, without what is kept for a checkpoint.
    package var usedMemory: Int {
        self.slabs.used + self.tableBytes + self.countWithExpiry * 8 - (self.checkpoint?.keptBytes ?? 0)
            - self.nodes.keptBytes
    }
}
