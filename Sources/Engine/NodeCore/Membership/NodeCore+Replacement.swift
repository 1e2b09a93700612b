import Catalog
import Formats
package import Replication

/// A node that lost its disk comes back with a new incarnation, and takes the place of the old one in every group, by
/// steps that each leader drives from what its log says: so it goes on where another leader left off.
///
/// | the membership says | then |
/// |---|---|
/// | the register has node N, and it is no member of the group (`NodeCore+Register`) | it becomes a learner |
/// | node N votes with another incarnation than is connected | the connected one becomes a learner |
/// | it is a learner that is to vote, and has the log | it votes, and the old one, or who leaves to it, does not, in one joint change |
/// | node N follows without a vote, with another incarnation than is connected | the connected one follows in its place |
/// | the change is joint | it ends by itself once committed (`Replica+Membership`) |
///
/// The old incarnation counts until the change is committed: a majority of the others has all that it acknowledged.
extension NodeCore {
    /// So many entries may a learner be behind when it is made a voter.
    private static let promotionLag: LogIndex = 100
    /// For so long it has been connected: two processes under one number take the connection from each other.
    private static let settledAfter = Nanoseconds.milliseconds(500)

    func considerReplacements(in group: Group) {
        guard self.mayChangeMembers(of: group) else { return }
        let membership = group.replica.membership
        let roster = self.roster(of: group)
        for peer in self.peers where self.mayJoin(peer) && roster.admits(peer.member.node) {
            let member = peer.member
            let old = membership.voters.first { $0.node == member.node }
            let isWanted = old != nil || roster.wants(member.node)
            guard old != member,
                isWanted || roster.isAside(member.node)
                    || membership.learners.contains(where: { $0.node == member.node })
            else { continue }
            if !membership.learners.contains(member) {
                let learners = membership.learners.filter { $0.node != member.node } + [member]
                self.change(group, voters: membership.voters, learners: learners, .learnerAdded(group.id, member))
                return
            }
            // Whose vote was taken gets none by losing its disk.
            guard isWanted else { continue }
            // Not this leader's own: it hands over first (`considerLeavers`).
            let predecessor = membership.voters.first {
                roster.successor(of: $0.node, among: membership.voters) == member.node && $0 != self.configuration.me
            }
            let match = group.replica.matchIndex(of: member)
            // With the entry that made it a learner it has acknowledged something as one.
            guard match >= group.replica.membershipIndex, match + Self.promotionLag >= group.replica.lastIndex,
                !group.replica.isIncomplete(member), self.mayVoteByContents(member.node, in: group.id)
            else { continue }
            if old == nil, predecessor == nil, self.handsOverFirst(group) { return self.standDown(in: group) }
            self.change(
                group, voters: membership.voters.filter { $0 != old && $0 != predecessor } + [member],
                learners: membership.learners.filter { $0 != member } + (predecessor.map { [$0] } ?? []),
                .promoted(group.id, member, old: old ?? predecessor))
            return
        }
    }

    /// A leader cannot swap its own vote for its successor's. If both voted, their zone could hold half of the votes.
    private func handsOverFirst(_ group: Group) -> Bool {
        guard let placement = group.placement, group.isLeaving, !self.zones.isEmpty else { return false }
        return group.replica.membership.voters.contains {
            placement.wants($0.node) && self.isReady($0.node, toLead: group)
        }
    }

    /// Has a member of a group that this node leads vote, or follow without a vote: one change at a time.
    ///
    /// - Returns: whether the change is under way. Not so where another is, where the member has not all but the last 100
    ///   entries, where an earlier disk of its node votes (whose place it takes by itself), and where nobody would be left
    ///   to vote.
    package func setVoting(_ member: MemberID, _ votes: Bool, in id: GroupID) -> Bool {
        guard let group = self.wake(id), group.isLeader, group.replica.hasCommittedInTerm,
            !group.replica.isMembershipChanging, !group.replica.isTransferring, !self.isStopping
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

    /// One change at a time, and none by a register that is older than the one that the last change was made of:
    ///
    /// 1. Node 2 is removed. Its vote in a group is taken by the group's leader A, which is killed.
    /// 2. B leads next, and has not yet applied the catalog's entry: by its register node 2 belongs to the group.
    func mayChangeMembers(of group: Group) -> Bool {
        group.isLeader && group.replica.hasCommittedInTerm && !group.replica.isMembershipChanging
            && !group.replica.isTransferring && !self.isStopping && !group.replica.strategy.isAppointed
            && self.roster(of: group).version >= group.replica.membership.registerVersion && self.knowsRoster(of: group)
    }

    /// A register that a peer has told of may be newer than a placement:
    ///
    /// 1. A space on all nodes is placed, and then node 6 is added. The group's leader has heard only of the second.
    /// 2. It would make node 6 a voter, which finds that it is no holder, and deletes what it has acknowledged.
    private func knowsRoster(of group: Group) -> Bool {
        group.id == .system || group.placement != nil
            || self.catalog.register.version >= self.register.version && self.catalog.spaces[group.id]?.placement == nil
    }

    func mayJoin(_ peer: Peer) -> Bool {
        peer.isConnected && !peer.isUnreachable && !peer.isStale && self.now - peer.connectedAt >= Self.settledAfter
            && !self.runMemory.runs.isRetired(peer.member)
    }

    @discardableResult
    func change(
        _ group: Group, voters: [MemberID], learners: [MemberID], _ event: NodeEvent?
    ) -> Bool {
        let result = group.replica.changeMembership(
            voters: voters, learners: learners, registerVersion: self.roster(of: group).version,
            wall: self.time(of: group),
            now: self.now, into: &group.effects)
        guard case .accepted = result else { return false }
        if let event { self.effects.events.append(event) }
        self.effects.wantsTurn = true
        return true
    }

    /// Whether some group still counts an earlier disk of the member's node. Quiet ones are asked in turn.
    private func isDisplacing(_ member: MemberID) -> Bool {
        self.groups.contains { group in
            guard !group.wasQuiet || self.isTurnOfQuiet(group.id) else { return false }
            return group.replica.committedMembership.all.contains { $0.node == member.node && $0 != member }
        }
    }

    /// Whether every group has this incarnation as it is wanted, for good: as a voter, or without a vote where it is a spare or
    /// drained.
    func isInPlace(_ member: MemberID) -> Bool {
        let mayFollow = self.register.isAside(member.node)
        guard
            self.guests.allSatisfy({ !$0.placement.wants(member.node) || $0.placement.members.voters.contains(member) })
        else { return false }
        return self.groups.allSatisfy { group in
            if group.placement?.isLeaving(member.node) ?? false { return true }
            let committed = group.replica.committedMembership
            return committed.outgoing.isEmpty
                && (committed.voters.contains(member) || mayFollow && committed.learners.contains(member))
        }
    }

    /// The leader of the system group books each node whose disk is not the one that the groups count.
    func bookLostDisks() {
        guard let system = self.wake(.system) else { return }
        let leads = system.isLeader && system.replica.hasCommittedInTerm
        guard leads || self.hasOutlivedMostDisks else { return }
        for peer in self.peers where peer.isConnected && (peer.isStale || self.isDisplacing(peer.member)) {
            // The last run of the disk that is gone.
            var run: Run = 0
            for known in self.runMemory.runs.members where known.member.node == peer.member.node {
                if peer.isStale || known.member != peer.member { run = max(run, known.marks.last?.run ?? 0) }
            }
            self.incidents.diskLost(
                peer.member.node, run: run, lastGood: peer.goodBefore, now: self.now, wall: self.wall)
        }
        if leads { self.adoptLostDisks(system) }
    }

    /// Then there will be no leader to record it. A node that has just started may know only an outdated membership.
    private var hasOutlivedMostDisks: Bool {
        guard self.system.replica.leader == nil, self.identity.isProven, self.now - self.startedAt > .seconds(3) else {
            return false
        }
        let members = self.system.replica.membership
        return members.voters.contains(self.configuration.me) && !Quorum.decides(members) { !self.isRefilling($0.node) }
    }

    /// Incidents whose teller may be gone: this leader follows them to their end. Not one that this run has told of
    /// itself, as the word of its end may be under way.
    private func adoptLostDisks(_ system: Group) {
        guard self.now - self.ledgerCheckedAt >= .seconds(1) else { return }
        self.ledgerCheckedAt = self.now
        let me = self.configuration.me.node
        for incident in self.catalog.incidents.suffix(64) where incident.cause == .diskLost && incident.closed == nil {
            let isOwn = incident.accounts.contains { $0.observer == me && $0.episode >> 20 == self.configuration.run }
            guard !isOwn else { continue }
            self.incidents.diskLost(
                incident.node, run: incident.run, lastGood: Instant(nanoseconds: 0), now: self.now, wall: self.wall)
        }
    }
}
