import PageStore
import Replication

/// The groups that this node leads and whose checkpoints are due. Only a few begin at a time, because each costs two
/// syncs on the one thread that writes snapshots. Without the queue:
///
/// 1. 900 small spaces and a large one are due together, as they share the journal and the limit of their logs.
/// 2. Every few blocks of the large snapshot wait for hundreds of syncs. It takes a minute, and the logs are full long before.
struct CheckpointQueue {
    /// No further checkpoint begins while those under way cost this much: eight small ones, or one that is large.
    private static let maxCost = 8 * Self.syncBytes
    /// After this long, a checkpoint no longer counts as under way. So one that is slow, or never committed, holds up
    /// no other.
    private static let patience = Nanoseconds.seconds(1)
    /// The rough cost of a snapshot's syncs, expressed in bytes.
    private static let syncBytes = 256 << 10

    /// Oldest first.
    private var waiting: [Group] = []
    private var underWay: [(group: Group, since: Instant, cost: Int)] = []
    /// How much more was spent on the groups of the greatest worth than on those that had waited longest.
    private var balance = 0

    mutating func add(_ group: Group) {
        // A group is due at every tick until its checkpoint begins, and must be listed only once.
        guard !group.checkpoint.isQueued else { return }
        group.checkpoint.isQueued = true
        self.waiting.append(group)
    }

    /// The group whose checkpoint is to begin next, or nil if none may begin. O(waiting).
    ///
    /// Half of the cost goes to the groups that are worth most, and half to those that have waited longest. A quiet
    /// group frees little memory, but must have its turn because it holds segments of the journal.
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

    /// Notes that the checkpoint of the group that `next` returned has been proposed.
    mutating func began(_ group: Group, now: Instant) {
        let cost = Self.cost(of: group)
        self.underWay.append((group, now, cost))
        self.balance += self.balance > 0 ? -cost : cost
    }

    /// The bytes of memory that the checkpoint frees for each byte that it writes. The system group, and a checkpoint
    /// that somebody waits for, come before all others.
    private static func worth(of group: Group) -> Double {
        if group.id == .system || group.checkpoint.isNextAwaited { return .infinity }
        return Double(group.bytesSinceCheckpoint) / Double(Self.cost(of: group))
    }

    /// The checkpoint's cost in bytes. A paged state writes only the pages that have changed.
    private static func cost(of group: Group) -> Int {
        max(0, group.paged?.grownBytes ?? group.countedMemory) + Self.syncBytes
    }
}
