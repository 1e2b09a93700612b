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
/// A primary is sure that it leads only as far as a majority of the system group's voters has said so since it was asked
/// (`Effects.question`). Reads wait for that word, and writes where no other member has to acknowledge them.
extension Replica {
    /// The catalog says who counts and who leads. It may say so again, late, or leave versions out.
    /// - Parameter appointment: names this replica as primary only if it was appointed in the present run of its node.
    ///
    /// 1. P asks S2 into the set, is killed before it hears the outcome, and is back at once.
    /// 2. It led on by the catalog's record, and acknowledged without S2.
    /// 3. S2, which is in the set by now, is appointed next, and has never heard of those writes.
    public mutating func configure(_ appointment: Appointment, now: Instant, into effects: inout Effects) {
        defer { self.checkInvariants() }
        guard appointment.version > self.appointment?.version ?? 0 else { return }
        if self.strategy.fateOfTail == .replaced, appointment.strategy.fateOfTail == .quarantined {
            // What was committed by the strategy before is never taken back.
            self.agreed = max(self.agreed, self.commitIndex)
        }
        if self.readPolicy.hasHadLeases, appointment.term.era > self.appointment?.term.era ?? 0 {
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
        // A seal is answered, and nothing has changed: its term begins now.
        if self.role == .leader, !self.isRecovering, self.log.lastTerm < self.term { self.beginTerm(into: &effects) }
    }

    /// Adopts the term that the catalog gave out, and leads it or follows. An old copy of a disk adopts none; it does so
    /// when that is over.
    mutating func heedAppointment(now: Instant, into effects: inout Effects) {
        guard let appointment, !self.isAbstaining, appointment.term >= self.term else { return }
        let isMine = appointment.primary == self.configuration.me
        // 1. A takes the group over to consensus: the record names it for the era's first term, for good.
        // 2. Its copy is deleted, and it is given a new one in the same run. That would lead, with an empty log.
        guard !isMine || appointment.term > self.configuration.floor.term else { return }
        let isNew = appointment.term > self.term
        // Where the group votes, it goes on from there by itself.
        guard isNew || self.strategy.authority == .catalog else { return }
        if isNew {
            self.write(
                hardState: HardState(term: appointment.term, votedFor: appointment.primary), into: &effects)
        } else if isMine, self.hardState.votedFor == nil {
            // Another one told of this term before the catalog did.
            self.write(hardState: HardState(term: self.term, votedFor: self.configuration.me), into: &effects)
        } else if isMine || self.leader != nil || appointment.primary == nil {
            return
        }
        self.becomeFollower(of: isMine ? nil : appointment.primary, term: self.term, now: now, into: &effects)
        if isMine { self.lead(now: now, into: &effects) }
    }

    /// In each era the group has one strategy. What a leader of a later one says means nothing before the catalog has said which:
    ///
    /// 1. A leads by in-sync, and then by primary-backup. B has not heard of that yet.
    /// 2. A tells B that it has committed 120. B takes it for never to be taken back, and makes a snapshot there.
    /// 3. A dies, and C leads next, with 110.
    ///
    /// Nor does a replica stand in an era that it does not know. After a start its catalog may be an old one:
    ///
    /// 1. The group has gone over from consensus to in-sync, and A alone counts by now.
    /// 2. B and C start again. By their catalogs they vote, and elect B, without what A has acknowledged.
    func knowsEra(of term: Term) -> Bool { term.era <= self.appointment?.term.era ?? 0 }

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
        if self.role == .leader { self.advanceCommit() }
    }

    // MARK: The set that counts

    /// This member is to be asked into the set. It counts from now on, until the outcome is known (`admissionEnded`):
    ///
    /// 1. The catalog lets S2 in; P does not hear of it, and acknowledges on itself and S1.
    /// 2. P and S1 die. S2 is appointed, without those writes.
    ///
    /// The catalog is asked once the member is abreast (`isAbreast`). Commits wait for that: else it could be behind by a
    /// little whenever one looks.
    /// - Returns: false where it keeps no copy, or is not there.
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

    /// Whether commits have waited for this member for so long: nothing came of it, or it is too far behind.
    public func standsStill(_ member: MemberID, for length: Nanoseconds, now: Instant) -> Bool {
        self.peers.contains {
            $0.member == member && $0.match < self.log.lastIndex
                && (now >= $0.lastProgress + length || now >= ($0.holdsUpSince ?? now) + length)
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
        /// How far the log went.
        var lastIndex: LogIndex
        var asked: Instant
    }

    /// One question at a time, for all reads and writes that came before it.
    mutating func considerQuestion(now: Instant, into effects: inout Effects) {
        if let question, now < question.asked + self.resendAfter { return }
        if self.readsOfRound.isEmpty, !self.readsWaiting.isEmpty, self.hasCommittedInTerm {
            swap(&self.readsWaiting, &self.readsOfRound)
            for at in self.readsOfRound.indices { self.readsOfRound[at].index = self.commitIndex }
        }
        let isOfWrites =
            self.strategy.confirmer(of: .write, self.membership) == .catalog
            && self.log.lastIndex > max(self.confirmedIndex, self.commitIndex)
        guard isOfWrites || !self.readsOfRound.isEmpty || self.lease.needsConfirmation else { return }
        self.lease.askedForConfirmation()
        self.questions += 1
        self.question = Question(number: self.questions, lastIndex: self.log.lastIndex, asked: now)
        effects.question = self.questions
    }

    /// A majority of the system group's voters knew of no later term when it was asked, after the question had come up.
    public mutating func confirmed(_ number: UInt64, now: Instant, into effects: inout Effects) {
        defer { self.checkInvariants() }
        guard self.role == .leader, let question, question.number == number else { return }
        self.question = nil
        self.lag.now = now
        self.confirmedIndex = question.lastIndex
        self.lease.confirmed(askedAt: question.asked)
        self.answerReadsOfRound(into: &effects)
        self.advanceCommit()
    }
}
