import Catalog
package import Replication

/// A spare takes a lost node's place without a command, where `replaceAfter` says so.
///
/// One node at a time, and only while all others that vote are well:
///
/// 1. A switch fails, and with it two of seven nodes, for longer than `replaceAfter`.
/// 2. Each is replaced, one after the other: everything that they hold is copied, though it is all there.
///
/// What the leader of the system group decides about a node's death is its own entry (`EntryKind.decision`): it is never sent
/// again, so it cannot take effect when that node is well.
extension NodeCore {
    func considerSpares() {
        guard let patience = self.configuration.replaceAfter else { return }
        let system = self.wake(.system)!
        // One that was added and has not come yet is not lost.
        let lost = system.replica.membership.voters.filter { !self.isUp($0.node) }
        guard lost.count == 1, let node = lost.first?.node, self.register.version == 0 || self.register.wants(node)
        else {
            return self.controller.endSoleLoss()
        }
        guard self.controller.soleLoss(of: node, now: self.now) >= patience, system.isLeader,
            system.replica.hasCommittedInTerm,
            system.hasState, system.appliedIndex == system.replica.commitIndex,
            self.register.version == self.catalog.register.version,
            !self.register.nodes.contains(where: self.isHandingOver), !self.controller.hasUndecided(system),
            let spare = self.spare(for: node)
        else { return }
        self.decide(.changeNodes(.replace(node, by: spare.node), madeOf: self.register.version), in: system)
        self.effects.events.append(.replaced(node, by: spare.node))
    }

    /// Of those whose disks take writes, the one that shares the least with the zones of the other voters.
    private func spare(for lost: NodeID) -> NodeRegister.Node? {
        let layout = self.layout
        let others = self.nodes.filter { $0.node != lost }.map { layout.zone(of: $0.node) }
        return self.register.nodes.filter { $0.part == .spare && self.takesWrites($0.node) }.min {
            layout.zone(of: $0.node).crowding(beside: others) < layout.zone(of: $1.node).crowding(beside: others)
        }
    }

    /// Not one that is dead, and stays in the register only as the last copies of some space are with it: that may last for ever.
    private func isHandingOver(_ node: NodeRegister.Node) -> Bool {
        node.isLeaving
            && (self.isUp(node.node)
                || self.groups.contains { group in
                    group.placement == nil && group.replica.membership.voters.contains { $0.node == node.node }
                })
    }

    package func isUp(_ node: NodeID) -> Bool {
        node == self.configuration.me.node
            || self.peers.contains { $0.member.node == node && $0.isConnected && !$0.isSuspected }
    }

    // MARK: Decisions

    func decide(_ command: CatalogCommand, in system: Group) {
        let result = system.replica.propose(
            .decision, payload: command.encoded(), wall: self.time(of: system), now: self.now, into: &system.effects)
        guard case .accepted(let index) = result else { return }
        self.controller.decided(at: index, in: system.replica.term)
        system.isDue = true
        self.effects.wantsTurn = true
    }
}
