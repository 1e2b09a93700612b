import Catalog
import NodeCore
import Replication

/// Planted bugs of changes of primary and of strategy: the shell decides in a core's place, by a wrong rule.
final class SuccessionBugs: WorldPart {
    /// Before the core comes to it at the end of its turn.
    func forestall(_ node: SimulatedNode) {
        switch self.options.bug {
        case .appointsByLength: self.appointLongest(at: node)
        case .confirmsByApplied: self.confirmByApplied(at: node)
        case .ignoresSeals where node.core!.inspect(.default)?.role != .leader: node.core!.forgetSeal(.default)
        default: break
        }
    }

    /// Those that would answer it now, itself among them.
    private func reached(from node: SimulatedNode) -> [SimulatedNode] {
        self.present.filter {
            $0.isAwake && !self.world.network.isCut(node.index, $0.index)
                && !self.world.network.isCut($0.index, node.index)
        }
    }

    private func appointLongest(at node: SimulatedNode) {
        func length(_ node: SimulatedNode) -> LogIndex { node.core!.inspect(.default)?.last ?? 0 }
        guard let record = node.core!.record(of: .default), record.primary == nil,
            let longest = self.reached(from: node).max(by: { length($0) < length($1) }),
            let term = longest.core!.entryTerm(.default, at: length(longest)),
            // Elsewhere the right rule comes to the same.
            term < node.core!.entryTerm(.default, at: length(node)) ?? 0
        else { return }
        let appointment = GroupRecord.Change.succeed(
            GroupRecord.Primary(member: longest.member, run: longest.run.run),
            GroupRecord.LogEnd(index: length(longest), term: term), lost: [], isBlind: false)
        let counts = record.counting.contains(longest.member)
        node.core!.misdecide(counts ? [appointment] : [.admit(longest.member), appointment], of: .default)
    }

    private func confirmByApplied(at node: SimulatedNode) {
        guard let term = node.servedTerm else { return }
        let confirming = self.reached(from: node).count { $0.core!.record(of: .default)?.term ?? 0 <= term }
        if confirming * 2 > self.present.count { node.core!.confirmer.misconfirm(.default) }
    }

    /// After a turn. That a primary is lost goes to whoever leads the system group next, as any command that had no answer does.
    func repeatDecision(of node: SimulatedNode) {
        guard self.options.bug == .decidesLate, node.hasDecided, let record = node.core!.record(of: .default),
            record.primary != nil
        else { return }
        self.after(.milliseconds(1500)) {
            for next in self.reached(from: node) where next.core!.record(of: .default)?.term == record.term {
                self.begin(next)
                next.core!.misdecide([.vacate], of: .default)
                self.scheduleTurn(next)
            }
        }
    }
}
