import Replication

/// The most recently written of the keys that a shard has lost. They tell whether a key that was absent at WATCH, and is absent at
/// EXEC, existed in between. They are replicated state, and do not depend on the order of removals.
struct Tombstones {
    /// Matches every key.
    private static let anyTag: UInt16 = 0

    /// The index of the key's last write, above 16 bits of its hash. Ascending, with one for each tag.
    private(set) var words: [UInt64] = []

    /// A cache has 256 shards per database with 16 tombstones each, and `default` has 4,096 with 4 each. A full shard
    /// forgets its oldest tombstone, so a transaction that watches an absent key may abort needlessly. An exact answer
    /// would make `WATCH` a write (decision 0041).
    static func capacity(shardCount: Int) -> Int { shardCount > 256 ? 4 : 16 }

    init(words: [UInt64] = []) { self.words = words }

    /// - Parameter untracked: the index of the shard's last removal before this one.
    mutating func add(_ tag: UInt16, modified: LogIndex, untracked: LogIndex, capacity: Int) {
        if self.words.isEmpty {
            self.words.reserveCapacity(capacity)
            self.words.append(untracked << 16 | UInt64(Self.anyTag))
        }
        let word = modified << 16 | UInt64(tag)
        let same = self.words.firstIndex { UInt16(truncatingIfNeeded: $0) == tag }
        if let replaced = same ?? (self.words.count >= capacity ? 0 : nil) {
            guard word > self.words[replaced] else { return }
            self.words.remove(at: replaced)
        }
        self.words.insert(word, at: self.words.lastIndex { $0 < word }.map { $0 + 1 } ?? 0)
    }

    /// Whether a removed key with this tag may have been written after `index`. A false yes is possible, a false no is not.
    func mayHave(_ tag: UInt16, after index: LogIndex, capacity: Int) -> Bool {
        guard let oldest = self.words.first else { return true }
        if self.words.count >= capacity, oldest >> 16 > index { return true }
        return self.words.contains { word in
            let found = UInt16(truncatingIfNeeded: word)
            return word >> 16 > index && (found == tag || found == Self.anyTag)
        }
    }

    // MARK: Checkpoints: u8 count, then a u64 for each

    func append(to out: inout [UInt8]) {
        out.append(UInt8(self.words.count))
        for word in self.words { CommandCoding.put(word, into: &out) }
    }

    /// Nil if the bytes end early.
    init?(_ bytes: UnsafeRawBufferPointer, _ offset: inout Int) {
        guard offset < bytes.count, bytes.count - offset > 8 * Int(bytes[offset]) else { return nil }
        self.words = (0..<Int(bytes[offset])).map {
            UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset + 1 + 8 * $0, as: UInt64.self))
        }
        offset += 1 + 8 * self.words.count
    }
}

extension CacheMachine {
    func noteRemoval(_ tag: UInt16, modified: LogIndex, in shard: Int) {
        self.saveRemovals(of: shard)
        if self.hasVersion7State, self.area(of: shard) < Databases.count {
            self.tombstones[shard].add(
                tag, modified: modified, untracked: self.shards[shard].lastRemoval,
                capacity: Tombstones.capacity(shardCount: self.shardCount))
        }
        self.shards[shard].lastRemoval = self.appliedIndex
    }

    /// For a key that is absent now.
    func mayHaveRemoved(_ hash: UInt64, since mark: WatchMark) -> Bool {
        let shard = self.shardIndex(hash)
        guard self.shards[shard].lastRemoval > mark.index else { return false }
        guard mark.wasAbsent else { return true }
        return self.tombstones[shard].mayHave(
            Shard.tag(of: hash), after: mark.index, capacity: Tombstones.capacity(shardCount: self.shardCount))
    }
}
