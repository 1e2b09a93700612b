/// Read leases (Gray and Cheriton, SOSP 1989; dissertation, section 6.4.1). No later leader commits while one lasts:
///
/// - Where the group votes, a majority grants it. So every later election includes a promise. A voter holds its vote back
///   until its promise has ended, and the winner its first commit.
/// - Where the catalog appoints, all in-sync replicas grant it, so the appointee has promised. Only a new era can have
///   another one. Therefore the catalog confirms each renewal too, and the leader of a new era waits a full lease.
///
/// Leases are used and granted in `flush` alone, whose time must have been read after all inputs of the turn:
///
/// 1. A reads its clock, and is paused. Its lease ends, and B commits a write.
/// 2. A goes on, and takes in a read that was sent after that write. By the time of step 1, its lease would still hold.
extension Replica {
    /// Tells what the space has chosen. Leases change no rule of elections, so it need not reach all replicas at once.
    package mutating func follow(_ policy: ReadPolicy, now: Instant, into effects: inout Effects) {
        guard policy != self.readPolicy else { return }
        self.readPolicy = policy
        self.promise.assume(now: now)
        self.releaseLease(into: &effects)
    }

    private var usesLeases: Bool { self.readPolicy.mode == .lease && self.strategy.allowsLeases }

    /// A new leader does not know yet what is committed. One that hands over must hold no lease when its successor begins.
    private var mayReadByLease: Bool {
        self.usesLeases && self.hasCommittedInTerm && !self.isRecovering && self.transfer == nil && !self.holdsProposals
    }

    /// Whether a read would be answered at this instant without a round.
    package func holdsLease(at now: Instant) -> Bool {
        guard self.role == .leader, self.mayReadByLease else { return false }
        func grants(_ member: MemberID) -> Bool {
            member == self.configuration.me || self.lease.isGranted(by: member, at: now)
        }
        switch self.strategy.authority {
        case .vote: return Quorum.decides(self.membership, grants)
        case .catalog: return self.membership.voters.allSatisfy(grants) && self.lease.isConfirmed(at: now)
        }
    }

    // MARK: The leader

    /// Only reads renew a lease, so an idle group sends nothing. Without one they take a round.
    mutating func readByLease(now: Instant, into effects: inout Effects) {
        guard !self.readsWaiting.isEmpty, self.mayReadByLease else { return }
        if self.lease.beginRenewal(in: self.term, now: now) {
            self.tellPeers(.lease(.request, stamp: now.nanoseconds), term: self.term, into: &effects)
        }
        guard self.holdsLease(at: now) else { return }
        for at in self.readsWaiting.indices {
            self.readsWaiting[at].index = self.commitIndex
            self.answer(self.readsWaiting[at], into: &effects)
        }
        self.readsWaiting.removeAll(keepingCapacity: true)
    }

    /// Gives up the lease, and cancels the peers' promises, so that the next leader need not wait for their end.
    mutating func releaseLease(into effects: inout Effects) {
        guard let request = self.lease.release() else { return }
        self.tellPeers(.lease(.release, stamp: request.at.nanoseconds), term: request.term, into: &effects)
    }

    private func tellPeers(_ body: Message.Body, term: Term, into effects: inout Effects) {
        for peer in self.peers where peer.isConnected {
            effects.sendNow.append(self.message(to: peer.member, body, term: term))
        }
    }

    // MARK: Promises

    mutating func receiveLease(_ step: Message.LeaseStep, stamp: UInt64, _ message: Message, now: Instant) {
        switch step {
        case .request:
            self.leaseRequest = (message.from, message.term, stamp)
        case .grant:
            // A grant for an earlier term is no promise to this one.
            guard self.role == .leader, message.term == self.term else { return }
            self.lease.granted(by: message.from, requestedAt: Instant(nanoseconds: stamp), now: now)
        case .release:
            self.promise.cancel(in: message.term, through: stamp)
            // A request that was released within this turn must not be granted afterwards.
            if let request = self.leaseRequest, request.stamp <= stamp { self.leaseRequest = nil }
        }
    }

    mutating func grantLease(now: Instant, into effects: inout Effects) {
        guard let request = self.leaseRequest.take() else { return }
        // A later input of this turn may have deposed the sender.
        guard request.term == self.term, request.from == self.leader else { return }
        // A leader that is in doubt is about to be replaced, and a new promise would only delay that.
        guard self.usesLeases, !self.isAbstaining, self.hasTrustedLeader else { return }
        guard self.promise.give(in: self.term, stamp: request.stamp, now: now) else { return }
        effects.sendNow.append(self.message(to: request.from, .lease(.grant, stamp: request.stamp)))
    }

    /// Sends a vote, or holds it back until this replica's promise has ended. The caller has adopted the new term already,
    /// so the old leader gets no further promise meanwhile.
    mutating func sendVote(to candidate: MemberID, now: Instant, into effects: inout Effects) {
        if self.promise.holdsBack(self.term, at: now) {
            self.withheldVote = (candidate, self.term)
        } else {
            effects.sendAfterPersist.append(self.message(to: candidate, .voteReply(granted: true)))
        }
    }

    /// A mistake, for simulations.
    package mutating func forgetPromise() {
        self.promise = LeasePromise(leaseLength: self.configuration.leaseLength, assumedUntil: Instant(nanoseconds: 0))
    }

    /// A vote or a first commit waits for the end of this replica's promise.
    var awaitsPromise: Bool { self.withheldVote != nil || self.isOutwaitingLease }

    mutating func resumeAfterPromise(now: Instant, into effects: inout Effects) {
        guard self.awaitsPromise, now >= self.promise.end else { return }
        // A vote that was withheld in an earlier term is void, and sending it now would give it in the present one.
        if let vote = self.withheldVote.take(), vote.term == self.term {
            self.sendVote(to: vote.candidate, now: now, into: &effects)
        }
        guard self.isOutwaitingLease else { return }
        self.isOutwaitingLease = false
        self.advanceCommit()
    }
}
