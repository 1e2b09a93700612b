package import Replication

/// For simulations alone: no command leads here.
extension CacheMachine {
    /// The keys of database 0, without counting as a use of them.
    package var inspectedKeys: [[UInt8]: (modified: LogIndex, hasExpiry: Bool)] {
        let records = self.shards[..<self.shardCount].flatMap { $0.sortedRecords() }
        return Dictionary(uniqueKeysWithValues: records.map { (Array($0.key), ($0.modified, $0.hasExpiry)) })
    }

    /// One bit of a value changes in its place, behind the back of all that is derived from it. False where the key is
    /// absent, or its value empty.
    package func rot(_ key: UnsafeRawBufferPointer, bit: UInt64) -> Bool {
        self.select(0)
        guard let record = self.lookup(key), record.valueLength > 0, record.form.treeCount == 0 else { return false }
        let at = Int(bit / 8 % UInt64(record.valueLength))
        record.mutableValue[at] ^= 1 << UInt8(bit % 8)
        return true
    }
}
