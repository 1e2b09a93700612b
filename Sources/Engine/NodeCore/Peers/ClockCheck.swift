import Catalog
import Replication

/// Whether this machine's wall clock is what the others' are. Expiry does not go by it (`StateClock`); what databases call `now()`,
/// signatures of requests and certificates do.
struct ClockCheck {
    /// Clocks that are set by a time server are far nearer to each other.
    static let maxSkew: Int64 = 1_000_000_000
    /// One that is set right at once is nobody's concern; and a machine that wakes up is told the time only then.
    static let patience = Nanoseconds.seconds(3)

    /// More than 70 years.
    private static let farthest: Int64 = 1 << 61

    /// In nanoseconds, while it is off.
    private(set) var ahead: Int64?
    private var changesSince: Instant?

    /// - Parameters:
    ///   - others: how far each of the other voters' clocks is ahead of this one's.
    ///   - majority: of all voters.
    /// - Returns: whether it is off from here on, or well again.
    mutating func judge(others: [Int64], majority: Int, now: Instant) -> Bool {
        // What a peer says of its clock may be anything: no difference of two overflows.
        let sorted = others.map { max(-Self.farthest, min($0, Self.farthest)) }.sorted()
        let agreeing = sorted.indices.first { first in
            let last = first + majority - 1
            return last < sorted.count && sorted[last] - sorted[first] <= Self.maxSkew
        }
        // Where no majority agrees nobody can tell.
        guard majority > 0, let agreeing else { return false }
        let offset = sorted[agreeing + majority / 2]
        let isOff = offset.magnitude > UInt64(Self.maxSkew)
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
