import Replication

/// Lets idle buckets end their rests together. Woken one by one, a hundred of them keep a node from ever sleeping long, and each
/// finds the processor's caches cold.
enum CommonWake {
    /// Shorter rests belong to work that is under way.
    private static let shortestRest: Nanoseconds = .seconds(2)
    private static let period: Nanoseconds = .milliseconds(500)

    /// Lengthens a long rest to the next multiple of the period.
    static func rest(atLeast pause: Nanoseconds, from now: Instant) -> Nanoseconds {
        guard pause >= self.shortestRest else { return pause }
        let excess = (now + pause).nanoseconds % self.period
        return excess == 0 ? pause : pause + self.period - excess
    }
}
