import Catalog
package import Replication

/// Where a space's clients could go, as this node sees it.
package struct Topology: Sendable {
    package struct Node: Sendable {
        package var id: NodeID
        /// Connected, and neither suspected nor stopping.
        package var isAvailable = true
        /// Drained, or being removed.
        package var isDrained = false
        package var hasCopy = true
        /// False if its disk is full or failing.
        package var takesWrites = true
        package var isConnected = true
        /// Its heartbeats are missing, or it is gone.
        package var isSuspected = false
        /// Its port refuses connections, so its process is not merely silent.
        package var isGone = false
        /// 0 for this node, and for one that has not connected yet.
        package var run: Run = 0

        package init(_ id: NodeID) { self.id = id }
    }

    package var me: NodeID
    /// In ascending order.
    package var nodes: [Node]
    /// The last known leader, which may have failed since.
    package var leader: NodeID?
    package var term: Term = 0
    /// This node turns the space's clients away.
    package var isCutOff = false

    package init(me: NodeID, nodes: [Node], leader: NodeID?) {
        self.me = me
        self.nodes = nodes
        self.leader = leader
    }

    package subscript(id: NodeID?) -> Node? { self.nodes.first { $0.id == id } }
}

extension NodeCore {
    /// Does not wake the group.
    package func topology(of space: GroupID) -> Topology {
        let me = self.configuration.me.node
        let voters = self.table.members(of: space).voters
        func node(_ id: NodeID, isAvailable: Bool) -> Topology.Node {
            var node = Topology.Node(id)
            node.isAvailable = isAvailable
            node.isDrained = self.roster.register[id]?.part == .drained || self.roster.register.isLeaving(id)
            node.takesWrites = !self.disks.diskLevel(of: id).isFailing
            node.hasCopy = voters.contains { $0.node == id }
            guard let peer = self.roster.peers.first(where: { $0.member.node == id }) else { return node }
            node.isConnected = peer.isConnected
            node.isSuspected = peer.isSuspected
            node.isGone = peer.isRefused
            node.run = peer.run
            return node
        }
        var nodes = self.roster.peers.map {
            node($0.member.node, isAvailable: $0.isConnected && !$0.isUnreachable && !self.hasAnnouncedStop($0))
        }
        nodes.append(node(me, isAvailable: !self.turn.isStopping))
        nodes.sort { $0.id < $1.id }
        let served = (self.table.guests[space] ?? self.table.groups[space] as Entrance?)?.servedBy
        var topology = Topology(me: me, nodes: nodes, leader: served?.leader)
        topology.term = served?.term ?? 0
        topology.isCutOff = self.outages.outage.affects(space)
        return topology
    }

    /// A stopping node closes its client ports first and its peer connections last. In between, only the ledger tells.
    private func hasAnnouncedStop(_ peer: Peer) -> Bool {
        self.catalog.ledger.facts.conditions.all.suffix(NodeRegister.maxNodes).contains {
            // The run must match, or a node that has started again would still count as stopping.
            $0.cause == .stopped && $0.subject == peer.member.node && $0.run == peer.run && !$0.isOver
        }
            || self.catalog.legacy.suffix(NodeRegister.maxNodes).contains {
                $0.cause == .stopped && $0.node == peer.member.node && $0.run == peer.run
            }
    }
}
