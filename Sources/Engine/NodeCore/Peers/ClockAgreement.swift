import Replication

/// Since when a majority's clocks have agreed with each other, and have made no step.
///
/// A few readings that do not fit end nothing, or a busy cluster might never count a whole minute:
///
/// 1. This process stands still for two seconds, and its peers' heartbeats wait for it.
/// 2. It takes the first of them for new, so their clocks seem to be two seconds behind.
struct ClockAgreement {
    private static let grace = Nanoseconds.seconds(5)

    /// A reading, from which the later ones should follow.
    private struct Start {
        let at: Instant
        let time: WallTime

        func leads(to time: WallTime, now: Instant, by rules: ClockRules) -> Bool {
            let expected = WallTime(nanoseconds: self.time.nanoseconds &+ (now - self.at))
            return expected.distance(to: time) <= rules.leap
        }
    }

    private var start: Start?
    /// When a reading has last fitted `start`.
    private var confirmedAt = Instant(nanoseconds: 0)
    /// Of the readings since then. It replaces `start` if they go on.
    private var rival: Start?

    /// - Parameter time: on which they agree now; nil if they do not.
    mutating func note(_ time: WallTime?, now: Instant, by rules: ClockRules) {
        if let time, self.start?.leads(to: time, now: now, by: rules) == true {
            self.confirmedAt = now
            self.rival = nil
            return
        }
        if let time {
            if self.rival?.leads(to: time, now: now, by: rules) != true { self.rival = Start(at: now, time: time) }
        } else {
            self.rival = nil
        }
        if self.start == nil || now - self.confirmedAt > Self.grace { self.start = self.rival }
    }

    /// Whether they show `time` now, and have led up to it for long enough.
    func vouches(for time: WallTime, now: Instant, by rules: ClockRules) -> Bool {
        guard let start, now - start.at >= rules.patience else { return false }
        return start.leads(to: time, now: now, by: rules)
    }
}

extension WallTime {
    func distance(to other: WallTime) -> Nanoseconds { max(self, other).nanoseconds - min(self, other).nanoseconds }
}
