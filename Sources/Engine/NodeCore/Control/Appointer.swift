import Catalog
import Formats
import Replication

/// Groups whose terms the catalog gives out: what the leader of the system group does about them.
///
/// 1. Suspicion is shared: a primary is replaced when a majority of the system group's voters cannot reach it, or when its
///    node answers in a later run. A single bad link is left to `LeaderEligibility`, which loses nothing; only if that does not
///    help does this leader replace a primary that it alone cannot reach.
/// 2. An entry of the system group's log names the next primary, of those whose copies count. It is the leader's own
///    (`EntryKind.decision`): never forwarded nor sent again, so that what was decided about a node's death is not carried
///    out when that node is well again.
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
        (self.decisions, self.proof, self.disks, self.visits) = (decisions, proof, disks, visits)
        (self.changer, self.sets) = (changer, sets)
        super.init(table)
    }

    /// Tells the replicas here what the catalog has come to say. O(1) where nothing has changed.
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
        // There may be the first of them now.
        for peer in self.roster.peers where peer.isConnected { self.roster.tellSuspicions(to: peer.member.node) }
    }

    /// At the end of a turn: at once where somebody was lost or found, a record changed, or this node has come to lead the
    /// system group. Each tick besides, for what time alone brings about.
    func superviseRecords(isTick: Bool) {
        let system = self.system
        guard self.decisions.takeReview(leading: system.isLeader ? system.replica.term : nil) || isTick else { return }
        guard !self.catalog.records.all.isEmpty else { return }
        for group in self.table.groups { self.sets.superviseSet(of: group) }
        // What it decides by has to be the newest there is.
        guard system.isLeader, system.replica.hasCommittedInTerm, system.hasState,
            system.appliedIndex == system.replica.commitIndex
        else { return }
        self.decisions.reviewed(in: system.replica.term)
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

    /// `kintsugi recover` has made a cluster of what this node's disk had, as the others are gone for good. Who decided that has
    /// decided it for the groups that do not vote, too: their records name disks of the old cluster alone.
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
            guard let peer = self.roster.peers.first(where: { $0.member.node == copy.node }), peer.member != copy,
                self.proof.mayJoin(peer), !record.copies.contains(peer.member)
            else { continue }
            return .replace(copy, by: peer.member)
        }
        if let primary = record.primary, !self.isGone(primary), !self.isCutOff(primary, of: record, id) {
            return self.copiesChange(by: record, of: id)
        }
        if record.strategy.fateOfTail == .quarantined {
            // First nobody leads. So whoever had led acknowledges nothing more, and all can say how far their logs go.
            return record.primary == nil ? self.succession(by: record, of: id) : .vacate
        }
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

    /// Any in-sync replica has all acknowledged writes, unless its disk is a restored copy (`Replica.awaitAllVoters`). That may be
    /// so if the primary and this node have both just restarted, and then the most advanced log leads.
    private func comparesLogs(by record: GroupRecord) -> Bool {
        guard self.now - self.turn.startedAt < 30 * self.configuration.startGrace, self.configuration.run > 1,
            self.table.hasAgreed(on: .recovery)
        else { return false }
        guard let primary = record.primary else { return record.former != nil }
        return self.presentRun(of: primary.member).map { $0 != primary.run } ?? false
    }

    private func isGone(_ primary: GroupRecord.Primary) -> Bool {
        if primary.member.node == self.configuration.me.node { return primary != self.turn.present }
        guard let peer = self.roster.peers.first(where: { $0.member.node == primary.member.node }) else { return true }
        // Not heard of since this node began: nobody here can have come to suspect it.
        if peer.run == 0 { return peer.isMissed }
        return peer.member != primary.member || peer.run > primary.run
            || (peer.isSuspected && self.isHeldForLost(peer))
    }

    /// How long a primary may be out of this leader's reach alone.
    private var patienceForPrimary: Nanoseconds { self.configuration.primaryTimeout + 8 * self.roster.roundTrip }

    /// The primary may be alive, but it cannot serve, and another copy could.
    private func isCutOff(_ primary: GroupRecord.Primary, of record: GroupRecord, _ id: GroupID) -> Bool {
        guard let at = self.roster.place(ofPeer: primary.member.node) else { return false }
        let isOverdue = self.roster.isUnreachable(self.roster.peers[at], for: self.patienceForPrimary)
        return (isOverdue || self.isHeldForLost(self.roster.peers[at])) && self.successor(by: record, of: id) != nil
    }

    /// A majority can work with it, this node among them.
    private func mayLead(_ peer: Peer) -> Bool {
        peer.isConnected && !peer.isUnreachable && !peer.isStale && !self.isHeldForLost(peer)
    }

    private func isLost(_ member: MemberID) -> Bool {
        self.roster.isAway(member)
            || self.roster.peers.contains { $0.member == member && $0.run != 0 && self.isHeldForLost($0) }
    }

    /// Whoever is there, of those whose copies count: this node first, as a primary asks it whether it still leads.
    private func successor(by record: GroupRecord, of id: GroupID) -> GroupRecord.Primary? {
        let isCandidate =
            record.counting.contains(self.configuration.me) && self.disks.disk.isWell && !self.turn.isStopping
        let own = isCandidate ? self.table.wake(id) : nil
        if own?.isSound == true { return self.turn.present }
        // 1. B's disk went back with a majority. B restarts to continue from the most advanced logs, and connects.
        // 2. Until its report arrives it looks like an in-sync replica, although it lacks committed entries.
        let peer = self.roster.peers.first {
            record.counting.contains($0.member) && self.mayLead($0) && $0.isIntroduced
        }
        if let peer { return GroupRecord.Primary(member: peer.member, run: peer.run) }
        return own?.canLead == true ? self.turn.present : nil
    }

    /// So long those who may only stand still for a moment are waited for: what they alone have would be cut off.
    private var patienceForStanding: Nanoseconds { .milliseconds(100) + 3 * self.roster.roundTrip }

    /// Of those whose copies count, whoever has the most of the log, by their own word in the present term.
    private func succession(by record: GroupRecord, of id: GroupID) -> GroupRecord.Change? {
        let (heard, waited) = self.standings(of: id, in: record.term)
        let standings = heard.filter { record.counting.contains($0.member) }
        let isOver = waited >= self.patienceForStanding
        let isComplete = record.counting.allSatisfy { member in
            standings.contains { $0.member == member } || self.isDead(member)
        }
        guard isComplete || isOver else { return nil }
        // Of equals this node, as a primary asks it whether it still leads.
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

    /// Whoever appoints may keep no copy of a placed space.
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

    /// A replica hears the others itself only if it is a member. One that is yet to be included is not, and stays so until the
    /// space has a primary again.
    func hear(_ standing: Standing, of id: GroupID) {
        let isOutsider = self.table.groups[id].map { !$0.replica.membership.all.contains(self.configuration.me) }
        self.effects.marks.reach(.outsiderAppoints, if: isOutsider == true && self.system.isLeader)
        if isOutsider ?? (self.table.guests[id] != nil) { self.decisions.hear(standing, of: id) }
    }

    /// Nil: it is not there.
    private func presentRun(of member: MemberID) -> Run? {
        if member == self.configuration.me {
            return self.turn.isStopping || !self.disks.disk.isWell ? nil : self.configuration.run
        }
        let peer = self.roster.peers.first { $0.member == member }
        return peer.flatMap { self.mayLead($0) ? $0.run : nil }
    }

    /// Its process is gone, or its disk: there is nothing to wait for.
    private func isDead(_ member: MemberID) -> Bool {
        guard member != self.configuration.me else { return false }
        guard let peer = self.roster.peers.first(where: { $0.member.node == member.node }) else { return true }
        return peer.run != 0 && (peer.isRefused || peer.member != member)
    }

    // MARK: Shared suspicion

    /// Whether a majority of the voters cannot reach the peer. The word of a node that this one cannot reach may be out of date.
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
        return best.flatMap { record.term.era <= $0.era ? $0 : nil }
    }

    /// Nil while the node with that log is away. A primary whose disk is sound may have gone on since it reported its log. So the
    /// term is vacated first, and the copies say again where their logs end. One that cannot, as it is in a later term than this
    /// catalog knows, has had no primary since its report.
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
        guard placement != nil || self.roster.register.version > 0,
            self.roster.register.version == self.catalog.register.version,
            let change = self.copiesWish(by: record, of: id, placement)
        else { return nil }
        // What would come to nothing is not proposed.
        var next = record
        return next.apply(change, madeOf: record.version) ? change : nil
    }

    private func copiesWish(by record: GroupRecord, of id: GroupID, _ placement: SpacePlacement?) -> GroupRecord.Change?
    {
        let wishes: any Roster = placement ?? self.roster.register
        for node in self.roster.register.nodes
        where wishes.admits(node.node) && !record.copies.contains(where: { $0.node == node.node }) {
            if node.node == self.configuration.me.node { return .include(self.configuration.me) }
            if let peer = self.roster.peers.first(where: { $0.member.node == node.node }), self.proof.mayJoin(peer) {
                return .include(peer.member)
            }
        }
        // First those that do not count: how many have to depends on how many there are.
        for copy in record.copies.filter({ !record.counting.contains($0) }) + record.counting
        where !wishes.wants(copy.node) && copy != record.primary?.member {
            let isLeaving = wishes.isLeaving(copy.node)
            guard record.counting.contains(copy) else {
                let isFree = placement.map {
                    !self.mayHaveTail(copy, by: record) && self.visits.hasDrained(copy, of: id, $0)
                }
                if isLeaving, isFree ?? self.changer.mayBeLetGo(copy) {
                    return .exclude(copy)
                }
                continue
            }
            if let successor = wishes.successor(of: copy.node, among: record.counting), wishes.wants(successor),
                !record.counting.contains(where: { $0.node == successor })
            {
                continue
            }
            return isLeaving ? .release(copy) : .dismiss([copy])
        }
        return nil
    }

    /// A former primary puts aside what it alone has before its copy is deleted, unless its disk or its node is given up.
    private func mayHaveTail(_ member: MemberID, by record: GroupRecord) -> Bool {
        record.silent.contains { $0.member == member }
            && !(self.roster.register.isLeaving(member.node) && self.roster.isGone(member))
    }
}

extension Peer {
    /// As it last told this node.
    func cannotReach(_ other: Peer) -> Bool {
        self.holdsForLost.contains { $0.node == other.member.node && $0.run >= other.run }
    }
}
