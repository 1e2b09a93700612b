/// Long strings that the script under way has edited. They are in no checkpoint, and not yet in the digest, so every replica
/// makes further edits in place, and the script is charged for no copy.
struct Drafts {
    /// A shorter string is as quickly replaced.
    static let minValueBytes = 256
    /// All are hashed in one turn.
    private static let maxBytes = 64 << 20

    /// By the record's address.
    private var shards: [UnsafeMutableRawPointer: Int] = [:]
    private var bytes = 0

    var isFull: Bool { self.bytes >= Self.maxBytes }

    func contains(_ record: Record) -> Bool { self.bytes > 0 && self.shards[record.base] != nil }

    mutating func insert(_ record: Record, in shard: Int) {
        self.shards[record.base] = shard
        self.bytes += record.size
    }

    /// Whether it was one.
    mutating func remove(_ record: Record) -> Bool {
        guard self.bytes > 0, self.shards.removeValue(forKey: record.base) != nil else { return false }
        self.bytes -= record.size
        return true
    }

    /// In no order.
    mutating func takeAll() -> [(record: Record, shard: Int)] {
        defer { self = Drafts() }
        return self.shards.map { (Record(base: $0.key), $0.value) }
    }
}

extension CacheMachine {
    /// Whether such a value becomes a draft when it is stored.
    @inline(__always)
    func makesDraft(_ form: Record.Form, valueLength: Int) -> Bool {
        valueLength >= Drafts.minValueBytes && form == .raw && self.long.script != nil
    }

    @inline(__always)
    func work(ofStoring form: Record.Form, valueLength: Int) -> Int {
        self.makesDraft(form, valueLength: valueLength) ? valueLength / 4 : valueLength
    }

    /// Changes a part of a string, which is first padded with zeros to at least `length`. `record`: the key's, if it is alive.
    /// `change` may write only within `ranges`, and beyond the old end.
    func edit(
        _ key: UnsafeRawBufferPointer, _ record: Record?, length: Int, overwriting ranges: some Sequence<Range<Int>>,
        _ change: (UnsafeMutableRawBufferPointer) -> Void
    ) {
        let old = record?.value ?? .empty
        let growth = max(0, length - old.count)
        func fill(_ value: UnsafeMutableRawBufferPointer) {
            UnsafeMutableRawBufferPointer(rebasing: value[old.count...]).initializeMemory(as: UInt8.self, repeating: 0)
            change(value)
        }
        if let record, record.form == .raw,
            self.changeInPlace(record, growth: growth, overwriting: ranges, { fill(record.mutableValue) })
        {
            return
        }
        self.set(key, valueLength: old.count + growth, expiry: record?.expiry, form: .raw) { value in
            value.copyMemory(from: old)
            fill(value)
        }
    }

    /// Has the effect of `set` on a long string, without the copy. False if the record has to be replaced instead.
    func changeInPlace(
        _ record: Record, growth: Int = 0, overwriting ranges: some Sequence<Range<Int>>, _ change: () -> Void
    ) -> Bool {
        guard record.valueLength >= Drafts.minValueBytes, record.size + growth <= Slabs.capacity(of: record.size)
        else { return false }
        let hash = self.hash(record.key)
        let (shard, isDraft, budget) = (self.shardIndex(hash), self.drafts.contains(record), self.budget)
        self.willChange(shard)
        guard isDraft || !self.checkpointNeeds(record, in: shard) else { return false }
        if self.undo.isOpen { self.undo.save(ranges, of: record, in: shard) }
        self.noteInvalid(record.key, in: shard)
        if !self.events.isEmpty { self.note(record, with: record, in: shard) }
        self.forget(record, in: shard)
        record.valueLength += growth
        record.modified = self.appliedIndex
        record.accessed = AccessTime(self.time)
        if self.access.isOn { self.noteReplacement(of: record, by: record) }
        change()
        self.remember(record, hash: hash, in: shard)
        if isDraft || self.long.script == nil {
            self.budget = budget - Work.key - growth
        } else {
            // Another replica may have to copy it for a checkpoint, and all must charge a script alike.
            self.budget -= Work.key + self.work(ofStoring: record.form, valueLength: record.valueLength)
        }
        return true
    }
}
