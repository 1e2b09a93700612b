import Replication

/// Runs ahead of the commands that are being applied, and has the memory fetched that they will touch. Each step needs what
/// the one before has fetched: a command's key is hashed and its shard asked for, `pace` commands later the slot in the
/// shard's table, as many later the record; and as many after that the command is applied.
struct Announcer {
    static let distance = 16
    private static let pace = 5
    /// What is not yet announced; empty where nothing is under way.
    private var ahead: UnsafeRawBufferPointer.SubSequence
    /// Hashes of the commands announced last, in a ring; 0 where there is none.
    private var hashes: InlineArray<16, UInt64> = .init(repeating: 0)
    private var position = 0

    init() { self.ahead = UnsafeRawBufferPointer(start: nil, count: 0)[...] }

    mutating func begin(_ commands: UnsafeRawBufferPointer, _ cache: CacheMachine) {
        self = Announcer()
        self.ahead = commands[...]
        for _ in 0..<Self.distance { self.step(cache) }
    }

    mutating func step(_ cache: CacheMachine) {
        let record = self.hash(announced: 2 * Self.pace)
        if record != 0 { cache.announceRecord(record) }
        let slot = self.hash(announced: Self.pace)
        if slot != 0 { cache.announceSlot(slot) }
        self.hashes[self.position & (Self.distance - 1)] = self.next().map { cache.announce($0) } ?? 0
        self.position += 1
    }

    private mutating func next() -> UnsafeRawBufferPointer? {
        guard self.ahead.count >= 4 else { return nil }
        let bytes = UnsafeRawBufferPointer(rebasing: self.ahead)
        let length = Int(UInt32(littleEndian: bytes.loadUnaligned(as: UInt32.self)))
        guard length <= bytes.count - 4 else { return nil }
        self.ahead = self.ahead.dropFirst(4 + length)
        return UnsafeRawBufferPointer(rebasing: bytes[4..<4 + length])
    }

    private func hash(announced stepsAgo: Int) -> UInt64 {
        self.hashes[(self.position - stepsAgo) & (Self.distance - 1)]
    }
}
