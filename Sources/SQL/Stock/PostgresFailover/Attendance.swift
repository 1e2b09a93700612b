package import Replication

/// Turns the core's quick suspicions into what a space acts on. A failover ends sessions and empties unlogged tables, so a node
/// whose process may be alive gets more time than it does for a cache.
package struct Attendance: Sendable {
    /// What the core knows of a node now.
    package struct Sighting: Sendable {
        /// Connected, and neither suspected nor stopping.
        package var isAvailable = true
        package var isConnected = true
        package var hasHeartbeats = true
        /// Its port refuses connections.
        package var isGone = false
        /// Changes with each start of its process. 0 if it has not been seen.
        package var run: UInt64 = 0

        package init() {}
    }

    package enum Verdict: Sendable {
        case available
        case absent
        /// Absent for so long that its connections are given up.
        case lost
    }

    private struct Node {
        var sighting = Sighting()
        var absentSince: Instant?
        var silentSince: Instant?
    }

    /// Lost packets can stall a connection for several retransmissions, but hardly take all heartbeats.
    package static let grace = (silent: Nanoseconds.milliseconds(100), beating: Nanoseconds.milliseconds(400))
    private static let lostAfter = Nanoseconds.seconds(3)

    /// The nodes that were seen to start again, the latest first.
    package private(set) var restarted: [Int] = []
    private var nodes: [Int: Node] = [:]
    private var minorityAt: Instant?

    package init() {}

    package mutating func note(_ sighting: Sighting, of number: Int, now: Instant) {
        var node = self.nodes[number] ?? Node()
        if node.sighting.run != 0, node.sighting.run != sighting.run {
            self.restarted = [number] + self.restarted.filter { $0 != number }
        }
        node.sighting = sighting
        node.absentSince = sighting.isAvailable ? nil : node.absentSince ?? now
        node.silentSince = sighting.isAvailable || sighting.hasHeartbeats ? nil : node.silentSince ?? now
        self.nodes[number] = node
    }

    /// This node reaches no majority, so it may itself be the cause of the others' absence.
    package mutating func noteMinority(now: Instant) { self.minorityAt = now }

    /// Whether that node is gone, or has had so long to answer since this one has reached a majority again.
    package func hasHadTime(_ number: Int, patience: Nanoseconds, now: Instant) -> Bool {
        self.nodes[number]?.sighting.isGone == true || self.minorityAt.map { now - $0 >= patience } ?? true
    }

    package func absence(of number: Int, now: Instant) -> Nanoseconds? {
        self.nodes[number]?.absentSince.map { now - $0 }
    }

    /// - Parameter patience: for a primary that serves, how long the suspicion has to last.
    package func verdict(on number: Int, patience: Nanoseconds = 0, now: Instant) -> Verdict {
        guard let node = self.nodes[number], let absence = self.absence(of: number, now: now) else { return .available }
        let mayBeAlive = node.sighting.run != 0 && !node.sighting.isGone
        if mayBeAlive, absence < patience { return .available }
        let silence = now - (node.silentSince ?? now)
        if node.sighting.isConnected, absence < Self.grace.beating, silence < Self.grace.silent { return .available }
        return absence < Self.lostAfter ? .absent : .lost
    }
}
