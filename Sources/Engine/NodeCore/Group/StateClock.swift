package import Replication

/// How far a state's time follows the clocks of a majority.
package struct ClockRules: Sendable {
    /// The state's time jumps forward by up to `leap` at once. It follows a larger jump only when the majority's clocks
    /// have stayed ahead for `patience`.
    package var leap = Nanoseconds.seconds(1)
    package var patience = Nanoseconds.seconds(60)
    /// A cache goes back to clocks that no leader saw stepping back only once they have agreed for so long.
    package var patienceWithoutStep = Nanoseconds.seconds(15 * 60)
    /// While the state's time is ahead of the majority's clocks, it runs slower by one part in this many.
    package var slowing: UInt64 = 10

    package init() {}
}

/// The time of a group's state, which alone decides expiry. It goes on with this machine's monotonic clock from the last
/// entry's time on, and never stands nor goes back. No single wall clock moves it:
///
/// 1. A leader's clock is an hour ahead for a second, and one write carries its time.
/// 2. Were the state's time the latest that any entry had, nothing would expire for an hour.
///
/// So it is set forward only to what a majority of the voters' clocks have reached, and runs a tenth slower while it is ahead
/// of that: also where all clocks were wrong, and are set right together. Nor do a majority's clocks move it far at once:
///
/// 1. A time server is an hour ahead for some seconds, and most machines follow it, there and back.
/// 2. Had the state's time gone with them, it would be ahead for ten hours, and what is to end at a given time would end early.
///
/// A cache's log can set it back (`CorrectedClock`). All of the above then holds for `time`, and entries carry `entryTime`.
struct StateClock {
    private(set) var time = WallTime(nanoseconds: 0)
    private var correction = CorrectedClock.Correction()
    private(set) var at = Instant(nanoseconds: 0)
    private var behindSince: Instant?
    /// Where the latest jump forward ended, as an entry's time. The first reading of a majority counts as a jump.
    private(set) var jumpedTo = WallTime(nanoseconds: 0)
    private(set) var jumpedAt = Instant(nanoseconds: 0)
    /// A jump whose time this node has given to entries, but that it could not log yet.
    var owedJump: Range<WallTime>?
    /// A majority's clocks have been read. Until then the time may be that of an old entry, or near zero.
    private(set) var isSet = false

    /// The year 2262, where a kernel's clock ends. A later time cannot be a real reading, and is ignored.
    private static let latest = UInt64(Int64.max)

    /// The time that an entry of this moment has.
    var entryTime: WallTime { self.correction.entryTime(at: self.time) }

    /// Starts again if the state has another correction than before, so that the next reading of a majority sets it at once.
    ///
    /// - Parameter applied: the time of the state's last entry.
    /// - Returns: whether it has started again.
    mutating func adopt(_ correction: CorrectedClock.Correction, applied: WallTime, now: Instant) -> Bool {
        guard correction != self.correction else { return false }
        self = StateClock()
        self.correction = correction
        self.at = now
        self.follow(applied)
        return true
    }

    /// - Parameter reached: the time that a majority's clocks have reached, or nil if too few clocks are known.
    mutating func advance(to now: Instant, reached: WallTime?, by rules: ClockRules) {

        let elapsed = now - self.at
        self.at = max(self.at, now)
        let own = WallTime(nanoseconds: self.time.nanoseconds + min(elapsed, .max - self.time.nanoseconds))
        // Without a majority's reading, the time runs on with the monotonic clock alone.
        guard let reached, reached.nanoseconds <= Self.latest else {
            self.time = own
            return
        }
        // A large jump is followed only when it has lasted. The first reading is believed at once, since a node cannot
        // know how long it was down.
        if self.isSet, reached > own, reached.nanoseconds - own.nanoseconds > rules.leap {
            let since = self.behindSince ?? now
            self.behindSince = since
            guard now - since >= rules.patience else {
                self.time = own
                return
            }
        }
        if !self.isSet || reached > own && reached.distance(to: own) > rules.leap {
            self.jumpedTo = self.correction.entryTime(at: reached)
            self.jumpedAt = now
        }
        self.behindSince = nil
        self.isSet = true
        // The time never goes back. It moves up to the majority's, or runs slower while it is ahead of that.
        self.time = max(self.time, reached, WallTime(nanoseconds: own.nanoseconds - elapsed / rules.slowing))
    }

    /// Advances to an entry's time if that is later, so that the time does not go back when this node leads next.
    ///
    /// - Precondition: the clock was advanced in this turn.
    mutating func follow(_ time: WallTime) { self.time = max(self.time, self.correction.time(at: time)) }
}

/// What a peer's beat says of its machine's wall clock.
struct PeerClock {
    /// A reading that is behind the earlier ones by less than this may only have been slow to arrive.
    private static let longestDelay = Nanoseconds.milliseconds(250)
    /// Such readings set the estimate back by at most one part in this many of the time that passes.
    private static let slowing: UInt64 = 100

    private var wall = WallTime(nanoseconds: 0)
    private var at = Instant(nanoseconds: 0)

    /// One late beat does not set the estimate back. Otherwise:
    ///
    /// 1. On a busy host, the peers' latest beats reach an idle leader 40 ms late.
    /// 2. Its state's time falls back to theirs, so its next write gets a time from before that write was sent.
    /// 3. A restore to a moment just before the write includes it.
    mutating func hear(_ wall: WallTime, at instant: Instant) {
        let expected = self.reading(at: instant)
        let mayBeLate = wall.nanoseconds < expected && expected - wall.nanoseconds < Self.longestDelay
        let slowed = expected - min(expected, (instant - self.at) / Self.slowing)
        self.wall = mayBeLate ? WallTime(nanoseconds: max(wall.nanoseconds, slowed)) : wall
        self.at = instant
    }

    /// The estimate of the peer's clock at `now`, or 0 if the peer has not been heard for 10 s.
    func reading(at now: Instant) -> UInt64 {
        self.at.nanoseconds > 0 && now - self.at < .seconds(10) ? self.wall.nanoseconds &+ (now - self.at) : 0
    }
}
