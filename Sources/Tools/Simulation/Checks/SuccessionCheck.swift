import NodeCore
import Replication

/// A leader goes for a reason, and when it is replaced it acknowledges nothing new.
final class SuccessionCheck: WorldPart {
    /// The latest in which a leader has committed.
    private var term: Term = 0
    /// By term: where its leader's log ended when a later one began to serve.
    private var ends: [Term: LogIndex] = [:]
    /// When last there was a reason to doubt anybody.
    private var troubledAt: Nanoseconds = 0
    /// The latest term that a node has begun to lead, and for how long all had been well then.
    private var begun: (term: Term, calm: Nanoseconds) = (0, 0)

    /// Far longer than it takes healthy nodes to hear each other again and to carry out what was decided.
    private static let calm = Nanoseconds.milliseconds(600)

    func check(_ node: SimulatedNode) throws {
        if self.schedule.model[.ambush] > 0 { self.noteTrouble() }
        guard let view = node.core?.inspect(.default), view.role == .leader else { return }
        if view.term > self.begun.term { self.begun = (view.term, self.now - self.troubledAt) }
        guard view.hasCommittedInTerm else { return }
        if view.term < self.term, let end = self.ends[view.term], view.commit > end {
            throw Violation(
                .replacedLeadersAreSilent,
                "node \(node.number) commits entry \(view.commit) in term \(view.term), written when another served")
        }
        guard view.term > self.term else { return }
        self.term = view.term
        for other in self.nodes {
            guard let old = other.core?.inspect(.default), old.role == .leader, old.term < view.term else { continue }
            self.ends[old.term] = self.ends[old.term] ?? old.last
        }
        // Other faults give other reasons, and so does balancing.
        guard self.options.faults == .ambushes, self.world.zones == nil, self.options.strategy.isAppointed,
            self.begun.calm > Self.calm
        else { return }
        throw Violation(
            .healthyPrimariesStay,
            "node \(node.number) begins term \(view.term), and all has been well for "
                + "\(self.begun.calm / 1_000_000) ms")
    }

    private func noteTrouble() {
        let isWell = self.present.allSatisfy { node in
            node.isAwake && node.core!.trustsEverybody
                && !self.nodes.contains { self.world.network.isCut(node.index, $0.index) }
        }
        if !isWell { self.troubledAt = self.now }
    }
}
