/// Replication of the log by its leader (dissertation, chapter 3), pipelined and batched.
extension Replica {
    /// Sends the peer the entries that it lacks, as far as its window is open. If there are none to send, an empty append
    /// tells it of a new commit index or round.
    mutating func sendAppends(to at: Int, now: Instant, into effects: inout Effects) {
        guard self.peers[at].isConnected else { return }
        if self.isRecovering {
            // This leader's log has holes, and may yet be cut. So the append says only who leads.
            guard self.peers[at].roundSent < self.round else { return }
            return self.send(to: at, previous: 0, previousTerm: 0, entries: [], into: &effects)
        }
        if self.peers[at].next <= self.log.baseIndex, !self.peers[at].awaitsSnapshot {
            self.peers[at].state = .snapshot
            // No answer is waited for, or the snapshot would be asked for again when it does not come.
            self.peers[at].isProbing = false
            self.peers[at].inflight.removeAll(keepingCapacity: true)
            self.peers[at].inflightBytes = 0
            effects.snapshotsNeeded.append(self.peers[at].member)
        }
        switch self.peers[at].state {
        case .snapshot:
            // A peer that loads a snapshot still confirms rounds. It is asked with an append that matches every log.
            guard self.peers[at].roundSent < self.round else { return }
            self.send(to: at, previous: 0, previousTerm: 0, entries: [], into: &effects)
        case .probe:
            guard !self.peers[at].isProbing else {
                if self.peers[at].roundSent < self.round { self.sendEmpty(to: at, into: &effects) }
                return
            }
            // A probe asks for an answer by carrying a new round. New each time: had the answer to the last one been
            // lost, the same round again would look like a repetition, which nobody answers.
            self.peers[at].isProbing = true
            self.peers[at].lastProgress = now
            self.round += 1
            self.sendEmpty(to: at, into: &effects)
        case .replicate:
            while self.maySendEntries(to: at) {
                // If the link carries less than is written, new entries are paced like a backlog. Otherwise they would queue up
                // in front of other groups' messages. The sign is that others have agreed on what is still under way here.
                let isOutrun =
                    self.peers[at].inflightBytes > self.configuration.maxAppendBytes / 4
                    && self.peers[at].inflight.first?.last ?? .max <= self.agreedIndex
                if self.configuration.pacesBacklog, isOutrun || self.peers[at].next <= self.agreedIndex {
                    effects.backlogs.append(self.peers[at].member)
                    break
                }
                self.sendEntries(to: at, atMost: self.configuration.maxAppendBytes, now: now, into: &effects)
            }
            let commit = min(self.commitIndex, self.peers[at].next - 1)
            // Every append carries the agreed index. It gets an append of its own only when it has reached the log's end.
            let owesAgreed = self.agreedIndex == self.log.lastIndex && self.peers[at].agreedSent < self.agreedIndex
            if self.peers[at].roundSent < self.round || self.peers[at].commitSent < commit || owesAgreed {
                self.sendEmpty(to: at, into: &effects)
            }
        }
    }

    private func maySendEntries(to at: Int) -> Bool {
        self.peers[at].next <= self.log.lastIndex && self.restsUntil(at) == nil
            && self.peers[at].inflight.count < self.configuration.maxInflightAppends
            && self.peers[at].inflightBytes < self.configuration.maxInflightBytes
    }

    /// Sends a peer in `Effects.backlogs` its next entries, up to the one that reaches the limit. Returns their bytes.
    package mutating func sendBacklog(to member: MemberID, atMost limit: Int, now: Instant, into effects: inout Effects)
        -> Int
    {
        // The backlog was noted earlier, and the role, the peer or the log may have changed since. Entries at or before
        // the log's base are gone, and cannot be sent.
        guard self.role == .leader, !self.isRecovering, let at = self.peers.firstIndex(where: { $0.member == member }),
            self.peers[at].state == .replicate, self.peers[at].next > self.log.baseIndex, self.maySendEntries(to: at)
        else { return 0 }
        let before = self.peers[at].inflightBytes
        self.sendEntries(to: at, atMost: limit, now: now, into: &effects)
        self.sendAppends(to: at, now: now, into: &effects)
        return self.peers[at].inflightBytes - before
    }

    /// At the leader: the member has yet to be sent a snapshot, or entries that are agreed.
    package func isBehind(_ member: MemberID) -> Bool {
        self.role == .leader
            && self.peers.contains { $0.member == member && ($0.awaitsSnapshot || $0.next <= self.agreedIndex) }
    }

    /// The bytes of the log after `index`, if all entries had the same size. O(1).
    package func estimatedBytes(after index: LogIndex) -> Int {
        let base = self.log.baseIndex
        let last = self.log.lastIndex
        let bytesPerEntry = self.logBytes / max(1, Int(last - base))
        let start = min(last, max(index, base))
        return bytesPerEntry * Int(last - start)
    }

    private mutating func sendEntries(to at: Int, atMost limit: Int, now: Instant, into effects: inout Effects) {
        let first = self.peers[at].next
        var entries: [Entry] = []
        var bytes = 0
        var index = first
        while index <= self.log.lastIndex, entries.isEmpty || bytes < limit {
            let entry = self.log.entry(at: index)
            entries.append(entry)
            bytes += entry.payload.count + 128
            index += 1
        }
        self.peers[at].next = index
        self.peers[at].sent(through: index - 1, bytes: bytes, now: now)
        self.send(
            to: at, previous: first - 1, previousTerm: self.log.term(at: first - 1) ?? 0, entries: entries,
            into: &effects)
    }

    private mutating func sendEmpty(to at: Int, into effects: inout Effects) {
        let previous = self.peers[at].next - 1
        self.send(
            to: at, previous: previous, previousTerm: self.log.term(at: previous) ?? 0, entries: [], into: &effects)
    }

    private mutating func send(
        to at: Int, previous: LogIndex, previousTerm: Term, entries: [Entry], into effects: inout Effects
    ) {
        // The peer takes a commit index only as far as the append reaches.
        self.peers[at].commitSent = min(self.commitIndex, previous + UInt64(entries.count))
        self.peers[at].agreedSent = self.agreedIndex
        self.peers[at].roundSent = self.round
        let append = Message.Append(
            previousIndex: previous, previousTerm: previousTerm, entries: entries, commit: self.commitIndex,
            agreed: self.agreedIndex, round: self.round)
        effects.sendNow.append(self.message(to: self.peers[at].member, .append(append)))
    }

    mutating func receiveAppendReply(
        _ message: Message, _ reply: Message.AppendReply, now: Instant, into effects: inout Effects
    ) {
        if message.term > self.term {
            // One that abstains cannot adopt the term, but has learnt that it leads no more.
            guard !self.abstains || self.role == .leader else { return }
            let term = self.abstains ? self.term : message.term
            return self.becomeFollower(of: nil, term: term, now: now, into: &effects)
        }
        // A reply of an earlier term speaks of a log that may have been replaced since.
        guard self.role == .leader, message.term == self.term,
            let at = self.peers.firstIndex(where: { $0.member == message.from })
        else { return }
        // A round that has not begun yet would confirm reads that arrive after this reply.
        if reply.round > self.peers[at].round, reply.round <= self.round {
            self.peers[at].round = reply.round
            self.considerRound(into: &effects)
        }
        self.lag.now = now
        switch reply.outcome {
        case .following:
            break
        case .readiness(let readiness):
            self.heard(readiness, at: at)
        case .received(let index), .matched(let index):
            guard index <= self.log.lastIndex else {
                // The peer claims to match entries that this log does not have, so one of the two logs is damaged.
                effects.divergences.append((index, message.from))
                return
            }
            guard case .received = reply.outcome else {
                return self.matched(index, at: at, now: now, into: &effects)
            }
            self.received(index, at: at, now: now)
        case .rejected(let previousIndex, let hint, let hintTerm):
            self.rejected(previousIndex, hint: hint, hintTerm: hintTerm, at: at)
        }
    }

    private mutating func matched(_ index: LogIndex, at: Int, now: Instant, into effects: inout Effects) {
        self.peers[at].lastProgress = now
        self.peers[at].acknowledged(through: index)
        self.peers[at].next = max(self.peers[at].next, index + 1)
        if case .probe = self.peers[at].state {
            self.peers[at].state = .replicate
            self.peers[at].isProbing = false
        }
        // Replies can arrive out of order, and an old one must not take back what the peer is known to have.
        if index > self.peers[at].match {
            self.peers[at].match = index
            self.advanceCommit()
        }
        self.considerTransfer(into: &effects)
    }

    private mutating func rejected(_ previousIndex: LogIndex, hint: LogIndex, hintTerm: Term, at: Int) {
        guard previousIndex > self.peers[at].match, previousIndex < self.peers[at].next else {
            // A later message has overtaken the rejected append, so there is nothing to search for. But the peer has not taken
            // the commit index that the append carried.
            self.peers[at].commitSent = 0
            return
        }
        // The logs can meet at the last of our entries at or below the hint whose term is not above the hint's.
        let meeting = self.log.lastIndex(atOrBelow: min(hint, previousIndex - 1), withTermAtMost: hintTerm)
        self.peers[at].probe(from: meeting + 1)
    }

    /// Commits what enough members have on disk, as the strategy defines it.
    mutating func advanceCommit() {
        // An earlier leader may still answer reads under its lease, and those would miss what is committed here.
        guard !self.isOutwaitingLease else { return }
        let me = self.configuration.me
        let own = self.durableIndex
        let peers = self.peers
        let members = self.membership
        func durable(_ member: MemberID) -> LogIndex {
            if member == me { return own }
            for peer in peers where peer.member == member { return peer.match }
            return 0
        }
        var index = self.strategy.committed(members, by: me, from: self.inheritedIndex + 1, durable)
        // No other member's acknowledgement shows that this primary still leads, so the catalog has to confirm that.
        if self.strategy.confirmer(of: .write, members) == .catalog { index = min(index, self.confirmedIndex) }
        // The agreed index can advance while the commit index stands still, so this also runs after the early return.
        defer {
            if self.strategy.fateOfTail == .quarantined {
                self.agree(self.strategy.agreed(members, committed: self.commitIndex, durable))
            }
        }
        if self.strategy.fateOfTail == .quarantined { index = self.withinLag(index) }
        // An entry of an earlier term can be replaced although a majority has it. It is committed only together with one of
        // this term (dissertation, section 3.6.2).
        guard index > self.commitIndex, self.log.term(at: index) == self.term else { return }
        for committed in self.commitIndex + 1...index {
            self.uncommitted = max(0, self.uncommitted - Log.memoryBytes(of: self.log.entry(at: committed)))
        }
        self.commitIndex = index
        self.hasCommittedInTerm = true
        self.timesGivenUp = 0
        self.membershipCommitted()
    }
}
