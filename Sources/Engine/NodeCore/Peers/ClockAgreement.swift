import Replication

/// What wall clocks showed at one instant of this machine's monotonic clock.
struct ClockReading {
    let time: WallTime
    let at: Instant

    init(_ time: WallTime, at: Instant) {
        self.time = time
        self.at = at
    }

    /// What they show later, if they make no step.
    func projected(to now: Instant) -> WallTime { WallTime(nanoseconds: self.time.nanoseconds &+ (now - self.at)) }

    func leads(to time: WallTime, now: Instant, by rules: ClockRules) -> Bool {
        self.projected(to: now).distance(to: time) <= rules.leap
    }
}

/// Since when a majority's clocks have agreed with each other without a step, and how far they have stepped back before.
///
/// A few readings that do not fit end nothing, or a busy cluster might never count a whole minute:
///
/// 1. This process stands still for two seconds, and its peers' heartbeats wait for it.
/// 2. It takes the first of them for new, so their clocks seem to be two seconds behind.
struct ClockAgreement {
    private static let grace = Nanoseconds.seconds(5)

    /// The reading from which the later ones follow.
    private var start: ClockReading?
    /// When a reading has last fitted `start`.
    private var confirmedAt = Instant(nanoseconds: 0)
    /// The first of the readings since then. It replaces `start` if they go on.
    private var rival: ClockReading?
    /// The reading of this run that was furthest ahead.
    private var highest: ClockReading?

    /// Caches follow what a majority has reached, also while the clocks differ, as hardware clocks do by some seconds.
    mutating func note(reached: WallTime, now: Instant) {
        guard reached.nanoseconds > 0, reached >= self.highest?.projected(to: now) ?? reached else { return }
        self.highest = ClockReading(reached, at: now)
    }

    /// - Parameter time: on which they agree now; nil if they do not.
    mutating func note(_ time: WallTime?, now: Instant, by rules: ClockRules) {
        if let time, self.start?.leads(to: time, now: now, by: rules) == true {
            self.confirmedAt = now
            self.rival = nil
            return
        }
        if let time {
            if self.rival?.leads(to: time, now: now, by: rules) != true { self.rival = ClockReading(time, at: now) }
        } else {
            self.rival = nil
        }
        if self.start == nil || now - self.confirmedAt > Self.grace { self.start = self.rival }
    }

    /// For how long they have agreed without a step. Nil unless they show `time` now.
    func duration(leadingTo time: WallTime, now: Instant, by rules: ClockRules) -> Nanoseconds? {
        guard let start, start.leads(to: time, now: now, by: rules) else { return nil }
        return now - start.at
    }

    /// How far they are behind the furthest that this node has seen them.
    func stepBack(now: Instant) -> Nanoseconds {
        guard let present = self.start?.projected(to: now), let highest = self.highest?.projected(to: now) else {
            return 0
        }
        return highest > present ? highest.distance(to: present) : 0
    }
}

extension WallTime {
    func distance(to other: WallTime) -> Nanoseconds { max(self, other).nanoseconds - min(self, other).nanoseconds }
}
