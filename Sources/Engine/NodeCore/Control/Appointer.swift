import Catalog
import Formats
import Replication

/// Appoints the primaries of groups whose terms the catalog gives out. The system group's leader decides (decision
/// 0018).
///
/// 1. Suspicion is shared: a primary is replaced when a majority of the system group's voters cannot reach it, or when its
///    node answers in a later run. A single bad link is left to `LeaderEligibility`, which loses nothing; only if that does not
///    help does this leader replace a primary that it alone cannot reach.
/// 2. An entry of the system group's log names the next primary, from among the copies that count. The entry is the
/// leader's own (`EntryKind.decision`), and is never forwarded or sent again. Otherwise a decision about a node's death
/// could be carried out when that node is well again.
/// 3. Each node's copy of the catalog tells its replicas (`followRecords`).
final class Appointer: CorePart {
    private let decisions: Decisions
    private let proof: DiskProof
    private let disks: DiskWatch
    private let visits: GuestKeeper
    private let changer: MemberChanger
    private let sets: InSyncKeeper

    init(
        _ table: GroupTable, decisions: Decisions, proof: DiskProof, disks: DiskWatch, visits: GuestKeeper,
        changer: MemberChanger, sets: InSyncKeeper
    ) {
        self.decisions = decisions
        self.proof = proof
        self.disks = disks
        self.visits = visits
        self.changer = changer
        self.sets = sets
        super.init(table)
    }

    /// Passes changes of the catalog's records to the local replicas. O(1) if nothing has changed.
    func followRecords() {
        let system = self.system
        guard system.hasState else { return }
        guard self.decisions.follow(state: system.stateVersion, revision: self.catalog.records.revision) else {
            return
        }
        for (id, record) in self.catalog.records.all {
            guard let group = self.table.wake(id) else { continue }
            if let space = self.catalog.spaces[id] { group.replica.maxLag = space.maxLag }
            group.replica.configure(record.appointment(for: self.turn.present), now: self.now, into: &group.effects)
            self.effects.wantsTurn = true
        }
        // Peers need this node's suspicions once there is a record, and this may be the first one.
        for peer in self.roster.peers where peer.isConnected { self.roster.tellSuspicions(to: peer.member.node) }
    }

    /// Reviews the records at the end of a turn: at once if a node was lost or found, a record has changed, or this
    /// node has come to lead the system group, and at each tick for the timeouts.
    func superviseRecords(isTick: Bool) {
        let system = self.system
        guard self.decisions.takeReview(leading: system.isLeader ? system.replica.term : nil) || isTick else { return }
        guard !self.catalog.records.all.isEmpty else { return }
        for group in self.table.groups { self.sets.superviseSet(of: group) }
        // A decision must rest on the newest catalog, so this leader must have applied all that is committed.
        guard system.isLeader, system.replica.hasCommittedInTerm, system.hasState,
            system.appliedIndex == system.replica.commitIndex
        else { return }
        self.decisions.reviewed(in: system.replica.term)
        // Each decision depends on the result of the last, so only one is under way at a time.
        if self.decisions.hasUndecided(system) { return }
        var changes: [GroupRecords.Change] = []
        for (id, record) in self.catalog.records.all where record.strategy.isAppointed {
            if let recovery = self.inheritance(of: record, id) {
                return self.decisions.decide(.recover(recovery), in: system)
            }
            if let log = self.awaitedLog(of: id, record) {
                if record.primary != nil {
                    changes.append(GroupRecords.Change(id, madeOf: record.version, .vacate))
                } else if let recovery = self.recovery(of: record, from: log) {
                    return self.decisions.decide(.recover(recovery), in: system)
                }
                continue
            }
            guard let change = self.decision(about: record, of: id) else { continue }
            changes.append(GroupRecords.Change(id, madeOf: record.version, change))
        }
        guard !changes.isEmpty else { return }
        self.decisions.decide(.changeGroups(changes), in: system)
    }

    /// The recovery of a group after `kintsugi recover` has made a cluster of this node's disk alone. The operator has
    /// declared the other nodes gone for good. That also holds for groups with an appointed primary, whose records name
    /// only disks of the old cluster.
    private func inheritance(of record: GroupRecord, _ id: GroupID) -> Recovery? {
        guard self.table.isAlone, let group = self.table.groups[id], group.canLead else { return nil }
        let lost = record.copies.filter { $0 != self.configuration.me }
        // A catalog without a snapshot takes this disk for a founder of `default`, and misses the old cluster's terms.
        guard lost == record.copies || id == .default && group.replica.term > record.term else { return nil }
        return Recovery(
            group: id, madeOf: record.version, primary: self.turn.present,
            end: GroupRecord.LogEnd(index: group.replica.lastIndex, term: group.replica.lastTerm), lost: lost)
    }

    private func decision(about record: GroupRecord, of id: GroupID) -> GroupRecord.Change? {
        for copy in record.copies {
            // A node that has come back with a new disk gets its old disk's place in the record.
            guard let disk = self.usableDisk(of: copy.node), !record.copies.contains(disk) else { continue }
            return .replace(copy, by: disk)
        }
        if let primary = record.primary, !self.isGone(primary), !self.isCutOff(primary, of: record, id) {
            return self.copiesChange(by: record, of: id)
        }
        if record.strategy.fateOfTail == .quarantined {
            // The term is vacated first. The old primary then acknowledges nothing more, and all copies can say where
            // their logs end.
            return record.primary == nil ? self.succession(by: record, of: id) : .vacate
        }
        // Only a copy that counts has all acknowledged writes. Without one, the space stays without a primary.
        guard let next = self.successor(by: record, of: id) else { return nil }
        if self.comparesLogs(by: record) {
            guard record.primary == nil else { return .vacate }
            if case .succeed(let best, _, let lost, _) = self.succession(by: record, of: id) {
                return .appoint(best, lost: lost)
            }
            guard self.standings(of: id, in: record.term).waited >= self.patienceForStanding else { return nil }
        }
        return .appoint(next, lost: record.counting.filter(self.isLost))
    }

    /// The node's present disk, if it may get a copy. This node is among them, because a new space can name its former
    /// disk. A cluster of this node alone has an `inheritance` instead.
    private func usableDisk(of node: NodeID) -> MemberID? {
        if node == self.configuration.me.node { return self.table.isAlone ? nil : self.configuration.me }
        return self.roster.peers.first { $0.member.node == node && self.proof.mayJoin($0) }?.member
    }

    /// Whether the copies' logs must be compared before a primary is appointed. Any in-sync replica has all
    /// acknowledged writes, unless its disk was restored from a copy (`Replica.awaitAllVoters`). That is possible if
    /// the primary and this node have both just restarted, and the most advanced log must then lead.
    private func comparesLogs(by record: GroupRecord) -> Bool {
        let hasJustRestarted =
            self.now - self.turn.startedAt < 30 * self.configuration.startGrace && self.configuration.run > 1
        guard hasJustRestarted, self.table.hasAgreed(on: .recovery) else { return false }
        guard let primary = record.primary else { return record.former != nil }
        guard let run = self.presentRun(of: primary.member) else { return false }
        return run != primary.run
    }

    /// Whether the appointed run has ended, or a majority has lost it. A primary is one run of a node: after a restart
    /// it has forgotten which copies it asked to admit, so it needs a new appointment.
    private func isGone(_ primary: GroupRecord.Primary) -> Bool {
        if primary.member.node == self.configuration.me.node { return primary != self.turn.present }
        guard let peer = self.roster.peers.first(where: { $0.member.node == primary.member.node }) else { return true }
        // The peer has not been heard since this node started, so it cannot have become suspected in the usual way.
        if peer.run == 0 { return peer.isMissed }
        return peer.member != primary.member || peer.run > primary.run
            || (peer.isSuspected && self.isHeldForLost(peer))
    }

    /// How long a primary may be out of reach for this leader alone before it is replaced.
    private var patienceForPrimary: Nanoseconds { self.configuration.primaryTimeout + 8 * self.roster.roundTrip }

    /// Whether the primary, although it may be alive, cannot serve while another copy could.
    private func isCutOff(_ primary: GroupRecord.Primary, of record: GroupRecord, _ id: GroupID) -> Bool {
        guard let at = self.roster.place(ofPeer: primary.member.node) else { return false }
        let isOverdue = self.roster.isUnreachable(self.roster.peers[at], for: self.patienceForPrimary)
        return (isOverdue || self.isHeldForLost(self.roster.peers[at])) && self.successor(by: record, of: id) != nil
    }

    /// Whether the peer could lead: this node reaches it, and no majority has lost it.
    private func mayLead(_ peer: Peer) -> Bool {
        peer.isConnected && !peer.isUnreachable && !peer.isStale && !self.isHeldForLost(peer)
    }

    private func isLost(_ member: MemberID) -> Bool {
        self.roster.isAway(member)
            || self.roster.peers.contains { $0.member == member && $0.run != 0 && self.isHeldForLost($0) }
    }

    /// The next primary: an available node whose copy counts. This node comes first, because a primary confirms its
    /// role with the system group's leader, and that is cheapest on the same node.
    private func successor(by record: GroupRecord, of id: GroupID) -> GroupRecord.Primary? {
        let isCandidate =
            record.counting.contains(self.configuration.me) && self.disks.disk.isWell && !self.turn.isStopping
        let own = isCandidate ? self.table.wake(id) : nil
        if own?.isSound == true { return self.turn.present }
        // A peer must have introduced itself, because:
        //
        // 1. B's disk went back with a majority. B restarts to continue from the most advanced logs, and connects.
        // 2. Until its report arrives it looks like an in-sync replica, although it lacks committed entries.
        let peer = self.roster.peers.first {
            record.counting.contains($0.member) && self.mayLead($0) && $0.isIntroduced
        }
        if let peer { return GroupRecord.Primary(member: peer.member, run: peer.run) }
        // A halted copy is the last choice. It serves nobody, but every way out of a halt needs a leader.
        return own?.canLead == true ? self.turn.present : nil
    }

    /// How long to wait for a copy that has not said where its log ends. It may only be stalled for a moment, and
    /// entries that it alone has would be cut off.
    private var patienceForStanding: Nanoseconds { .milliseconds(100) + 3 * self.roster.roundTrip }

    /// Chooses the copy with the most advanced log among those that count, by their own reports in the present term.
    private func succession(by record: GroupRecord, of id: GroupID) -> GroupRecord.Change? {
        let (heard, waited) = self.standings(of: id, in: record.term)
        let standings = heard.filter { record.counting.contains($0.member) }
        let isOver = waited >= self.patienceForStanding
        let isComplete = record.counting.allSatisfy { member in
            standings.contains { $0.member == member } || self.isDead(member)
        }
        // A copy that has not reported may have the most advanced log, so it is awaited unless it is dead.
        guard isComplete || isOver else { return nil }
        // Among equals this node wins, for the same reason as in `successor`.
        func rank(_ standing: Standing) -> (term: Term, index: LogIndex, own: Int) {
            (standing.log.lastTerm, standing.log.lastIndex, standing.member == self.configuration.me ? 1 : 0)
        }
        let able = standings.filter { self.presentRun(of: $0.member) != nil }
        guard let best = able.max(by: { rank($0) < rank($1) }), let run = self.presentRun(of: best.member) else {
            return nil
        }
        return .succeed(
            GroupRecord.Primary(member: best.member, run: run),
            GroupRecord.LogEnd(index: best.log.lastIndex, term: best.log.lastTerm),
            lost: record.counting.filter(self.isLost),
            isBlind: !standings.contains { $0.member == record.former && rank($0) <= rank(best) })
    }

    /// What the copies have said in a term that nobody leads, and for how long this node has been listening.
    private func standings(of id: GroupID, in term: Term) -> (heard: [Standing], waited: Nanoseconds) {
        let vacancy = self.decisions.search(id, in: term, now: self.now)
        let heard = (self.table.wake(id)?.replica.standings(in: term) ?? []) + vacancy.standings
        return (heard.filter { $0.term == term }, vacancy.waited)
    }

    /// Tells all peers where this copy's log ends, because the node that appoints may have no copy of a placed space.
    func tellStanding(of group: Group) {
        guard group.host != nil,
            let own = group.replica.standings(in: group.replica.term).first(where: {
                $0.member == self.configuration.me
            })
        else { return }
        let end = LogPosition(term: own.log.lastTerm, index: own.log.lastIndex)
        for peer in self.roster.peers {
            self.roster.send(.standing(term: own.term, end: end), of: group.id, to: peer.member.node)
        }
    }

    /// Keeps a copy's report for the search for a primary, if no local replica receives it. A replica hears the others
    /// only if it is a member, and one that is yet to be included cannot become a member until the space has a primary
    /// again.
    func hear(_ standing: Standing, of id: GroupID) {
        let isOutsider = self.table.groups[id].map { !$0.replica.membership.all.contains(self.configuration.me) }
        self.effects.marks.reach(.outsiderAppoints, if: isOutsider == true && self.system.isLeader)
        // A node without any replica of the space is a guest there, unless it does not know the space at all.
        let lacksReceiver = isOutsider ?? (self.table.guests[id] != nil)
        if lacksReceiver { self.decisions.hear(standing, of: id) }
    }

    /// The member's present run, or nil if it is not available to lead.
    private func presentRun(of member: MemberID) -> Run? {
        if member == self.configuration.me {
            return self.turn.isStopping || !self.disks.disk.isWell ? nil : self.configuration.run
        }
        let peer = self.roster.peers.first { $0.member == member }
        return peer.flatMap { self.mayLead($0) ? $0.run : nil }
    }

    /// Whether the member's process or disk is gone, so that there is nothing to wait for.
    private func isDead(_ member: MemberID) -> Bool {
        guard member != self.configuration.me else { return false }
        guard let peer = self.roster.peers.first(where: { $0.member.node == member.node }) else { return true }
        return peer.run != 0 && (peer.isRefused || peer.member != member)
    }

    // MARK: Shared suspicion

    /// Whether a majority of the voters cannot reach the peer. A voter that this node cannot reach is not counted,
    /// because its report may be out of date.
    private func isHeldForLost(_ accused: Peer) -> Bool {
        Quorum.decides(self.system.replica.membership) { voter in
            voter == self.configuration.me
                ? accused.isUnreachable
                : self.roster.peers.contains { $0.member == voter && !$0.isUnreachable && $0.cannotReach(accused) }
        }
    }

    /// The log that a group with an appointed primary still has to continue from.
    private func awaitedLog(of id: GroupID, _ record: GroupRecord) -> DiskLog? {
        var best = self.proof.restoration?[id]
        for at in self.roster.peers.indices {
            guard let log = self.roster.peers[at].logReport?.restoration?[id] else { continue }
            if best.map({ $0.position < log.position }) ?? true { best = log }
        }
        // A later era means that the group has already continued from that log.
        return best.flatMap { record.term.era <= $0.era ? $0 : nil }
    }

    /// The recovery that continues the group from `log`, or nil while the node with that log is away.
    ///
    /// A primary with a sound disk may have gone on since it reported its log. So the term is vacated first, and the
    /// copies say again where their logs end. A copy that cannot, because it is in a later term than this catalog
    /// knows, has had no primary since its report.
    private func recovery(of record: GroupRecord, from log: DiskLog) -> Recovery? {
        let (heard, waited) = self.standings(of: log.group, in: record.term)
        let awaited = [log.holder, record.former].compactMap(\.self).filter { self.presentRun(of: $0) != nil }
        guard awaited.contains(log.holder),
            waited >= .seconds(5) || awaited.allSatisfy({ member in heard.contains { $0.member == member } })
        else { return nil }
        var best = (member: log.holder, end: log.position)
        for standing in heard where self.presentRun(of: standing.member) != nil {
            let end = LogPosition(term: standing.log.lastTerm, index: standing.log.lastIndex)
            if end > best.end { best = (standing.member, end) }
        }
        return Recovery(
            group: log.group, madeOf: record.version,
            primary: GroupRecord.Primary(member: best.member, run: self.presentRun(of: best.member)!),
            end: GroupRecord.LogEnd(index: best.end.index, term: best.end.term), lost: [])
    }

    func checkInvariants() throws(BrokenInvariant) {
        for group in self.table.groups {
            try require(
                !group.isLeader || !group.replica.strategy.isAppointed || group.replica.appointment != nil,
                "a primary was never appointed")
        }
    }
}

/// Nodes that come and go, in groups whose copies the catalog counts: the leader of the system group brings each record in line
/// with the register, one change at a time, and the primary admits who has the log (`InSyncKeeper`).
///
/// | the register | then |
/// |---|---|
/// | has a node without a copy | it is to keep one |
/// | has a spare, or one that is drained | its copy does not count |
/// | has a node that is leaving | its copy counts no more, once its successor's does; when it has stopped, it has none |
/// | wants the primary away | it hands over |
extension Appointer {
    private func copiesChange(by record: GroupRecord, of id: GroupID) -> GroupRecord.Change? {
        let placement = self.catalog.spaces[id]?.placement
        // A register of version 0 has never changed, so only a placement could ask for other copies.
        guard placement != nil || self.roster.register.version > 0 else { return nil }
        // A register that came from a peer can be ahead of this node's catalog, and so of its records and placements.
        guard self.roster.register.version == self.catalog.register.version else { return nil }
        guard let change = self.copiesWish(by: record, of: id, placement) else { return nil }
        // A change that the record would reject is not proposed.
        var next = record
        return next.apply(change, madeOf: record.version) ? change : nil
    }

    /// The next change that brings the record closer to the placement, or else to the register. New copies come first,
    /// so that a copy is given up only when its replacement is on its way.
    private func copiesWish(by record: GroupRecord, of id: GroupID, _ placement: SpacePlacement?) -> GroupRecord.Change?
    {
        let wishes: any Roster = placement ?? self.roster.register
        if let newcomer = self.memberToInclude(in: record, by: wishes) { return .include(newcomer) }

        // Copies that do not count go first, because the number that must count depends on how many copies there are.
        let uncounted = record.copies.filter { !record.counting.contains($0) }
        for copy in uncounted + record.counting {
            // The primary's own copy stays until it has handed over.
            guard !wishes.wants(copy.node), copy != record.primary?.member else { continue }
            let isLeaving = wishes.isLeaving(copy.node)
            guard record.counting.contains(copy) else {
                if self.mayExclude(copy, isLeaving: isLeaving, by: record, of: id, placement) { return .exclude(copy) }
                continue
            }
            // A copy counts until its successor's does, or the space would have fewer in-sync copies meanwhile.
            if self.awaitsSuccessor(of: copy, by: record, wishes) { continue }
            return isLeaving ? .release(copy) : .dismiss([copy])
        }
        return nil
    }

    /// A member that is to have a copy and has none yet. A peer must be present, with a disk that is neither old nor
    /// retired.
    private func memberToInclude(in record: GroupRecord, by wishes: any Roster) -> MemberID? {
        for node in self.roster.register.nodes {
            guard wishes.admits(node.node), !record.copies.contains(where: { $0.node == node.node }) else { continue }
            if node.node == self.configuration.me.node { return self.configuration.me }
            if let peer = self.roster.peers.first(where: { $0.member.node == node.node }), self.proof.mayJoin(peer) {
                return peer.member
            }
        }
        return nil
    }

    /// Whether a copy that does not count may be taken out of the record, after which its node deletes it. A spare or a
    /// drained node is not leaving, and keeps its copy.
    private func mayExclude(
        _ copy: MemberID, isLeaving: Bool, by record: GroupRecord, of id: GroupID, _ placement: SpacePlacement?
    ) -> Bool {
        guard let placement else { return isLeaving && self.changer.mayBeLetGo(copy) }
        // Deleting the copy any earlier could destroy cut-off writes, or end the SQL sessions that still read it.
        let isFree = !self.mayHaveTail(copy, by: record) && self.visits.hasDrained(copy, of: id, placement)
        return isLeaving && isFree
    }

    /// Whether a node is to take this copy's place, and does not count yet.
    private func awaitsSuccessor(of copy: MemberID, by record: GroupRecord, _ wishes: any Roster) -> Bool {
        guard let successor = wishes.successor(of: copy.node, among: record.counting) else { return false }
        return wishes.wants(successor) && !record.counting.contains { $0.node == successor }
    }

    /// Whether the member is a former primary that may have entries which no other copy has. It must put them aside
    /// before its copy is deleted, unless its disk or its node is given up.
    private func mayHaveTail(_ member: MemberID, by record: GroupRecord) -> Bool {
        record.silent.contains { $0.member == member }
            && !(self.roster.register.isLeaving(member.node) && self.roster.isGone(member))
    }
}

extension Peer {
    /// Whether this peer cannot reach `other`, by its latest report to this node.
    func cannotReach(_ other: Peer) -> Bool {
        self.holdsForLost.contains { $0.node == other.member.node && $0.run >= other.run }
    }
}
