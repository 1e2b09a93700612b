package import Catalog
import Formats
package import Replication

/// The other nodes, and which of them can be reached.
package final class NodeRoster {
    let configuration: NodeConfiguration
    let turn: Turn
    let effects: NodeEffects
    var presence: Presence
    /// All others in `register`, by number.
    var peers: [Peer] = []
    /// The newest register that this node has seen, in its own catalog or from a peer.
    package internal(set) var register: NodeRegister
    /// The newest members of the system group that a peer has told of, with their entry's index.
    private(set) var toldMembers: (index: LogIndex, membership: Membership)?
    /// The longest round trip to a connected peer, at the last tick. Timeouts follow it.
    var roundTrip: Nanoseconds = 0
    /// How long the quickest majority of the disks take for a sync, at the last tick. Waits for a disk follow it.
    var syncTime: Nanoseconds = 0

    init(_ turn: Turn, effects: NodeEffects) {
        self.configuration = turn.configuration
        self.turn = turn
        self.effects = effects
        self.presence = Presence(now: turn.now)
        self.register = turn.configuration.register ?? NodeRegister(founders: turn.configuration.founders)
        self.peers = self.register.nodes.filter { $0.node != turn.configuration.me.node }.map {
            Peer(member: $0.member)
        }
    }

    private var now: Instant { self.turn.now }

    /// The peer's index in `peers`. The search goes by index because it is on the path of every write, and passing each
    /// peer to a closure would copy it.
    func place(ofPeer node: NodeID) -> Int? { self.peers.indices.first { self.peers[$0].member.node == node } }

    package func isUp(_ node: NodeID) -> Bool {
        node == self.configuration.me.node
            || self.peers.contains { $0.member.node == node && $0.isConnected && !$0.isSuspected }
    }

    /// Whether the member was seen and is now suspected, or its node has another disk or is unknown. Unlike `isGone`,
    /// this is false for a peer that this run has not seen yet.
    package func isAway(_ member: MemberID) -> Bool {
        guard member != self.configuration.me else { return false }
        guard let peer = self.peers.first(where: { $0.member.node == member.node }) else { return true }
        return peer.run != 0 && (peer.isSuspected || peer.member != member)
    }

    func isGone(_ member: MemberID) -> Bool {
        !self.peers.contains { $0.member == member && $0.isConnected && !$0.isSuspected }
    }

    package func isKnown(_ node: NodeID) -> Bool { self.peers.contains { $0.member.node == node } }

    /// Whether the leader that the group's requests go to can be reached.
    func isWithinReach(_ leader: NodeID) -> Bool {
        leader == self.configuration.me.node || self.place(ofPeer: leader).map { self.peers[$0].isConnected } ?? false
    }

    /// For how long a peer has not answered, without the time that messages wait on a link that works.
    func silence(of node: NodeID, since: Instant) -> Nanoseconds {
        self.now - min(self.now, since + self.queueing(to: node))
    }

    /// How long a message and its answer are on the link just now; 0 if the peer is in doubt.
    func queueing(to node: NodeID) -> Nanoseconds {
        guard let at = self.place(ofPeer: node), !self.peers[at].isInDoubt else { return 0 }
        return self.peers[at].awaited.queueing(now: self.now)
    }

    func send(_ body: GuestMessage.Body, of group: GroupID, to node: NodeID) {
        // A message without a connection is dropped. Its sender asks again, or begins a new visit.
        if self.isWithinReach(node) { self.effects.messages.append((node, .guest(GuestMessage(group, body)))) }
    }

    /// Whether this node's program and the peer's both know `CopyMessage`.
    func drivesCopies(with node: NodeID) -> Bool { self.shares(.drivenCopies, with: node) }

    /// Whether this node's program and the peer's both know the feature.
    func shares(_ feature: Feature, with node: NodeID) -> Bool {
        guard let at = self.place(ofPeer: node) else { return false }
        return min(self.configuration.version, self.peers[at].version) >= feature.version
    }

    func send(_ body: CopyMessage.Body, ofCopyOf group: GroupID, to node: NodeID) {
        self.effects.messages.append((node, .copy(CopyMessage(group, body))))
    }

    /// After this long a question to a leader is asked again. A primary's answer needs a confirmation first.
    var patienceForAnswer: Nanoseconds { .milliseconds(500) + 8 * self.roundTrip }

    /// All others, by number.
    package var peerNodes: [NodeID] { self.peers.map(\.member.node) }

    /// Tells all peers of a suspicion, because any of them may lead the system group next, or be the way around a
    /// broken link.
    func tellSuspicion(of node: NodeID, run: Run, isLost: Bool) {
        for peer in self.peers where peer.isConnected && peer.member.node != node {
            self.effects.messages.append((peer.member.node, .suspicion(of: node, run: run, isLost: isLost)))
        }
    }

    func tellSuspicions(to node: NodeID) {
        for peer in self.peers where (peer.run == 0 ? peer.isMissed : peer.isUnreachable) && peer.member.node != node {
            let run = peer.isMissed ? .max : peer.run
            self.effects.messages.append((node, .suspicion(of: peer.member.node, run: run, isLost: true)))
        }
    }

    /// Whether the peer has been unreachable for so long, while this process was running.
    func isUnreachable(_ peer: Peer, for length: Nanoseconds) -> Bool { self.hasLasted(peer.unreachableSince, length) }

    func hasLasted(_ since: Instant?, _ length: Nanoseconds) -> Bool {
        guard let since else { return false }
        // Time in which this process was frozen does not count, because it could not have seen the condition end.
        return self.now - max(since, self.presence.awakeSince) >= length
    }

    func reaches(_ member: MemberID) -> Bool {
        member == self.configuration.me || self.peers.contains { $0.member == member && !$0.isUnreachable }
    }

    /// Whether the process that this node knows under a number is there.
    package func isThere(_ node: NodeID) -> Bool {
        self.peers.contains { $0.member.node == node && $0.isThere(now: self.now) }
    }

    func noteMembers(_ membership: Membership, at index: LogIndex) {
        // A peer that is behind must not replace newer members with older ones.
        let knownIndex = self.toldMembers?.index ?? 0
        if index > knownIndex { self.toldMembers = (index, membership) }
    }

    func checkInvariants() throws(BrokenInvariant) {
        for at in self.peers.indices {
            let node = self.peers[at].member.node
            try require(node != self.configuration.me.node, "a node is its own peer")
            try require(at == 0 || self.peers[at - 1].member.node < node, "the peers are out of order")
            try require(!self.peers[at].isConnected || self.peers[at].run != 0, "a connected peer has no run")
        }
        try require(self.roundTrip <= self.configuration.maxRoundTrip, "the round trip exceeds its limit")
    }
}
