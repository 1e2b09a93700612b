/// Elections: pre-vote (dissertation, section 9.6), vote, and who stands back.
///
/// A follower with a leader that it trusts denies everyone. Suspicion of the leader, which comes from outside, relaxes
/// pre-vote and vote alike and ends with any message of that leader in its term. Whoever has not come to suspect it yet
/// holds a request for a moment instead of denying it. Of two candidates the one with the better (last term, last
/// index, node) goes on and the other grants and stands back: so two survivors elect one at the first attempt.
///
/// Whoever is asked answers, a voter by its own log or not; whose answers count is for the candidate's log to say
/// (dissertation, section 4.2.1):
///
/// 1. A, B, C are to become C, D, E. The joint membership is on A and C; A dies for good.
/// 2. C alone can win, as its log is the best: with B of the old voters, and D or E of the new.
/// 3. D's log does not say yet that D votes. If D kept silent, nobody would ever lead again.
extension Replica {
    /// Tells the replica that the node is held for lost. A caller may repeat a suspicion that still stands, because a late
    /// message of the leader may have ended it here. Nothing happens if the node is suspected already.
    public mutating func suspect(_ node: NodeID, now: Instant, into effects: inout Effects) {
        defer { self.checkInvariants() }
        guard !self.suspected.contains(node) else { return }
        self.suspected.append(node)
        if self.role == .leader { return self.considerQuorum(now: now) }
        guard self.leader?.node == node else { return }
        self.seekNewLeader(now: now, into: &effects)
    }

    /// The leader is no longer trusted. The replica stands, unless it can now grant a request that it has been holding.
    /// That candidate then goes on alone, and the vote is not split.
    mutating func seekNewLeader(now: Instant, into effects: inout Effects) {
        let hasGranted = self.releaseHeld(now: now, into: &effects)
        guard !hasGranted else { return }
        if self.role == .follower || (self.role == .learner && self.mayStand) {
            self.beginCandidacy(now: now, into: &effects)
        }
    }

    public mutating func trust(_ node: NodeID, now: Instant, into effects: inout Effects) {
        defer { self.checkInvariants() }
        self.suspected.removeAll { $0 == node }
        if self.role == .leader {
            self.considerQuorum(now: now)
            return self.considerAnswers(now: now, into: &effects)
        }
        if self.leader?.node == node, self.role == self.restingRole { self.awaitLeader(now: now) }
    }

    /// A new group, which nobody has led yet: this replica is to be the first to stand.
    package mutating func standAtOnce(now: Instant, into effects: inout Effects) {
        defer { self.checkInvariants() }
        guard self.term == 0, self.role == .follower else { return }
        self.beginCandidacy(now: now, into: &effects)
    }

    /// While the disk may be an old copy, the replica does not vote, stand, adopt a term, acknowledge or follow. It may have
    /// forgotten a vote or an entry that others have counted.
    public mutating func abstain(_ isAbstaining: Bool) { self.isAbstaining = isAbstaining }

    /// Makes nodes that start together elect the most advanced log of all, not that of the quickest majority.
    ///
    /// 1. The disks of A, B and C are copied in turn while the nodes run, and later restored. No node can tell that from a power cut.
    /// 2. A and B would elect B, and discard the committed entries that only C's copy has.
    package mutating func awaitAllVoters(until end: Instant) {
        // A replica that has never had a term has no earlier log to lose, and one that knows a leader needs no
        // election.
        if self.term > 0, self.leader == nil { self.needsAllUntil = end }
    }

    var isVoter: Bool {
        self.membership.voters.contains(self.configuration.me)
            || self.membership.outgoing.contains(self.configuration.me)
    }

    /// Whether this replica may ask for votes. Also one that the newest membership leaves out, while that is not known
    /// to be committed; its own vote does not count then (dissertation, section 4.2.2):
    ///
    /// 1. A and B are to become B alone. The joint membership is committed; the final one is on A only.
    /// 2. A restarts. B, by its log, needs A's vote as well, and A denies it: A's log is the better one.
    /// 3. If A, no voter by its own log, did not stand, nobody would ever lead again.
    package var mayStand: Bool {
        // The group holds no elections, or this replica cannot tell who votes in them.
        if self.isMembershipHidden || self.strategy.authority != .vote || !self.knowsEra(of: self.term) { return false }
        // Its log lacks an entry that is known to be committed.
        if self.end < self.configuration.floor { return false }
        if self.isVoter { return true }
        let newest = self.memberships.count - 1
        let isChangeUncommitted = newest > 0 && self.memberships[newest].index > self.commitIndex
        guard isChangeUncommitted else { return false }
        let before = self.memberships[newest - 1].membership
        return before.voters.contains(self.configuration.me) || before.outgoing.contains(self.configuration.me)
    }

    /// What this replica is while it neither leads nor stands.
    var restingRole: Role { self.isVoter ? .follower : .learner }

    /// While this holds, the replica helps no candidate, so a node that was cut off cannot depose a working leader.
    var hasTrustedLeader: Bool {
        guard let leader = self.leader else { return false }
        return !self.isLost(leader) && !self.isDoubted(leader.node) && self.votes(leader)
    }

    mutating func armElection(now: Instant) {
        guard self.strategy.authority == .vote else {
            self.electionDeadline = nil
            return
        }
        let base = self.electionTimeout
        self.electionDeadline = now + base + self.random.below(base)
    }

    mutating func becomeFollower(of leader: MemberID?, term: Term, now: Instant, into effects: inout Effects) {
        invariant(term >= self.term, "follows term \(term) from \(self.term)")
        let wasLeader = self.role == .leader
        if term > self.term { self.write(hardState: HardState(term: term, votedFor: nil), into: &effects) }
        self.role = self.restingRole
        self.leader = leader
        // Once a leader has been elected, waiting for all voters can save no entry any more (`awaitAllVoters`).
        if leader != nil || wasLeader { self.needsAllUntil = now }
        if leader != nil { self.hasHeldBack = false }
        self.granted.removeAll(keepingCapacity: true)
        self.isTransferCandidate = false
        self.roundEchoed = 0
        if leader == nil { self.armElection(now: now) } else { self.awaitLeader(now: now) }
        if wasLeader { self.ceaseLeading(into: &effects) }
    }

    // MARK: Standing

    mutating func beginCandidacy(now: Instant, into effects: inout Effects) {
        // The timer is armed again, so that the replica stands later if the obstacle has gone by then.
        guard self.mayStand, !self.abstains else { return self.armElection(now: now) }
        guard now >= self.standsNotBefore else {
            self.electionDeadline = self.standsNotBefore + self.random.below(self.electionTimeout)
            return
        }
        // A replica that would lead badly gives the others one timeout's start. It then stands, as its log may be the best.
        if self.readiness != .ready, !self.hasHeldBack {
            self.hasHeldBack = true
            return self.armElection(now: now)
        }
        self.hasHeldBack = false
        // Whether the old leader lives is for the others to say; its term's messages end this candidacy.
        self.role = .preCandidate
        self.isTransferCandidate = false
        self.granted = [self.configuration.me]
        self.armElection(now: now)
        self.askAll(.preVote(self.candidacy), term: self.term + 1, into: &effects)
        self.considerPreElected(now: now, into: &effects)
    }

    /// Who stands itself has given up the leader that it denied us for. Whoever of two comes first is granted at once, and
    /// asks nobody again in turn.
    ///
    /// 1. B suspects A at once, and asks C, which trusts A still: C holds the request, and denies it when its time is up.
    /// 2. C comes to suspect A by its silence, and asks B, which is the better one.
    /// 3. If B did not ask again, both would wait for an election timeout.
    private func askAgain(_ member: MemberID, into effects: inout Effects) {
        effects.sendNow.append(self.message(to: member, .preVote(self.candidacy), term: self.term + 1))
    }

    var candidacy: Message.Candidacy {
        Message.Candidacy(
            lastIndex: self.log.lastIndex, lastTerm: self.log.lastTerm, transfer: self.isTransferCandidate)
    }

    func askAll(_ body: Message.Body, term: Term, into effects: inout Effects) {
        for peer in self.peers where self.votes(peer.member) {
            effects.sendNow.append(self.message(to: peer.member, body, term: term))
        }
    }

    func votes(_ member: MemberID) -> Bool {
        let membership = self.membership
        return membership.voters.contains(member) || membership.outgoing.contains(member)
    }

    private mutating func considerPreElected(now: Instant, into effects: inout Effects) {
        let granted = self.granted
        guard self.role == .preCandidate, Quorum.decides(self.membership, { granted.contains($0) }) else { return }
        let mayGoWithMajority = now >= self.needsAllUntil
        guard mayGoWithMajority || self.membership.voters.allSatisfy(granted.contains) else { return }
        self.stand(now: now, into: &effects)
    }

    mutating func stand(now: Instant, into effects: inout Effects) {
        self.role = .candidate
        self.leader = nil
        self.granted.removeAll(keepingCapacity: true)
        self.write(hardState: HardState(term: self.term + 1, votedFor: self.configuration.me), into: &effects)
        self.candidacyVersion = self.hardStateVersion
        self.armElection(now: now)
        self.askAll(.vote(self.candidacy), term: self.term, into: &effects)
    }

    /// A candidate leads only once its own vote is durable. Otherwise it could restart, and vote for another in the same term.
    mutating func considerElected(now: Instant, into effects: inout Effects) {
        let granted = self.granted
        let me = self.configuration.me
        let isOwnVoteDurable = self.persistedHardStateVersion >= self.candidacyVersion
        let hasMajority = Quorum.decides(self.membership) { granted.contains($0) || ($0 == me && isOwnVoteDurable) }
        guard hasMajority, isOwnVoteDurable else { return }
        self.lead(now: now, into: &effects)
    }

    // MARK: Requests

    /// - Returns: whether it was granted.
    @discardableResult
    mutating func receivePreVote(
        _ message: Message, _ candidacy: Message.Candidacy, now: Instant, into effects: inout Effects
    ) -> Bool {
        // A replica that would not vote promises no vote, and where the catalog appoints there are no elections.
        guard !self.abstains, self.strategy.authority == .vote else { return false }
        if self.role == .leader {
            self.showLeadership(to: message.from)
            return false
        }
        // The denial carries our term, from which the asker learns that it is behind.
        guard message.term > self.term else {
            effects.sendNow.append(self.message(to: message.from, .preVoteReply(granted: false)))
            return false
        }
        if self.leader == message.from { self.loseLeader(now: now) }
        // This replica may be about to suspect the leader too. So the request waits for a moment, and is not denied.
        if self.hasTrustedLeader, !candidacy.transfer {
            self.hold(message, now: now)
            return false
        }
        let grants = self.isAtLeastAsGood(candidacy) && !self.standsBefore(candidacy, of: message.from)
        if grants { self.standBackOnce(for: message.from, term: message.term, now: now) }
        // A grant names the term that it is for. A denial names ours.
        let replyTerm = grants ? message.term : self.term
        effects.sendNow.append(self.message(to: message.from, .preVoteReply(granted: grants), term: replyTerm))
        if !grants, self.role == .preCandidate { self.askAgain(message.from, into: &effects) }
        return grants
    }

    /// A candidate that hears no answers asks for ever. If each of its requests put off our own candidacy, nobody would be
    /// elected. So the replica stands back only once for each candidate and term.
    private mutating func standBackOnce(for candidate: MemberID, term: Term, now: Instant) {
        if let last = self.stoodBackFor, last.member == candidate, last.term == term { return }
        self.stoodBackFor = (candidate, term)
        self.standBack(now: now)
    }

    /// - Returns: whether it was granted.
    @discardableResult
    mutating func receiveVote(
        _ message: Message, _ candidacy: Message.Candidacy, now: Instant, into effects: inout Effects
    ) -> Bool {
        guard !self.abstains else { return false }
        // Where the catalog appoints, this message asks for no vote. It tells how far the sender's log goes.
        guard self.strategy.authority == .vote else {
            self.hear(Standing(member: message.from, term: message.term, log: candidacy), into: &effects)
            return false
        }
        if message.term < self.term {
            effects.sendNow.append(self.message(to: message.from, .voteReply(granted: false)))
            return false
        }
        let isNewTerm = message.term > self.term
        if self.role == .leader, isNewTerm, !candidacy.transfer, self.quorumLostAt == nil {
            // A majority still follows this leader, so it keeps its term, and shows the asker who leads.
            self.showLeadership(to: message.from)
            return false
        }
        // Our leader has given up only if it stands in a new term. Its request may be a late one of the election that it won.
        if isNewTerm, self.leader == message.from { self.loseLeader(now: now) }
        if isNewTerm, self.hasTrustedLeader, self.role != .leader, !candidacy.transfer {
            self.hold(message, now: now)
            return false
        }
        if isNewTerm { self.becomeFollower(of: nil, term: message.term, now: now, into: &effects) }
        // A second vote in one term could elect two leaders. A candidate with a worse log may lack a committed entry.
        let isVoteFree = self.hardState.votedFor == nil || self.hardState.votedFor == message.from
        guard isVoteFree, self.leader == nil, self.isAtLeastAsGood(candidacy) else {
            effects.sendNow.append(self.message(to: message.from, .voteReply(granted: false)))
            return false
        }
        if self.hardState.votedFor == nil {
            self.write(hardState: HardState(term: self.term, votedFor: message.from), into: &effects)
        }
        self.standBack(now: now)
        self.sendVote(to: message.from, now: now, into: &effects)
        return true
    }

    mutating func receivePreVoteReply(_ message: Message, _ granted: Bool, now: Instant, into effects: inout Effects) {
        // A leader answers a pre-vote with an append (`showLeadership`). So if ours sends this reply, it leads no more. A grant
        // names the term after the one in which it was asked for.
        let isOfOurTerm = message.term == self.term + (granted ? 1 : 0)
        if isOfOurTerm, message.from == self.leader, self.role == self.restingRole { self.loseLeader(now: now) }
        if !granted {
            if message.term > self.term, !self.abstains {
                self.becomeFollower(of: nil, term: message.term, now: now, into: &effects)
            }
            return
        }
        // A late grant for an earlier attempt must not count towards this one.
        guard self.role == .preCandidate, message.term == self.term + 1 else { return }
        if !self.granted.contains(message.from) { self.granted.append(message.from) }
        self.considerPreElected(now: now, into: &effects)
    }

    mutating func receiveVoteReply(_ message: Message, _ granted: Bool, now: Instant, into effects: inout Effects) {
        if message.term > self.term {
            if !self.abstains { self.becomeFollower(of: nil, term: message.term, now: now, into: &effects) }
            return
        }
        // A vote counts only in the term in which it was given. Otherwise one term could have two leaders.
        guard granted, self.role == .candidate, message.term == self.term else { return }
        // A reply can come twice, and each voter counts once.
        if !self.granted.contains(message.from) { self.granted.append(message.from) }
        self.considerElected(now: now, into: &effects)
    }

    // MARK: Who is better

    /// Raft's election restriction. Every majority includes a voter that has each committed entry, and that voter refuses a
    /// candidate without it.
    private func isAtLeastAsGood(_ other: Message.Candidacy) -> Bool {
        LogPosition(term: other.lastTerm, index: other.lastIndex) >= max(self.end, self.configuration.floor)
    }

    private var end: LogPosition { LogPosition(term: self.log.lastTerm, index: self.log.lastIndex) }

    /// Whether a term is one that a deleted copy of this member may have known to be over.
    func isBeforeFloor(_ term: Term) -> Bool { max(term, self.term) < self.configuration.floor.term }

    /// Whether this replica, a candidate itself, comes before the other in the order of candidates.
    private func standsBefore(_ other: Message.Candidacy, of member: MemberID) -> Bool {
        guard self.role == .preCandidate || self.role == .candidate else { return false }
        return (self.log.lastTerm, self.log.lastIndex, self.configuration.me.node)
            > (other.lastTerm, other.lastIndex, member.node)
    }

    private mutating func standBack(now: Instant) {
        if self.role == .preCandidate || self.role == .candidate { self.role = self.restingRole }
        self.granted.removeAll(keepingCapacity: true)
        self.armElection(now: now)
    }

    /// Our leader asks for votes itself: it leads no more.
    private mutating func loseLeader(now: Instant) {
        self.leader = nil
        self.armElection(now: now)
    }

    /// The asker learns by an append who leads.
    private mutating func showLeadership(to member: MemberID) {
        for at in self.peers.indices where self.peers[at].member == member {
            if self.peers[at].awaitsSnapshot || self.isRecovering {
                // The snapshot goes on, and who recovers sends no entries; a new round says who leads.
                self.round += 1
            } else {
                self.peers[at].probe(from: self.peers[at].next)
            }
        }
    }

    // MARK: Holding

    private mutating func hold(_ message: Message, now: Instant) {
        self.held.removeAll { $0.message.from == message.from }
        self.held.append(HeldRequest(message: message, until: now + self.heldVote))
    }

    /// Somebody wants to lead, and we deny it for our leader's sake. The leader is asked whether it still is: one that leads
    /// shows itself, one that does not answers (`receivePreVoteReply`), and nobody's term is changed by the question.
    ///
    /// 1. D leads term 3; B follows it. D is deposed in term 4, which B does not hear of, and is no voter any more.
    /// 2. C, of term 4, needs B's vote. B trusts D, which lives, and denies C.
    /// 3. D neither leads nor stands: if B did not ask, it would deny C for ever.
    ///
    /// So it is where D was in no later term: it led itself out of the membership and stopped, and B was down when that came.
    private func askLeader(into effects: inout Effects) {
        guard let leader = self.leader else { return }
        effects.sendNow.append(self.message(to: leader, .preVote(self.candidacy), term: self.term + 1))
    }

    /// Answers what was held, where the leader is suspected by now; denies it where its time is up.
    /// - Returns: whether one was granted.
    @discardableResult
    mutating func releaseHeld(now: Instant, into effects: inout Effects) -> Bool {
        guard !self.held.isEmpty else { return false }
        var hasGranted = false
        let held = self.held
        self.held.removeAll(keepingCapacity: true)
        for request in held {
            if !self.hasTrustedLeader {
                if self.answerHeld(request.message, now: now, into: &effects) { hasGranted = true }
            } else if now < request.until {
                self.held.append(request)
            } else {
                if case .preVote = request.message.body {
                    effects.sendNow.append(self.message(to: request.message.from, .preVoteReply(granted: false)))
                }
                self.askLeader(into: &effects)
            }
        }
        return hasGranted
    }

    /// - Returns: whether the request was granted.
    private mutating func answerHeld(_ message: Message, now: Instant, into effects: inout Effects) -> Bool {
        switch message.body {
        case .preVote(let candidacy): return self.receivePreVote(message, candidacy, now: now, into: &effects)
        case .vote(let candidacy): return self.receiveVote(message, candidacy, now: now, into: &effects)
        default: return false
        }
    }
}
