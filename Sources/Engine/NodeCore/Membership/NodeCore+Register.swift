import Catalog
import Formats
package import Replication

/// Nodes come and go as the catalog's register has it:
///
/// | the register | then |
/// |---|---|
/// | has a new node | it may connect; each group's leader makes it a learner, and a voter once it has the log (`considerReplacements`) |
/// | has a spare, or one that is drained | each group's leader makes it a learner, or takes its vote |
/// | has a node that is leaving | each group's leader takes its vote, for its successor where it has one, once others have what the group keeps beside its log; when it has none left it answers its clients, and stops |
/// | has one that stopped | each leader lets go of it; when no group names it, who leads the system group has it forgotten |
///
/// Each step follows from what the groups' logs say, so whoever leads next goes on with it.
extension NodeCore {
    /// Takes over a register, the catalog's or another node's, where it is newer than the one that is known here.
    func adopt(_ register: NodeRegister) {
        guard register.version > self.register.version else { return }
        self.register = register
        self.effects.hasNewRegister = true
        let gone = self.peers.map(\.member.node).filter { register[$0] == nil }
        for node in gone {
            if self.peers.contains(where: { $0.member.node == node && $0.isConnected }) { self.tellNodes(to: node) }
            for group in self.wakeAll() { group.replica.disconnected(node, now: self.now, into: &group.effects) }
        }
        self.peers.removeAll { gone.contains($0.member.node) }
        for node in gone {
            self.departures.forget(node)
            self.endVisits(with: node)
        }
        for node in register.nodes
        where node.node != self.configuration.me.node && !self.peers.contains(where: { $0.member.node == node.node }) {
            self.peers.append(Peer(member: node.member))
        }
        self.peers.sort { $0.member.node < $1.member.node }
        // One whose leader has moved reaches nobody who could send it the catalog's entry.
        for peer in self.peers where peer.isConnected { self.tellNodes(to: peer.member.node) }
        self.effects.wantsTurn = true
    }

    /// Whoever was away may know none of those who are here now, and count by voters who are gone.
    func tellNodes(to node: NodeID) {
        guard self.register.version > 0 else { return }
        let system = self.wake(.system)!
        let message = PeerMessage.nodes(
            self.register.encoded(), system: system.replica.membership, index: system.replica.membershipIndex)
        self.effects.messages.append((node, message))
    }

    func receiveNodes(_ bytes: [UInt8], system membership: Membership, index: LogIndex) {
        if index > self.toldMembers?.index ?? 0 { self.toldMembers = (index, membership) }
        if let register = NodeRegister(encoded: bytes) { self.adopt(register) }
    }

    /// Who has to have noted a run: the voters of the system group, by the newest membership that anyone has named.
    ///
    /// 1. Node 3 is away while 4 and 5 take the places of 1 and 2.
    /// 2. It comes back. By its own log 1 or 2 has to have noted its run, and both are gone.
    var systemMembers: Membership {
        let system = self.wake(.system)!
        if let told = self.toldMembers, told.index > system.replica.membershipIndex { return told.membership }
        return system.replica.membership
    }

    /// A node that proves the cluster's key is not in the register that is known here. It joined while this one was away, and
    /// tells what there is. Not so one that was removed: its disk is retired.
    package func discover(_ member: MemberID) {
        guard member.node != self.configuration.me.node, !self.isKnown(member.node),
            !self.runMemory.runs.isRetired(member)
        else { return }
        self.peers.append(Peer(member: member))
        self.peers.sort { $0.member.node < $1.member.node }
    }

    /// All others, by number.
    package var peerNodes: [NodeID] { self.peers.map(\.member.node) }

    package func isKnown(_ node: NodeID) -> Bool { self.peers.contains { $0.member.node == node } }

    // MARK: Leaving

    /// Takes the vote of a node that is to have none, or lets go of it once it has stopped: one change at a time.
    func considerLeavers(in group: Group) {
        if group.replica.strategy.isAppointed { return self.considerPrimacy(in: group) }
        guard self.mayChangeMembers(of: group) else { return }
        let membership = group.replica.membership
        let roster = self.roster(of: group)
        if let member = membership.voters.first(where: { self.isToFollow($0, in: membership, by: roster) }) {
            // A change that the remaining voters cannot commit would stop the group, and could not be undone.
            let remaining = membership.voters.filter { $0 != member }
            let present = remaining.count { $0 == self.configuration.me || !self.isGone($0) }
            guard 2 * present > remaining.count, !group.machine.needs(member) else { return }
            guard member != self.configuration.me else { return self.standDown(in: group) }
            self.change(
                group, voters: remaining, learners: membership.learners + [member],
                .votingChanged(group.id, member, votes: false))
        } else if let member = membership.learners.first(where: { member in
            roster.isLeaving(member.node)
                && group.placement.map { self.hasDrained(member, of: group.id, $0) } ?? self.mayBeLetGo(member)
        }) {
            self.change(
                group, voters: membership.voters, learners: membership.learners.filter { $0 != member },
                .memberLeft(group.id, member))
        }
    }

    /// This leader is not to count: it hands over, and not to one that is to go as well.
    func standDown(in group: Group) {
        var successor: NodeID?
        if let placement = group.placement {
            let wanted = group.replica.membership.voters.filter { placement.wants($0.node) && !self.isGone($0) }
            guard let best = wanted.max(by: { group.replica.matchIndex(of: $0) < group.replica.matchIndex(of: $1) })
            else { return }
            successor = best.node
        }
        _ = group.replica.transfer(to: successor, leavesAnyway: true, now: self.now, into: &group.effects)
    }

    private func isToFollow(_ voter: MemberID, in membership: Membership, by roster: any Roster) -> Bool {
        guard roster.isLeaving(voter.node) else { return roster.isAside(voter.node) }
        // Its vote stays until the successor can have it (`considerReplacements`).
        guard let successor = roster.successor(of: voter.node, among: membership.voters), roster.wants(successor)
        else { return true }
        return membership.voters.contains { $0.node == successor }
    }

    /// Whether a leaver may be let go of: it has stopped, or does not although nothing keeps it.
    ///
    /// 1. Node 1 is to leave, has no vote any more, and is killed before it hears so. The system group lets go of it.
    /// 2. It is started again. By its own log it has a vote in a group that was dropped meanwhile, and it stays.
    /// 3. Nobody tells it, as its leader has let go of it; and the other groups' leaders wait for it to stop.
    func mayBeLetGo(_ member: MemberID) -> Bool {
        guard !self.holdsCopies(member.node) else { return false }
        let hasVote = self.groups.contains { group in
            [group.replica.membership, group.replica.committedMembership].contains {
                $0.voters.contains(member) || $0.outgoing.contains(member)
            }
        }
        let time = self.departures.timeWithoutVote(of: member.node, hasVote: hasVote, now: self.now)
        return self.isGone(member) || time >= Self.patienceWithLeavers
    }

    private static let patienceWithLeavers = Nanoseconds.seconds(2)

    func isGone(_ member: MemberID) -> Bool {
        !self.peers.contains { $0.member == member && $0.isConnected && !$0.isSuspected }
    }

    /// This node is to go, and has no vote left: nobody needs it.
    func considerOwnLeave() {
        let me = self.configuration.me
        guard !self.hasLeft, !self.isStopping, self.register.isLeaving(me.node) else { return }
        let isNeeded = self.groups.contains { group in
            group.isLeader
                || [group.replica.membership, group.replica.committedMembership].contains {
                    $0.voters.contains(me) || $0.outgoing.contains(me)
                }
        }
        // A catalog that knows of its leave has all copies that it was ever given.
        let isFree = self.catalog.register.isLeaving(me.node) && !self.holdsCopies(me.node) && !self.holdsOnlyCopyOfTail
        // Forgotten by the catalog it is named by no group, whatever its own logs say.
        guard !isNeeded && isFree || self.register[me.node] == nil else { return }
        self.hasLeft = true
        self.effects.events.append(.left)
    }

    /// Has the catalog forget those who are gone from all groups.
    func considerForgetting(_ system: Group) {
        guard self.register.version != self.departures.forgottenVersion,
            self.register.version == self.catalog.register.version
        else { return }
        let leaver = self.register.nodes.first { node in
            node.isLeaving && !self.holdsCopies(node.node)
                && !self.groups.contains { group in
                    [group.replica.membership, group.replica.committedMembership].contains { $0.names(node.node) }
                }
        }
        guard let leaver else { return }
        self.departures.forgottenVersion = self.register.version
        CatalogCommand.changeNodes(.forget(leaver.member), madeOf: self.register.version).encoded().withUnsafeBytes {
            system.origin.append($0, for: 0, now: self.now)
        }
        self.effects.wantsTurn = true
    }

    /// Other nodes that the system group has, whether they are there or not. One that was added and never came does not count.
    var countedPeers: Int {
        let membership = self.wake(.system)!.replica.membership
        return self.peers.count { membership.names($0.member.node) }
    }
}
