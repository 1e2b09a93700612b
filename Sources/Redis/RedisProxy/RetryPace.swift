import Replication

/// Spaces out the links of a session whose links keep ending.
struct RetryPace {
    private static let firstPause = Nanoseconds.milliseconds(10)
    private static let longestPause = Nanoseconds.milliseconds(250)
    /// A link that has lasted so long was no failed attempt.
    private static let goodLife = Nanoseconds.seconds(1)

    private var pause: Nanoseconds = 0
    private var nextAt = Instant(nanoseconds: 0)

    /// Three links in a row have ended.
    var keepsFailing: Bool { self.pause > 2 * Self.firstPause }

    func isDue(_ now: Instant) -> Bool { now >= self.nextAt }

    mutating func noteEnd(ofLinkOpenedAt opened: Instant, now: Instant) {
        if now - opened >= Self.goodLife { self.pause = 0 }
        self.nextAt = now + self.pause
        self.pause = min(max(2 * self.pause, Self.firstPause), Self.longestPause)
    }
}
