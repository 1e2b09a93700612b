/// What the catalog holds of a group whose terms it gives out, or of one that has changed its strategy, or is to.
public struct Appointment: Sendable, Hashable {
    /// Counts the changes of this group's record: a replica that has heard a later one ignores this.
    public var version: UInt64
    public var strategy: Strategy
    /// Where the group votes, the first of its era.
    public var term: Term
    /// Leads this term; nil where nobody does, and nobody will.
    public var primary: MemberID?
    /// Voters: whose copies count. Learners: who keeps a copy beside them.
    public var members: Membership
    /// Kept where a leader may lack what the one before had.
    public var history: TermHistory

    public init(
        version: UInt64, strategy: Strategy, term: Term, primary: MemberID?, members: Membership,
        history: TermHistory = TermHistory()
    ) {
        self.history = history
        self.version = version
        self.strategy = strategy
        self.term = term
        self.primary = primary
        self.members = members
    }
}

/// A group whose terms the catalog gives out: after PacificA (Lin et al., MSR-TR-2008-25). Nobody stands and nobody votes.
/// An appointment is written as a vote for the one appointed, so that whatever rests on terms and votes goes on to hold.
///
/// A primary knows that it still leads only when a majority of the system group's voters has answered a question about that
/// (`Effects.question`). Reads wait for such an answer. So do writes, unless another member has to acknowledge them anyway.
extension Replica {
    /// Takes the catalog's record of who counts and who leads. Versions may come twice, late or not at all.
    ///
    /// The appointment may name this replica as the primary only if it was appointed in its node's present run. Otherwise:
    ///
    /// 1. P asks S2 into the set, is killed before it hears the outcome, and is back at once.
    /// 2. P leads on by its old copy of the record, and acknowledges writes without S2.
    /// 3. S2, which is in the set by now, is appointed next, and has never heard of those writes.
    public mutating func configure(_ appointment: Appointment, now: Instant, into effects: inout Effects) {
        defer { self.checkInvariants() }
        let knownVersion = self.appointment?.version ?? 0
        // Copies of the record can arrive late or twice, and an old one would bring back a former primary or set.
        guard appointment.version > knownVersion else { return }
        if self.strategy.fateOfTail == .replaced, appointment.strategy.fateOfTail == .quarantined {
            // What was committed by the strategy before is never taken back.
            self.agreed = max(self.agreed, self.commitIndex)
        }
        // The leader of a new era may have promised the last one nothing, so it waits for a full lease (`Replica+Lease`).
        if self.readPolicy.hasHadLeases, appointment.term.era > self.knownEra {
            self.promise.assume(now: now)
        }
        let isOtherAuthority = self.strategy.authority != appointment.strategy.authority
        self.strategy = appointment.strategy
        self.appointment = appointment
        self.countAppointed()
        self.heedAppointment(now: now, into: &effects)
        if isOtherAuthority, self.role != .leader {
            self.role = self.restingRole
            if self.leader == nil { self.armElection(now: now) } else { self.awaitLeader(now: now) }
        }
        // The catalog has answered a seal without a change, so a leader that was elected meanwhile can begin its term.
        if self.role == .leader, !self.isRecovering, self.log.lastTerm < self.term { self.beginTerm(into: &effects) }
    }

    /// Adopts the term that the catalog has given out, and leads it or follows its primary. A replica that abstains does so
    /// at the first `flush` after its abstention.
    mutating func heedAppointment(now: Instant, into effects: inout Effects) {
        // A replica never goes back to an earlier term, whose primary has been replaced.
        guard let appointment, !self.isAbstaining, appointment.term >= self.term else { return }
        let isMine = appointment.primary == self.configuration.me
        // An appointment from before this copy's floor was meant for a copy that has been deleted:
        //
        // 1. A takes the group over to consensus: the record names it for the era's first term, for good.
        // 2. Its copy is deleted, and it is given a new one in the same run. That would lead, with an empty log.
        guard !isMine || appointment.term > self.configuration.floor.term else { return }
        let isNew = appointment.term > self.term
        // In a group that votes, the catalog gives out only the era's first term. Elections decide all that follows.
        guard isNew || self.strategy.authority == .catalog else { return }
        if isNew {
            self.write(
                hardState: HardState(term: appointment.term, votedFor: appointment.primary), into: &effects)
        } else if isMine, self.hardState.votedFor == nil {
            // A peer's message has brought this term before the catalog did. `lead` needs the vote for this replica.
            self.write(hardState: HardState(term: self.term, votedFor: self.configuration.me), into: &effects)
        } else if isMine || self.leader != nil || appointment.primary == nil {
            // The appointment has been heeded before, or names nobody to follow.
            return
        }
        self.becomeFollower(of: isMine ? nil : appointment.primary, term: self.term, now: now, into: &effects)
        if isMine { self.lead(now: now, into: &effects) }
    }

    /// A group has one strategy in each era. So a replica ignores the leader of a later era until the catalog has told it that
    /// era's strategy. Otherwise:
    ///
    /// 1. A leads by in-sync, and then by primary-backup. B has not heard of that yet.
    /// 2. A tells B that it has committed 120. B takes it for never to be taken back, and makes a snapshot there.
    /// 3. A dies, and C leads next, with 110.
    ///
    /// Nor does a replica stand in an era that it does not know. After a start its catalog may be an old one:
    ///
    /// 1. The group has gone over from consensus to in-sync, and A alone counts by now.
    /// 2. B and C start again. By their catalogs they vote, and elect B, without what A has acknowledged.
    func knowsEra(of term: Term) -> Bool { term.era <= self.knownEra }

    private var knownEra: UInt32 { self.appointment?.term.era ?? 0 }

    /// Works out `appointed` from the appointment, and from the admissions that are under way.
    private mutating func countAppointed() {
        guard let appointment else { return }
        guard appointment.strategy.authority == .catalog else {
            self.appointed = nil
            self.admitted.removeAll()
            return self.membershipChanged()
        }
        let members = appointment.members
        self.admitted.removeAll { !members.learners.contains($0) }
        self.appointed = Membership(
            voters: members.voters + self.admitted, learners: members.learners.filter { !self.admitted.contains($0) })
        self.membershipChanged()
        // The member for which commits were waiting may have left the set.
        if self.role == .leader { self.advanceCommit() }
    }

    // MARK: The set that counts

    /// Prepares to ask a member into the in-sync set. It counts from now on, until the outcome is known (`admissionEnded`).
    /// Otherwise:
    ///
    /// 1. The catalog lets S2 in; P does not hear of it, and acknowledges on itself and S1.
    /// 2. P and S1 die. S2 is appointed, without those writes.
    ///
    /// The catalog is asked only once the member is abreast (`isAbreast`). Commits wait for the member from now on, because
    /// under load it would otherwise always be a little behind.
    /// - Returns: false if the member keeps no copy or is not connected, or if this replica cannot admit anybody now.
    public mutating func admit(_ member: MemberID) -> Bool {
        defer { self.checkInvariants() }
        // A newcomer has given the last primary no promise, and could be appointed before that one's lease has ended.
        guard self.role == .leader, !self.isRecovering, !self.isOutwaitingLease,
            self.appointment?.members.learners.contains(member) ?? false,
            self.peers.contains(where: { $0.member == member && $0.isConnected })
        else { return false }
        if !self.admitted.contains(member) { self.admitted.append(member) }
        self.countAppointed()
        return true
    }

    /// Whether the member has all that may have been acknowledged.
    public func isAbreast(_ member: MemberID) -> Bool {
        let least = max(self.agreedIndex, self.inheritedIndex)
        return self.peers.contains { $0.member == member && $0.match >= least }
    }

    /// Whether the member lacks entries, and for `length` has either made no progress or held commits up by its lag.
    public func standsStill(_ member: MemberID, for length: Nanoseconds, now: Instant) -> Bool {
        self.peers.contains { peer in
            guard peer.member == member, peer.match < self.log.lastIndex else { return false }
            let isSilent = now >= peer.lastProgress + length
            let holdsUpSince = peer.holdsUpSince ?? now
            return isSilent || now >= holdsUpSince + length
        }
    }

    /// The catalog, as far as this replica was told of it (`configure`), has let the member in, or never will.
    public mutating func admissionEnded(_ member: MemberID) {
        defer { self.checkInvariants() }
        self.admitted.removeAll { $0 == member }
        self.countAppointed()
    }

    mutating func forgetAdmissions() {
        guard !self.admitted.isEmpty else { return }
        self.admitted.removeAll()
        self.countAppointed()
    }

    // MARK: Confirmation

    /// The system group's voters are asked whether this replica still leads.
    struct Question {
        var number: UInt64
        /// The log's end when it was asked. The answer confirms no later entry.
        var lastIndex: LogIndex
        var asked: Instant
    }

    /// Asks the catalog whether this replica still leads. One question is open at a time. It covers the reads and writes that
    /// came before it, and is replaced if it gets no answer.
    mutating func considerQuestion(now: Instant, into effects: inout Effects) {
        if let question, now < question.asked + self.resendAfter { return }
        if self.readsOfRound.isEmpty, !self.readsWaiting.isEmpty, self.hasCommittedInTerm {
            swap(&self.readsWaiting, &self.readsOfRound)
            for at in self.readsOfRound.indices { self.readsOfRound[at].index = self.commitIndex }
        }
        let writesAwaitCatalog =
            self.strategy.confirmer(of: .write, self.membership) == .catalog
            && self.log.lastIndex > max(self.confirmedIndex, self.commitIndex)
        guard writesAwaitCatalog || !self.readsOfRound.isEmpty || self.lease.needsConfirmation else { return }
        self.lease.askedForConfirmation()
        self.questions += 1
        self.question = Question(number: self.questions, lastIndex: self.log.lastIndex, asked: now)
        effects.question = self.questions
    }

    /// A majority of the system group's voters knew of no later term when it was asked, after the question had come up.
    public mutating func confirmed(_ number: UInt64, now: Instant, into effects: inout Effects) {
        defer { self.checkInvariants() }
        // The answer to a question that was replaced may be older than the reads that wait now.
        guard self.role == .leader, let question, question.number == number else { return }
        self.question = nil
        self.lag.now = now
        self.confirmedIndex = question.lastIndex
        self.lease.confirmed(askedAt: question.asked)
        self.answerReadsOfRound(into: &effects)
        self.advanceCommit()
    }
}
