package import Replication

/// How far a state's time follows the clocks of a majority.
package struct ClockRules: Sendable {
    /// So far at once, and farther once they have been there for so long.
    package var leap = Nanoseconds.seconds(1)
    package var patience = Nanoseconds.seconds(60)
    /// While it is ahead of them it runs slower by one part of so many.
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
struct StateClock {
    private(set) var time = WallTime(nanoseconds: 0)
    private(set) var at = Instant(nanoseconds: 0)
    private var behindSince: Instant?
    /// A majority's clocks have been read. Until then the time may be that of an old entry, or near zero.
    private(set) var isSet = false

    /// The year 2262, where a kernel's clock ends. What is said to be later is no clock's reading.
    private static let latest = UInt64(Int64.max)

    /// - Parameter reached: by the clocks of a majority; nil where too few are known.
    mutating func advance(to now: Instant, reached: WallTime?, by rules: ClockRules) {

        let elapsed = now - self.at
        self.at = max(self.at, now)
        let own = WallTime(nanoseconds: self.time.nanoseconds + min(elapsed, .max - self.time.nanoseconds))
        guard let reached, reached.nanoseconds <= Self.latest else {
            self.time = own
            return
        }
        if self.isSet, reached > own, reached.nanoseconds - own.nanoseconds > rules.leap {
            let since = self.behindSince ?? now
            self.behindSince = since
            guard now - since >= rules.patience else {
                self.time = own
                return
            }
        }
        self.behindSince = nil
        self.isSet = true
        self.time = max(self.time, reached, WallTime(nanoseconds: own.nanoseconds - elapsed / rules.slowing))
    }

    /// An entry has this time: whoever leads next goes on from there.
    /// - Precondition: the clock was advanced in this turn.
    mutating func follow(_ time: WallTime) { self.time = max(self.time, time) }
}

/// What a peer's beat says of its machine's wall clock.
struct PeerClock {
    var wall = WallTime(nanoseconds: 0)
    var at = Instant(nanoseconds: 0)

    /// Its reading at `now`; 0 where it was not heard for long.
    func reading(at now: Instant) -> UInt64 {
        self.at.nanoseconds > 0 && now - self.at < .seconds(10) ? self.wall.nanoseconds &+ (now - self.at) : 0
    }
}

extension NodeCore {
    /// The time that the group's next entry has. Only groups that are asked about cost anything: there may be a thousand.
    func time(of group: Group) -> WallTime {
        if group.clock.at < self.now {
            var reached = self.wallReached(by: group.replica.membership)
            if reached == 0, !group.clock.isSet { reached = self.wallReached(by: self.system.replica.membership) }
            group.clock.advance(
                to: self.now, reached: reached == 0 ? nil : WallTime(nanoseconds: reached),
                by: self.configuration.clockRules)
        }
        return group.clock.time
    }

    /// A node can come to lead before its peers' first heartbeats. A lock that it granted then would expire with their arrival.
    func awaitsClocks(of group: Group) -> Bool {
        guard !group.clock.isSet, self.now - self.startedAt < .seconds(1) else { return false }
        _ = self.time(of: group)
        return !group.clock.isSet
    }

    /// What a majority's clocks have reached; 0 where too few are known. Of two that differ the earlier counts, where the third is
    /// away: else each would set the time to its own.
    private func wallReached(by membership: Membership) -> UInt64 {
        Quorum.committed(membership) { member in
            member.node == self.configuration.me.node
                ? self.wall.nanoseconds
                : self.place(ofPeer: member.node).flatMap { self.peers[$0].clock.reading(at: self.now) } ?? 0
        }
    }

    /// Keys that are over are freed by the next entry: where nobody writes the leader adds one, once there is something to
    /// free.
    func considerTime(of group: Group) {
        if self.isTimeDue(for: group) { group.wantsTime = true }
    }

    /// Those of further spaces fall together, once a second of the wall clock: one sync for all.
    func isTimeDue(for group: Group) -> Bool {
        guard group.isLeader, group.halt == nil, let next = group.machine.nextChange else { return false }
        let time = self.time(of: group)
        return next <= time
            && (group.id <= .default || time.milliseconds / 1000 > group.appliedTime.milliseconds / 1000)
    }
}
