import Replication

/// Since when a majority's clocks have agreed with each other, and have made no step.
struct ClockAgreement {
    private var since: (at: Instant, time: WallTime)?

    /// - Parameter time: on which they agree now; nil if they do not.
    mutating func note(_ time: WallTime?, now: Instant, by rules: ClockRules) {
        guard let time else {
            self.since = nil
            return
        }
        if !self.continues(with: time, now: now, by: rules) { self.since = (now, time) }
    }

    /// Whether they show `time` now, and have led up to it for long enough.
    func vouches(for time: WallTime, now: Instant, by rules: ClockRules) -> Bool {
        guard let since, now - since.at >= rules.patience else { return false }
        return self.continues(with: time, now: now, by: rules)
    }

    private func continues(with time: WallTime, now: Instant, by rules: ClockRules) -> Bool {
        guard let since else { return false }
        let expected = WallTime(nanoseconds: since.time.nanoseconds &+ (now - since.at))
        return expected.distance(to: time) <= rules.leap
    }
}

extension WallTime {
    func distance(to other: WallTime) -> Nanoseconds { max(self, other).nanoseconds - min(self, other).nanoseconds }
}
