import Catalog
import Replication

/// Dates a node's facts. It runs with the monotonic clock, so their distances are durations. It is set by the majority's
/// clocks, so one wrong clock does not separate the facts of a fault.
struct LedgerClock {
    /// A peer's clock is read a heartbeat late, so the node's own counts while the majority's is this close.
    private static let tolerance = Nanoseconds.milliseconds(100)
    private static let precision = Nanoseconds.milliseconds(20)
    private static let patience = Nanoseconds.seconds(1)

    private var anchor: Reading
    /// When the clock was last found right. Nil until it has been compared with a majority.
    private var rightAt: Instant?

    init(_ start: Reading) { self.anchor = start }

    func reading(at now: Instant) -> Reading {
        Reading(now, wall: WallTime(nanoseconds: self.anchor.wall.nanoseconds &+ (now - self.anchor.instant)))
    }

    /// - Parameter majority: 0 if too few clocks are known.
    mutating func follow(own: WallTime, majority: UInt64, now: Instant) {
        guard majority > 0 else { return }
        func distance(_ a: UInt64, _ b: UInt64) -> Nanoseconds { max(a, b) - min(a, b) }
        let right = distance(own.nanoseconds, majority) <= Self.tolerance ? own.nanoseconds : majority
        if distance(self.reading(at: now).wall.nanoseconds, right) > Self.precision {
            // A difference must last before the clock is set, so that one late heartbeat does not move the dates. The
            // first comparison sets it at once.
            if let rightAt, now - rightAt < Self.patience { return }
            self.anchor = Reading(now, wall: WallTime(nanoseconds: right))
        }
        self.rightAt = now
    }

    /// Delays any correction after a freeze, because the heartbeats that the process then finds are old.
    mutating func woke(at now: Instant) { self.rightAt = now }
}
