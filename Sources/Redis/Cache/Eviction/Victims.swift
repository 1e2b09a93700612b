import HeapModule
package import Replication

/// A position in the shards' tables. It stays usable when they change, at the cost of skipping or repeating a few keys.
struct TableCursor {
    var shard = 0
    var slot = 0

    mutating func move(to shard: Int) { (self.shard, self.slot) = (shard, 0) }
}

/// The keys sampled for one decision.
private struct VictimSearch {
    struct Candidate: Comparable {
        /// The highest goes first.
        let score: UInt64
        let shard: Int
        let slot: Int

        static func < (a: Self, b: Self) -> Bool { a.score < b.score }
    }

    let time: AccessTime
    /// Eligible keys that have not been sampled. Counting them keeps the cursor from coming round to one twice.
    var unseen: Int
    /// Slots and tables that may still be looked at.
    var steps = 1 << 16
    var candidates = Heap<Candidate>()
}

/// Like Redis, the leader evicts the best of `maxmemory-samples` keys. It takes its samples in table order, which the hash makes
/// random, so every key is considered once per round.
extension CacheMachine {
    /// One eviction entry has at most this many victims. Further entries follow if more must go.
    private static let maxVictims = 4096
    /// A larger `maxmemory-samples` acts as this number.
    private static let maxSamples = 64
    /// Victims that are picked from one pool of samples.
    private static let victimsPerPool = 16

    package func chooseVictims(freeing bytes: Int, at time: WallTime) -> (decision: [UInt8], bytes: Int) {
        guard self.hasVictims else { return ([], 0) }
        let counts = self.eviction.policy.allows(hasExpiry: false) ? self.databases.keys : self.databases.expiring
        var search = VictimSearch(time: AccessTime(time), unseen: (0..<Databases.count).reduce(0) { $0 + counts[$1] })
        var decision: [UInt8] = []
        CommandCoding.put(self.appliedIndex, into: &decision)
        var freed = 0
        // Large values may free much more than estimated, so the next decision measures before it takes further keys.
        var uncertain = 0
        for count in 0..<Self.maxVictims {
            guard freed + uncertain < bytes else { break }
            if count % Self.victimsPerPool == 0 {
                guard search.steps > 0 else { break }
                self.sample(Self.victimsPerPool * min(self.eviction.samples, Self.maxSamples), for: &search)
            }
            guard let victim = search.candidates.popMax() else { break }
            let record = self.shards[victim.shard].record(at: victim.slot)!
            KeyReference(area: self.area(of: victim.shard), hash: self.hash(record.key)).append(to: &decision)
            let estimate = self.estimatedMemory(of: record)
            freed += estimate
            if record.form.treeCount > 0, record[root: 0]?.isLeaf == false { uncertain += estimate }
            // A table goes with its last key.
            if self.shards[victim.shard].count == 1 { freed += self.shards[victim.shard].capacity * 8 }
        }
        return (decision, freed)
    }

    private func sample(_ count: Int, for search: inout VictimSearch) {
        let policy = self.eviction.policy
        let wanted = search.candidates.count + count
        var hand = self.access.hand
        defer { self.access.hand = hand }
        while search.candidates.count < wanted, search.unseen > 0, search.steps > 0 || search.candidates.isEmpty {
            search.steps -= 1
            let area = self.area(of: hand.shard)
            guard area < Databases.count, self.hasVictims(inArea: area) else {
                hand.move(to: area < Databases.count ? (area + 1) * self.shardCount : 0)
                continue
            }
            let shard = self.shards[hand.shard]
            guard hand.slot < shard.capacity, policy.allows(hasExpiry: shard.expiring > 0) else {
                hand.move(to: hand.shard + 1)
                continue
            }
            if let record = shard.record(at: hand.slot), policy.allows(hasExpiry: record.hasExpiry) {
                search.unseen -= 1
                search.candidates.insert(
                    .init(score: self.score(of: record, at: search.time), shard: hand.shard, slot: hand.slot))
            }
            hand.slot += 1
        }
    }

    private func score(of record: Record, at time: AccessTime) -> UInt64 {
        guard self.isAlive(record) else { return .max }
        let idle = UInt64(time.ticks(since: record.accessed))
        switch self.eviction.policy.order {
        case .idleTime: return idle
        case .frequency: return UInt64(.max - self.frequency(of: record, at: time)) << 32 | idle
        case .expiry: return ~(record.expiry.map(self.deadline) ?? .max)
        case .chance: return self.access.random.next()
        }
    }

    /// Assumes that all leaves of a tree are like its first.
    private func estimatedMemory(of record: Record) -> Int {
        var bytes = Slabs.capacity(of: record.blockSize) + (record.hasExpiry ? 8 : 0)
        for tree in 0..<record.form.treeCount {
            guard let root = record[root: tree] else { continue }
            let leaf = root.firstLeaf
            bytes += root.count * Slabs.capacity(of: leaf.size) / leaf.fanout
        }
        return bytes
    }
}
