import Replication

/// What it takes to put the keyspace back as it was when the log was opened. The trees have a log of their own (`NodeUndoLog`).
///
/// Each record that is older than the log is kept at most once, however often its key changes. Newer records are marked as
/// provisional, and are replaced and freed as without a log. So the log holds at most a second copy of the state.
struct UndoLog {
    /// Where to look for a provisional record. Its address would not do, because each write of the key changes that.
    struct Place: Hashable {
        let hash: UInt64
        let shard: Int
    }

    /// What WATCH knew of the keys that a shard had lost.
    private struct Removals {
        let shard: Int
        let last: LogIndex
        let tombstoneCount: Int
    }

    private enum Phase { case closed, recording, closing }

    private static let minStalePlaces = 1 << 16

    private var phase = Phase.closed
    /// Every provisional record is at one of these.
    private var places: [Place] = []
    private var provisionalCount = 0
    /// Older records that have left the keyspace.
    private var displaced: [(record: Record, shard: Int)] = []
    var edits = EditedStrings()
    private var removals: [Removals] = []
    /// Those of all `removals`, side by side.
    private var tombstones: [UInt64] = []
    /// As they were before the first SWAPDB.
    private(set) var databases: Databases?
    /// Of the older strings that were changed, and the older values that were removed or replaced as a whole. It is the same on
    /// every replica: a string that one edits in place counts in full, because another may have to copy it for a checkpoint.
    private(set) var keptBytes = 0

    /// Also while it is closing.
    var isOpen: Bool { self.phase != .closed }
    /// Its command is over, but committing or rolling back has paused.
    var isClosing: Bool { self.phase == .closing }

    mutating func open() { self.phase = .recording }
    mutating func beginClosing() { self.phase = .closing }

    mutating func close() {
        self.phase = .closed
        self.provisionalCount = 0
        self.keptBytes = 0
        self.databases = nil
        self.places.clearForReuse()
        self.displaced.clearForReuse()
        self.removals.clearForReuse()
        self.tombstones.clearForReuse()
    }

    // MARK: Recording

    /// - Parameter old: the record whose slot it takes, if there is one.
    @inline(__always)
    mutating func add(_ record: Record, replacing old: Record?, hash: UInt64, in shard: Int) {
        record.mark = .provisional
        self.provisionalCount += 1
        if old?.mark != .provisional { self.places.append(Place(hash: hash, shard: shard)) }
    }

    /// A record has left the keyspace. False if the log does not need it.
    @inline(__always)
    mutating func keep(_ record: Record, in shard: Int, withTrees: Bool) -> Bool {
        guard record.mark != .provisional else {
            self.provisionalCount -= 1
            return false
        }
        if record.mark == .plain { self.keptBytes += record.size + (withTrees ? record.elementBytes : 0) }
        self.displaced.append((record, shard))
        return true
    }

    /// To be called before a string is changed in place.
    mutating func save(_ ranges: some Sequence<Range<Int>>, of record: Record, in shard: Int) {
        guard record.mark != .provisional else { return }
        if record.mark == .plain { self.keptBytes += record.size }
        self.edits.save(ranges, of: record, in: shard)
    }

    mutating func save(lastRemoval: LogIndex, _ tombstones: Tombstones, of shard: Int) {
        self.removals.append(Removals(shard: shard, last: lastRemoval, tombstoneCount: tombstones.words.count))
        self.tombstones.append(contentsOf: tombstones.words)
    }

    mutating func save(_ databases: Databases) {
        if self.databases == nil { self.databases = databases }
    }

    /// A script that creates and deletes keys without end leaves a place behind for each.
    var hasManyStalePlaces: Bool { self.places.count > 2 * self.provisionalCount + Self.minStalePlaces }

    mutating func removeStalePlaces(in shards: [Shard]) {
        self.places = Array(Set(self.places.lazy.filter { shards[$0.shard].provisionalSlot(near: $0.hash) != nil }))
    }

    // MARK: Closing

    mutating func takePlace() -> Place? { self.places.popLast() }
    mutating func takeDisplaced() -> (record: Record, shard: Int)? { self.displaced.popLast() }

    /// The next shard whose removals were saved. They are forgotten.
    mutating func takeShardWithRemovals() -> Int? { self.removals.popLast()?.shard }

    mutating func takeRemovals() -> (shard: Int, last: LogIndex, tombstones: Tombstones)? {
        guard let removals = self.removals.popLast() else { return nil }
        let words = Array(self.tombstones.suffix(removals.tombstoneCount))
        self.tombstones.removeLast(removals.tombstoneCount)
        return (removals.shard, removals.last, Tombstones(words: words))
    }
}

extension Shard {
    /// Of a provisional record that may have this hash.
    func provisionalSlot(near hash: UInt64) -> Int? {
        var found: Int?
        self.forEachRecord(near: hash) { record, slot in
            if record.mark == .provisional { found = slot }
            return found == nil
        }
        return found
    }
}
