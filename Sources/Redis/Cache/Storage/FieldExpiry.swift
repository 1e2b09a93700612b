import Replication

/// Fields that expire. As with keys, the state's time alone decides, and what is over is freed within a second.
extension CacheMachine {
    /// - Parameter key: the field's in the first tree.
    func isAlive(_ key: UnsafeRawBufferPointer, in hash: Aggregate) -> Bool {
        guard hash.form == .expiringHash, let expiry = hash.expiries[key] else { return true }
        return !self.isOver(expiry)
    }

    /// Also of a field that is over.
    func expiry(of field: UnsafeRawBufferPointer, in hash: Aggregate) -> UInt64? {
        hash.form == .expiringHash ? hash.expiries[self.hashed(field)] : nil
    }

    /// - Parameter time: nil: never.
    func setExpiry(of field: UnsafeRawBufferPointer, to time: UInt64?, in hash: inout Aggregate) {
        guard time != nil || hash.form == .expiringHash else { return }
        if hash.form == .packedHash { self.unpack(&hash) }
        self.budget -= 4 * Work.key
        hash.expiries.set(Array(self.hashed(field)), to: time, self.nodes)
    }

    /// Of those that are alive. A read that depends on all fields asks for it, so that it waits for the time if it has to.
    func fieldCount(_ hash: Aggregate) -> Int {
        guard hash.form == .expiringHash else { return hash.count }
        let over = hash.expiries.count(before: self.nowMilliseconds, self.timescale)
        if self.isReading, hash.expiries.count(before: self.readMilliseconds, self.timescale) > over {
            self.needsTime = true
        }
        return max(0, hash.count - over)
    }

    /// The fields that are over and not freed yet.
    func gaps(in hash: Aggregate) -> Gaps {
        guard self.fieldCount(hash) < hash.count else { return Gaps() }
        let over = hash.expiries.fields(before: self.nowMilliseconds, self.timescale, atMost: hash.count - 1)
        self.budget -= over.count * Work.key
        return Gaps(over.map { $0.field.withUnsafeBytes { hash.first.find($0).position } })
    }

    /// Frees fields that are over, of a key in the area that is entered. Returns how many.
    func freeFields(of key: UnsafeRawBufferPointer, atMost limit: Int) -> Int {
        let hashOfKey = self.hash(key)
        let shard = self.shardIndex(hashOfKey)
        guard let slot = self.shards[shard].find(key, hash: hashOfKey), let record = self.shards[shard].record(at: slot)
        else { return 0 }
        var hash = self.aggregate(record)
        let over = hash.expiries.fields(before: self.nowMilliseconds, self.timescale, atMost: limit)
        for (field, time) in over {
            field.withUnsafeBytes { _ = hash.first.remove($0, self.nodes) }
            hash.expiries.remove(field, at: time, self.nodes)
        }
        let (accessed, frequency, told) = (record.accessed, record.frequency, self.changes.count)
        let areAll = self.fieldCount(hash) == 0
        self.store(hash, at: key)
        // This is neither a use of the key nor a client's change.
        if let slot = self.shards[shard].find(key, hash: hashOfKey), let stored = self.shards[shard].record(at: slot) {
            stored.accessed = accessed
            stored.frequency = frequency
        }
        self.changes.removeSubrange(told...)
        self.noteExpiredFields(of: key, in: shard, areAll: areAll)
        return over.count
    }
}
