import Replication

/// The bytes that all groups had in memory at the last tick.
struct MemoryBudget {
    private(set) var states = 0
    private(set) var peak = 0
    /// The logs of all spaces.
    private(set) var logs = 0
    private var longestLog = 0
    /// The states have reached the limit, and peers are told so.
    private(set) var isFull = false

    /// - Parameter limit: nil if peers need not be told.
    mutating func count(_ groups: [Group], limit: Int?) {
        (self.states, self.logs, self.longestLog) = (0, 0, 0)
        for group in groups {
            self.states += group.countedMemory
            self.logs += group.countedLog
            self.longestLog = max(self.longestLog, group.countedLog)
        }
        self.peak = max(self.peak, self.states)
        self.isFull = self.states >= limit ?? .max
    }

    /// The total, with this group's state as it is now.
    func states(with group: Group) -> Int { self.states - group.countedMemory + group.machine.usedMemory }

    /// The logs of all spaces have one limit, and each has as much of it as it has of their bytes: so each is at three quarters of its
    /// own when all are at three quarters of the node's. One that is short beside the longest has up to a quarter more, so that who
    /// fills the logs waits first. And each has a floor, all together a quarter of the limit, so that a log that cannot be shortened
    /// stops no other. The system's log has a limit of its own.
    func maxLogBytes(of group: Group, spaces: Int) -> Int {
        let limit = group.replica.configuration.maxLogBytes
        let own = group.replica.logBytes
        let others = self.logs - group.countedLog
        guard group.id != .system, others > 0 else { return limit }
        let allowance = 1.25 - 0.25 * Double(own) / Double(max(own, self.longestLog))
        let share = Int(Double(limit) * allowance * Double(own) / Double(own + others))
        return min(limit, max(share, limit / (4 * spaces)))
    }
}
