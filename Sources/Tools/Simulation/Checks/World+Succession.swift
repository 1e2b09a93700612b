import Catalog
import NodeCore
import Replication

/// What was seen of the default group's changes of leader.
struct Succession {
    /// The latest in which a leader has committed.
    var term: Term = 0
    /// By term: where its leader's log ended when a later one began to serve.
    var ends: [Term: LogIndex] = [:]
    /// When last there was a reason to doubt anybody.
    var troubledAt: Nanoseconds = 0
    /// The latest term that a node has begun to lead, and for how long all had been well then.
    var begun: (term: Term, calm: Nanoseconds) = (0, 0)
}

/// A leader goes for a reason, and when it is replaced it acknowledges nothing new.
extension World {
    /// Far longer than it takes healthy nodes to hear each other again and to carry out what was decided.
    static let calm = Nanoseconds.milliseconds(600)

    func checkSuccession(_ node: SimulatedNode) throws {
        if self.schedule.model[.ambush] > 0 { self.noteTrouble() }
        guard let view = node.core?.inspect(.default), view.role == .leader else { return }
        if view.term > self.succession.begun.term {
            self.succession.begun = (view.term, self.now - self.succession.troubledAt)
        }
        guard view.hasCommittedInTerm else { return }
        if view.term < self.succession.term, let end = self.succession.ends[view.term], view.commit > end {
            throw Violation(
                .replacedLeadersAreSilent,
                "node \(node.number) commits entry \(view.commit) in term \(view.term), written when another served")
        }
        guard view.term > self.succession.term else { return }
        self.succession.term = view.term
        for other in self.nodes {
            guard let old = other.core?.inspect(.default), old.role == .leader, old.term < view.term else { continue }
            self.succession.ends[old.term] = self.succession.ends[old.term] ?? old.last
        }
        // Other faults give other reasons, and so does balancing.
        guard self.options.faults == .ambushes, !self.isZoned, self.options.strategy.isAppointed,
            self.succession.begun.calm > Self.calm
        else { return }
        throw Violation(
            .healthyPrimariesStay,
            "node \(node.number) begins term \(view.term), and all has been well for "
                + "\(self.succession.begun.calm / 1_000_000) ms")
    }

    private func noteTrouble() {
        let isWell = self.present.allSatisfy { node in
            node.isRunning && !node.isPaused && node.core!.trustsEverybody
                && !self.nodes.contains { self.network.isCut(node.index, $0.index) }
        }
        if !isWell { self.succession.troubledAt = self.now }
    }
}
