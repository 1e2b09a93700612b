import Catalog
import Replication

/// A change of the set that this primary has asked for, and whose outcome is not known.
struct SetRequest {
    /// In this node's stream into the system group.
    var sequence: UInt64
    var admitting: MemberID?
}

/// A member that was put out for being slow: it comes back later each time.
struct SetPenalty {
    var member: MemberID
    var until: Instant
    var length: Nanoseconds
}

/// What a primary does about the set whose copies count. It asks by its node's stream into the system group, like any
/// command: so requests arrive once and in order, and their outcome is known when this node's own copy of the catalog has
/// applied them. What an earlier run had under way its successor's session makes void.
extension NodeCore {
    /// Commits wait so long for a member that stands still, before it is asked out.
    private func syncWait(for member: MemberID) -> Nanoseconds {
        let isUnreachable = self.place(ofPeer: member.node).map { self.peers[$0].isUnreachable } ?? true
        return .milliseconds(150) + 2 * self.roundTrip + (isUnreachable ? 0 : 3 * self.syncTime)
    }

    private static let longestPenalty = Nanoseconds.seconds(8)
    /// A copy that is so much behind is not asked in yet.
    static let admissionLag: LogIndex = 1000

    func superviseSet(of group: Group) {
        guard group.isLeader, let appointment = group.replica.appointment else { return }
        let system = self.wake(.system)!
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
        guard record.primary == self.present else { return }
        if record.counting.count > record.minCopies {
            var away = record.counting.filter { self.isAway($0) }
            // No write has to wait for these first, and none would reach the log. They stay if their leaving would not help.
            if !self.isShort(record, in: group) { away += record.counting.filter { group.replica.cannotWrite($0) } }
            if self.disk.isWell,
                !self.peers.contains(where: { record.counting.contains($0.member) && $0.isUnreachable })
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
            guard !self.isKeptOut(member, of: group.id), let peer = self.peers.first(where: { $0.member == member }),
                self.mayJoin(peer), !group.replica.cannotWrite(member),
                !self.isSlow(member) || self.isShort(record, in: group)
            else {
                // It went away, is sick, or is to follow without counting. Commits would wait for it until it came back.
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
        self.place(ofPeer: member.node).map { self.peers[$0].disk?.isSlow == true } ?? false
    }

    /// Too few of those that count can write, so a slow copy is better than none.
    private func isShort(_ record: GroupRecord, in group: Group) -> Bool {
        let able = record.counting.count { member in
            guard let at = self.place(ofPeer: member.node) else { return self.disk.isWell }
            return !self.isAway(member) && !self.peers[at].isUnreachable && !group.replica.cannotWrite(member)
        }
        return able < record.minCopies
    }

    /// Commits may have waited for it alone.
    private func endAdmission(of member: MemberID, in group: Group) {
        group.replica.admissionEnded(member)
        group.isDue = true
        self.effects.wantsTurn = true
    }

    private func penalise(_ member: MemberID, in group: Group) {
        // Forgotten when it has been well for as long again.
        let last = group.setPenalties.first { $0.member == member && self.now < $0.until + $0.length }
        group.setPenalties.removeAll { $0.member == member }
        let length = last.map { min(2 * $0.length, Self.longestPenalty) } ?? .seconds(1)
        group.setPenalties.append(SetPenalty(member: member, until: self.now + length, length: length))
    }

    func request(_ change: GroupRecord.Change, of group: Group, _ record: GroupRecord) {
        let system = self.wake(.system)!
        var request = SetRequest(sequence: system.origin.nextSequence)
        switch change {
        case .admit(let member): request.admitting = member
        case .succeed, .convert: group.replica.isHandingOver = true
        default: break
        }
        group.setRequest = request
        let command = CatalogCommand.changeGroups([GroupRecords.Change(group.id, madeOf: record.version, change)])
        command.encoded().withUnsafeBytes { system.origin.append($0, for: 0, now: self.now) }
        self.effects.wantsTurn = true
    }

    /// A planned change: the successor has all that this primary has, which takes no more writes. It waits for the outcome of an
    /// earlier request, for as long as the transfer lasts.
    func handOver(_ group: Group, to member: MemberID) {
        if group.setRequest != nil, group.replica.isTransferring { return }
        group.effects.successor = nil
        guard group.replica.isTransferring, group.replica.matchIndex(of: member) == group.replica.lastIndex,
            let record = self.catalog.records[group.id], record.primary == self.present,
            let peer = self.peers.first(where: { $0.member == member })
        else { return }
        let next = GroupRecord.Primary(member: member, run: peer.run)
        let end = GroupRecord.LogEnd(index: group.replica.lastIndex, term: group.replica.lastTerm)
        self.request(
            record.strategy.fateOfTail == .replaced
                ? .appoint(next, lost: []) : .succeed(next, end, lost: [], isBlind: false),
            of: group, record)
    }
}
