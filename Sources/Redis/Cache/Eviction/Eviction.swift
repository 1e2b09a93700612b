package import Replication

/// Part of the replicated state. See `CacheSetting`.
struct EvictionSettings {
    var policy = EvictionPolicy.noEviction
    /// In bytes.
    var quota: Int?
    var samples = 5
    var logFactor = 10
    var decayMinutes = 1
}

extension EvictionPolicy {
    /// What makes a key a better victim.
    enum Order { case idleTime, frequency, expiry, chance }

    var order: Order {
        switch self {
        case .allKeysLRU, .volatileLRU: .idleTime
        case .allKeysLFU, .volatileLFU: .frequency
        case .volatileTTL: .expiry
        case .allKeysRandom, .volatileRandom, .noEviction: .chance
        }
    }

    func allows(hasExpiry: Bool) -> Bool {
        switch self {
        case .allKeysLRU, .allKeysLFU, .allKeysRandom: true
        case .volatileLRU, .volatileLFU, .volatileRandom, .volatileTTL: hasExpiry
        case .noEviction: false
        }
    }
}

/// Names a client's key in a decision or a hint: u8 area, u64 hash.
struct KeyReference {
    static let bytes = 9

    let area: Int
    let hash: UInt64

    func append(to out: inout [UInt8]) {
        out.append(UInt8(self.area))
        CommandCoding.put(self.hash, into: &out)
    }
}

extension KeyReference {
    init(_ bytes: UnsafeRawBufferPointer, at offset: Int) {
        self.area = Int(bytes[offset])
        self.hash = UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset + 1, as: UInt64.self))
    }
}

/// A decision is the u64 index at which its victims were chosen, followed by a `KeyReference` for each. Applying it depends on
/// neither access data nor `usedMemory`, since both differ between replicas.
extension CacheMachine: EvictingState {
    package var memoryUse: MemoryUse {
        // Other clients' writes must not be refused for memory that a paused command may yet give back.
        let all = self.undo.isOpen ? self.attempt.usedBefore : self.usedMemory
        let used = max(0, all - self.heldBytes)
        let policy = self.eviction.policy
        var pinned = used
        if self.hasVictims || policy != .noEviction && self.isFreeing {
            pinned =
                policy.allows(hasExpiry: false) ? 0 : max(0, self.contentBytes - self.heldBytes - self.expiringBytes)
        }
        var use = MemoryUse(used: used, pinned: pinned, quota: self.ownQuota, policy: policy)
        use.held = all - used
        return use
    }

    package func bytesHeld(by command: UnsafeRawBufferPointer) -> Int {
        guard let reader = CommandReader(command), reader.id == .install else { return 0 }
        return InstallRequest(reader)?.step == .hold ? command.count : 0
    }

    package var isFreeing: Bool { self.nodes.hasDropped }

    package func countedBytes(inEntryOf version: UInt16) -> Int {
        guard version >= Feature.undoneTransactions.version else { return self.contentBytes }
        // The leader compares it with `memoryUse`, so both have to describe the same moment.
        return self.undo.isOpen ? self.attempt.countedBefore : self.contentBytes - self.heldBytes + self.elementBytes
    }

    /// The same on every replica.
    var hasVictims: Bool {
        guard self.eviction.policy != .noEviction else { return false }
        for area in 0..<Databases.count where self.hasVictims(inArea: area) { return true }
        return false
    }

    func hasVictims(inArea area: Int) -> Bool {
        (self.eviction.policy.allows(hasExpiry: false) ? self.databases.keys[area] : self.databases.expiring[area]) > 0
    }

    /// The policy is checked again, and a key that has changed is spared:
    ///
    /// 1. `PERSIST k` is in the log, but not applied. Under `volatile-lru`, the leader chooses `k`.
    /// 2. The decision follows it, and would remove a key without an expiry.
    package func evict(_ decision: UnsafeRawBufferPointer, _ call: inout Call) {
        guard decision.count >= 8 else { return }
        self.begin(call.index)
        self.time = call.time
        let chosenAt = UInt64(littleEndian: decision.loadUnaligned(as: UInt64.self))
        func isVictim(_ record: Record) -> Bool {
            record.modified <= chosenAt && self.eviction.policy.allows(hasExpiry: record.hasExpiry)
        }
        for offset in stride(from: 8, through: decision.count - KeyReference.bytes, by: KeyReference.bytes) {
            // All keys with this hash go, because replicas would not agree on which comes first.
            while let (shard, slot) = self.find(KeyReference(decision, at: offset), where: isVictim) {
                self.evict(slot, in: shard)
            }
        }
        self.publishEvicted()
        self.noticeTrackedKeys()
    }

    private func evict(_ slot: Int, in shard: Int) {
        let record = self.shards[shard].record(at: slot)!
        if self.isAlive(record) {
            self.evictedKeys &+= 1
            self.statistics?.evicted(1)
            self.access.noteVictim(idle: AccessTime(self.time).ticks(since: record.accessed))
        } else {
            self.statistics?.expired(1)
        }
        self.willChange(shard)
        self.remove(slot, in: shard)
        self.shrink(shard)
    }

    /// Never finds scripts, functions, settings or subscriptions.
    func find(_ key: KeyReference, where matches: (Record) -> Bool) -> (shard: Int, slot: Int)? {
        let shard = key.area * self.shardCount + Int(key.hash & UInt64(self.shardCount - 1))
        guard key.area < Databases.count, shard < self.shards.count, var slot = self.shards[shard].home(key.hash)
        else { return nil }
        while let record = self.shards[shard].record(at: slot) {
            if self.shards[shard].tag(at: slot) == Shard.tag(of: key.hash), matches(record),
                self.hash(record.key) == key.hash
            {
                return (shard, slot)
            }
            slot = (slot + 1) & (self.shards[shard].capacity - 1)
        }
        return nil
    }

    package func command(settingQuota quota: Int?, policy: EvictionPolicy?) -> [UInt8] {
        var words: [String] = []
        if let policy { words += [CacheSetting.policy.rawValue, policy.rawValue] }
        if let quota { words += [CacheSetting.quota.rawValue, "\(quota)"] }
        return CommandCoding.encode(.setting, words.map { Array($0.utf8) })
    }

    package func changesSettings(_ command: UnsafeRawBufferPointer) -> Bool { CommandReader(command)?.id == .setting }
}
