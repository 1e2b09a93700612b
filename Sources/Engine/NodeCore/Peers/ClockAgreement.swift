import Replication

/// What wall clocks showed at one instant of this machine's monotonic clock.
struct ClockReading {
    let time: WallTime
    let at: Instant

    init(_ time: WallTime, at: Instant) {
        self.time = time
        self.at = at
    }

    /// What those clocks show at `now`, if they have not stepped.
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
    /// The first of the readings that have not fitted `start` since. It replaces `start` if they last beyond `grace`.
    private var rival: ClockReading?
    /// The reading of this run that was furthest ahead.
    private var highest: ClockReading?

    /// Tracks the furthest time that a majority has reached. Caches follow that time even while the clocks differ, as
    /// hardware clocks do by some seconds.
    mutating func note(reached: WallTime, now: Instant) {
        guard reached.nanoseconds > 0 else { return }
        // The highest reading is kept through a step back, since the step is measured from it.
        if let highest, reached < highest.projected(to: now) { return }
        self.highest = ClockReading(reached, at: now)
    }

    /// - Parameter time: the time on which a majority's clocks agree now, or nil if they do not.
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

    /// For how long the clocks have agreed without a step. Nil unless they show `time` now.
    func duration(leadingTo time: WallTime, now: Instant, by rules: ClockRules) -> Nanoseconds? {
        guard let start, start.leads(to: time, now: now, by: rules) else { return nil }
        return now - start.at
    }

    /// How far the clocks are behind the furthest reading that this node has seen.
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
