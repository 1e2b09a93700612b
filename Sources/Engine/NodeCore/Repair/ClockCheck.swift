import Catalog
import Replication

/// Whether this machine's wall clock is what the others' are. Expiry does not go by it (`StateClock`); what databases call `now()`,
/// signatures of requests and certificates do.
struct ClockCheck {
    /// Clocks that are set by a time server are far nearer to each other.
    static let maxSkew: Int64 = 1_000_000_000
    /// One that is set right at once is nobody's concern; and a machine that wakes up is told the time only then.
    static let patience = Nanoseconds.seconds(3)

    /// More than 70 years.
    private static let farthest: Int64 = 1 << 61

    /// In nanoseconds, while it is off.
    private(set) var ahead: Int64?
    private var changesSince: Instant?

    /// - Parameters:
    ///   - others: how far each of the other voters' clocks is ahead of this one's.
    ///   - majority: of all voters.
    /// - Returns: whether it is off from here on, or well again.
    mutating func judge(others: [Int64], majority: Int, now: Instant) -> Bool {
        // What a peer says of its clock may be anything: no difference of two overflows.
        let sorted = others.map { max(-Self.farthest, min($0, Self.farthest)) }.sorted()
        let agreeing = sorted.indices.first { first in
            let last = first + majority - 1
            return last < sorted.count && sorted[last] - sorted[first] <= Self.maxSkew
        }
        // Where no majority agrees nobody can tell.
        guard majority > 0, let agreeing else { return false }
        let offset = sorted[agreeing + majority / 2]
        let isOff = offset.magnitude > UInt64(Self.maxSkew)
        guard isOff != (self.ahead != nil) else {
            self.changesSince = nil
            if isOff { self.ahead = -offset }
            return false
        }
        let since = self.changesSince ?? now
        self.changesSince = since
        guard now - since >= Self.patience else { return false }
        self.changesSince = nil
        self.ahead = isOff ? -offset : nil
        return true
    }
}

extension NodeCore {
    /// How far this machine's clock is ahead of the others', in nanoseconds, where it is off.
    package var clockAhead: Int64? { self.clockCheck.ahead }

    /// At each tick. While the clock is off another node leads, where one can.
    func superviseClock() {
        let voters = self.wake(.system)!.replica.membership.voters
        // An incident that is open is followed to its end, also by a node that has lost its vote, or all peers but one.
        let isJudged = voters.count > 2 && voters.contains(self.configuration.me) || self.clockCheck.ahead != nil
        guard self.ticks % 16 == 0, isJudged else { return }
        let majority = min(voters.count / 2 + 1, voters.count { $0 != self.configuration.me })
        let others = self.peers.lazy.filter { voters.contains($0.member) }.map { $0.clock.reading(at: self.now) }
            .filter { $0 > 0 }.map { Int64(bitPattern: $0 &- self.wall.nanoseconds) }
        let hasChanged = self.clockCheck.judge(others: Array(others), majority: majority, now: self.now)
        if hasChanged {
            self.effects.events.append(.clock(ahead: self.clockCheck.ahead))
            if let ahead = self.clockCheck.ahead, self.agreedVersion >= Feature.clockIncidents.version {
                let led = self.groups.filter(\.leadsItsSpace).map { ($0.id, $0.replica.term) }
                let began = Instant(nanoseconds: self.now.nanoseconds - min(ClockCheck.patience, self.now.nanoseconds))
                let wall = WallTime(nanoseconds: self.wall.nanoseconds &- UInt64(bitPattern: ahead))
                self.clockAccount.failed(.clock, lastGood: began, led: led, now: self.now, wall: wall)
            }
        }
    }

    func tickClockAccount(serving: Int) {
        self.clockAccount.tick(
            isWell: self.clockCheck.ahead == nil, isBack: true, serving: serving, all: self.countedPeers + 1,
            now: self.now)
    }
}
