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
            // An acknowledgement confirms a term too, as a vote does. Answered when the abstention ends.
            if message.term >= self.unanswered?.term ?? 0 { self.unanswered = message }
            return
        }
        guard self.follow(message.from, term: message.term, now: now, into: &effects) else { return }

        let isNewRound = append.round > self.roundEchoed
        self.roundEchoed = max(self.roundEchoed, append.round)
        self.cut(&append)
        guard self.log.isWhole else {
            return self.receiveAppendOverHoles(message, append, isNewRound: isNewRound, now: now, into: &effects)
        }
        // What is committed is equal everywhere: an append that begins before matches as far as that.
        let known = append.previousIndex < self.log.baseIndex
        if !known, self.log.term(at: append.previousIndex) != append.previousTerm {
            // 1. Copies of disks are restored. This one has a later state, with its log's beginning where the leader has another
            //    entry.
            // 2. Rejected, the leader tries before that, where nothing can be compared, and hears that it matches: for ever.
            guard append.previousIndex > self.agreedIndex else {
                effects.divergences.append((append.previousIndex, message.from))
                return
            }
            return self.reject(append, of: message.from, into: &effects)
        }
        guard self.hasRoomInMemory else {
            if isNewRound { self.answer(message.from, .following, round: append.round, into: &effects) }
            return
        }
        var hasAppended = false
        for entry in append.entries where entry.index > self.log.baseIndex {
            if let term = self.log.term(at: entry.index) {
                if term == entry.term {
                    guard self.log.hash(at: entry.index) == entry.hash else {
                        effects.divergences.append((entry.index, message.from))
                        return
                    }
                    continue
                }
                guard entry.index > self.agreedIndex else {
                    effects.divergences.append((entry.index, message.from))
                    return
                }
                guard self.strategy.fateOfTail == .replaced else {
                    self.unanswered = message
                    return self.beginParting(after: entry.index - 1, into: &effects)
                }
                self.truncate(after: entry.index - 1, into: &effects)
            }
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
        if append.commit > self.commitIndex { self.commitIndex = max(self.commitIndex, min(append.commit, upTo)) }
        self.noteMatched(upTo, agreed: append.agreed)
        if !hasAppended, upTo <= self.durableIndex {
            // Nothing to wait for. A commit index alone asks for no answer.
            if append.entries.isEmpty, upTo == self.log.lastIndex, self.isLogFull {
                // "It matches" would ask for more.
                if isNewRound { self.answer(message.from, .following, round: append.round, into: &effects) }
            } else if isNewRound || !append.entries.isEmpty {
                self.answer(message.from, .matched(upTo), round: append.round, into: &effects)
            }
            return
        }
        if self.fitness != .fit || !self.isWhole {
            return self.answerFromMemory(message.from, upTo, round: append.round, into: &effects)
        }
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

    /// Follows the leader of this term; false where this is not one.
    mutating func follow(_ leader: MemberID, term: Term, now: Instant, into effects: inout Effects) -> Bool {
        if term > self.term {
            guard !self.isAbstaining else { return false }
            self.becomeFollower(of: leader, term: term, now: now, into: &effects)
        } else if self.leader != leader || self.role == .preCandidate || self.role == .candidate {
            guard self.role != .leader else { return false }
            // What a leader sends that does not hear us arrives all the same, and calms nobody.
            if self.role == .preCandidate, self.leader == leader, self.isDoubted(leader.node) { return true }
            self.becomeFollower(of: leader, term: term, now: now, into: &effects)
        }
        // Any message of this leader in this term ends the suspicion of it.
        if self.suspected.contains(leader.node) { self.suspected.removeAll { $0 == leader.node } }
        self.awaitLeader(now: now)
        return true
    }

    /// A leader is waited for without end, as failure detection watches it; not so one that the membership has without
    /// a vote: it goes as soon as that is committed, alive, so that nobody would ever come to suspect it. Nor one whose
    /// node is there with another disk.
    mutating func awaitLeader(now: Instant) {
        guard let leader = self.leader else { return }
        if self.hasTrustedLeader {
            self.electionDeadline = nil
        } else if self.electionDeadline == nil || !self.isDoubted(leader.node) {
            self.armElection(now: now)
        }
    }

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
        guard term >= self.term, term < Message.numberLimit, !self.isAbstaining, self.knowsEra(of: term),
            !self.isBeforeFloor(term)
        else { return false }
        return self.follow(leader, term: term, now: now, into: &effects) && self.isWithoutTail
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
        guard mark.index > self.commitIndex, mark.index < Message.numberLimit else { return }
        self.newestSnapshot = mark
        if !self.isWhole { self.closeHoles(through: mark.index) }
        self.commitIndex = mark.index
        self.agreed = mark.index
        if self.continues(mark) {
            self.log.compact(to: mark)
        } else {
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
