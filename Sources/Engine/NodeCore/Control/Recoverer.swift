package import Catalog
import Formats
package import Replication

/// What this node has of a group whose copies the catalog counts.
package struct CopyStatus: Sendable {
    package var leads: Bool
    /// The term and the index of the log's last entry.
    package var term: Term
    package var index: LogIndex
    package var isWhole: Bool
}

/// Recovers a space whose copies that counted are all gone for good. Such a space gets no leader by itself, because the
/// remaining copies may lack acknowledged writes. Only an operator may accept that loss (`kintsugi space recover`).
package final class Recoverer: CorePart {
    private let journal: JournalBatcher
    private let book: IncidentBook
    private let proof: DiskProof
    private let disks: DiskWatch
    private let visits: GuestKeeper
    private let placer: Placer

    init(
        _ table: GroupTable, journal: JournalBatcher, book: IncidentBook, proof: DiskProof, disks: DiskWatch,
        visits: GuestKeeper, placer: Placer
    ) {
        self.journal = journal
        self.book = book
        self.proof = proof
        self.disks = disks
        self.visits = visits
        self.placer = placer
        super.init(table)
    }

    package func copy(of id: GroupID) -> CopyStatus? {
        guard let group = self.table.wake(id) else {
            return self.table.guests[id].map { _ in CopyStatus(leads: false, term: 0, index: 0, isWhole: false) }
        }
        return CopyStatus(
            leads: group.isLeader && group.replica.hasCommittedInTerm && !self.lacksVoters(group),
            term: group.replica.lastTerm, index: group.replica.lastIndex,
            isWhole: group.canLead)
    }

    /// Whether the primary takes no writes, because it waits for absent copies that it may not dismiss.
    private func lacksVoters(_ group: Group) -> Bool {
        guard self.disks.lacksCopies(group), let record = self.catalog.records.ofAppointed(group.id) else {
            return false
        }
        return record.counting.contains(where: self.roster.isAway)
    }

    /// Describes a recovery for the ledger.
    package func change(by recovery: Recovery) -> LegacyRecord.GroupChange {
        let record = self.catalog.records[recovery.group] ?? .ofVotingGroup
        let node = recovery.primary.member.node
        let former = record.primary?.member ?? record.former ?? recovery.lost.first
        return record.changeByRecovery(of: recovery.group, from: former?.node ?? node, to: node)
    }

    /// The recovery that makes this node's copy the first of a new era.
    ///
    /// - Parameter compared: the nodes whose copies are known to be no better.
    package func recovery(of space: Space, compared: [NodeID]) throws(CatalogRefusal) -> Recovery {
        guard let group = self.table.wake(space.group.id) else { return try self.emptyRecovery(of: space) }
        let record = self.catalog.records[group.id] ?? .ofVotingGroup
        guard record.strategy.isAppointed || space.placement != nil else {
            throw CatalogRefusal(
                "'\(space.name)' uses consensus on all nodes: if its majority is lost, so is the cluster's, and `kintsugi recover` makes a new one"
            )
        }
        let voting = Set(group.replica.membership.all + (space.placement?.members.all ?? [])).sorted()
        let others = (record.strategy.isAppointed ? record.copies : voting).filter { copy in
            copy != self.configuration.me
                && !(compared.contains(copy.node) && self.roster.peers.contains { $0.member == copy && $0.isConnected })
        }
        // The other copies are given up for good, so none of them may be running without having been compared.
        if let there = others.first(where: { self.roster.isUp($0.node) && !self.roster.isAway($0) }) {
            throw CatalogRefusal("node \(there) is running, and its copy may be newer: try again")
        }
        var recovery = Recovery(
            group: group.id, madeOf: record.version, primary: self.turn.present,
            end: GroupRecord.LogEnd(index: group.replica.lastIndex, term: group.replica.lastTerm), lost: others)
        if space.placement == nil {
            try self.checkGivingUp(others, for: group.id)
        } else {
            recovery.keepsDisks = self.areNeeded(others, besides: group.id)
        }
        return recovery
    }

    /// The recovery that starts a cache empty on this node, because no reachable node has a copy of it.
    private func emptyRecovery(of space: Space) throws(CatalogRefusal) -> Recovery {
        let id = space.group.id
        guard space.rules.holdsKeys, let placement = space.placement else {
            throw CatalogRefusal("node \(self.configuration.me.node) keeps no copy of '\(space.name)'")
        }
        guard self.table.hasAgreed(on: .emptyRecovery) else {
            throw CatalogRefusal("starting a cache empty needs all nodes to be upgraded: see `kintsugi node list`")
        }
        // Starting empty would give up a copy that can still be reached.
        if let holder = placement.holders.first(where: self.roster.isUp) {
            throw CatalogRefusal(
                "node \(holder) is running, and keeps a copy of '\(space.name)': take --from \(holder)")
        }
        // An earlier copy must be durably gone from this disk. Otherwise a restart could take its log for that of the
        // new copy.
        guard self.table.followed.isCurrent, self.table.recovered[id]?.isDropped != false,
            !self.journal.hasPendingMark(of: id),
            self.visits.startsWithPlacement(of: self.table.guests[id])
        else { throw CatalogRefusal("node \(self.configuration.me.node) is not ready for a copy yet: try again") }
        guard self.placer.candidates(in: self.roster.register).contains(self.configuration.me.node) else {
            throw CatalogRefusal("node \(self.configuration.me.node) takes no copies: name another one with --from")
        }
        let record = self.catalog.records[id] ?? .ofVotingGroup
        // A member that is no longer a holder is not given up: it has deleted its copy, and its disk is still in use.
        let lost = placement.members.all.filter { placement.holders.contains($0.node) }
        var recovery = Recovery(
            group: id, madeOf: record.version, primary: self.turn.present, end: GroupRecord.LogEnd(index: 0, term: 0),
            lost: lost)
        recovery.startsEmpty = true
        recovery.keepsDisks = self.areNeeded(lost, besides: id)
        return recovery
    }

    /// Whether another space depends on these disks. A disk that is given up is put aside with everything on it.
    private func areNeeded(_ disks: [MemberID], besides id: GroupID) -> Bool {
        if !self.spaces(needing: disks, besides: id).isEmpty { return true }
        return self.table.spaces.contains { other in
            guard other.group.id != id else { return false }
            if self.mayHaveContents(other, onlyOn: disks) { return true }
            let inSync = self.catalog.records.ofAppointed(other.group.id)?.counting ?? []
            return inSync.contains { disks.contains($0) } && inSync.allSatisfy { !self.roster.reaches($0) }
        }
    }

    /// Refuses to give up disks that another space depends on, since the recovery of a space on all nodes cannot keep
    /// them in use. Other spaces on all nodes do not hold it up, or none of them could be recovered first.
    private func checkGivingUp(_ disks: [MemberID], for id: GroupID) throws(CatalogRefusal) {
        func names(_ spaces: [Space]) -> String { spaces.map { "'\($0.name)'" }.joined(separator: ", ") }
        let waiting = self.spaces(needing: disks, besides: id)
        guard waiting.isEmpty else {
            throw CatalogRefusal(
                "the disks that would be given up hold most copies of \(names(waiting)): recover or drop that first")
        }
        let expected = disks.filter { !self.roster.register.isLeaving($0.node) }
        let atRisk = self.table.spaces.filter { $0.group.id != id && self.mayHaveContents($0, onlyOn: expected) }
        guard atRisk.isEmpty else {
            throw CatalogRefusal(
                "the disks that would be given up may hold the only copy of data in \(names(atRisk)): start their nodes, or remove them first"
            )
        }
    }

    /// Whether these disks may hold the only copy of some of the space's data. PostgreSQL's copies and a bucket's
    /// chunks can be on fewer nodes than their group.
    private func mayHaveContents(_ space: Space, onlyOn disks: [MemberID]) -> Bool {
        let absent = disks.map(\.node).filter { !self.roster.isUp($0) }
        guard !absent.isEmpty else { return false }
        if space.rules.isSupervised {
            guard let state = self.book.supervision(of: space.group.id), state.isServing else { return true }
            return absent.contains { $0 == state.primary }
        }
        guard space.rules.isBucket else { return false }
        guard let group = self.table.groups[space.group.id], group.hasState else { return true }
        guard let spread = (group.machine as? any SpreadContents)?.spread else { return false }
        return spread.holders.contains { holders in
            let present = holders.count { self.roster.isUp($0) }
            return present * 2 < holders.count && holders.contains { absent.contains($0) }
        }
    }

    /// The placed spaces that lack a majority without those disks.
    private func spaces(needing disks: [MemberID], besides id: GroupID) -> [Space] {
        self.table.spaces.filter { other in
            guard other.group.id != id, let voters = other.placement?.members.voters else { return false }
            return voters.contains(where: disks.contains)
                && voters.count { disks.contains($0) || self.roster.isAway($0) } * 2 >= voters.count
        }
    }
}

/// The cluster continues from each group's most advanced log, after a majority of its disks went back (`DiskProof`).
///
/// - In a group that votes, a restored node votes as if it had that log (`ReplicaConfiguration.floor`). Every majority includes
///   a restored node, so only a replica with that log can be elected.
/// - In a group with an appointed primary, the system group's leader begins a new era with the copy that has that log.
///
/// Writes that were acknowledged after the newest copy was made are lost. Nobody can count them, so the ledger records that there
/// may be some.
extension Recoverer {
    /// A placed group that votes elects nobody if its most advanced log is at a replica that may not stand, such as a learner.
    /// That replica begins a new era, as `space recover` would. A learner that stayed up may still name its former leader,
    /// since only an election would tell it otherwise.
    private func takeOverUnelectableGroups(after restoration: Restoration) {
        let me = self.configuration.me
        for log in restoration.logs where log.holder == me {
            let record = self.catalog.records[log.group] ?? .ofVotingGroup
            // An earlier request may still be under way. And a later era means that the takeover has happened.
            guard self.system.origin.isEmpty, record.term.era <= log.era else { continue }
            // The system group's leader recovers groups with an appointed primary.
            guard !record.strategy.isAppointed else { continue }
            guard let group = self.table.groups[log.group], group.isSound else { continue }
            // A leader whose disk did not go back still has the group's real history.
            if let leader = group.replica.leader, !restoration.restored.contains(leader) { continue }
            // If this log has moved on since it was reported, some leader has been at work.
            guard group.durableEnd == log.position, self.isUnelectable(group, after: restoration) else { continue }
            self.effects.marks.reach(.takeoverAfterRestoration)
            let end = GroupRecord.LogEnd(index: log.position.index, term: log.position.term)
            let recovery = Recovery(
                group: group.id, madeOf: record.version, primary: self.turn.present, end: end, lost: [])
            self.table.tellCatalog(.recover(recovery))
            self.effects.wantsTurn = true
        }
    }

    /// Whether no voter can win an election: every majority includes a restored node, and every voter's log ends below
    /// what such a node demands.
    private func isUnelectable(_ group: Group, after restoration: Restoration) -> Bool {
        guard let placement = group.placement else { return false }
        let floor = max(group.durableEnd, placement.floor)
        // The catalog may still list this replica as a voter, although its own log has taken the vote away.
        let hasLostVote = group.replica.role == .learner && !group.replica.mayStand
        return [placement.members, group.replica.membership].allSatisfy { members in
            !Quorum.decides(members) { !restoration.restored.contains($0) }
                && (members.voters + members.outgoing).allSatisfy { voter in
                    if voter == self.configuration.me { return group.durableEnd < floor || hasLostVote }
                    let report = self.roster.peers.first { $0.member == voter && $0.isConnected }?.logReport
                    return report?.logs.contains { $0.group == group.id && $0.position >= floor } == false
                }
        }
    }

    func superviseRestoration() {
        if let known = self.proof.restoration ?? self.roster.peers.lazy.compactMap({ $0.logReport?.restoration }).first,
            self.proof.identity.isProven, self.table.isCatalogCurrent
        {
            self.takeOverUnelectableGroups(after: known)
        }
        guard let restoration = self.proof.restoration, self.proof.identity.isProven, self.table.isCatalogCurrent,
            self.table.hasAgreed(on: .recovery)
        else { return }
        self.book.damaged(.rolledBack)
        // While the restoration lasts, this node votes as if it had the most advanced logs. Ending it before it has
        // them could elect a leader that lacks those entries.
        guard restoration.logs.allSatisfy(self.hasCaughtUp), restoration.restored.allSatisfy(self.isBack) else {
            return
        }
        self.book.repaired(
            .rolledBack, bytes: 0,
            action: "continued from the most advanced logs: writes after the newest copy of a disk may be lost")
        self.book.repairedAll(.rolledBack)
        self.proof.endRestoration()
    }

    private func hasCaughtUp(with log: DiskLog) -> Bool {
        if let record = self.catalog.records.ofAppointed(log.group), record.term.era <= log.era { return false }
        return self.table.groups[log.group].map { $0.durableEnd >= log.position } ?? true
    }

    /// Whether a restored member has returned in a run that is no longer stale. Until then, this node must not look
    /// sound to it, or the member would set aside a disk that may have some group's most advanced log.
    private func isBack(_ member: MemberID) -> Bool {
        guard member != self.configuration.me, let at = self.roster.place(ofPeer: member.node) else { return true }
        return self.roster.peers[at].run != 0
            && (self.roster.peers[at].member != member || !self.roster.peers[at].isStale)
    }
}
