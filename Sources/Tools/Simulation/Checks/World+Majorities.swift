import Formats
import NodeCore
import Replication

/// Who counts has what is committed. Looked at when it is: a mistake in the counting shows at once, where its consequences take the
/// right nodes dying in the right order.
extension World {
    func checkMajorities(of core: NodeCore, _ node: SimulatedNode) throws {
        for (at, group) in Self.groups.enumerated() {
            guard let view = core.inspect(group), view.role == .leader, view.isElected, view.hasCommittedInTerm,
                view.commit > node.checkedMajority[at], !view.voters.isEmpty
            else { continue }
            node.checkedMajority[at] = view.commit
            guard let hash = core.entryHash(group, at: view.commit) else { continue }
            let lacking = view.voters.filter { !self.mayHave(group, view.commit, hash, $0) }
            guard lacking.count * 2 < view.voters.count else {
                throw Violation(
                    .majorityHasIt,
                    "node \(node.number) has committed entry \(view.commit) of group \(group), and "
                        + lacking.map { "node \($0.node)" }.joined(separator: ", ") + " lack it or what is before it")
            }
        }
    }

    /// Whoever has lost it since by a fault had it, as far as anyone can tell.
    private func mayHave(_ group: GroupID, _ index: LogIndex, _ hash: Hash128, _ member: MemberID) -> Bool {
        guard let node = self.nodes.first(where: { $0.member == member && !$0.isOutside }), !node.isDamaged else {
            return true
        }
        if let hole = node.core?.inspect(group)?.firstHole, hole <= index {
            // A leader with a slow disk may commit by an acknowledgement from before the entry rotted.
            return node.durableBeforeStart.contains { $0.has(index, hash, of: group) }
        }
        let states = node.isRunning ? node.journal.map { [$0.durable] } ?? [] : node.expected
        return states.isEmpty || states.contains { $0.has(index, hash, of: group) }
    }
}
