import Catalog
import Formats
package import Replication

/// Changes the members of the groups that this node leads.
///
/// A node that has lost its disk returns as a new incarnation, and takes the old one's place in every group. Each step
/// follows from what the group's log says, so a new leader continues where the last one left off.
///
/// | the membership says | then |
/// |---|---|
/// | the register has node N, and it is no member of the group | it becomes a learner |
/// | node N votes with another incarnation than is connected | the connected one becomes a learner |
/// | it is a learner that is to vote, and has the log | it votes, and the old one, or who leaves to it, does not, in one joint change |
/// | node N follows without a vote, with another incarnation than is connected | the connected one follows in its place |
/// | the change is joint | it ends by itself once committed (`Replica+Membership`) |
///
/// The old incarnation counts until the change is committed. By then a majority of the others has all that it
/// acknowledged.
package final class MemberChanger: CorePart {
    /// How many entries a learner may be behind when it is made a voter.
    private static let promotionLag: LogIndex = 100
    /// How many bytes of committed entries a voter may lack if commits are going to depend on it.
    private static let maxLagBytes = 1 << 20

    private let proof: DiskProof
    private let contents: ContentsWatch
    private let tails: TailKeeper
    private let visits: GuestKeeper
    private var departures = Departures()
    private(set) var hasLeft = false

    init(_ table: GroupTable, proof: DiskProof, contents: ContentsWatch, tails: TailKeeper, visits: GuestKeeper) {
        self.proof = proof
        self.contents = contents
        self.tails = tails
        self.visits = visits
        super.init(table)
    }

    func considerReplacements(in group: Group) {
        guard self.mayChangeMembers(of: group) else { return }
        let membership = group.replica.membership
        let wishes = self.table.wishes(for: group)
        for peer in self.roster.peers where self.proof.mayJoin(peer) && wishes.admits(peer.member.node) {
            let member = peer.member
            let old = membership.voters.first { $0.node == member.node }
            let isWanted = old != nil || wishes.wants(member.node)
            // This very disk votes already.
            guard old != member else { continue }
            let isToLearn =
                isWanted || wishes.isAside(member.node)
                || membership.learners.contains(where: { $0.node == member.node })
            guard isToLearn else { continue }
            if !membership.learners.contains(member) {
                let learners = membership.learners.filter { $0.node != member.node } + [member]
                self.change(group, voters: membership.voters, learners: learners, .learnerAdded(group.id, member))
                return
            }
            // A node whose vote was taken away does not regain it by losing its disk.
            guard isWanted else { continue }
            // This leader does not give up its own vote here. It hands over first (`considerLeavers`).
            let predecessor = membership.voters.first {
                wishes.successor(of: $0.node, among: membership.voters) == member.node && $0 != self.configuration.me
            }
            let match = group.replica.matchIndex(of: member)
            // The learner must have the latest membership entry, which shows that it has acknowledged something as a
            // learner.
            guard match >= group.replica.membershipIndex else { continue }
            // Commits may depend on the new voter at once, so it must be close behind, with a log that is whole.
            let isClose = match + Self.promotionLag >= group.replica.lastIndex
            guard isClose, !group.replica.isIncomplete(member) else { continue }
            // A node that voted without its chunks would look restored, and the next disk could be replaced too early.
            guard self.contents.mayVoteByContents(member.node, in: group.id) else { continue }
            if old == nil, predecessor == nil, self.handsOverFirst(group) { return self.standDown(in: group) }
            let voters = membership.voters.filter { $0 != old && $0 != predecessor } + [member]
            guard self.canCommit(voters, in: group) else { continue }
            self.change(
                group, voters: voters,
                learners: membership.learners.filter { $0 != member } + (predecessor.map { [$0] } ?? []),
                .promoted(group.id, member, old: old ?? predecessor))
            return
        }
    }

    /// A leader cannot swap its own vote for its successor's. If both voted, their zone could hold half of the votes.
    private func handsOverFirst(_ group: Group) -> Bool {
        guard let placement = group.placement, group.isLeaving, !self.table.zones.isEmpty else { return false }
        return group.replica.membership.voters.contains {
            placement.wants($0.node) && self.isReady($0.node, toLead: group)
        }
    }

    /// Gives a member a vote or takes it away, in a group that this node leads.
    ///
    /// - Returns: whether the change has begun. It does not begin if another is under way, if a new voter is more than
    ///   `promotionLag` entries behind, if an earlier disk of its node still votes (it replaces that one
    ///   automatically), or if no voter would be left.
    package func setVoting(_ member: MemberID, _ votes: Bool, in id: GroupID) -> Bool {
        guard let group = self.table.wake(id), group.isLeader, group.replica.hasCommittedInTerm,
            !group.replica.isMembershipChanging, !group.replica.isTransferring, !self.turn.isStopping
        else { return false }
        let membership = group.replica.membership
        guard membership.voters.contains(member) != votes, membership.learners.contains(member) == votes,
            !votes || group.replica.matchIndex(of: member) + Self.promotionLag >= group.replica.lastIndex,
            votes || membership.voters.count > 1,
            !membership.voters.contains(where: { $0.node == member.node && $0 != member })
        else { return false }
        return self.change(
            group, voters: votes ? membership.voters + [member] : membership.voters.filter { $0 != member },
            learners: votes ? membership.learners.filter { $0 != member } : membership.learners + [member],
            .votingChanged(group.id, member, votes: votes))
    }

    /// Whether this leader may change the members now. Changes go one at a time, and never by a register that is older
    /// than the one behind the last change. Otherwise a change could be undone:
    ///
    /// 1. Node 2 is removed. Its vote in a group is taken by the group's leader A, which is killed.
    /// 2. B leads next, and has not yet applied the catalog's entry: by its register node 2 belongs to the group.
    private func mayChangeMembers(of group: Group) -> Bool {
        group.isLeader && group.replica.hasCommittedInTerm && !group.replica.isMembershipChanging
            && !group.replica.isTransferring && !self.turn.isStopping && !group.replica.strategy.isAppointed
            && self.table.wishes(for: group).version >= group.replica.membership.registerVersion
            && self.knowsRoster(of: group)
    }

    /// Whether this node knows if the space is placed. A register that came from a peer may be newer than this node's
    /// catalog, which has the placements:
    ///
    /// 1. A space on all nodes is placed, and then node 6 is added. The group's leader has heard only of the second.
    /// 2. It would make node 6 a voter, which finds that it is no holder, and deletes what it has acknowledged.
    private func knowsRoster(of group: Group) -> Bool {
        group.id == .system || group.placement != nil
            || self.catalog.register.version >= self.roster.register.version
                && self.catalog.spaces[group.id]?.placement == nil
    }

    @discardableResult
    private func change(
        _ group: Group, voters: [MemberID], learners: [MemberID], _ event: NodeEvent?
    ) -> Bool {
        let result = group.replica.changeMembership(
            voters: voters, learners: learners, registerVersion: self.table.wishes(for: group).version,
            wall: self.table.timeOfNextEntry(in: group),
            now: self.now, into: &group.effects)
        guard case .accepted = result else { return false }
        if let event { self.effects.events.append(event) }
        self.effects.wantsTurn = true
        return true
    }

    func isReady(_ node: NodeID, toLead group: Group) -> Bool {
        guard let at = self.roster.place(ofPeer: node), self.table.layout.sites[node]?.isImpeded != true else {
            return false
        }
        let peer = self.roster.peers[at]
        // A leader at one end of a broken link would be asked to hand over again (`LeaderEligibility`).
        let reachesAll = self.roster.peers.allSatisfy { $0.isUnreachable || !peer.cannotReach($0) }
        return self.proof.mayJoin(peer) && reachesAll && !self.table.isKeptOut(peer.member, of: group.id)
            && group.replica.isReadyToLead(peer.member)
            && group.replica.matchIndex(of: peer.member) >= group.probation.mark
    }

    private func considerPrimacy(in group: Group) {
        guard group.isLeader, self.table.isKeptOut(self.configuration.me, of: group.id), !group.replica.isTransferring,
            !self.turn.isStopping
        else { return }
        self.standDown(in: group)
    }

    /// Asks the catalog to retire the disks that a committed membership once named, and that no group names any more.
    /// Only the system group's leader does so, and only while it knows the members of every group:
    ///
    /// 1. Node 5 keeps no copy of the spaces that node 4 keeps, and no group of its own names node 4 any more.
    /// 2. If node 5 concluded that node 4's disk is gone, it would tell all others, and a healthy disk would be refused
    /// for ever.
    func considerRetirements() {
        for group in self.table.groups where self.turn.hasAdvanced(group) {
            let committed = group.replica.committedMembership
            guard committed != group.checkedMembership else { continue }
            group.checkedMembership = committed
            group.namedMembers.formUnion(committed.all)
            self.departures.mayRetire = true
        }
        let system = self.table.wake(.system)!
        guard system.isLeader, system.replica.hasCommittedInTerm, system.hasState else { return }
        if self.roster.register.version > 0, self.seesAllGroups { self.considerForgetting() }
        guard self.departures.mayRetire, self.seesAllGroups else { return }
        self.departures.mayRetire = false
        var named = Set(self.catalog.spaces.spaces.flatMap { $0.placement?.members.all ?? [] })
        for group in self.table.groups {
            named.formUnion(group.replica.committedMembership.all)
            named.formUnion(group.replica.membership.all)
        }
        for group in self.table.groups {
            for member in group.namedMembers.subtracting(named).sorted() {
                group.namedMembers.remove(member)
                guard !self.catalog.retired.contains(member), self.departures.retire(member) else { continue }
                self.table.tellCatalog(.retire(member))
                self.effects.wantsTurn = true
            }
        }
    }

    /// Whether this node knows the members of all groups. It need not hold a placed space, whose members are in the
    /// catalog.
    private var seesAllGroups: Bool {
        self.catalog.spaces.spaces.allSatisfy { $0.placement != nil || self.table.groups[$0.group.id] != nil }
    }

    func acceptCopy(of id: GroupID, at node: NodeID, madeOf version: UInt64) {
        guard let group = self.table.wake(id), let placement = group.placement, group.isLeader,
            // An offer that was made for another version of the placement may come from a copy that has been deleted
            // since.
            placement.version == version, placement.wants(node), group.replica.term >= placement.floor.term
        else { return }
        self.tell(.take(node), of: group, placement)
    }

    /// Reports a placed group's members to the catalog, if the catalog lists other members, or holders that are not
    /// members.
    func considerSettling(_ group: Group) {
        guard group.isLeader, let placement = group.placement, group.replica.hasCommittedInTerm,
            !group.replica.isMembershipChanging, self.table.followed.isCurrent
        else { return }
        var members = group.replica.membership
        if group.replica.strategy.isAppointed {
            // Under an appointed primary, the members come from the catalog, and so are as new as the placement.
            guard let appointment = group.replica.appointment else { return }
            members = appointment.members
            members.registerVersion = placement.version
        }
        if placement.surplus(beside: members).isEmpty {
            guard (members.voters, members.learners) != (placement.members.voters, placement.members.learners) else {
                return
            }
        } else if members.registerVersion < placement.version {
            // A holder may delete its copy only after the group has committed a membership without it that rests on the
            // present placement. So the same members are logged again, with that version.
            guard self.mayChangeMembers(of: group) else { return }
            self.change(group, voters: members.voters, learners: members.learners, nil)
            return
        }
        self.tell(.settle(members, group.position(of: group.replica.commitIndex)), of: group, placement)
    }

    /// Sends a change of the placement to the catalog, unless this group's last one is still without an outcome.
    private func tell(_ change: SpacePlacement.Change, of group: Group, _ placement: SpacePlacement) {
        let system = self.table.wake(.system)!
        guard let host = group.host, system.origin.isEmpty || system.origin.firstUnapplied > host.lastWord else {
            return
        }
        host.lastWord = system.origin.nextSequence
        self.table.tellCatalog(.place([PlacementChange(group.id, madeOf: placement.version, change)]))
        self.effects.wantsTurn = true
    }

    /// Whether a placed or supervised space still has a copy on the node. The cluster does not let go of the node until
    /// none has.
    private func holdsCopies(_ node: NodeID) -> Bool {
        if let member = self.roster.register[node]?.member,
            self.table.groups.contains(where: { $0.isSupervised && $0.machine.needs(member) })
        {
            return true
        }
        return self.table.hasPlacedSpaces
            && self.catalog.spaces.spaces.contains { $0.placement?.holders.contains(node) ?? false }
    }

    func checkInvariants() throws(BrokenInvariant) {
        try require(self.departures.forgottenVersion <= self.roster.register.version, "the register went back")
    }
}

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
extension MemberChanger {
    // MARK: Leaving

    func forgetLeaver(_ node: NodeID) { self.departures.forget(node) }

    func reviewRetirements() { self.departures.mayRetire = true }

    /// Takes the vote from a node that is to have none, or removes it once it has stopped. One change is made at a
    /// time.
    func considerLeavers(in group: Group) {
        if group.replica.strategy.isAppointed { return self.considerPrimacy(in: group) }
        guard self.mayChangeMembers(of: group) else { return }
        let membership = group.replica.membership
        let wishes = self.table.wishes(for: group)
        if let member = membership.voters.first(where: { self.isToFollow($0, in: membership, by: wishes) }) {
            let remaining = membership.voters.filter { $0 != member }
            // The voter stays while the state still needs its node, as it does for chunks that too few others have.
            guard self.canCommit(remaining, in: group), !group.machine.needs(member) else { return }
            guard member != self.configuration.me else { return self.standDown(in: group) }
            self.change(
                group, voters: remaining, learners: membership.learners + [member],
                .votingChanged(group.id, member, votes: false))
        } else if let member = membership.learners.first(where: { self.mayRemove($0, from: group, by: wishes) }) {
            self.change(
                group, voters: membership.voters, learners: membership.learners.filter { $0 != member },
                .memberLeft(group.id, member))
        }
    }

    /// Whether a learner may be removed from the group. A placed copy first has to end its SQL sessions.
    private func mayRemove(_ learner: MemberID, from group: Group, by wishes: any Roster) -> Bool {
        guard wishes.isLeaving(learner.node) else { return false }
        guard let placement = group.placement else { return self.mayBeLetGo(learner) }
        return self.visits.hasDrained(learner, of: group.id, placement)
    }

    /// Whether a majority of these voters keeps up. A change that the new voters cannot commit would stop the group,
    /// and could not be undone.
    private func canCommit(_ voters: [MemberID], in group: Group) -> Bool {
        2 * voters.count { $0 == self.configuration.me || self.keepsUp($0, in: group) } > voters.count
    }

    /// Whether the member is present and nearly caught up. Its log's end is unknown until it has acknowledged
    /// something.
    private func keepsUp(_ member: MemberID, in group: Group) -> Bool {
        let match = group.replica.matchIndex(of: member)
        let commit = group.replica.commitIndex
        let lag = group.replica.estimatedBytes(after: match) - group.replica.estimatedBytes(after: commit)
        return !self.roster.isGone(member) && match > 0 && !group.replica.isBehind(member) && lag <= Self.maxLagBytes
    }

    /// Hands over because this leader is to lose its vote. In a placed group, the successor is a node that is to stay.
    private func standDown(in group: Group) {
        var successor: NodeID?
        if let placement = group.placement {
            let wanted = group.replica.membership.voters.filter { placement.wants($0.node) && !self.roster.isGone($0) }
            guard let best = wanted.max(by: { group.replica.matchIndex(of: $0) < group.replica.matchIndex(of: $1) })
            else { return }
            successor = best.node
        }
        _ = group.replica.transfer(to: successor, leavesAnyway: true, now: self.now, into: &group.effects)
    }

    private func isToFollow(_ voter: MemberID, in membership: Membership, by wishes: any Roster) -> Bool {
        guard wishes.isLeaving(voter.node) else { return wishes.isAside(voter.node) }
        // The leaver keeps its vote until its successor can take it (`considerReplacements`).
        guard let successor = wishes.successor(of: voter.node, among: membership.voters), wishes.wants(successor)
        else { return true }
        return membership.voters.contains { $0.node == successor }
    }

    /// Whether a leaver may be removed from a group: it has stopped, or has had no vote for a while. Waiting only for
    /// it to stop could take for ever:
    ///
    /// 1. Node 1 is to leave, has no vote any more, and is killed before it hears so. The system group lets go of it.
    /// 2. It is started again. By its own log it has a vote in a group that was dropped meanwhile, and it stays.
    /// 3. Nobody tells it, as its leader has let go of it; and the other groups' leaders wait for it to stop.
    func mayBeLetGo(_ member: MemberID) -> Bool {
        guard !self.holdsCopies(member.node) else { return false }
        let hasVote = self.table.groups.contains { group in
            [group.replica.membership, group.replica.committedMembership].contains {
                $0.voters.contains(member) || $0.outgoing.contains(member)
            }
        }
        let time = self.departures.timeWithoutVote(of: member.node, hasVote: hasVote, now: self.now)
        return self.roster.isGone(member) || time >= Self.patienceWithLeavers
    }

    private static let patienceWithLeavers = Nanoseconds.seconds(2)

    /// Lets this node stop if it is to leave, and has no vote or copy that is still needed.
    func considerOwnLeave() {
        let me = self.configuration.me
        guard !self.hasLeft, !self.turn.isStopping, self.roster.register.isLeaving(me.node) else { return }
        let isNeeded = self.table.groups.contains { group in
            group.isLeader
                || [group.replica.membership, group.replica.committedMembership].contains {
                    $0.voters.contains(me) || $0.outgoing.contains(me)
                }
        }
        // The local catalog must know of the leave, since only then does it list every copy that this node was ever
        // given.
        let isFree =
            self.catalog.register.isLeaving(me.node) && !self.holdsCopies(me.node) && !self.tails.holdsOnlyCopyOfTail
        // A node that the catalog has forgotten is named by no group, whatever its own logs say.
        guard !isNeeded && isFree || self.roster.register[me.node] == nil else { return }
        self.hasLeft = true
        self.effects.events.append(.left)
    }

    /// Has the catalog forget those who are gone from all groups.
    private func considerForgetting() {
        guard self.roster.register.version != self.departures.forgottenVersion,
            self.roster.register.version == self.catalog.register.version
        else { return }
        let leaver = self.roster.register.nodes.first { node in
            node.isLeaving && !self.holdsCopies(node.node)
                && !self.table.groups.contains { group in
                    [group.replica.membership, group.replica.committedMembership].contains { $0.names(node.node) }
                }
        }
        guard let leaver else { return }
        self.departures.forgottenVersion = self.roster.register.version
        self.table.tellCatalog(.changeNodes(.forget(leaver.member), madeOf: self.roster.register.version))
        self.effects.wantsTurn = true
    }
}
