import Catalog
import Formats
package import Replication

/// Groups whose terms the catalog gives out: what the leader of the system group does about them.
///
/// 1. Suspicion is shared: a primary is passed over when a majority of the system group's voters holds it for lost, or when
///    its node answers in a later run. *Else:* one bad link deposes a healthy primary, again and again.
/// 2. An entry of the system group's log names the next primary, of those whose copies count. It is the leader's own
///    (`EntryKind.decision`): never forwarded nor sent again, so that what was decided about a node's death is not carried
///    out when that node is well again.
/// 3. Each node's copy of the catalog tells its replicas (`followRecords`).
extension NodeCore {
    var present: GroupRecord.Primary {
        GroupRecord.Primary(member: self.configuration.me, run: self.configuration.run)
    }

    /// Tells the replicas here what the catalog has come to say. O(1) where nothing has changed.
    func followRecords() {
        let system = self.system
        guard system.hasState else { return }
        let seen = RecordsSeen(
            state: system.stateVersion, revision: self.catalog.records.revision)
        guard seen != self.recordsSeen else { return }
        self.recordsSeen = seen
        self.areRecordsDue = true
        for (id, record) in self.catalog.records.all {
            guard let group = self.group(id) else { continue }
            if let space = self.catalog.spaces[id] { group.replica.maxLag = space.maxLag }
            group.replica.configure(record.appointment(for: self.present), now: self.now, into: &group.effects)
            self.effects.wantsTurn = true
        }
        // There may be the first of them now.
        for peer in self.peers where peer.isConnected { self.tellSuspicions(to: peer.member.node) }
    }

    struct RecordsSeen: Equatable {
        var state: UInt64
        var revision: UInt64
    }

    /// At the end of a turn: at once where somebody was lost or found, a record changed, or this node has come to lead the
    /// system group. Each tick besides, for what time alone brings about.
    func superviseRecords(isTick: Bool) {
        let system = self.system
        let isNewLeader = system.isLeader && self.supervisedTerm != system.replica.term
        guard isTick || self.areRecordsDue || isNewLeader else { return }
        self.areRecordsDue = false
        guard !self.catalog.records.all.isEmpty else { return }
        for group in self.groups { self.superviseSet(of: group) }
        // What it decides by has to be the newest there is.
        guard system.isLeader, system.replica.hasCommittedInTerm, system.hasState,
            system.appliedIndex == system.replica.commitIndex
        else { return }
        self.supervisedTerm = system.replica.term
        if self.hasUndecided(system) { return }
        var changes: [GroupRecords.Change] = []
        for (id, record) in self.catalog.records.all where record.strategy.isAppointed {
            if let recovery = self.inheritance(of: record, id) { return self.decide(.recover(recovery), in: system) }
            guard let change = self.decision(about: record, of: id) else { continue }
            changes.append(GroupRecords.Change(id, madeOf: record.version, change))
        }
        guard !changes.isEmpty else { return }
        self.decide(.changeGroups(changes), in: system)
    }

    /// `kintsugi recover` has made a cluster of what this node's disk had, as the others are gone for good. Who decided that has
    /// decided it for the groups that do not vote, too: their records name disks of the old cluster alone.
    private func inheritance(of record: GroupRecord, _ id: GroupID) -> Recovery? {
        guard self.isAlone, !record.copies.contains(self.configuration.me),
            let group = self.group(id), group.isSound
        else { return nil }
        return Recovery(
            group: id, madeOf: record.version, primary: self.present,
            end: GroupRecord.LogEnd(index: group.replica.lastIndex, term: group.replica.lastTerm), lost: record.copies)
    }

    /// The cluster has no other node.
    var isAlone: Bool { self.system.replica.membership.all == [self.configuration.me] }

    private func decision(about record: GroupRecord, of id: GroupID) -> GroupRecord.Change? {
        for copy in record.copies {
            guard let peer = self.peers.first(where: { $0.member.node == copy.node }), peer.member != copy,
                self.mayJoin(peer), !record.copies.contains(peer.member)
            else { continue }
            return .replace(copy, by: peer.member)
        }
        if let primary = record.primary, !self.isGone(primary) { return self.copiesChange(by: record, of: id) }
        if record.strategy.fateOfTail == .quarantined {
            // First nobody leads. So whoever had led acknowledges nothing more, and all can say how far their logs go.
            return record.primary == nil ? self.succession(by: record, of: id) : .vacate
        }
        guard let next = self.successor(by: record, of: id) else { return nil }
        return .appoint(next, lost: record.counting.filter { self.isAway($0) })
    }

    private func isGone(_ primary: GroupRecord.Primary) -> Bool {
        if primary.member.node == self.configuration.me.node { return primary != self.present }
        guard let peer = self.peers.first(where: { $0.member.node == primary.member.node }) else { return true }
        // Not heard of since this node began: nobody here can have come to suspect it.
        if peer.run == 0 { return peer.isMissed }
        return peer.member != primary.member || peer.run > primary.run
            || (peer.isSuspected && self.isHeldForLost(peer.member.node, run: peer.run))
    }

    /// Whoever is there, of those whose copies count: this node first, as a primary asks it whether it still leads.
    private func successor(by record: GroupRecord, of id: GroupID) -> GroupRecord.Primary? {
        if record.counting.contains(self.configuration.me), self.disk.isWell, !self.isStopping,
            self.group(id)?.isSound ?? false
        {
            return self.present
        }
        let peer = self.peers.first {
            record.counting.contains($0.member) && $0.isConnected && !$0.isSuspected && !$0.isStale && $0.run != 0
        }
        return peer.map { GroupRecord.Primary(member: $0.member, run: $0.run) }
    }

    /// So long those who may only stand still for a moment are waited for: what they alone have would be cut off.
    private static let patienceForStanding = Nanoseconds.milliseconds(100)

    /// Of those whose copies count, whoever has the most of the log, by their own word in the present term.
    private func succession(by record: GroupRecord, of id: GroupID) -> GroupRecord.Change? {
        let vacancy = self.vacancy(of: id, in: record.term)
        let since = vacancy.since ?? self.now
        self.vacancies[id]!.since = since
        let heard = (self.group(id)?.replica.standings(in: record.term) ?? []) + vacancy.standings
        let standings = heard.filter { record.counting.contains($0.member) && $0.term == record.term }
        let isOver = self.now - since >= Self.patienceForStanding
        let isComplete = record.counting.allSatisfy { member in
            standings.contains { $0.member == member } || self.isDead(member)
        }
        guard isComplete || isOver else { return nil }
        // Of equals this node, as a primary asks it whether it still leads.
        func rank(_ standing: Standing) -> (Term, LogIndex, Int) {
            (standing.log.lastTerm, standing.log.lastIndex, standing.member == self.configuration.me ? 1 : 0)
        }
        let able = standings.filter { self.presentRun(of: $0.member) != nil }
        guard let best = able.max(by: { rank($0) < rank($1) }), let run = self.presentRun(of: best.member) else {
            return nil
        }
        return .succeed(
            GroupRecord.Primary(member: best.member, run: run),
            GroupRecord.LogEnd(index: best.log.lastIndex, term: best.log.lastTerm),
            lost: record.counting.filter { self.isAway($0) },
            isBlind: !standings.contains { $0.member == record.former })
    }

    /// A term that nobody leads.
    struct Vacancy {
        var term: Term
        /// At the system group's leader: when it began to look for somebody.
        var since: Instant?
        /// As far as they were not told to a replica here.
        var standings: [Standing] = []
    }

    private func vacancy(of id: GroupID, in term: Term) -> Vacancy {
        if self.vacancies[id].map({ $0.term < term }) ?? true { self.vacancies[id] = Vacancy(term: term) }
        return self.vacancies[id]!
    }

    /// Whoever appoints may keep no copy of a placed space.
    func tellStanding(of group: Group) {
        guard group.host != nil,
            let own = group.replica.standings(in: group.replica.term).first(where: {
                $0.member == self.configuration.me
            })
        else { return }
        let end = LogPosition(term: own.log.lastTerm, index: own.log.lastIndex)
        for peer in self.peers { self.send(.standing(term: own.term, end: end), of: group.id, to: peer.member.node) }
    }

    func hear(_ standing: Standing, of id: GroupID) {
        guard self.guests[id] != nil, self.vacancy(of: id, in: standing.term).term == standing.term else { return }
        self.vacancies[id]!.standings.removeAll { $0.member == standing.member }
        self.vacancies[id]!.standings.append(standing)
        self.areRecordsDue = true
    }

    /// Nil: it is not there.
    private func presentRun(of member: MemberID) -> Run? {
        if member == self.configuration.me {
            return self.isStopping || !self.disk.isWell ? nil : self.configuration.run
        }
        let peer = self.peers.first { $0.member == member }
        return peer.flatMap { $0.isConnected && !$0.isSuspected && !$0.isStale && $0.run != 0 ? $0.run : nil }
    }

    /// Its process is gone, or its disk: there is nothing to wait for.
    private func isDead(_ member: MemberID) -> Bool {
        guard member != self.configuration.me else { return false }
        guard let peer = self.peers.first(where: { $0.member.node == member.node }) else { return true }
        return peer.run != 0 && (peer.isRefused || peer.member != member)
    }

    /// It was there, and is no more, or has another disk.
    package func isAway(_ member: MemberID) -> Bool {
        guard member != self.configuration.me else { return false }
        guard let peer = self.peers.first(where: { $0.member.node == member.node }) else { return true }
        return peer.run != 0 && (peer.isSuspected || peer.member != member)
    }

    // MARK: Shared suspicion

    /// Everyone is told, as anyone may lead the system group next; and nobody, where no group needs it.
    func tellSuspicion(of node: NodeID, run: Run, isLost: Bool) {
        guard !self.catalog.records.all.isEmpty else { return }
        for peer in self.peers where peer.isConnected && peer.member.node != node {
            self.effects.messages.append((peer.member.node, .suspicion(of: node, run: run, isLost: isLost)))
        }
    }

    func tellSuspicions(to node: NodeID) {
        guard !self.catalog.records.all.isEmpty else { return }
        for peer in self.peers where (peer.isSuspected || peer.isMissed) && peer.member.node != node {
            let run = peer.isMissed ? .max : peer.run
            self.effects.messages.append((node, .suspicion(of: peer.member.node, run: run, isLost: true)))
        }
    }

    private static let patienceForStrangers = Nanoseconds.seconds(1)

    /// Who has not come since this node began is held for lost, in whatever run:
    ///
    /// 1. The primary A dies, and B with it. C suspects both, and has no majority.
    /// 2. B is started again, and C leads the system group. B has never met A: were it silent, C would stay alone with its suspicion.
    func missStrangers() {
        guard self.now - self.startedAt >= Self.patienceForStrangers else { return }
        for at in self.peers.indices where self.peers[at].run == 0 && !self.peers[at].isMissed {
            self.peers[at].isMissed = true
            self.tellSuspicion(of: self.peers[at].member.node, run: .max, isLost: true)
        }
    }

    func receiveSuspicion(of node: NodeID, run: Run, isLost: Bool, from at: Int) {
        self.peers[at].holdsForLost.removeAll { $0.node == node }
        if isLost { self.peers[at].holdsForLost.append((node, run)) }
        self.areRecordsDue = true
    }

    private func isHeldForLost(_ node: NodeID, run: Run) -> Bool {
        let voters = self.group(.system)!.replica.membership
        return Quorum.decides(voters) { voter in
            voter == self.configuration.me
                || self.peers.contains { peer in
                    peer.member == voter && peer.holdsForLost.contains { $0.node == node && $0.run >= run }
                }
        }
    }
}
