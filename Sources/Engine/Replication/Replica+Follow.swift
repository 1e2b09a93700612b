/// Replication of the log, as a follower takes it (dissertation, chapter 3).
extension Replica {
    mutating func receiveAppend(
        _ message: Message, _ sent: Message.Append, now: Instant, into effects: inout Effects
    ) {
        var append = sent
        if message.term < self.term {
            // The sender learns the term from the answer.
            let outcome = Message.AppendReply.Outcome.rejected(
                previousIndex: append.previousIndex, hint: self.log.lastIndex, hintTerm: self.log.lastTerm)
            return self.answer(message.from, outcome, round: 0, into: &effects)
        }
        guard self.isWellFormed(append, message) else { return }
        if self.isAbstaining || (self.isParting && message.term == self.term) {
            // An acknowledgement confirms a term, as a vote does, so a replica that abstains gives none. One that is parting
            // has to put its tail aside before the leader's entries may replace it.
            return self.postpone(message)
        }
        guard self.follow(message.from, term: message.term, now: now, into: &effects) else { return }

        let isNewRound = append.round > self.roundEchoed
        self.roundEchoed = max(self.roundEchoed, append.round)
        self.cut(&append)
        guard self.log.isWhole else {
            return self.receiveAppendOverHoles(message, append, isNewRound: isNewRound, now: now, into: &effects)
        }
        // The log's base is agreed, so it is equal everywhere. An append that begins before it needs no comparison.
        let beginsBeforeBase = append.previousIndex < self.log.baseIndex
        if !beginsBeforeBase, self.log.term(at: append.previousIndex) != append.previousTerm {
            // A mismatch among agreed entries means that the two logs have different histories. Rejecting it would not end:
            //
            // 1. Copies of disks are restored. This log's base is at an index where the leader has another entry.
            // 2. After a rejection the leader tries before the base, hears that the logs match, and is rejected again.
            guard append.previousIndex > self.agreedIndex else {
                effects.divergences.append((append.previousIndex, message.from))
                return
            }
            return self.reject(append, of: message.from, into: &effects)
        }
        // The entries are dropped, but the round is confirmed, as the leader's reads wait for that.
        guard self.hasRoomInMemory else {
            if isNewRound { self.answer(message.from, .following, round: append.round, into: &effects) }
            return
        }
        var hasAppended = false
        for entry in append.entries where entry.index > self.log.baseIndex {
            if let term = self.log.term(at: entry.index) {
                if term == entry.term {
                    // The entry is here already. Cutting the log for a repeated append would drop acknowledged entries.
                    guard self.log.hash(at: entry.index) == entry.hash else {
                        effects.divergences.append((entry.index, message.from))
                        return
                    }
                    continue
                }
                // Another entry stands here. No correct leader replaces one that is agreed.
                guard entry.index > self.agreedIndex else {
                    effects.divergences.append((entry.index, message.from))
                    return
                }
                // Under primary-backup, clients may have heard of our entries. They go to the quarantine first.
                guard self.strategy.fateOfTail == .replaced else {
                    self.unanswered = message
                    return self.beginParting(after: entry.index - 1, into: &effects)
                }
                self.truncate(after: entry.index - 1, into: &effects)
            }
            // The terms have matched so far. If the hashes do not, one of the two logs is damaged.
            guard entry.index == self.log.lastIndex + 1, entry.previousHash == self.log.lastHash else {
                effects.divergences.append((entry.index, message.from))
                return
            }
            self.append(entry, into: &effects)
            hasAppended = true
        }
        if hasAppended { self.awaitLeader(now: now) }
        let matched = max(append.previousIndex + UInt64(append.entries.count), self.log.baseIndex)
        let upTo = min(matched, self.log.lastIndex)
        // The commit index counts only as far as this append has shown the logs to match. Our entries beyond that may be an
        // earlier leader's, and may yet be replaced.
        if append.commit > self.commitIndex { self.commitIndex = max(self.commitIndex, min(append.commit, upTo)) }
        self.noteMatched(upTo, agreed: append.agreed)
        if !hasAppended, upTo <= self.durableIndex {
            // All of it is durable already, so the answer need not wait. A commit index alone asks for no answer.
            if append.entries.isEmpty, upTo == self.log.lastIndex, self.isLogFull {
                // If the leader heard that the logs match, it would send more entries, for which there is no room.
                if isNewRound { self.answer(message.from, .following, round: append.round, into: &effects) }
            } else if isNewRound || !append.entries.isEmpty {
                self.answer(message.from, .matched(upTo), round: append.round, into: &effects)
            }
            return
        }
        if self.fitness != .fit || !self.isWhole {
            return self.answerFromMemory(message.from, upTo, round: append.round, into: &effects)
        }
        // The round is confirmed at once, so that reads do not wait for this disk. The acknowledgement has to wait for it.
        if isNewRound { self.answer(message.from, .following, round: append.round, into: &effects) }
        effects.sendAfterPersist.append(
            self.message(
                to: message.from, .appendReply(Message.AppendReply(outcome: .matched(upTo), round: append.round))))
    }

    /// The logs do not meet at the append's beginning, or that cannot be told.
    func reject(_ append: Message.Append, of leader: MemberID, into effects: inout Effects) {
        let hint = self.log.lastIndex(
            atOrBelow: min(append.previousIndex, self.log.lastIndex), withTermAtMost: append.previousTerm)
        let outcome = Message.AppendReply.Outcome.rejected(
            previousIndex: append.previousIndex, hint: hint, hintTerm: self.log.term(at: hint) ?? 0)
        self.answer(leader, outcome, round: append.round, into: &effects)
    }

    /// Accepts the sender as the leader of `term`, which is not before ours.
    /// - Returns: false if this replica may not adopt the term, or leads it itself.
    mutating func follow(_ leader: MemberID, term: Term, now: Instant, into effects: inout Effects) -> Bool {
        if term > self.term {
            guard !self.isAbstaining else { return false }
            self.becomeFollower(of: leader, term: term, now: now, into: &effects)
        } else if self.leader != leader || self.role == .preCandidate || self.role == .candidate {
            guard self.role != .leader else { return false }
            // A leader that does not hear us can still send. So its messages do not end a candidacy that a doubt has begun.
            if self.role == .preCandidate, self.leader == leader, self.isDoubted(leader.node) { return true }
            self.becomeFollower(of: leader, term: term, now: now, into: &effects)
        }
        // Any message of this leader in this term ends the suspicion of it.
        if self.suspected.contains(leader.node) { self.suspected.removeAll { $0 == leader.node } }
        self.awaitLeader(now: now)
        return true
    }

    /// A trusted leader is awaited without a deadline, because failure detection watches it. Any other leader gets an election
    /// timeout, since no suspicion may ever come: one that has lost its vote steps down while it is alive, and a node that
    /// has come back with another disk is alive too. The messages of a doubted leader do not put that deadline off.
    mutating func awaitLeader(now: Instant) {
        guard let leader = self.leader else { return }
        if self.hasTrustedLeader {
            self.electionDeadline = nil
        } else if self.electionDeadline == nil || !self.isDoubted(leader.node) {
            self.armElection(now: now)
        }
    }

    /// Whether the entries are consecutive, and their terms neither fall nor pass the sender's. Otherwise a peer's bytes could
    /// break an invariant of the log, and so stop this process.
    func isWellFormed(_ append: Message.Append, _ message: Message) -> Bool {
        var index = append.previousIndex
        var term = append.previousTerm
        guard index < Message.numberLimit, term <= message.term else { return false }
        for entry in append.entries {
            guard entry.group == self.configuration.group, entry.index == index + 1, entry.term >= term,
                entry.term <= message.term
            else { return false }
            index = entry.index
            term = entry.term
        }
        return true
    }

    func answer(
        _ leader: MemberID, _ outcome: Message.AppendReply.Outcome, round: UInt64, into effects: inout Effects
    ) {
        effects.sendNow.append(
            self.message(to: leader, .appendReply(Message.AppendReply(outcome: outcome, round: round))))
    }

    // MARK: Compaction and snapshots

    /// A snapshot at `mark` is durable here: entries up to `index`, which is not above the mark's, may go. They do not count
    /// as durable for that, as the journal does not name the snapshot yet:
    ///
    /// 1. B's disk is slow. B applies up to 143, which others made durable; its own journal has 71.
    /// 2. Its snapshot at 143 is in its file; the entries before it and the record that names it wait for the journal.
    /// 3. The leader's next append is acknowledged up to 143, and B is killed. It restarts with 71.
    public mutating func compact(through index: LogIndex, mark: SnapshotMark) {
        defer { self.checkInvariants() }
        invariant(
            index <= mark.index && mark.index <= self.commitIndex, "compacts \(index) by a snapshot at \(mark.index)")
        if mark.index > self.newestSnapshot?.index ?? 0 { self.newestSnapshot = mark }
        self.drop(through: index)
    }

    mutating func drop(through index: LogIndex) {
        self.log.compact(through: index)
        // The membership in force at the base stays.
        while self.memberships.count > 1, self.memberships[1].index <= index { self.memberships.removeFirst() }
    }

    /// Whether a piece of a snapshot from this member is to be taken: it leads in a term that is not behind ours.
    public mutating func acceptSnapshot(
        from leader: MemberID, term: Term, now: Instant, into effects: inout Effects
    ) -> Bool {
        defer { self.checkInvariants() }
        // These are the conditions under which an append of that term would be handled.
        guard term >= self.term, term < Message.numberLimit, !self.isAbstaining, self.knowsEra(of: term),
            !self.isBeforeFloor(term)
        else { return false }
        guard self.follow(leader, term: term, now: now, into: &effects) else { return false }
        // The snapshot would replace a tail that has yet to go to the quarantine.
        return self.isWithoutTail
    }

    /// Whether a snapshot that this term's leader has vouched for may take the log's place, whoever sends it.
    package var mayTakeSnapshot: Bool { self.role != .leader && !self.isAbstaining && self.isWithoutTail }

    /// Continues a log that is agreed to its end with entries that a leader of this term or an earlier one called agreed.
    /// No leader is told, because it did not send them. Returns false at the first entry that does not continue the log.
    package mutating func takeAgreed(_ entries: [Entry], into effects: inout Effects) -> Bool {
        defer { self.checkInvariants() }
        guard self.mayTakeSnapshot, self.isWhole, self.agreedIndex == self.lastIndex else { return false }
        for entry in entries {
            guard entry.index == self.lastIndex + 1, entry.previousHash == self.log.lastHash,
                (self.lastTerm...self.term).contains(entry.term)
            else { return false }
            self.append(entry, into: &effects)
            self.commitIndex = entry.index
            self.agreed = entry.index
        }
        return true
    }

    /// A snapshot from the leader is in its file and its state loaded: the log begins anew after it. Where the log
    /// holds the very entry of the mark, what follows stays. The caller writes the mark with the effects' writes, and
    /// nothing counts as durable here before their ticket:
    ///
    /// 1. B installs a snapshot at 100; the record of it is on its way to the disk.
    /// 2. The leader's next append is acknowledged at once up to 100.
    /// 3. B is killed and restarts with its old log, which ends at 40.
    /// 4. The leader, sure that B has 100, ignores each "my log ends at 40": B is never caught up.
    public mutating func install(_ mark: SnapshotMark, now: Instant, into effects: inout Effects) {
        defer { self.checkInvariants() }
        // An older snapshot would take back what is committed.
        guard mark.index > self.commitIndex, mark.index < Message.numberLimit else { return }
        self.newestSnapshot = mark
        if !self.isWhole { self.closeHoles(through: mark.index) }
        self.commitIndex = mark.index
        self.agreed = mark.index
        if self.continues(mark) {
            self.log.compact(to: mark)
        } else {
            // The journal's entries are of no use any more, and the tickets of writes under way must not confirm the new log.
            self.repairs.removeAll()
            self.log.reset(to: mark)
            self.truncations += 1
            self.persistedIndex = 0
            effects.writes.append(.truncate(self.configuration.group, after: mark.index))
        }
        self.memberships.removeAll { $0.index <= mark.index || $0.index > self.log.lastIndex }
        self.memberships.insert((mark.index, mark.membership), at: 0)
        self.membershipChanged()
        self.settleCommit()
        self.noteTicket(into: &effects)
        self.attach(after: mark, into: &effects)
    }

    /// The peer has installed a snapshot: it is durable there up to `index`.
    public mutating func snapshotDelivered(
        to member: MemberID, index: LogIndex, now: Instant, into effects: inout Effects
    ) {
        defer { self.checkInvariants() }
        guard self.role == .leader, let at = self.peers.firstIndex(where: { $0.member == member }),
            index <= self.log.lastIndex
        else { return }
        self.peers[at].match = max(self.peers[at].match, index)
        self.peers[at].probe(from: self.peers[at].match + 1)
        self.advanceCommit()
        self.considerTransfer(into: &effects)
    }

    /// The transfer came to nothing: find out anew what the peer has.
    public mutating func snapshotFailed(to member: MemberID, now: Instant, into effects: inout Effects) {
        defer { self.checkInvariants() }
        guard self.role == .leader, let at = self.peers.firstIndex(where: { $0.member == member }),
            case .snapshot = self.peers[at].state
        else { return }
        self.peers[at].probe(from: self.log.lastIndex + 1)
    }
}
