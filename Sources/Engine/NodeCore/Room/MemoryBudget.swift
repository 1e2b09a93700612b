import Replication

/// The bytes that all groups had in memory at the last tick.
struct MemoryBudget {
    private(set) var states = 0
    private(set) var peak = 0
    /// The logs of all spaces.
    private(set) var logs = 0
    private var longestLog = 0
    /// See `MemoryUse.pinned`.
    private(set) var pinned = 0
    /// The databases that have changed pages, and the bytes of those.
    private var changed = (databases: 0, bytes: 0)
    private(set) var level = MemoryLevel()
    /// What peers are told. Those before version 7 only hear `isFull`.
    private(set) var toldLevel = MemoryLevel()
    private(set) var isFull = false
    /// At the last tick, the agreed version had no quotas yet.
    var awaitsVersion = true

    mutating func count(_ groups: [Group], limit: Int, hasPlacedSpaces: Bool) {
        self.states = 0
        self.logs = 0
        self.longestLog = 0
        self.pinned = 0
        self.changed = (0, 0)
        var evictable: [Int] = []
        for group in groups {
            self.states += group.countedMemory
            self.pinned += group.countedPinned
            self.logs += group.countedLog
            self.longestLog = max(self.longestLog, group.countedLog)
            let rest = group.countedMemory - group.countedPinned
            if group.evicts {
                evictable.append(rest)
            } else if rest > 0 {
                self.changed = (self.changed.databases + 1, self.changed.bytes + rest)
            }
        }
        self.peak = max(self.peak, self.states)
        // Without a limit, the level stays unlimited, and the peers need not be told.
        guard limit < MemoryLevel.unlimited else { return }
        self.level = MemoryLevel(
            ceiling: MemoryLevel.ceiling(evictable: evictable, other: self.pinned + self.changed.bytes, limit: limit),
            unpinned: max(0, limit - self.pinned))
        self.toldLevel = self.level.rounded(for: limit)
        // Without placed spaces, all nodes hold the same spaces, and each goes by its own count.
        if !hasPlacedSpaces { self.toldLevel.unpinned = MemoryLevel.unlimited }
        self.isFull = hasPlacedSpaces && self.pinned >= limit
    }

    /// Changed pages take over a third of the unpinned memory, and this database has at least its part of them.
    func wantsCheckpoint(of group: Group) -> Bool {
        self.changed.bytes > max(self.level.unpinned / 3, 64 << 10) && group.paged != nil
            && (group.countedMemory - group.countedPinned) * self.changed.databases >= self.changed.bytes
    }

    /// The total, with this group's state as it is now.
    func states(with group: Group) -> Int { self.states - group.countedMemory + group.machine.usedMemory }

    /// The group's share of the limit that the logs of all spaces have together. The system group's log has its own
    /// limit.
    ///
    /// Shares are proportional to the logs' sizes, so each log is at three quarters of its share when all together are
    /// at three quarters of the limit. A log that is short beside the longest gets up to a quarter more, so that the
    /// space that fills the logs waits first. Each log also has a floor, and the floors add up to a quarter of the
    /// limit, so that a log that cannot be shortened stops no other.
    func maxLogBytes(of group: Group, spaces: Int) -> Int {
        let limit = group.replica.configuration.maxLogBytes
        let own = group.replica.logBytes
        let others = self.logs - group.countedLog
        // A log that is alone has the whole limit. This also keeps the divisions below from dividing by zero.
        guard group.id != .system, others > 0 else { return limit }
        let allowance = 1.25 - 0.25 * Double(own) / Double(max(own, self.longestLog))
        let share = Int(Double(limit) * allowance * Double(own) / Double(own + others))
        return min(limit, max(share, limit / (4 * spaces)))
    }
}
