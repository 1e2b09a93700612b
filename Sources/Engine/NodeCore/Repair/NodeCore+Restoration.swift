import Catalog
import Formats
import Replication

/// The cluster continues from each group's most advanced log, after a majority of its disks went back (`NodeCore+Rollback`).
///
/// - In a group that votes, a restored node votes as if it had that log (`ReplicaConfiguration.floor`). Every majority includes
///   a restored node, so only a replica with that log can be elected.
/// - In a group with an appointed primary, the system group's leader begins a new era with the copy that has that log.
///
/// Writes that were acknowledged after the newest copy was made are lost. Nobody can count them, so the ledger records that there
/// may be some.
extension NodeCore {
    /// The log that a group with an appointed primary still has to continue from.
    func awaitedLog(of id: GroupID, _ record: GroupRecord) -> DiskLog? {
        var best = self.restoration?[id]
        for at in self.peers.indices {
            guard let log = self.peers[at].logReport?.restoration?[id] else { continue }
            if best.map({ $0.position < log.position }) ?? true { best = log }
        }
        return best.flatMap { record.term.era <= $0.era ? $0 : nil }
    }

    /// Nil while the node with that log is away. A primary whose disk is sound may have gone on since it reported its log. So the
    /// term is vacated first, and the copies say again where their logs end. One that cannot, as it is in a later term than this
    /// catalog knows, has had no primary since its report.
    func recovery(of record: GroupRecord, from log: DiskLog) -> Recovery? {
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

    /// A placed group that votes elects nobody if its most advanced log is at a replica that may not stand, such as a learner.
    /// That replica begins a new era, as `space recover` would. A learner that stayed up may still name its former leader,
    /// since only an election would tell it otherwise.
    private func takeOverUnelectableGroups(after restoration: Restoration) {
        let me = self.configuration.me
        for log in restoration.logs where log.holder == me {
            let record = self.catalog.records[log.group] ?? .ofVotingGroup
            guard self.system.origin.isEmpty, !record.strategy.isAppointed, record.term.era <= log.era,
                let group = self.groups[log.group], group.isSound,
                group.replica.leader.map(restoration.restored.contains) ?? true,
                group.durableEnd == log.position, self.isUnelectable(group, after: restoration)
            else { continue }
            let end = GroupRecord.LogEnd(index: log.position.index, term: log.position.term)
            let recovery = Recovery(group: group.id, madeOf: record.version, primary: self.present, end: end, lost: [])
            CatalogCommand.recover(recovery).encoded().withUnsafeBytes {
                self.wake(.system)!.origin.append($0, for: 0, now: self.now)
            }
            self.effects.wantsTurn = true
        }
    }

    /// Every majority includes a restored node, and every voter's log ends below what such a node demands.
    private func isUnelectable(_ group: Group, after restoration: Restoration) -> Bool {
        guard let placement = group.placement else { return false }
        let floor = max(group.durableEnd, placement.floor)
        // The catalog may still list this replica as a voter, although its own log has taken the vote away.
        let hasLostVote = group.replica.role == .learner && !group.replica.mayStand
        return [placement.members, group.replica.membership].allSatisfy { members in
            !Quorum.decides(members) { !restoration.restored.contains($0) }
                && (members.voters + members.outgoing).allSatisfy { voter in
                    if voter == self.configuration.me { return group.durableEnd < floor || hasLostVote }
                    let report = self.peers.first { $0.member == voter && $0.isConnected }?.logReport
                    return report?.logs.contains { $0.group == group.id && $0.position >= floor } == false
                }
        }
    }

    func superviseRestoration() {
        if let known = self.restoration ?? self.peers.lazy.compactMap({ $0.logReport?.restoration }).first,
            self.identity.isProven, self.isCatalogCurrent
        {
            self.takeOverUnelectableGroups(after: known)
        }
        guard let restoration = self.restoration, self.identity.isProven, self.isCatalogCurrent,
            self.hasAgreed(on: .recovery)
        else { return }
        self.incidents.damaged(.rolledBack, run: self.configuration.run, window: 0, now: self.now, wall: self.wall)
        guard restoration.logs.allSatisfy(self.hasCaughtUp), restoration.restored.allSatisfy(self.isBack) else {
            return
        }
        self.incidents.repaired(
            .rolledBack, bytes: 0,
            action: "continued from the most advanced logs: writes after the newest copy of a disk may be lost")
        self.incidents.repairedAll(.rolledBack, now: self.now)
        self.restoration = nil
        for at in self.peers.indices { self.sendLogReport(to: at) }
        self.effects.events.append(.restorationEnded)
    }

    private func hasCaughtUp(with log: DiskLog) -> Bool {
        if let record = self.catalog.records.ofAppointed(log.group), record.term.era <= log.era { return false }
        return self.groups[log.group].map { $0.durableEnd >= log.position } ?? true
    }

    /// Until then this node must not look sound to it: it would set aside a disk that may have some group's most advanced log.
    private func isBack(_ member: MemberID) -> Bool {
        guard member != self.configuration.me, let at = self.place(ofPeer: member.node) else { return true }
        return self.peers[at].run != 0 && (self.peers[at].member != member || !self.peers[at].isStale)
    }
}
