import Catalog
import Formats
package import Replication

/// Groups whose terms the catalog gives out: what the leader of the system group does about them.
///
/// 1. Suspicion is shared: a primary is replaced when a majority of the system group's voters cannot reach it, or when its
///    node answers in a later run. A single bad link is left to `NodeCore+Detours`, which loses nothing; only if that does not
///    help does this leader replace a primary that it alone cannot reach.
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
        guard self.controller.follow(state: system.stateVersion, revision: self.catalog.records.revision) else {
            return
        }
        for (id, record) in self.catalog.records.all {
            guard let group = self.wake(id) else { continue }
            if let space = self.catalog.spaces[id] { group.replica.maxLag = space.maxLag }
            group.replica.configure(record.appointment(for: self.present), now: self.now, into: &group.effects)
            self.effects.wantsTurn = true
        }
        // There may be the first of them now.
        for peer in self.peers where peer.isConnected { self.tellSuspicions(to: peer.member.node) }
    }

    /// At the end of a turn: at once where somebody was lost or found, a record changed, or this node has come to lead the
    /// system group. Each tick besides, for what time alone brings about.
    func superviseRecords(isTick: Bool) {
        let system = self.system
        guard self.controller.takeReview(leading: system.isLeader ? system.replica.term : nil) || isTick else { return }
        guard !self.catalog.records.all.isEmpty else { return }
        for group in self.groups { self.superviseSet(of: group) }
        // What it decides by has to be the newest there is.
        guard system.isLeader, system.replica.hasCommittedInTerm, system.hasState,
            system.appliedIndex == system.replica.commitIndex
        else { return }
        self.controller.reviewed(in: system.replica.term)
        if self.controller.hasUndecided(system) { return }
        var changes: [GroupRecords.Change] = []
        for (id, record) in self.catalog.records.all where record.strategy.isAppointed {
            if let recovery = self.inheritance(of: record, id) { return self.decide(.recover(recovery), in: system) }
            if let log = self.awaitedLog(of: id, record) {
                if record.primary != nil {
                    changes.append(GroupRecords.Change(id, madeOf: record.version, .vacate))
                } else if let recovery = self.recovery(of: record, from: log) {
                    return self.decide(.recover(recovery), in: system)
                }
                continue
            }
            guard let change = self.decision(about: record, of: id) else { continue }
            changes.append(GroupRecords.Change(id, madeOf: record.version, change))
        }
        guard !changes.isEmpty else { return }
        self.decide(.changeGroups(changes), in: system)
    }

    /// `kintsugi recover` has made a cluster of what this node's disk had, as the others are gone for good. Who decided that has
    /// decided it for the groups that do not vote, too: their records name disks of the old cluster alone.
    private func inheritance(of record: GroupRecord, _ id: GroupID) -> Recovery? {
        guard self.isAlone, let group = self.groups[id], group.canLead else { return nil }
        let lost = record.copies.filter { $0 != self.configuration.me }
        // A catalog without a snapshot takes this disk for a founder of `default`, and misses the old cluster's terms.
        guard lost == record.copies || id == .default && group.replica.term > record.term else { return nil }
        return Recovery(
            group: id, madeOf: record.version, primary: self.present,
            end: GroupRecord.LogEnd(index: group.replica.lastIndex, term: group.replica.lastTerm), lost: lost)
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
        guard self.now - self.startedAt < 30 * self.configuration.startGrace, self.configuration.run > 1,
            self.hasAgreed(on: .recovery)
        else { return false }
        guard let primary = record.primary else { return record.former != nil }
        return self.presentRun(of: primary.member).map { $0 != primary.run } ?? false
    }

    private func isGone(_ primary: GroupRecord.Primary) -> Bool {
        if primary.member.node == self.configuration.me.node { return primary != self.present }
        guard let peer = self.peers.first(where: { $0.member.node == primary.member.node }) else { return true }
        // Not heard of since this node began: nobody here can have come to suspect it.
        if peer.run == 0 { return peer.isMissed }
        return peer.member != primary.member || peer.run > primary.run
            || (peer.isSuspected && self.isHeldForLost(peer))
    }

    /// How long a primary may be out of this leader's reach alone.
    private var patienceForPrimary: Nanoseconds { self.configuration.primaryTimeout + 8 * self.roundTrip }

    /// The primary may be alive, but it cannot serve, and another copy could.
    private func isCutOff(_ primary: GroupRecord.Primary, of record: GroupRecord, _ id: GroupID) -> Bool {
        guard let at = self.place(ofPeer: primary.member.node) else { return false }
        let isOverdue = self.isUnreachable(self.peers[at], for: self.patienceForPrimary)
        return (isOverdue || self.isHeldForLost(self.peers[at])) && self.successor(by: record, of: id) != nil
    }

    /// A majority can work with it, this node among them.
    private func mayLead(_ peer: Peer) -> Bool {
        peer.isConnected && !peer.isUnreachable && !peer.isStale && !self.isHeldForLost(peer)
    }

    private func isLost(_ member: MemberID) -> Bool {
        self.isAway(member) || self.peers.contains { $0.member == member && $0.run != 0 && self.isHeldForLost($0) }
    }

    /// Whoever is there, of those whose copies count: this node first, as a primary asks it whether it still leads.
    private func successor(by record: GroupRecord, of id: GroupID) -> GroupRecord.Primary? {
        let isCandidate = record.counting.contains(self.configuration.me) && self.disk.isWell && !self.isStopping
        let own = isCandidate ? self.wake(id) : nil
        if own?.isSound == true { return self.present }
        // 1. B's disk went back with a majority. B restarts to continue from the most advanced logs, and connects.
        // 2. Until its report arrives it looks like an in-sync replica, although it lacks committed entries.
        let peer = self.peers.first { record.counting.contains($0.member) && self.mayLead($0) && $0.isIntroduced }
        if let peer { return GroupRecord.Primary(member: peer.member, run: peer.run) }
        return own?.canLead == true ? self.present : nil
    }

    /// So long those who may only stand still for a moment are waited for: what they alone have would be cut off.
    private var patienceForStanding: Nanoseconds { .milliseconds(100) + 3 * self.roundTrip }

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
    func standings(of id: GroupID, in term: Term) -> (heard: [Standing], waited: Nanoseconds) {
        let vacancy = self.controller.search(id, in: term, now: self.now)
        let heard = (self.wake(id)?.replica.standings(in: term) ?? []) + vacancy.standings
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
        for peer in self.peers { self.send(.standing(term: own.term, end: end), of: group.id, to: peer.member.node) }
    }

    /// A replica hears the others itself only if it is a member. One that is yet to be included is not, and stays so until the
    /// space has a primary again.
    func hear(_ standing: Standing, of id: GroupID) {
        let isOutsider = self.groups[id].map { !$0.replica.membership.all.contains(self.configuration.me) }
        if isOutsider ?? (self.guests[id] != nil) { self.controller.hear(standing, of: id) }
    }

    /// Nil: it is not there.
    func presentRun(of member: MemberID) -> Run? {
        if member == self.configuration.me {
            return self.isStopping || !self.disk.isWell ? nil : self.configuration.run
        }
        let peer = self.peers.first { $0.member == member }
        return peer.flatMap { self.mayLead($0) ? $0.run : nil }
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

    /// Everyone is told, as anyone may lead the system group next, or be the way around a broken link.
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
        if isLost {
            self.peers[at].holdsForLost.append((node, run))
            if let accused = self.place(ofPeer: node), self.peers[accused].run == run {
                self.peers[accused].awaited.probe(now: self.now)
            }
        }
        self.controller.requestReview()
    }

    /// Whether a majority of the voters cannot reach the peer. The word of a node that this one cannot reach may be out of date.
    private func isHeldForLost(_ accused: Peer) -> Bool {
        Quorum.decides(self.system.replica.membership) { voter in
            voter == self.configuration.me
                ? accused.isUnreachable
                : self.peers.contains { $0.member == voter && !$0.isUnreachable && $0.cannotReach(accused) }
        }
    }
}

extension Peer {
    /// As it last told this node.
    func cannotReach(_ other: Peer) -> Bool {
        self.holdsForLost.contains { $0.node == other.member.node && $0.run >= other.run }
    }
}
