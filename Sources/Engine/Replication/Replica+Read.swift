/// Linearizable reads by read index (dissertation, section 6.4): the leader notes its commit index, asks all whether
/// they still follow it, and may answer from that index on once a majority says so. One round serves all reads that
/// wait; those that come meanwhile share the next.
extension Replica {
    /// Asks for an index. The answer is in `effects.reads` or `effects.failedReads`, now or later; where the leader is
    /// lost on the way there may be none, and the caller asks again.
    public mutating func read(ticket: UInt64, now: Instant, into effects: inout Effects) {
        defer { self.checkInvariants() }
        if self.role == .leader {
            // A recovering leader drops the read, so that none pile up here. The caller asks again after a while.
            guard !self.isRecovering else { return }
            self.readsWaiting.append(WaitingRead(ticket: ticket, from: nil, index: 0))
        } else if let leader = self.leader {
            effects.sendNow.append(self.message(to: leader, .readIndex(ticket: ticket)))
        } else {
            effects.failedReads.append(ticket)
        }
    }

    mutating func receiveReadIndex(_ message: Message, _ ticket: UInt64, into effects: inout Effects) {
        // The limit bounds the memory that followers' reads take while no round ends. The refusal lets the asker try
        // again.
        guard self.role == .leader, self.readsWaiting.count < 4096 else {
            return effects.sendNow.append(self.message(to: message.from, .readIndexReply(ticket: ticket, index: nil)))
        }
        // As with its own reads, a recovering leader drops the request, and the follower asks again.
        guard !self.isRecovering else { return }
        self.readsWaiting.append(WaitingRead(ticket: ticket, from: message.from, index: 0))
    }

    /// Starts a round for the reads that wait. They cannot join a round that is under way, because a peer may have confirmed
    /// that one before they arrived.
    mutating func startRound(now: Instant, into effects: inout Effects) {
        guard !self.readsWaiting.isEmpty, self.readsOfRound.isEmpty else { return }
        // A new leader does not know what is committed before an entry of its own term is. And after a seal, the catalog may
        // have appointed a primary of whom the voters know nothing.
        guard self.hasCommittedInTerm, !self.isSealed else { return }
        swap(&self.readsWaiting, &self.readsOfRound)
        for at in self.readsOfRound.indices { self.readsOfRound[at].index = self.commitIndex }
        self.round += 1
        self.roundStarted = now
        self.roundOfReads = self.round
        self.considerRound(into: &effects)
    }

    mutating func considerRound(into effects: inout Effects) {
        // Where the catalog appoints, a majority proves nothing, because the next primary needs no votes.
        guard !self.readsOfRound.isEmpty, self.strategy.authority == .vote else { return }
        let me = self.configuration.me
        let peers = self.peers
        let round = self.roundOfReads
        let isConfirmed = Quorum.decides(self.membership) { member in
            member == me || peers.contains { $0.member == member && $0.round >= round }
        }
        guard isConfirmed else { return }
        // A majority still followed when the round began, so the time until this leader gives up counts from then.
        if self.quorumLostAt != nil { self.quorumLostAt = self.roundStarted }
        self.answerReadsOfRound(into: &effects)
    }

    mutating func answerReadsOfRound(into effects: inout Effects) {
        for read in self.readsOfRound { self.answer(read, into: &effects) }
        self.readsOfRound.removeAll(keepingCapacity: true)
    }

    mutating func answer(_ read: WaitingRead, into effects: inout Effects) {
        guard let from = read.from else { return effects.reads.append((read.ticket, read.index)) }
        self.hasten(from.node, through: read.index)
        effects.sendNow.append(self.message(to: from, .readIndexReply(ticket: read.ticket, index: read.index)))
    }

    func fail(_ read: WaitingRead, into effects: inout Effects) {
        if let from = read.from {
            effects.sendNow.append(self.message(to: from, .readIndexReply(ticket: read.ticket, index: nil)))
        } else {
            effects.failedReads.append(read.ticket)
        }
    }
}
