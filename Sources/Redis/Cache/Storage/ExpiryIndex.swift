import HeapModule
package import Replication

/// Which keys are over next: for each shard a heap of the seconds in which its keys end, and over all shards a tournament of
/// the earliest. So what has expired is found without a search, and an idle cluster knows when there is something to free.
///
/// An entry says a second and where in its shard's table to look; it stays behind where its key is given another time, or
/// none, or is gone: then it finds nothing. Where most of a heap is of that kind it is made anew. 8 bytes a key.
///
/// The seconds are steady times (`Timescale`). So once the clock is set back, the entry of a key that expires at a date comes
/// too early, and is then added again.
struct ExpiryIndex {
    private var heaps: [Heap<UInt64>]
    /// Of shard i at `heaps.count + i`; at each node above the lesser of the two below it. The first is at 1.
    private var earliest: [UInt32]

    init(shardCount: Int) {
        self.heaps = Array(repeating: Heap(), count: shardCount)
        self.earliest = Array(repeating: .max, count: 2 * shardCount)
    }

    /// The second, of 1,024 ms, at whose beginning a key is surely over.
    static func second(_ expiry: UInt64) -> UInt32 { UInt32(clamping: (expiry >> 10) + 1) }

    /// What an entry has of its key's hash.
    static func keptBits(of hash: UInt64) -> UInt64 { hash & (0xffff_ffff << 20) }

    /// None: `UInt32.max`.
    var next: UInt32 { self.earliest[1] }

    /// Amortised O(1) where later keys end later.
    mutating func add(_ second: UInt32, hash: UInt64, in shard: Int) {
        self.heaps[shard].insert(UInt64(second) << 32 | (hash >> 20) & 0xffff_ffff)
        if second < self.earliest[self.heaps.count + shard] { self.settle(shard) }
    }

    func count(in shard: Int) -> Int { self.heaps[shard].count }

    /// Has room for so many shards: there are more when a further database is used.
    mutating func reserve(_ shardCount: Int) {
        guard shardCount > self.heaps.count else { return }
        var count = self.heaps.count
        while count < shardCount { count *= 2 }
        self.heaps.append(contentsOf: repeatElement(Heap(), count: count - self.heaps.count))
        self.earliest = Array(repeating: .max, count: 2 * count)
        for shard in self.heaps.indices where !self.heaps[shard].isEmpty { self.settle(shard) }
    }

    mutating func removeAll(in shard: Int) {
        guard shard < self.heaps.count, !self.heaps[shard].isEmpty else { return }
        self.heaps[shard] = Heap()
        self.settle(shard)
    }

    /// The first shard with an entry that is over; O(log shards).
    func shardDue(at second: UInt32) -> Int? {
        guard self.earliest[1] <= second else { return nil }
        var at = 1
        while at < self.heaps.count { at = self.earliest[2 * at] <= second ? 2 * at : 2 * at + 1 }
        return at - self.heaps.count
    }

    /// Takes an entry that is over: the upper bits of its key's hash, by which the shard's table finds its place.
    mutating func removeDue(at second: UInt32, in shard: Int) -> UInt64? {
        guard let first = self.heaps[shard].min, first >> 32 <= second else {
            self.settle(shard)
            return nil
        }
        self.heaps[shard].removeMin()
        return (first & 0xffff_ffff) << 20
    }

    private mutating func settle(_ shard: Int) {
        var at = self.heaps.count + shard
        self.earliest[at] = self.heaps[shard].min.map { UInt32($0 >> 32) } ?? .max
        while at > 1 {
            at /= 2
            let least = min(self.earliest[2 * at], self.earliest[2 * at + 1])
            guard least != self.earliest[at] else { return }
            self.earliest[at] = least
        }
    }
}

/// What has expired reads as absent at once; its memory is freed within a second.
extension CacheMachine {
    /// When the first key is to be freed; nil where none has an expiry.
    package var nextExpiry: WallTime? {
        self.expiries.next == .max ? nil : self.entryTime(atSteadyTime: UInt64(self.expiries.next) << 10)
    }

    /// After one entry, no further shard is begun once 4,096 expired keys and fields are freed, and one hash loses at
    /// most 4,096 fields. The rest are freed after later entries. The work is spread because many keys end in one
    /// second where a job has filled the cache.
    private static let freedAtOnce = 4096

    /// Frees expired keys: called after each entry. Which ones follows from the contents and the state's time alone, so that
    /// every replica frees the same: shard by shard from the first, all of a shard that are over.
    package func expire() {
        self.nodes.reclaim(Self.freedAtOnce)
        self.free(before: self.nowMilliseconds & ~1023, atMost: Self.freedAtOnce)
    }

    /// Also what has ended within this second, and however much it is.
    func freeAllThatIsOver() { self.free(before: self.nowMilliseconds, atMost: .max) }

    /// What a pass over the index has found besides the keys that it freed.
    private struct Sweep {
        /// What has an earlier deadline is freed.
        let end: UInt64
        /// Whether an entry can be due before its key is.
        let meetsEarlyEntries: Bool
        /// Keys of the current shard that stay, and have fields to be freed.
        var hashes: Set<[UInt8]> = []
        /// Entries that came too early. They are added after the pass, which might take them again.
        var early: [(second: UInt32, hash: UInt64, shard: Int)] = []
    }

    private func free(before time: UInt64, atMost limit: Int) {
        // The last second of all stands for none.
        let end = min(time, UInt64(UInt32.max - 1) << 10)
        let second = UInt32((end + 1023) >> 10)
        guard self.expiries.next <= second else { return }
        var sweep = Sweep(end: end, meetsEarlyEntries: end % 1024 != 0 || self.clock.undoneMilliseconds > 0)
        let before = self.count
        var fields = 0
        while before - self.count + fields < limit, let shard = self.expiries.shardDue(at: second) {
            sweep.hashes = []
            while let hash = self.expiries.removeDue(at: second, in: shard) {
                self.free(near: hash, in: shard, &sweep)
            }
            fields += self.freeFields(of: sweep.hashes, in: shard)
            self.shrink(shard)
        }
        for entry in sweep.early { self.expiries.add(entry.second, hash: entry.hash, in: entry.shard) }
        self.statistics?.expired(before - self.count)
        if !self.changes.isEmpty { self.publishExpired() }
        self.noticeTrackedKeys()
    }

    /// A hash that has too many is due again when it is stored.
    private func freeFields(of hashes: Set<[UInt8]>, in shard: Int) -> Int {
        guard !hashes.isEmpty else { return 0 }
        self.enter(area: self.area(of: shard))
        defer { self.enter(area: Int(self.databases.area[self.database])) }
        return hashes.sorted { $0.lexicographicallyPrecedes($1) }.reduce(0) { count, key in
            count + key.withUnsafeBytes { self.freeFields(of: $0, atMost: Self.freedAtOnce) }
        }
    }

    /// Frees what is over of the records that lie together in a shard's table from this hash's place on.
    private func free(near hash: UInt64, in shard: Int, _ sweep: inout Sweep) {
        guard var slot = self.shards[shard].home(hash) else { return }
        while let record = self.shards[shard].record(at: slot) {
            if let expiry = record.expiry, self.deadline(of: expiry) < sweep.end {
                self.willChange(shard)
                // Another record may move into the slot.
                self.remove(slot, in: shard)
                continue
            }
            if let deadline = record.firstDeadline(self.timescale) {
                if deadline < sweep.end {
                    sweep.hashes.insert(Array(record.key))
                } else if sweep.meetsEarlyEntries, ExpiryIndex.keptBits(of: self.hash(record.key)) == hash {
                    sweep.early.append((ExpiryIndex.second(deadline), hash, shard))
                }
            }
            slot = (slot + 1) & (self.shards[shard].capacity - 1)
        }
    }

    func noteExpiry(of record: Record, hash: UInt64, in shard: Int) {
        guard let deadline = record.firstDeadline(self.timescale) else { return }
        self.expiries.reserve(self.shards.count)
        if self.expiries.count(in: shard) > 2 * self.shards[shard].expiring + 32 {
            self.expiries.removeAll(in: shard)
            for slot in 0..<self.shards[shard].capacity {
                guard let other = self.shards[shard].record(at: slot), let due = other.firstDeadline(self.timescale)
                else { continue }
                self.expiries.add(ExpiryIndex.second(due), hash: self.hash(other.key), in: shard)
            }
        } else {
            self.expiries.add(ExpiryIndex.second(deadline), hash: hash, in: shard)
        }
    }
}
