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
        (self.decisions, self.proof, self.disks) = (decisions, proof, disks)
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

    func superviseSet(of group: Group) {
        guard group.isLeader, let appointment = group.replica.appointment else { return }
        let system = self.table.wake(.system)!
        if let request = group.setRequest {
            guard system.origin.isEmpty || system.origin.firstUnapplied > request.sequence else { return }
            group.setRequest = nil
            group.replica.isHandingOver = false
            if let member = request.admitting { self.endAdmission(of: member, in: group) }
            if group.effects.successor != nil {
                group.isDue = true
                self.effects.wantsTurn = true
                return
            }
        }
        guard let record = self.catalog.records[group.id], record.version == appointment.version,
            system.origin.state == .open
        else { return }
        guard record.strategy.isAppointed else { return self.considerStrategy(of: group, record) }
        guard record.primary == self.turn.present else { return }
        if record.counting.count > record.minCopies {
            var away = record.counting.filter { self.roster.isAway($0) }
            // Members that cannot write are dismissed before any write has to wait for them. They stay if too few
            // members would be left anyway.
            if !self.isShort(record, in: group) { away += record.counting.filter { group.replica.cannotWrite($0) } }
            if self.disks.disk.isWell,
                !self.roster.peers.contains(where: { record.counting.contains($0.member) && $0.isUnreachable })
            {
                away += record.counting.filter(self.isSlow)
            }
            let slow = record.counting.filter {
                !away.contains($0) && group.replica.standsStill($0, for: self.syncWait(for: $0), now: self.now)
            }
            for member in slow { self.penalise(member, in: group) }
            if !away.isEmpty || !slow.isEmpty { return self.request(.dismiss(away + slow), of: group, record) }
        }
        for member in record.copies where !record.counting.contains(member) {
            let isAskedIn = group.replica.membership.voters.contains(member)
            guard !self.table.isKeptOut(member, of: group.id),
                let peer = self.roster.peers.first(where: { $0.member == member }),
                self.proof.mayJoin(peer), !group.replica.cannotWrite(member),
                !self.isSlow(member) || self.isShort(record, in: group)
            else {
                // The member has gone away, is sick, or is to follow without counting. Its admission ends, or commits
                // would wait for it until it came back.
                if isAskedIn { self.endAdmission(of: member, in: group) }
                continue
            }
            if isAskedIn {
                if group.replica.isAbreast(member) { return self.request(.admit(member), of: group, record) }
                guard group.replica.standsStill(member, for: self.syncWait(for: member), now: self.now) else {
                    continue
                }
                self.endAdmission(of: member, in: group)
                self.penalise(member, in: group)
            } else if group.replica.matchIndex(of: member) + Self.admissionLag >= group.replica.lastIndex,
                !group.replica.isBehind(member),
                !group.setPenalties.contains(where: { $0.member == member && self.now < $0.until })
            {
                _ = group.replica.admit(member)
                group.isDue = true
                self.effects.wantsTurn = true
            }
        }
        self.considerStrategy(of: group, record)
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
