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
        /// The node's run number, which changes with each start of its process. It is 0 if the node has not been seen.
        package var run: UInt64 = 0

        package init() {}
    }

    package enum Verdict: Sendable {
        case available
        case absent
        /// The node has been absent for so long that its connections are given up.
        case lost
    }

    private struct Node {
        var sighting = Sighting()
        var absentSince: Instant?
        var silentSince: Instant?
    }

    /// How long a suspected node that is still connected counts as available, without and with heartbeats. The second
    /// is longer because lost packets can stall a connection for several retransmissions, but hardly take all
    /// heartbeats.
    package static let grace = (silent: Nanoseconds.milliseconds(100), beating: Nanoseconds.milliseconds(400))
    private static let lostAfter = Nanoseconds.seconds(3)

    /// The nodes that were seen to start again, the latest first.
    package private(set) var restarted: [Int] = []
    private var nodes: [Int: Node] = [:]
    private var minorityAt: Instant?

    package init() {}

    package mutating func note(_ sighting: Sighting, of number: Int, now: Instant) {
        var node = self.nodes[number] ?? Node()
        // The first sighting of a node has no earlier run to compare with, and is no restart.
        if node.sighting.run != 0, node.sighting.run != sighting.run {
            self.restarted = [number] + self.restarted.filter { $0 != number }
        }
        node.sighting = sighting
        if sighting.isAvailable {
            node.absentSince = nil
        } else if node.absentSince == nil {
            node.absentSince = now
        }
        if sighting.isAvailable || sighting.hasHeartbeats {
            node.silentSince = nil
        } else if node.silentSince == nil {
            node.silentSince = now
        }
        self.nodes[number] = node
    }

    /// Notes that this node reaches no majority, so it may itself be the cause of the others' absence.
    package mutating func noteMinority(now: Instant) { self.minorityAt = now }

    /// Whether the given node's process is gone, or `patience` has passed since this node last lacked a majority. Until
    /// then, the other node's silence may be this node's own fault.
    package func hasHadTime(_ number: Int, patience: Nanoseconds, now: Instant) -> Bool {
        if self.nodes[number]?.sighting.isGone == true { return true }
        guard let minorityAt else { return true }
        return now - minorityAt >= patience
    }

    package func absence(of number: Int, now: Instant) -> Nanoseconds? {
        self.nodes[number]?.absentSince.map { now - $0 }
    }

    /// - Parameter patience: how long a node whose process may be alive must be suspected before it counts as absent.
    ///   It is given for a primary that serves.
    package func verdict(on number: Int, patience: Nanoseconds = 0, now: Instant) -> Verdict {
        guard let node = self.nodes[number], let absence = self.absence(of: number, now: now) else { return .available }
        // Patience can only save a process that may still run. For one that is gone, or was never seen, it would merely
        // prolong the outage.
        let mayBeAlive = node.sighting.run != 0 && !node.sighting.isGone
        if mayBeAlive, absence < patience { return .available }
        let silence = now - (node.silentSince ?? now)
        let isWithinGrace = absence < Self.grace.beating && silence < Self.grace.silent
        if node.sighting.isConnected, isWithinGrace { return .available }
        return absence < Self.lostAfter ? .absent : .lost
    }
}
