import Formats
import Replication

/// When this node asks for leadership that lies at one end of a broken link.
struct Detour {
    /// Since when a leader has been at the end of a broken link that this node could bridge.
    private var neededSince: Instant?
    private var endedAt: Instant?
    /// How long a link has to stay broken first. It grows while leadership keeps moving, as it does around a node whose link fails
    /// only when it carries a leader's traffic.
    private var delay = Self.shortestDelay
    private var nextRequest: (at: Instant, pause: Nanoseconds)?

    /// With `AwaitedAnswer`'s least patience, it outlasts the 600 ms that TCP needs for a packet that is lost twice.
    private static let shortestDelay = Nanoseconds.milliseconds(400)
    static let longestPause = Nanoseconds.seconds(30)

    mutating func end(now: Instant) {
        if self.nextRequest != nil { self.endedAt = now }
        self.neededSince = nil
        self.nextRequest = nil
    }

    /// Whether to ask now. A request holds up the leader's writes, so one that fails is repeated less and less often.
    ///
    /// - Parameter patience: how long a transfer may take.
    mutating func isDue(now: Instant, patience: Nanoseconds) -> Bool {
        if self.neededSince == nil {
            self.neededSince = now
            let isRepeated = self.endedAt.map { now - $0 < .seconds(3) + 2 * self.delay } ?? false
            self.delay = isRepeated ? min(2 * self.delay, Self.longestPause) : Self.shortestDelay
        }
        // The first request waits for the delay, and each later one for its pause.
        let dueAt = self.nextRequest?.at ?? self.neededSince! + self.delay
        guard now >= dueAt else { return false }
        let pause = self.nextRequest.map { min(2 * $0.pause, Self.longestPause) } ?? patience
        self.nextRequest = (now + pause, pause)
        return true
    }
}
