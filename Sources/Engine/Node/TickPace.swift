import Replication

/// The event loop looks at its sockets only when no task is ready. So after a tick and its turn, the next tick waits for half
/// as long as they took. Without that rest:
///
/// 1. A node with a thousand spaces loses a peer on a busy machine, and a tick takes longer than the time between two.
/// 2. The next one is always ready. The node reads no vote, so the elections that make its ticks long never end.
struct TickPace {
    private static let longestRest: Nanoseconds = .milliseconds(100)

    /// Of the last tick, until its turn has ended.
    private var began: Instant?
    private var restsUntil: Instant = Instant(nanoseconds: 0)

    /// How long a tick that is due has to wait. Nil if it begins now.
    mutating func delayOfTick(at now: Instant) -> Nanoseconds? {
        guard self.began == nil else { return .milliseconds(1) }
        guard now >= self.restsUntil else { return self.restsUntil - now }
        self.began = now
        return nil
    }

    mutating func turnEnded(at now: Instant) {
        guard let began = self.began.take() else { return }
        self.restsUntil = now + min((now - began) / 2, Self.longestRest)
    }
}
