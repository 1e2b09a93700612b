import Catalog
import Replication

/// The present, for every part of a core: its time, its random numbers, and whether the node is stopping.
package final class Turn {
    let configuration: NodeConfiguration
    private(set) var ticks: UInt64 = 0
    private(set) var now: Instant
    private(set) var wall = WallTime(nanoseconds: 0)
    var random: Random
    private(set) var lastReadTicket: UInt64 = 0
    package private(set) var isStopping = false
    private(set) var stopBegan = Instant(nanoseconds: 0)
    let startedAt: Instant

    init(_ configuration: NodeConfiguration, now: Instant) {
        self.configuration = configuration
        self.now = now
        self.startedAt = now
        self.random = Random(seed: configuration.seed)
        // Tickets start at random, so that a late answer to an earlier run's question matches no question of this run.
        self.lastReadTicket = self.random.next() >> 1
    }

    /// Whether a quiet group is looked at in this tick. Each gets every sixteenth, and its id spreads the groups over
    /// the ticks.
    func isTurnOfQuiet(_ id: GroupID) -> Bool { (self.ticks &+ id.rawValue >> 32) % 16 == 0 }

    /// Whether the group has had a turn since the previous tick.
    func hasAdvanced(_ group: Group) -> Bool { group.advancedAfter + 1 >= self.ticks }

    /// Names a question to a leader.
    func nextTicket() -> UInt64 {
        self.lastReadTicket += 1
        return self.lastReadTicket
    }

    var present: GroupRecord.Primary {
        GroupRecord.Primary(member: self.configuration.me, run: self.configuration.run)
    }

    /// Sets the turn's times. The monotonic time never goes back, but the wall clock may.
    func reach(_ now: Instant, wall: WallTime) {
        self.now = max(self.now, now)
        self.wall = wall
    }

    func countTick() { self.ticks &+= 1 }

    func beginStop() {
        self.isStopping = true
        self.stopBegan = self.now
    }
}
