import NodeCore
import Replication

/// Runs with read leases. A stale read needs a client at the right node in the right millisecond, so the rule behind it is
/// checked as well, against the simulator's true time.
final class LeaseCheck: WorldPart {
    /// The latest term of each group in which a leader has committed.
    private var servedTerms: [GroupID: Term] = [:]

    /// After each turn.
    func check(of core: NodeCore, _ node: SimulatedNode) throws {
        guard self.options.reads == .lease else { return }
        let held = core.leases()
        if !held.isEmpty { self.world.counts.turnsWithLease += 1 }
        try self.check(held, of: node)
        for (group, term) in core.servedTerms where term > self.servedTerms[group] ?? 0 {
            self.servedTerms[group] = term
            for other in self.nodes {
                try self.check(other.core?.leases(at: other.instant(at: self.now)) ?? [], of: other)
            }
        }
    }

    private func check(_ held: [(group: GroupID, term: Term)], of node: SimulatedNode) throws {
        for (group, term) in held {
            guard let latest = self.servedTerms[group], latest > term else { continue }
            throw Violation(
                .leasesEndInTime,
                "node \(node.number) has a lease on \(group) in term \(term), and term \(latest) has committed")
        }
    }
}
