package import Replication

/// Simulations and tests compare states after every step. Nodes compare checkpoints instead (decision 0015).
extension CacheMachine {
    /// Sum over all keys of the hash of what is known of each: equal states, equal digests. O(keys) the first time, and
    /// then kept up with each change.
    package var digest: Hash128 {
        if let runningDigest { return runningDigest }
        self.runningDigest = .zero
        for shard in self.shards.indices {
            for slot in 0..<self.shards[shard].capacity {
                if let record = self.shards[shard].record(at: slot), !self.drafts.contains(record) {
                    self.sum(record, in: shard, isAdded: true)
                }
            }
        }
        return self.runningDigest!
    }

    /// The charge is the same with a digest and without, because it decides where a script ends.
    func noteInDigest(_ record: Record, in shard: Int, isAdded: Bool) {
        self.budget -= record.keyLength + record.valueLength
        if self.runningDigest != nil { self.sum(record, in: shard, isAdded: isAdded) }
    }

    private func sum(_ record: Record, in shard: Int, isAdded: Bool) {
        func number(_ hash: Hash128) -> UInt128 { UInt128(hash.high) << 64 | UInt128(hash.low) }
        let (before, hash) = (number(self.runningDigest!), number(self.digest(of: record, in: shard)))
        let after = isAdded ? before &+ hash : before &- hash
        self.runningDigest = Hash128(low: UInt64(truncatingIfNeeded: after), high: UInt64(after >> 64))
    }

    /// Of a value of many elements only when it changed last: its elements are compared at checkpoints.
    private func digest(of record: Record, in shard: Int) -> Hash128 {
        var hasher = SipHasher128(key: self.digestKey)
        hasher.combine(record.key)
        if record.form.treeCount == 0 { hasher.combine(record.value) }
        hasher.combine(record.expiry.map { $0 &+ 1 } ?? 0)
        hasher.combine(record.modified << 4 | UInt64(record.form.rawValue))
        // The same key in two databases is two things.
        if shard >= self.shardCount { hasher.combine(UInt64(self.area(of: shard))) }
        return hasher.finalize()
    }
}
