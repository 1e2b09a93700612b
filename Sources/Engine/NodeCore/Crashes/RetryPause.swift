package import Replication

/// When a replica that has halted for lack of memory tries its command again.
///
/// A try may kill the node, with all its spaces. So the pause doubles with each death, and the replicas take turns:
///
/// 1. A, B and C have halted, in that order. Each waits a little longer than the one before it.
/// 2. A withdraws its testimony, dies, starts, and testifies again. Each of these steps begins the others' pauses anew.
/// 3. So B tries only once A is back, or has stayed away for a whole pause. A is now the last in line.
package struct RetryPause {
    package static let shortest = Nanoseconds.seconds(10)
    package static let longest = Nanoseconds.seconds(600)
    /// Far longer than a withdrawal takes to reach the others.
    package static let stagger = Nanoseconds.seconds(2)

    private var halted: [NodeID] = []
    private var running: [NodeID] = []
    private var unchangedSince: Instant?

    package init() {}

    /// - Parameters:
    ///   - halted: the nodes that have testified about any command, the earliest first.
    ///   - running: the nodes that are up.
    package mutating func follow(halted: [NodeID], running: [NodeID], now: Instant) {
        // Only a change begins the pause anew. This is called at every report, so the pause would otherwise never end.
        guard self.unchangedSince == nil || halted != self.halted || running != self.running else { return }
        self.halted = halted
        self.running = running
        self.unchangedSince = now
    }

    package func isOver(for node: NodeID, afterDeaths deaths: Int, now: Instant) -> Bool {
        guard let unchangedSince else { return false }
        var pause = Self.shortest
        // It takes two deaths to halt.
        for _ in stride(from: 2, to: deaths, by: 1) { pause = min(2 * pause, Self.longest) }
        let place = self.halted.firstIndex(of: node) ?? 0
        return now - unchangedSince >= pause + Self.stagger * UInt64(place)
    }
}
