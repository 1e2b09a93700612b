import Catalog
import Replication

/// A change of the set that this primary has asked for, and whose outcome is not known.
struct SetRequest {
    /// The request's sequence in this node's stream into the system group.
    var sequence: UInt64
    var admitting: MemberID?
}

/// A member that was dismissed for being slow. It is kept out for longer each time.
struct SetPenalty {
    var member: MemberID
    var until: Instant
    var length: Nanoseconds
}

/// Keeps a primary's in-sync set, the copies that count for a commit, up to date.
///
/// The primary asks the catalog through its node's stream into the system group, like any command. So requests arrive
/// once and in order, and their outcome is known when this node's own catalog has applied them. The session of a new
/// run voids what an earlier run had under way.
final class InSyncKeeper: CorePart {
    private let decisions: Decisions
    private let proof: DiskProof
    private let disks: DiskWatch

    init(_ table: GroupTable, decisions: Decisions, proof: DiskProof, disks: DiskWatch) {
        self.decisions = decisions
        self.proof = proof
        self.disks = disks
        super.init(table)
    }

    /// How long commits wait for a member that makes no progress, before the primary asks to dismiss it.
    private func syncWait(for member: MemberID) -> Nanoseconds {
        let isUnreachable = self.roster.place(ofPeer: member.node).map { self.roster.peers[$0].isUnreachable } ?? true
        return .milliseconds(150) + 2 * self.roster.roundTrip + (isUnreachable ? 0 : 3 * self.roster.syncTime)
    }

    private static let longestPenalty = Nanoseconds.seconds(8)
    /// A copy that is more than this many entries behind is not admitted yet, because commits would wait for it.
    private static let admissionLag: LogIndex = 1000

    /// Asks the catalog for the next change of the group's set or strategy, if this node leads it and one is due.
    func superviseSet(of group: Group) {
        guard group.isLeader, let appointment = group.replica.appointment else { return }
        let system = self.table.wake(.system)!
        if let request = group.setRequest {
            // One request is under way at a time. Until its outcome is known, the catalog may already count a member
            // that is being admitted, so commits must go on waiting for that member.
            let hasOutcome = system.origin.isEmpty || system.origin.firstUnapplied > request.sequence
            guard hasOutcome else { return }
            group.setRequest = nil
            group.replica.isHandingOver = false
            if let member = request.admitting { self.endAdmission(of: member, in: group) }
            // A handover has waited for this outcome, and goes before any new request.
            if group.effects.successor != nil {
                group.isDue = true
                self.effects.wantsTurn = true
                return
            }
        }

        // A request names the record's version, so it must rest on the version that the replica goes by.
        guard let record = self.catalog.records[group.id], record.version == appointment.version else { return }
        // Until this run's session is open, a request of an earlier run could still take effect.
        guard system.origin.state == .open else { return }
        guard record.strategy.isAppointed else { return self.considerStrategy(of: group, record) }
        // Only the appointed run may change the set. One that was replaced does not know who has all commits.
        guard record.primary == self.turn.present else { return }

        if self.considerDismissals(from: group, record) { return }
        for member in record.copies where !record.counting.contains(member) {
            if self.considerAdmission(of: member, to: group, record) { return }
        }
        self.considerStrategy(of: group, record)
    }

    /// Asks to dismiss the members that hold up commits. Returns whether it has made a request.
    private func considerDismissals(from group: Group, _ record: GroupRecord) -> Bool {
        // The set never shrinks below `min-copies`, or an acknowledged write would be on too few disks.
        guard record.counting.count > record.minCopies else { return false }
        var away = record.counting.filter { self.roster.isAway($0) }
        // Members that cannot write are dismissed before any write has to wait for them. They stay if too few members
        // would be left anyway.
        if !self.isShort(record, in: group) { away += record.counting.filter { group.replica.cannotWrite($0) } }
        // A member with a slow disk is given up only while nothing else is wrong, since the set may need it otherwise.
        if self.disks.disk.isWell,
            !self.roster.peers.contains(where: { record.counting.contains($0.member) && $0.isUnreachable })
        {
            away += record.counting.filter(self.isSlow)
        }
        let stalled = record.counting.filter {
            !away.contains($0) && group.replica.standsStill($0, for: self.syncWait(for: $0), now: self.now)
        }
        // Without a penalty, such a member would catch up, be admitted, and hold up commits again.
        for member in stalled { self.penalise(member, in: group) }
        guard !away.isEmpty || !stalled.isEmpty else { return false }
        self.request(.dismiss(away + stalled), of: group, record)
        return true
    }

    /// Takes the next step towards admitting a copy that does not count. Returns whether it has made a request.
    ///
    /// Commits first begin to wait for the member. Only when it is abreast is the catalog asked to count it. In the
    /// other order, the catalog could appoint a member that lacks acknowledged writes.
    private func considerAdmission(of member: MemberID, to group: Group, _ record: GroupRecord) -> Bool {
        let isAwaited = group.replica.membership.voters.contains(member)
        guard self.isFitToCount(member, in: group, record) else {
            // The member has gone away, is sick, or is to follow without counting. Its admission ends, or commits would
            // wait for it until it came back.
            if isAwaited { self.endAdmission(of: member, in: group) }
            return false
        }
        guard isAwaited else {
            if self.mayBeginAdmission(of: member, to: group) {
                _ = group.replica.admit(member)
                group.isDue = true
                self.effects.wantsTurn = true
            }
            return false
        }
        if group.replica.isAbreast(member) {
            self.request(.admit(member), of: group, record)
            return true
        }
        if group.replica.standsStill(member, for: self.syncWait(for: member), now: self.now) {
            self.endAdmission(of: member, in: group)
            self.penalise(member, in: group)
        }
        return false
    }

    private func isFitToCount(_ member: MemberID, in group: Group, _ record: GroupRecord) -> Bool {
        guard !self.table.isKeptOut(member, of: group.id) else { return false }
        guard let peer = self.roster.peers.first(where: { $0.member == member }) else { return false }
        guard self.proof.mayJoin(peer), !group.replica.cannotWrite(member) else { return false }
        return !self.isSlow(member) || self.isShort(record, in: group)
    }

    /// Whether commits would wait only briefly for the member, and it has served its penalty.
    private func mayBeginAdmission(of member: MemberID, to group: Group) -> Bool {
        let isClose = group.replica.matchIndex(of: member) + Self.admissionLag >= group.replica.lastIndex
        guard isClose, !group.replica.isBehind(member) else { return false }
        return !group.setPenalties.contains { $0.member == member && self.now < $0.until }
    }

    private func isSlow(_ member: MemberID) -> Bool {
        self.roster.place(ofPeer: member.node).map { self.roster.peers[$0].disk?.isSlow == true } ?? false
    }

    /// Whether too few of the copies that count can write. A slow copy is then better than none.
    private func isShort(_ record: GroupRecord, in group: Group) -> Bool {
        let able = record.counting.count { member in
            guard let at = self.roster.place(ofPeer: member.node) else { return self.disks.disk.isWell }
            return !self.roster.isAway(member) && !self.roster.peers[at].isUnreachable
                && !group.replica.cannotWrite(member)
        }
        return able < record.minCopies
    }

    /// Stops waiting for a member that was being admitted. The group gets a turn, because commits may have waited for
    /// that member alone.
    private func endAdmission(of member: MemberID, in group: Group) {
        group.replica.admissionEnded(member)
        group.isDue = true
        self.effects.wantsTurn = true
    }

    private func penalise(_ member: MemberID, in group: Group) {
        // A penalty is forgotten once it has been over for as long as it lasted.
        let last = group.setPenalties.first { $0.member == member && self.now < $0.until + $0.length }
        group.setPenalties.removeAll { $0.member == member }
        let length = last.map { min(2 * $0.length, Self.longestPenalty) } ?? .seconds(1)
        group.setPenalties.append(SetPenalty(member: member, until: self.now + length, length: length))
    }

    private func request(_ change: GroupRecord.Change, of group: Group, _ record: GroupRecord) {
        let system = self.table.wake(.system)!
        var request = SetRequest(sequence: system.origin.nextSequence)
        switch change {
        case .admit(let member): request.admitting = member
        // These requests name the end of the log. A write that was taken after that could be lost with the change.
        case .succeed, .convert: group.replica.isHandingOver = true
        default: break
        }
        group.setRequest = request
        self.table.tellCatalog(.changeGroups([GroupRecords.Change(group.id, madeOf: record.version, change)]))
        self.effects.wantsTurn = true
    }

    /// Asks the catalog for a planned change of primary. Nothing is lost, because the successor has the whole log and
    /// this primary takes no more writes. If an earlier request has no outcome yet, the handover waits for it, for as
    /// long as the transfer lasts.
    func handOver(_ group: Group, to member: MemberID) {
        if group.setRequest != nil, group.replica.isTransferring { return }
        group.effects.successor = nil
        // The transfer may have timed out meanwhile, and writes resumed, which the successor would lack.
        guard group.replica.isTransferring, group.replica.matchIndex(of: member) == group.replica.lastIndex,
            let record = self.catalog.records[group.id], record.primary == self.turn.present,
            let peer = self.roster.peers.first(where: { $0.member == member })
        else { return }
        let next = GroupRecord.Primary(member: member, run: peer.run)
        let end = GroupRecord.LogEnd(index: group.replica.lastIndex, term: group.replica.lastTerm)
        self.request(
            record.strategy.fateOfTail == .replaced
                ? .appoint(next, lost: []) : .succeed(next, end, lost: [], isBlind: false),
            of: group, record)
    }

    func checkInvariants() throws(BrokenInvariant) {
        for group in self.table.groups {
            try require(
                group.setPenalties.allSatisfy { $0.until <= self.now + Self.longestPenalty },
                "a copy is kept out for too long")
        }
    }
}

/// A space changes its strategy while it is used. The catalog has the wish, and the group's leader carries it out:
///
/// 1. It takes no more writes. Where voters give out the terms, now or from then on, it seals the log (`Replica+Seal`).
/// 2. When all members have the whole log on disk it asks for the change, and waits for the answer.
/// 3. The catalog lets the same leader continue, under the new strategy.
///
/// So a planned change loses nothing, whatever the strategy. If a member is away or slow, writes resume, and the change
/// is tried again.
extension InSyncKeeper {
    /// How long writes are held for a change of strategy: half a second, plus time for the last entries to reach every
    /// disk. The change needs all members, so without this limit one slow member would stop all writes. After it,
    /// writes resume, and the change is tried again after `pauseBetweenTrials`.
    private var longestHold: Nanoseconds { .milliseconds(500) + 4 * self.roster.roundTrip + 4 * self.roster.syncTime }
    private static let pauseBetweenTrials = Nanoseconds.seconds(1)

    private func considerStrategy(of group: Group, _ record: GroupRecord) {
        let votes = !record.strategy.isAppointed
        guard let space = self.catalog.spaces[group.id], !group.replica.isTransferring else { return }
        if group.replica.isSealed, !group.replica.hasSealed(record.version) {
            // The leader that sealed the log may already have asked for the change, which could still take effect. So
            // the catalog must decide, by whichever request reaches it first.
            return self.request(.unseal, of: group, record)
        }
        guard space.strategy != record.strategy else {
            // The wish was taken back.
            if group.replica.isHandingOver { self.goOn(group) }
            return
        }
        if !group.replica.holdsProposals {
            guard self.now >= group.conversion.pausedUntil, self.mayConvert(group, record) else { return }
            group.conversion.heldSince = self.now
        }
        // Review again after every turn, because any acknowledgement may be the last one that is needed.
        self.decisions.requestReview()
        group.replica.isHandingOver = true
        if votes || !space.strategy.isAppointed, !group.replica.hasSealed(record.version) {
            let isSealed = group.replica.seal(
                record.version, registerVersion: self.table.wishes(for: group).version,
                wall: self.table.timeOfNextEntry(in: group),
                into: &group.effects
            )
            group.replica.isHandingOver = isSealed
            self.effects.wantsTurn = true
        } else if group.replica.isHadByAll {
            let end = GroupRecord.LogEnd(index: group.replica.lastIndex, term: group.replica.lastTerm)
            self.request(
                .convert(space.strategy, self.turn.present, end, group.replica.membership), of: group, record)
        } else if self.now - group.conversion.heldSince >= self.longestHold {
            group.conversion.pausedUntil = self.now + Self.pauseBetweenTrials
            if votes { self.request(.unseal, of: group, record) } else { self.goOn(group) }
        }
    }

    private func goOn(_ group: Group) {
        group.replica.isHandingOver = false
        self.effects.wantsTurn = true
    }

    /// Whether all members are present and nearly caught up, so that writes would be held only briefly.
    private func mayConvert(_ group: Group, _ record: GroupRecord) -> Bool {
        let members = group.replica.membership
        return record.isComplete(agreed: self.catalog.version) && group.replica.hasCommittedInTerm
            && !group.replica.isMembershipChanging
            && (members.voters + members.learners).allSatisfy { member in
                (member == self.configuration.me || !self.roster.isGone(member))
                    && group.replica.matchIndex(of: member) + Self.admissionLag >= group.replica.lastIndex
            }
    }
}
