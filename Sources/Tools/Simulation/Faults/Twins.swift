import Formats
import NodeCore
import Replication

/// Second processes under a living node's number: a container that was started before the one that it is to replace has ended, or a
/// machine that was made as a copy of another. Such a one dials the node's peers until it is let in or ended.
///
/// Bound: it is ended before it takes part. A node that another process has replaced while it was gone has lost its disk, and that
/// is `LostDisks`.
final class Twins: WorldPart {
    func inject(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        let isCopy = draw.chance(1, in: 2)
        let token = draw.next() | 1
        let length = .milliseconds(500) + draw.below(.seconds(3))
        guard node.isRunning else { return }
        // From the cluster's seed on an empty disk it is the node's first run, for all that it knows.
        var identity = isCopy ? node.identity : self.world.founding(node, after: 0)
        identity.begin(token: token)
        self.note(.twin, node, identity.run, length)
        for peer in self.present where peer !== node {
            self.dials(identity, beside: node, peer, until: self.now + length)
        }
    }

    private func dials(
        _ twin: NodeIdentity, beside node: SimulatedNode, _ peer: SimulatedNode, until end: Nanoseconds
    ) {
        self.after(.milliseconds(1) + self.random.below(.milliseconds(100))) {
            guard self.now < end, self.phase == .faults else { return }
            guard peer.isAwake else { return self.dials(twin, beside: node, peer, until: end) }
            self.begin(peer)
            let isFree = peer.core!.peerWatch.numberUse(twin.member, twin.history) == .free
            self.scheduleTurn(peer)
            if isFree, self.isAnswering(node, as: peer) {
                throw Violation(
                    .numbersAreKept,
                    "node \(peer.number) lets another process in as node \(node.number), which is there")
            }
            if self.options.bug == .letsTwinsIn {
                self.letIn(twin, at: peer, inPlaceOf: node)
            } else if !isFree {
                self.dials(twin, beside: node, peer, until: end)
            }
        }
    }

    /// Nobody can take a node for gone that has answered its leader for a while, and whose leader is heard.
    private func isAnswering(_ node: SimulatedNode, as peer: SimulatedNode) -> Bool {
        let leader = self.nodes.first { $0.core?.inspect(.system)?.role == .leader }
        return leader.map { self.areInTouch(node, $0) && self.areInTouch($0, peer) } ?? false
    }

    private func areInTouch(_ node: SimulatedNode, _ other: SimulatedNode) -> Bool {
        guard node !== other else { return true }
        let least = Nanoseconds.milliseconds(500)
        return [(node, other), (other, node)].allSatisfy { one, another in
            one.isAwake && self.now - one.awakeSince > least
                && one.peers[another.index].link != nil && self.now - one.peers[another.index].linkedAt > least
        }
    }

    /// The planted bug. The second process ends soon after.
    private func letIn(_ twin: NodeIdentity, at peer: SimulatedNode, inPlaceOf node: SimulatedNode) {
        if let link = peer.peers[node.index].link {
            let end = link.end(of: peer.index)
            self.world.connectionEnded(peer, link, end)
            self.world.reset(link, from: end)
        }
        self.begin(peer)
        peer.core!.peerConnected(twin.member, history: twin.history)
        self.scheduleTurn(peer)
        let life = peer.life
        self.after(.milliseconds(50)) {
            guard peer.life == life, peer.isAwake, peer.peers[node.index].link == nil else { return }
            self.begin(peer)
            peer.core!.peerDisconnected(node.member.node)
            self.scheduleTurn(peer)
        }
    }
}
