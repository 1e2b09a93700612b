import DequeModule
import Formats
import Replication

/// What a cache's leader has proposed and not yet applied, in bytes of memory.
struct PendingMemory {
    private var term: Term = 0
    private var entries: Deque<(index: LogIndex, bytes: Int)> = []
    /// What the writes are expected to add.
    private(set) var writes = 0
    /// The eviction that is not applied yet. `credit` is the room that writes behind it may count on.
    var eviction: (index: LogIndex, credit: Int)?
    /// The space's size when victims were last chosen.
    var sizeAtEviction = 0

    mutating func proposed(_ bytes: Int, at index: LogIndex) {
        self.entries.append((index, bytes))
        self.writes += bytes
    }

    mutating func applied(through index: LogIndex, in term: Term) {
        // Entries of an earlier term may never be applied, and would count against the room for ever.
        if term != self.term {
            self = PendingMemory()
            self.term = term
        }
        while let first = self.entries.first, first.index <= index { self.writes -= self.entries.removeFirst().bytes }
        if let eviction, eviction.index <= index { self.eviction = nil }
    }
}

/// What the leader may put into its next entry.
struct WriteRoom {
    /// The limit for the blocks' `expectedMemory`. The first block goes in regardless.
    var bytes = Int.max
    /// See `Call.stateLimit`.
    var stateLimit: Int
}

extension OriginBlock {
    /// An estimate of the memory that the commands add, allowing for headers and size classes.
    var expectedMemory: Int { Self.memory(bytes: self.commands.count, commands: Int(self.count)) }

    /// The same, for only those commands that are known to add data. O(commands).
    func expectedGrowth(of machine: any StateMachine) -> Int {
        self.commands.withUnsafeBytes { bytes in
            var cursor = ByteCursor(bytes)
            var sum = 0
            while let command = CommandsPayload.nextCommand(&cursor) {
                // A command whose growth cannot be told counts as growing.
                if (try? machine.growth(by: command)) != 0 { sum += Self.memory(bytes: command.count, commands: 1) }
            }
            return sum
        }
    }

    private static func memory(bytes: Int, commands: Int) -> Int { bytes + bytes / 8 + 48 * commands }
}
