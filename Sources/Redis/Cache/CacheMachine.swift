internal import CKintsugi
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
    private let shardMask: UInt64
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
    package private(set) var appliedIndex: LogIndex = 0
    package private(set) var countWithExpiry = 0
    /// Bytes of all records, expired ones included until they are swept: the same on every replica.
    @exclusivity(unchecked) package private(set) var contentBytes = 0
    /// The part of them in records with an expiry.
    private(set) var expiringBytes = 0
    /// The weight of all records' trees, which is the same on every replica too.
    @exclusivity(unchecked) private(set) var elementBytes = 0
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
    private var isNoTouch = false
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
    private var tableBytes = 0
    var checkpoint: CheckpointState?
    var restoring: RestoreState?
    /// Work (`Work`) until a long command pauses; what others do counts too. The owner sets it.
    @exclusivity(unchecked) package var budget = Int.max
    /// A command has paused: the same one is to be given again, and nothing else.
    package private(set) var isPaused = false
    var long = LongCommand()
    @exclusivity(unchecked) var attempt = Attempt()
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

    // MARK: Commands

    /// Applies a command in canonical form. Total: whatever the bytes, there is a reply. False where it has paused, as the
    /// budget is spent: the call is to be repeated, with an empty reply, and no other command before.
    @discardableResult
    package func apply(
        _ command: UnsafeRawBufferPointer, index: LogIndex, random: UInt64 = 0, reply: inout ReplyBuffer
    ) -> Bool {
        self.begin(index)
        self.nodes.reclaim()
        self.isReading = false
        // What a write answers is the same on every replica: nothing of this node's clock or chance goes into it.
        self.readClock = self.time
        self.randomBits = random
        return self.runOn(command, reply: &reply)
    }

    /// What changes from now on does so with this entry.
    func begin(_ index: LogIndex) { self.appliedIndex = index }

    /// Answers a command that changes nothing. `clock`: this node's.
    package func read(
        _ command: UnsafeRawBufferPointer, random: UInt64, clock: WallTime, reply: inout ReplyBuffer
    ) -> ReadOutcome {
        self.isReading = true
        self.isBeforeVersion5 = false
        self.isBeforeVersion7 = false
        self.isBeforeVersion8 = false
        self.isBeforeVersion9 = false
        self.isBeforeVersion10 = false
        self.readClock = clock
        self.needsTime = false
        self.randomBits = random
        let start = reply.bytes.count
        let isDone = self.runOn(command, reply: &reply)
        self.isReading = false
        if self.needsTime {
            self.abandon()
            reply.bytes.removeSubrange(start...)
            return .needsTime
        }
        return isDone ? .answered : .paused
    }

    /// Nobody wants the read that has paused.
    package func abandonRead() { if self.isPaused, self.long.isRead { self.abandon() } }

    private func abandon() {
        self.dropResult()
        self.tracking.forgetReads()
        self.notices.removeAll()
        self.isPaused = false
        self.long = LongCommand()
        self.attempt = Attempt()
    }

    package enum ReadOutcome: Sendable {
        case answered
        /// A key is alive in the state's time and past its expiry by the clock: the state's time has to move on first.
        case needsTime
        /// The budget is spent: to be asked again, before anything else.
        case paused
    }

    var randomBits: UInt64 = 0

    /// Begins a command, or goes on with the one that has paused.
    private func runOn(_ command: UnsafeRawBufferPointer, reply: inout ReplyBuffer) -> Bool {
        if self.isPaused {
            invariant(self.long.isRead == self.isReading && reply.bytes.isEmpty, "another command than what paused")
            self.isPaused = false
            swap(&reply.bytes, &self.long.reply)
            self.randomBits = self.long.randomBits
            if self.isReading { self.readClock = WallTime(nanoseconds: self.long.readClock) }
        } else {
            self.long.start = reply.bytes.count
        }
        var isDone = self.undo.isClosing || self.run(command, reply: &reply)
        if isDone, self.attempt.isUnderWay { isDone = self.endAttempt(&reply) }
        if isDone {
            if !self.long.isFresh { self.long = LongCommand() }
            self.noticeTrackedKeys()
        } else {
            self.isPaused = true
            self.long.isBegun = true
            self.long.isRead = self.isReading
            self.long.randomBits = self.randomBits
            self.long.readClock = self.readClock.nanoseconds
            swap(&reply.bytes, &self.long.reply)
            reply.bytes.removeAll()
        }
        return isDone
    }

    private func run(_ command: UnsafeRawBufferPointer, reply: inout ReplyBuffer) -> Bool {
        guard var reader = CommandReader(command), let id = reader.id, self.knows(id) else {
            reply.error("ERR malformed command")
            return true
        }
        self.isNoTouch = reader.isNoTouch && self.isReading && id != .touch
        guard self.slots == nil || self.long.isBegun || self.serves(command) else {
            reply.error(Self.notHere)
            return true
        }
        self.select(reader.database)
        if id == .trial, self.isReading, let script = reader.next() {
            self.beginAttempt(.script)
            return self.trial(of: script, &reply)
        }
        if id == .definitions, self.isReading {
            reply.bytes += self.adoption
            return true
        }
        let spec = CommandTable.spec(id)
        guard !self.isReading || spec.kind == .read || id == .exec && self.mayRead(transaction: command) else {
            reply.error("ERR not a read")
            return true
        }
        if self.long.transaction == nil, self.exceedsLimit(reader, id, size: command.count) {
            reply.error((id == .exec ? Attempt.Kind.transaction : .command).reply(to: .outOfMemory))
            return true
        }
        if let kind = Attempt.Kind(spec, commandBytes: command.count) { self.beginAttempt(kind) }
        if id == .exec {
            let start = reply.bytes.count
            // A transaction fails only before its first command. One that resumes may add nothing to its reply.
            let isResumed = self.long.transaction != nil
            let begun = self.statistics.map { _ in CommandStatistics.now } ?? 0
            guard self.execute(reader, reply: &reply) else { return false }
            let hasFailed = self.attempt.refusal != nil || !isResumed && reply.bytes[start] == 0x2d
            self.statistics?.note(.exec, nil, CommandStatistics.now &- begun, hasFailed: hasFailed)
            return true
        }
        if id == .define { return self.define(reader, reply: &reply) }
        if id == .install { return self.install(reader, reply: &reply) }
        if id.blocks, self.popInTurn(command, reply: &reply) { return true }
        guard self.load(&reader, spec, reply: &reply) else { return true }
        return self.dispatch(id, reply: &reply)
    }

    /// Whether the version of the entry that is applied has the command.
    @inline(__always)
    func knows(_ id: CommandID) -> Bool {
        if id == .stand || id == .install || id == .attach { return !self.isBeforeVersion10 }
        return !self.isBeforeVersion8 || !id.needsVersion8
    }

    /// By the version of the entry that is applied.
    @inline(__always)
    func accepts(_ spec: CommandSpec, argumentCount: Int) -> Bool {
        if self.isBeforeVersion8, spec.id == .zrank || spec.id == .zrevrank { return argumentCount == 2 }
        return spec.accepts(argumentCount: argumentCount)
    }

    /// Takes the arguments apart; false, with an error as reply, where they are malformed or too few.
    func load(_ reader: inout CommandReader, _ spec: CommandSpec, reply: inout ReplyBuffer) -> Bool {
        self.arguments.removeAll(keepingCapacity: true)
        while let argument = reader.next() { self.arguments.append(argument) }
        var isComplete = reader.isComplete
        if spec.id.isScript {
            self.callerRules = isComplete ? nil : reader.trailer.flatMap(CommandRules.init(encoded:))
            isComplete = isComplete || self.callerRules != nil
        }
        guard isComplete, self.accepts(spec, argumentCount: self.arguments.count) else {
            reply.error("ERR wrong number of arguments for '\(spec.name)' command")
            return false
        }
        return true
    }

    // MARK: Keyspace

    func hash(_ key: UnsafeRawBufferPointer) -> UInt64 {
        var hasher = SipHasher128(key: self.keySeed)
        hasher.combine(key)
        return hasher.finalize().low
    }

    /// The hash of the key that a command most likely touches, its first argument, with the shard asked for.
    /// Of many commands in a row, those to come are announced a few ahead: the memory that each needs is scattered, and
    /// waiting for it is most of what a command costs. No effect on anything but time.
    package func announce(_ command: UnsafeRawBufferPointer) -> UInt64 {
        guard var reader = CommandReader(command), let key = reader.next() else { return 0 }
        let hash = self.hash(key)
        self.shards.withUnsafeBufferPointer { kintsugi_prefetch_line($0.baseAddress! + self.shardIndex(hash)) }
        return hash
    }

    /// The second step, a few commands later: the shard is there, the slot in its table is asked for.
    package func announceSlot(_ hash: UInt64) { self.shards[self.shardIndex(hash)].prefetchSlot(hash) }

    /// The third step: the slot is there, the record is asked for.
    package func announceRecord(_ hash: UInt64) { self.shards[self.shardIndex(hash)].prefetchRecord(hash) }

    func shardIndex(_ hash: UInt64) -> Int { self.firstShard + Int(hash & self.shardMask) }

    /// The record of a key that is alive. What has expired reads as absent. `touches`: a read of it counts as a use.
    func lookup(_ key: UnsafeRawBufferPointer, touches: Bool = true) -> Record? {
        let record = self.find(key, touches: touches)
        if self.isReading { self.statistics?.looked(isFound: record != nil) }
        return record
    }

    @inline(__always)
    private func find(_ key: UnsafeRawBufferPointer, touches: Bool) -> Record? {
        self.budget -= Work.key
        let hash = self.hash(key)
        guard let slot = self.shards[self.shardIndex(hash)].find(key, hash: hash) else { return nil }
        let record = self.shards[self.shardIndex(hash)].record(at: slot)!
        guard self.isAlive(record) else { return nil }
        guard touches, !self.isNoTouch else { return record }
        if self.access.isOn {
            self.noteUse(of: record, hash: hash)
        } else if self.isReading {
            record.accessed = AccessTime(self.readClock)
        }
        return record
    }

    func isAlive(_ record: Record) -> Bool {
        guard let deadline = record.lastDeadline(self.timescale) else { return true }
        return !self.isOver(deadline)
    }

    /// By the state's time. A read of what is over only by the clock has to wait for that.
    ///
    /// - Parameter expiry: as it is stored, or as a steady time.
    @inline(__always)
    func isOver(_ expiry: UInt64) -> Bool {
        let deadline = self.deadline(of: expiry)
        if self.nowMilliseconds > deadline { return true }
        if self.isReading, self.readMilliseconds > deadline { self.needsTime = true }
        return false
    }

    /// Sets a key; `fill` writes the value's bytes. `keepsTrees`: the key's old value had the same trees, or gave them away.
    /// `wakes`, `invalidates`: the clients that wait for the key, or track it.
    func set(
        _ key: UnsafeRawBufferPointer, valueLength: Int, expiry: UInt64?, form: Record.Form = .automatic,
        keepsTrees: Bool = false, wakes: Bool = true, invalidates: Bool = true,
        fill: (UnsafeMutableRawBufferPointer) -> Void
    ) {
        self.budget -= Work.key + self.work(ofStoring: form, valueLength: valueLength)
        let hash = self.hash(key)
        let shard = self.shardIndex(hash)
        self.willChange(shard)
        let size = Record.blockSize(key: key.count, value: valueLength, hasExpiry: expiry != nil, form: form)
        let block = self.slabs.allocate(size)
        let record = Record.initialize(
            block, key: key, valueLength: valueLength, expiry: expiry, modified: self.appliedIndex,
            accessed: AccessTime(self.time), form: form)
        fill(record.mutableValue)
        record.weighTrees()
        if wakes, form.treeCount > 0 { self.noteReady(key) }
        if invalidates { self.noteInvalid(key, in: shard) }
        if let slot = self.shards[shard].find(key, hash: hash) {
            let old = self.shards[shard].record(at: slot)!
            if old.form == .stream, form != .stream { self.noteVanished(key, in: shard) }
            if !self.events.isEmpty { self.note(old, with: record, in: shard) }
            if self.access.isOn { self.noteReplacement(of: old, by: record) }
            if !keepsTrees { self.dropTrees(of: old) }
            self.forget(old, in: shard)
            self.shards[shard].replace(at: slot, record)
            if self.undo.isOpen { self.undo.add(record, replacing: old, hash: hash, in: shard) }
            self.retire(old, in: shard, withTrees: !keepsTrees)
        } else {
            if !self.events.isEmpty { self.note(nil, with: record, in: shard) }
            if self.undo.isOpen { self.noteInsertion(of: record, hash: hash, in: shard) }
            self.insert(record, hash: hash, in: shard)
        }
        self.remember(record, hash: hash, in: shard)
    }

    func insert(_ record: Record, hash: UInt64, in shard: Int) {
        let capacity = self.shards[shard].capacity
        self.shards[shard].insert(record, hash: hash, rehash: self.hash)
        self.tableBytes += (self.shards[shard].capacity - capacity) * 8
        self.databases.keys[self.area(of: shard)] += 1
    }

    func shrink(_ shard: Int) {
        let capacity = self.shards[shard].capacity
        self.shards[shard].shrink(self.hash)
        // Empty tables cannot be evicted, and would use up a small quota.
        if self.shards[shard].count == 0, self.eviction.quota != nil { self.shards[shard].removeAll() }
        self.tableBytes += (self.shards[shard].capacity - capacity) * 8
    }

    func set(
        _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, expiry: UInt64?, form: Record.Form = .automatic,
        keepsTrees: Bool = false
    ) {
        self.set(key, valueLength: value.count, expiry: expiry, form: form, keepsTrees: keepsTrees) {
            $0.copyMemory(from: value)
        }
    }

    /// Removes a key, dead or alive; whether it was there and alive. `keepsTrees`: they are empty, or another key's.
    @discardableResult
    func remove(_ key: UnsafeRawBufferPointer, keepsTrees: Bool = false) -> Bool {
        self.budget -= Work.key
        let hash = self.hash(key)
        let shard = self.shardIndex(hash)
        guard let slot = self.shards[shard].find(key, hash: hash) else { return false }
        let wasAlive = self.isAlive(self.shards[shard].record(at: slot)!)
        self.willChange(shard)
        self.remove(slot, in: shard, keepsTrees: keepsTrees)
        self.shrink(shard)
        return wasAlive
    }

    /// Notes that a key went which may never have been there: who watches it is told.
    func noteRemoval(of key: UnsafeRawBufferPointer) {
        let hash = self.hash(key)
        self.willChange(self.shardIndex(hash))
        self.noteRemoval(Shard.tag(of: hash), modified: self.appliedIndex, in: self.shardIndex(hash))
    }

    func remove(_ slot: Int, in shard: Int, keepsTrees: Bool = false) {
        let record = self.shards[shard].record(at: slot)!
        if record.form == .stream { self.noteVanished(record.key, in: shard) }
        self.noteInvalid(record.key, in: shard)
        if !self.events.isEmpty { self.note(record, with: nil, in: shard) }
        if !keepsTrees { self.dropTrees(of: record) }
        self.forget(record, in: shard)
        let modified = self.long.modifiedBefore ?? record.modified
        self.noteRemoval(self.shards[shard].tag(at: slot), modified: modified, in: shard)
        self.vacate(slot, in: shard)
        self.retire(record, in: shard, withTrees: !keepsTrees)
    }

    func vacate(_ slot: Int, in shard: Int) {
        self.shards[shard].remove(at: slot, rehash: self.hash)
        self.databases.keys[self.area(of: shard)] -= 1
    }

    /// A shard's keys go; `withAllOthers`: on the way to all that there are going, which `endFlush` ends.
    func flush(shard: Int, withAllOthers: Bool) {
        self.budget -= self.work(ofWalking: shard)
        if self.shards[shard].count > 0 {
            self.willChange(shard)
            self.saveRemovals(of: shard)
            self.shards[shard].lastRemoval = self.appliedIndex
            self.tombstones[shard] = Tombstones()
        }
        guard !withAllOthers else { return self.dropShard(shard) }
        for slot in 0..<self.shards[shard].capacity {
            guard let record = self.shards[shard].record(at: slot) else { continue }
            self.dropTrees(of: record)
            self.forget(record, in: shard)
            self.retire(record, in: shard, withTrees: true)
        }
        self.databases.keys[self.area(of: shard)] -= self.shards[shard].count
        self.tableBytes -= self.shards[shard].capacity * 8
        self.shards[shard].removeAll()
    }

    /// All shards' keys have gone.
    func endFlush() {
        if self.checkpoint == nil {
            self.slabs.releaseAll()
            self.nodes.forgetAll()
        }
        self.tableBytes = 0
        self.databases.keys = .init(repeating: 0)
        self.databases.expiring = .init(repeating: 0)
        self.countWithExpiry = 0
        self.expiringHashes = 0
        self.contentBytes = 0
        self.elementBytes = 0
        self.expiringBytes = 0
        self.runningDigest? = .zero
        self.drafts = Drafts()
    }

    /// Frees a shard's table; and its records, unless the slabs go as a whole.
    private func dropShard(_ shard: Int) {
        if self.checkpoint != nil {
            for slot in 0..<self.shards[shard].capacity {
                guard let record = self.shards[shard].record(at: slot) else { continue }
                self.dropTrees(of: record)
                self.release(record, in: shard)
            }
        }
        self.shards[shard].removeAll()
        self.expiries.removeAll(in: shard)
    }

    func remember(_ record: Record, hash: UInt64, in shard: Int) {
        if record.hasExpiry {
            self.countWithExpiry += 1
            self.expiringBytes += record.size
            self.databases.expiring[self.area(of: shard)] += 1
        }
        if record.hasExpiry || record.hasExpiringFields {
            self.shards[shard].expiring += 1
            if record.hasExpiringFields { self.expiringHashes += 1 }
            self.noteExpiry(of: record, hash: hash, in: shard)
        }
        self.contentBytes += record.size
        self.elementBytes += record.elementBytes
        guard self.makesDraft(record.form, valueLength: record.valueLength) else {
            return self.noteInDigest(record, in: shard, isAdded: true)
        }
        if self.drafts.isFull { self.digestDrafts() }
        self.drafts.insert(record, in: shard)
    }

    func digestDrafts() {
        for (record, shard) in self.drafts.takeAll() { self.noteInDigest(record, in: shard, isAdded: true) }
    }

    func forget(_ record: Record, in shard: Int) {
        if record.hasExpiry || record.hasExpiringFields {
            self.shards[shard].expiring -= 1
            if record.hasExpiringFields { self.expiringHashes -= 1 }
        }
        if record.hasExpiry {
            self.countWithExpiry -= 1
            self.expiringBytes -= record.size
            self.databases.expiring[self.area(of: shard)] -= 1
        }
        self.contentBytes -= record.size
        self.elementBytes -= record.elementBytes
        self.waiveRewriting(record)
        if !self.drafts.remove(record) { self.noteInDigest(record, in: shard, isAdded: false) }
    }

    /// Puts a record back as it was, from a checkpoint.
    func restore(
        _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, expiry: UInt64?, modified: LogIndex,
        form: Record.Form, shard: Int
    ) -> Bool {
        let hash = self.hash(key)
        guard self.shardIndex(hash) == shard, self.shards[shard].find(key, hash: hash) == nil else { return false }
        let size = Record.blockSize(key: key.count, value: value.count, hasExpiry: expiry != nil, form: form)
        let block = self.slabs.allocate(size)
        let record = Record.initialize(
            block, key: key, valueLength: value.count, expiry: expiry, modified: modified,
            accessed: AccessTime(self.time), form: form)
        record.mutableValue.copyMemory(from: value)
        record.weighTrees()
        self.insert(record, hash: hash, in: shard)
        self.remember(record, hash: hash, in: shard)
        return true
    }

    /// The same for a value of many elements.
    func restore(_ aggregate: Aggregate, at key: UnsafeRawBufferPointer, modified: LogIndex, shard: Int) -> Bool {
        guard !aggregate.first.isEmpty || aggregate.form == .stream else { return false }
        return withUnsafeTemporaryAllocation(byteCount: aggregate.recordBytes, alignment: 8) { value in
            aggregate.write(to: value)
            return self.restore(
                key, UnsafeRawBufferPointer(value), expiry: aggregate.expiry, modified: modified, form: aggregate.form,
                shard: shard)
        }
    }

    /// - Parameter clock: nil for a checkpoint from before version 10.
    func restore(appliedIndex: LogIndex, time: WallTime, clock: CorrectedClock?) {
        self.begin(appliedIndex)
        self.clock = clock ?? CorrectedClock()
        self.time = time
        self.takesCorrections = clock != nil
    }
}
