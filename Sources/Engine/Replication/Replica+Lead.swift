/// Taking leadership, keeping it, giving it up.
extension Replica {
    mutating func lead(now: Instant, into effects: inout Effects) {
        invariant(self.hardState.votedFor == self.configuration.me, "leads term \(self.term) without its own vote")
        self.role = .leader
        self.leader = self.configuration.me
        self.electionDeadline = nil
        self.hasCommittedInTerm = false
        self.isTransferCandidate = false
        self.granted.removeAll(keepingCapacity: true)
        self.held.removeAll(keepingCapacity: true)
        self.quorumLostAt = nil
        self.owesMembership = false
        self.round = 0
        self.confirmedIndex = 0
        self.parting = nil
        self.isHandingOver = false
        self.isOutwaitingLease = self.promise.holdsBack(self.term, at: now)
        // What peers acknowledged in an earlier term may have been replaced since, so the leader starts by knowing nothing.
        for at in self.peers.indices {
            var peer = Progress(
                member: self.peers[at].member, next: self.log.lastIndex + 1, isConnected: self.peers[at].isConnected)
            peer.lastProgress = now
            self.peers[at] = peer
        }
        if self.isWhole { self.beginTerm(into: &effects) } else { self.beginRecovery(now: now) }
        self.considerQuorum(now: now)
    }

    /// Appends the term's first entry. Committing it also commits the entries of earlier terms, which may not be committed by
    /// counting their copies (dissertation, section 3.6.2).
    mutating func beginTerm(into effects: inout Effects) {
        // Nothing may follow a seal before the catalog has answered it. `configure` begins the term then.
        guard !self.isSealed else { return }
        self.uncommitted = 0
        self.inheritedIndex = self.log.lastIndex
        for index in self.commitIndex..<self.log.lastIndex {
            self.uncommitted += Log.memoryBytes(of: self.log.entry(at: index + 1))
        }
        // The payload says that a tail may have been cut off, so that the nodes' streams of commands begin anew.
        let payload: [UInt8] = self.strategy.fateOfTail == .quarantined ? [1] : []
        let first = self.appendOwn(.empty, payload: payload, wall: self.log.lastTime, into: &effects)
        self.lag.begin(after: first)
    }

    /// Adds an entry to the leader's own log. Peers get it with the next `flush`, while our disk still writes it.
    @discardableResult
    mutating func appendOwn(
        _ kind: EntryKind, payload: [UInt8], writes: Int = 0, wall: WallTime, into effects: inout Effects
    ) -> LogIndex {
        let entry = Entry(
            group: self.configuration.group, index: self.log.lastIndex + 1, term: self.term,
            time: max(self.log.lastTime, wall), kind: kind, payload: payload, previousHash: self.log.lastHash,
            key: self.configuration.hashKey)
        self.uncommitted += Log.memoryBytes(of: entry)
        self.append(entry, into: &effects)
        if self.strategy.fateOfTail == .quarantined {
            self.lag.add(writes: writes, bytes: entry.payload.count)
            if kind != .commands { self.hasten(nil, through: entry.index) }
        }
        return entry.index
    }

    /// Proposes an entry. Accepted is not committed: its fate is known when `commitIndex` reaches it in this term, or
    /// another entry stands in its place.
    /// - Parameter writes: commands of clients in it.
    public mutating func propose(
        _ kind: EntryKind, payload: [UInt8], writes: Int = 0, wall: WallTime, now: Instant, into effects: inout Effects
    ) -> ProposeResult {
        defer { self.checkInvariants() }
        self.lag.now = now
        // During a handover the successor has to have the whole log, so the log must not grow.
        guard self.role == .leader, self.transfer == nil, !self.holdsProposals, self.mayPropose(kind) else {
            return .notLeader
        }
        guard !self.isRecovering else { return .recovering }
        // Without these limits, a leader that cannot commit or take a snapshot would fill its memory with proposals.
        guard self.uncommitted < self.configuration.maxUncommittedBytes, self.hasRoom(for: kind) else { return .full }
        self.beginWaiting(now: now)
        let index = self.appendOwn(kind, payload: payload, writes: writes, wall: wall, into: &effects)
        self.noteProposed(index)
        return .accepted(index)
    }

    /// Starts the clock of each peer that has had everything so far. In an idle group its last progress may be hours old,
    /// and `standsStill` would take it for stuck as soon as it lacks the new entry.
    private mutating func beginWaiting(now: Instant) {
        for at in self.peers.indices where self.peers[at].match == self.log.lastIndex {
            self.peers[at].lastProgress = now
        }
    }

    mutating func ceaseLeading(into effects: inout Effects) {
        for read in self.readsWaiting + self.readsOfRound { self.fail(read, into: &effects) }
        self.readsWaiting.removeAll(keepingCapacity: true)
        self.readsOfRound.removeAll(keepingCapacity: true)
        self.transfer = nil
        self.lastFailedSuccessor = nil
        self.quorumLostAt = nil
        self.owesMembership = false
        self.hasCommittedInTerm = false
        self.isRecovering = false
        self.uncommitted = 0
        self.question = nil
        self.isOutwaitingLease = false
        self.releaseLease(into: &effects)
        self.forgetAdmissions()
    }

    /// Check-quorum: where the detector holds so many for lost that no majority is left, the leader gives up after an
    /// election timeout, unless a round was confirmed since.
    mutating func considerQuorum(now: Instant) {
        if self.hasQuorum {
            self.quorumLostAt = nil
        } else if self.quorumLostAt == nil {
            self.quorumLostAt = now
        }
    }

    mutating func superviseLeadership(now: Instant, into effects: inout Effects) {
        if let lost = self.quorumLostAt, now >= lost + self.electionTimeout {
            self.becomeFollower(of: nil, term: self.term, now: now, into: &effects)
            return
        }
        if let transfer = self.transfer, now >= transfer.deadline + self.timeForSyncs {
            // It may be as sick as we are: next time another one is asked, where there is one.
            self.lastFailedSuccessor = transfer.to
            self.transfer = nil
        }
        let resendAfter = self.resendAfter
        for at in self.peers.indices where self.peers[at].isConnected {
            let awaitsAnswer = self.peers[at].isProbing || !self.peers[at].inflight.isEmpty
            guard awaitsAnswer, now >= self.peers[at].silentSince + resendAfter else { continue }
            if self.peers[at].isProbing {
                self.probeAnew(at)
                self.peers[at].lastProgress = now
            } else {
                self.askAboutInflight(at, now: now)
            }
        }
        if !self.readsOfRound.isEmpty, self.strategy.authority == .vote, now >= self.roundStarted + resendAfter {
            // A peer answers each round only once, so a lost answer takes a new round. That confirms the reads' round too.
            self.roundStarted = now
            self.round += 1
        }
    }

    /// Asks a silent peer whether it has the appends under way. They are not sent again, because its link or its disk may
    /// only be slow. The new round makes `flush` send an empty append behind them, which the peer rejects if they are lost.
    private mutating func askAboutInflight(_ at: Int, now: Instant) {
        let peer = self.peers[at]
        // A peer whose log is full answers an empty append with the round alone. So the second question repeats an entry.
        let hasAnsweredOnlyRound = peer.askedAt > peer.lastProgress && peer.round >= peer.roundSent
        if hasAnsweredOnlyRound {
            let lastSent = peer.next - 1
            let mayRepeat = lastSent == peer.inflight.last?.last && lastSent > max(peer.match, self.log.baseIndex)
            if mayRepeat { self.peers[at].next = lastSent }
        }
        self.peers[at].askedAt = now
        self.round += 1
    }

    /// Finds out where the logs meet, after what was under way to the peer is lost. A peer of which nothing is known is taken
    /// to have all of our log, until its answer says otherwise. If the search began at the start, each failover would send
    /// it the whole log, or a snapshot.
    mutating func probeAnew(_ at: Int) {
        let match = self.peers[at].match
        self.peers[at].probe(from: match > 0 ? match + 1 : self.log.lastIndex + 1)
    }

    // MARK: Connections

    /// The member answers in a later run than before, or for the first time: what it acknowledged may be gone, where its
    /// disk is damaged. To be called before `connected`.
    ///
    /// 1. B acknowledges 143 and restarts with less, or with a hole at 100.
    /// 2. Its leader, sure that B has 143, ignores each "my log ends at 71", and never sends B what it lacks.
    public mutating func restarted(_ member: MemberID) {
        for at in self.peers.indices where self.peers[at].member == member {
            self.peers[at].match = 0
            self.peers[at].received = 0
        }
    }

    /// A data connection is up: what was under way to its node is lost. It leads to one incarnation of the node; what
    /// another was sent arrives nowhere.
    public mutating func connected(_ member: MemberID, now: Instant, into effects: inout Effects) {
        defer { self.checkInvariants() }
        if self.connectedMembers.contains(where: { $0.node == member.node && $0 != member }) {
            self.disconnected(member.node, now: now, into: &effects)
            self.owesQuorumCheck = true
        }
        if let leader = self.leader, leader.node == member.node, leader != member, self.role == self.restingRole {
            // The leader's node has another disk, so the leader is gone. That node is alive, so no suspicion will come.
            self.armElection(now: now)
        }
        if !self.connectedMembers.contains(member) { self.connectedMembers.append(member) }
        if self.toldReadiness?.leader == member { self.toldReadiness = nil }
        if !self.log.isWhole { self.filling.connected(member, now: now) }
        for at in self.peers.indices where self.peers[at].member == member {
            // What was sent over the old connection may be lost, so all of it is said again.
            self.peers[at].isConnected = true
            self.peers[at].commitSent = 0
            self.peers[at].agreedSent = 0
            self.peers[at].roundSent = 0
            self.peers[at].readiness = .ready
            self.peers[at].lastProgress = now
            if case .snapshot = self.peers[at].state { continue }
            self.probeAnew(at)
        }
        // A candidate's request may have gone into the void.
        if self.role == .preCandidate { self.beginCandidacy(now: now, into: &effects) }
    }

    public mutating func disconnected(_ node: NodeID, now: Instant, into effects: inout Effects) {
        defer { self.checkInvariants() }
        self.connectedMembers.removeAll { $0.node == node }
        if self.filling.asked?.member.node == node { self.filling.asked = nil }
        for at in self.peers.indices where self.peers[at].member.node == node {
            self.peers[at].isConnected = false
            self.peers[at].lastProgress = now
            if case .snapshot = self.peers[at].state { continue }
            self.probeAnew(at)
        }
    }

    // MARK: Hand-over (dissertation, section 3.10)

    /// Hands leadership to a voter, the one that would do best where none is named: proposals are refused, it is caught up,
    /// told to stand, and wins with a log as good as ours. Given up after two election timeouts.
    /// - Parameter leavesAnyway: it will not lead on, whoever takes over.
    /// - Returns: whether there is anyone to hand over to.
    public mutating func transfer(
        to node: NodeID?, leavesAnyway: Bool = false, now: Instant, into effects: inout Effects
    ) -> Bool {
        defer { self.checkInvariants() }
        guard self.role == .leader, let successor = self.successor(node, leavesAnyway: leavesAnyway) else {
            return false
        }
        // The successor's election would otherwise wait for the promises that back the lease.
        self.releaseLease(into: &effects)
        self.transfer = (to: successor, deadline: now + 2 * self.electionTimeout, isSent: false)
        if self.isRecovering, self.strategy.authority == .vote {
            // There is nothing to catch it up with, and nobody to wait for: it wins if its log is no worse than ours.
            self.transfer?.isSent = true
            effects.sendNow.append(self.message(to: successor, .timeoutNow))
        }
        self.considerTransfer(into: &effects)
        return true
    }

    /// Lets the successor take over once it has the whole log on disk. With less, it could lose the election.
    mutating func considerTransfer(into effects: inout Effects) {
        guard let transfer = self.transfer, !transfer.isSent else { return }
        for peer in self.peers where peer.member == transfer.to && peer.match == self.log.lastIndex {
            self.transfer?.isSent = true
            switch self.strategy.authority {
            case .vote: effects.sendNow.append(self.message(to: peer.member, .timeoutNow))
            case .catalog: effects.successor = peer.member
            }
        }
    }

    mutating func receiveTimeoutNow(_ message: Message, now: Instant, into effects: inout Effects) {
        // Such a candidacy skips the pre-vote and overrides the voters' trust, so only the present leader may ask for it.
        guard message.term == self.term, message.from == self.leader else { return }
        // The replica has to be able to win and to lead: it votes, knows who else does, and trusts and can write its
        // disk.
        guard self.isVoter, !self.isAbstaining, self.fitness == .fit, !self.isMembershipHidden,
            self.strategy.authority == .vote
        else { return }
        self.isTransferCandidate = true
        self.stand(now: now, into: &effects)
    }
}
