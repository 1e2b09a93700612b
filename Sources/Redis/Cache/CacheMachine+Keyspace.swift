internal import CKintsugi
import Replication

/// How keys are found, stored and removed. Every change passes through here, which keeps the counts and the digest true.
extension CacheMachine {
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
