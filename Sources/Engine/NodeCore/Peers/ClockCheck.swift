import Catalog
import Replication

/// Checks whether this machine's wall clock agrees with the others'. Expiry does not depend on it (`StateClock`), but a
/// database's `now()`, the signatures of requests and certificates do.
struct ClockCheck {
    /// Clocks that are set by a time server are far nearer to each other.
    static let maxSkew: Int64 = 1_000_000_000
    /// How long a change must last before it is reported. A clock that is corrected at once does no harm, and a machine
    /// that wakes up learns the time only afterwards.
    static let patience = Nanoseconds.seconds(3)

    /// More than 70 years.
    private static let farthest: Int64 = 1 << 61

    /// How many nanoseconds the clock is ahead. Nil unless it is off.
    private(set) var ahead: Int64?
    private var changesSince: Instant?

    /// - Parameters:
    ///   - others: how far each of the other voters' clocks is ahead of this one's.
    ///   - majority: how many of those clocks must agree with each other.
    /// - Returns: whether the verdict has changed, in either direction.
    mutating func judge(others: [Int64], majority: Int, now: Instant) -> Bool {
        // A peer may report any time, so the values are clamped, and no difference of two can overflow.
        let sorted = others.map { max(-Self.farthest, min($0, Self.farthest)) }.sorted()
        let agreeing = sorted.indices.first { first in
            let last = first + majority - 1
            return last < sorted.count && sorted[last] - sorted[first] <= Self.maxSkew
        }
        // Where no majority agrees nobody can tell.
        guard majority > 0, let agreeing else { return false }
        let offset = sorted[agreeing + majority / 2]
        let isOff = offset.magnitude > UInt64(Self.maxSkew)
        // While the verdict stays the same, the offset is kept current, and any change that was beginning is forgotten.
        guard isOff != (self.ahead != nil) else {
            self.changesSince = nil
            if isOff { self.ahead = -offset }
            return false
        }
        let since = self.changesSince ?? now
        self.changesSince = since
        guard now - since >= Self.patience else { return false }
        self.changesSince = nil
        self.ahead = isOff ? -offset : nil
        return true
    }
}
