/// Long strings that the script under way has edited. They are in no checkpoint, and not yet in the digest, so further edits
/// happen in place. Otherwise each SETBIT would copy its bitmap, and hash it twice.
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

    /// Changes a part of a string, which is first padded with zeros to at least `length`. `record`: the key's, if it is alive.
    func edit(
        _ key: UnsafeRawBufferPointer, _ record: Record?, length: Int, _ change: (UnsafeMutableRawBufferPointer) -> Void
    ) {
        let old = record?.value ?? .empty
        let growth = max(0, length - old.count)
        func fill(_ value: UnsafeMutableRawBufferPointer) {
            UnsafeMutableRawBufferPointer(rebasing: value[old.count...]).initializeMemory(as: UInt8.self, repeating: 0)
            change(value)
        }
        guard let record, self.drafts.contains(record), record.size + growth <= Slabs.capacity(of: record.size) else {
            return self.set(key, valueLength: old.count + growth, expiry: record?.expiry, form: .raw) { value in
                value.copyMemory(from: old)
                fill(value)
            }
        }
        self.budget -= Work.key + growth
        let hash = self.hash(key)
        let shard = self.shardIndex(hash)
        self.noteInvalid(key, in: shard)
        if !self.events.isEmpty { self.note(record, with: record, in: shard) }
        self.forget(record, in: shard)
        record.valueLength += growth
        fill(record.mutableValue)
        self.remember(record, hash: hash, in: shard)
    }
}
