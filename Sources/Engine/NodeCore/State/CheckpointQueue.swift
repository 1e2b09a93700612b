import PageStore
import Replication

/// The groups that this node leads whose checkpoints are due. A few begin at a time, as each costs two syncs on the one thread that
/// writes snapshots:
///
/// 1. 900 small spaces and a large one are due together, as they share the journal and the limit of their logs.
/// 2. Every few blocks of the large snapshot wait for hundreds of syncs. It takes a minute, and the logs are full long before.
struct CheckpointQueue {
    /// Of those under way: eight small ones, or one that is large.
    private static let maxCost = 8 * Self.syncBytes
    /// One that takes longer, or is never committed, holds up no other.
    private static let patience = Nanoseconds.seconds(1)
    /// What a snapshot costs beside its bytes, about.
    private static let syncBytes = 256 << 10

    /// Oldest first.
    private var waiting: [Group] = []
    private var underWay: [(group: Group, since: Instant, cost: Int)] = []
    /// What those that were worth most have cost beyond those that had waited longest.
    private var balance = 0

    mutating func add(_ group: Group) {
        guard !group.checkpoint.isQueued else { return }
        group.checkpoint.isQueued = true
        self.waiting.append(group)
    }

    /// Half of the cost goes to those that are worth most, half to those that have waited longest: a quiet group frees little memory,
    /// but it holds segments of the journal. Nil where none may begin. O(waiting).
    mutating func next(now: Instant) -> Group? {
        self.underWay.removeAll { group, since, _ in
            now - since >= Self.patience || !group.checkpoint.isProposed && group.checkpoint.running == nil
        }
        if self.waiting.isEmpty { self.balance = 0 }
        guard !self.waiting.isEmpty, self.underWay.reduce(0, { $0 + $1.cost }) < Self.maxCost else { return nil }
        let at =
            self.balance > 0 ? 0 : self.waiting.map(Self.worth).enumerated().max { $0.element < $1.element }!.offset
        self.waiting[at].checkpoint.isQueued = false
        return self.waiting.remove(at: at)
    }

    /// The one that `next` gave.
    mutating func began(_ group: Group, now: Instant) {
        let cost = Self.cost(of: group)
        self.underWay.append((group, now, cost))
        self.balance += self.balance > 0 ? -cost : cost
    }

    /// Bytes of memory that it lets go for each that it writes; before all else, where somebody waits for it.
    private static func worth(of group: Group) -> Double {
        if group.id == .system || group.checkpoint.isNextAwaited { return .infinity }
        return Double(group.bytesSinceCheckpoint) / Double(Self.cost(of: group))
    }

    /// In bytes. Of pages only those that have changed are written.
    private static func cost(of group: Group) -> Int {
        max(0, group.paged?.grownBytes ?? group.countedMemory) + Self.syncBytes
    }
}
