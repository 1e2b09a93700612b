/// One member of a group, which keeps a copy of the group's log. It is Raft (Ongaro, *Consensus: Bridging Theory and
/// Practice*, Stanford 2014), and the place to begin reading this module.
///
/// ## Model
///
/// A replica knows no clock, socket, disk or random source, and never waits. Its inputs are calls that carry the present
/// time, and it adds what is to be done about them to an `Effects`. The caller sends the messages, makes the writes durable,
/// reports that to `persisted`, and calls `flush` at the end of each turn. Bytes from peers never trap, but a broken
/// invariant does.
///
/// Three indexes divide the log:
///
/// - `durableIndex`: the entries up to here are on this replica's disk, without a gap.
/// - `commitIndex`: the entries up to here count, so clients may hear of them. They need not be on this disk yet.
/// - `agreedIndex`: no failover takes the entries up to here back. It is below `commitIndex` only under primary-backup.
///
/// The replica differs from the dissertation in these ways:
///
/// - Failures are detected outside, for each pair of nodes (`suspect`, `trust`, `doubt`), so an idle group sends nothing.
/// - Competing candidates are ordered by their logs, so the survivors of a lost leader do not split the vote.
/// - The catalog can appoint the leader in place of an election (`Strategy`, `Replica+Appointment`).
/// - A replica goes on following if its log has lost entries (`Replica+Holes`), or its disk is sick (`Replica+Fitness`).
///
/// ## Invariants
///
/// 1. A term has at most one leader. A replica votes once in a term, and its vote counts only when it is durable.
/// 2. An index and a term name one entry, and all entries before it. A peer that shows another hash there is reported in
///    `Effects.divergences`, and its entry is not taken.
/// 3. A replica acknowledges only what is durable. `Effects.sendAfterPersist` holds the answer back until then.
/// 4. A leader commits the entries of earlier terms only together with one of its own, and answers no read before that.
/// 5. An agreed entry is never replaced. An entry that is only committed is put aside on disk before it is cut off
///    (`Replica+Standing`).
/// 6. A leader answers a read only under a lease, or if its leadership was confirmed after the read had arrived.
///
/// `checkInvariants` checks after each input what one replica can check alone. The simulator checks whole groups.
public struct Replica: ~Copyable {
    public let configuration: ReplicaConfiguration
    public internal(set) var role: Role = .follower
    public internal(set) var hardState: HardState
    public internal(set) var leader: MemberID?
    public internal(set) var log: Log
    public internal(set) var commitIndex: LogIndex
    /// Under primary-backup, the last entry that all members that count have. Read it through `agreedIndex`.
    var agreed: LogIndex
    /// Last index of this log that is durable here.
    public internal(set) var persistedIndex: LogIndex
    /// This replica leads, and has committed an entry of its own term. Only then is its commit index the group's.
    public internal(set) var hasCommittedInTerm = false
    /// Leads, and closes the holes of its log first: it proposes nothing, sends no entry and confirms no read.
    public internal(set) var isRecovering = false
    public internal(set) var strategy: Strategy

    /// The longest round trip to a reachable node, as the node measures it.
    package var roundTrip: Nanoseconds = 0
    /// How long the disks of a majority of the nodes take for a sync, if that is noteworthy.
    package var syncTime: Nanoseconds = 0
    /// Its own disk is much slower: any other replica would lead better.
    package var isSlow = false

    var random: Random
    /// Counts the hard states that were given to the journal. The next property is the last of them that is durable.
    var hardStateVersion: UInt64 = 0
    var persistedHardStateVersion: UInt64 = 0
    /// Counts truncations, so that `persisted` can recognize a write whose entries have been replaced since.
    var truncations: UInt64 = 0
    var repairsWritten: UInt64 = 0
    /// The holes whose entries are back but not yet durable, each with the number of its write. Nearly always empty.
    var repairs: [(index: LogIndex, number: UInt64)] = []
    /// The commit index that leaders have told a log with holes. `commitIndex` itself stops before the first hole.
    var knownCommit: LogIndex = 0
    /// The last entry that a leader has sent for a hole of which nothing is known (`receiveAppendOverHoles`).
    var assumed: (index: LogIndex, entryTerm: Term, leaderTerm: Term)?
    var filling = Filling()
    var isAbstaining = false
    /// Its part of a limit that it shares with others, and whether the log had as much when that was said (`share(log:)`).
    var logShare = (bytes: Int.max, isUsedUp: false)
    /// What the disk can do.
    public internal(set) var fitness = Fitness.fit
    /// The disk space taken by what this leader has proposed since its disk became full.
    var lastBytes = 0
    /// The bytes of the entries that this replica has taken in while it was not fit.
    var memoryBytes = 0
    /// Nothing of this log is written any more (`Replica+Detached`).
    public internal(set) var isDetached = false
    /// How far the log equals that of this term's leader, while some of that still has to be acknowledged.
    var receivedUpTo: (index: LogIndex, term: Term)?
    /// The part of `receivedUpTo` that has been acknowledged.
    var acknowledgedUpTo: LogIndex = 0
    /// The replica has no state to serve from, so it lets others stand first. If nobody comes to lead within an election
    /// timeout, it stands all the same, because its log may be the best there is.
    public var isReluctant = false
    /// Its state waits for a later entry, so no snapshot will make room for that one.
    package var isHalted = false
    /// It was not ready to lead, and has let one election timeout pass for that reason (`beginCandidacy`).
    var hasHeldBack = false
    /// Memberships by the index they came with, oldest first; the last one counts.
    var memberships: [(index: LogIndex, membership: Membership)]
    var newestSnapshot: SnapshotMark?

    // Election.
    var suspected: [NodeID] = []
    /// Nodes that live but do not answer this one, and nodes that live but get no answer from this one (`doubt`).
    var mute: [NodeID] = []
    var deaf: [NodeID] = []
    /// A leader that gave up because nobody answered it lets others stand first until then.
    var standsNotBefore = Instant(nanoseconds: 0)
    /// Until then, or until a leader is known, a candidacy needs every voter (`awaitAllVoters`).
    var needsAllUntil = Instant(nanoseconds: 0)
    /// How often this replica has given up in that way since it last committed anything as a leader.
    var timesGivenUp = 0
    /// Whom this replica stood back for last, and in which term.
    var stoodBackFor: (member: MemberID, term: Term)?
    var electionDeadline: Instant?
    var granted: [MemberID] = []
    /// The hard state in which this candidate voted for itself.
    var candidacyVersion: UInt64 = 0
    var isTransferCandidate = false
    var held: [HeldRequest] = []

    /// The peers that have a data connection, including those that are no members, as they may become members. A node is
    /// listed once, with the incarnation that connected last.
    var connectedMembers: [MemberID] = []
    /// An append that could not be handled when it came. `flush` handles it as soon as that is possible (`postpone`).
    var unanswered: Message?

    // Leading.
    var peers: [Progress] = []
    /// Each append carries this number, and followers echo it. Raising it asks them whether they still follow.
    var round: UInt64 = 0
    /// The reads for which no confirmation has been asked yet, and those for which one is under way.
    var readsWaiting: [WaitingRead] = []
    var readsOfRound: [WaitingRead] = []
    /// The first round that began after all of `readsOfRound` had arrived.
    var roundOfReads: UInt64 = 0
    var roundStarted = Instant(nanoseconds: 0)
    var quorumLostAt: Instant?
    var transfer: (to: MemberID, deadline: Instant, isSent: Bool)?
    /// Did not take over when it was last asked to.
    var lastFailedSuccessor: MemberID?
    /// The bytes of the entries beyond the commit index.
    var uncommitted: Int = 0
    /// The next `flush` has to end a joint membership, or this replica's leadership (`settleMembership`).
    var owesMembership = false
    /// The membership changed since `flush` last looked whether a majority is there.
    var owesQuorumCheck = false

    // Where the catalog gives out terms.
    public internal(set) var appointment: Appointment?
    /// The members that count: those of the appointment, and the `admitted`.
    var appointed: Membership?
    /// The members that this primary asks into the in-sync set, until it knows the outcome (`admit`).
    var admitted: [MemberID] = []
    /// The log's end when this leader's term began: none of it may be missing, as any of it may be committed.
    var inheritedIndex: LogIndex = 0
    var questions: UInt64 = 0
    var question: Question?
    /// The log's end at the time of the last question that the catalog has confirmed.
    var confirmedIndex: LogIndex = 0
    /// How far members that count may be behind what is committed.
    public var maxLag = MaxLag()
    var lag = Lag()
    /// What members have said of their logs, in terms that nobody leads (`Replica+Standing`).
    var standings: [Standing] = []
    var toldStanding: (term: Term, at: Instant)?
    /// Entries after this index are no leader's any more, and are being put aside; in which term that was found.
    var parting: (after: LogIndex, term: Term)?
    /// Another is to be appointed that has all there is: nothing is added until that is decided.
    public var isHandingOver = false
    /// Up to here the log is known to be that of the leader of this term.
    var matched: (index: LogIndex, term: Term) = (0, 0)

    // Leases.
    package internal(set) var readPolicy = ReadPolicy()
    var lease: ReadLease
    var promise: LeasePromise
    /// The newest request for a lease in this turn. `flush` answers it.
    var leaseRequest: (from: MemberID, term: Term, stamp: UInt64)?
    var withheldVote: (candidate: MemberID, term: Term)?
    /// Leads, and commits nothing until its own promise to an earlier leader has ended.
    var isOutwaitingLease = false

    // Following.
    var roundEchoed: UInt64 = 0
    /// What the leader knows of this replica's readiness, if it has heard all that was said.
    var toldReadiness: (leader: MemberID, term: Term, readiness: Readiness)?

    /// With this the compiler passes a replica by its address. Without it every call that only reads copies all of the replica to
    /// the stack first, more than a kilobyte, some sixty times for each entry.
    private let staysInPlace: (any Sendable)? = nil

    struct HeldRequest {
        var message: Message
        var until: Instant
    }

    struct WaitingRead {
        var ticket: UInt64
        /// Nil: asked here.
        var from: MemberID?
        var index: LogIndex
    }

    public init(_ configuration: ReplicaConfiguration, restored: RestoredReplica, now: Instant) {
        self.configuration = configuration
        self.strategy = configuration.strategy
        self.hardState = restored.hardState
        self.log = Log(base: restored.snapshot, entries: restored.entries, holes: restored.holes)
        self.newestSnapshot = restored.snapshot
        self.commitIndex = restored.snapshot?.index ?? 0
        self.agreed = restored.snapshot?.index ?? 0
        self.persistedIndex = self.log.lastIndex
        self.random = Random(seed: configuration.seed)
        self.lease = ReadLease(length: configuration.leaseLength)
        self.promise = LeasePromise(leaseLength: configuration.leaseLength, assumedUntil: configuration.promisedUntil)
        self.memberships = [(restored.snapshot?.index ?? 0, restored.snapshot?.membership ?? restored.membership)]
        for entry in restored.entries where entry.kind == .membership {
            if let membership = Membership(encoded: entry.payload) {
                self.memberships.append((entry.index, membership))
            }
        }
        // A sick disk can have taken an entry, but not the record of its term (`Replica+Fitness`).
        if self.log.lastTerm > self.hardState.term {
            self.hardState = HardState(term: self.log.lastTerm, votedFor: nil)
        }
        self.role = self.isVoter ? .follower : .learner
        self.peers = self.makePeers()
        self.armElection(now: now)
    }

    // MARK: Views

    public var term: Term { self.hardState.term }
    public var lastIndex: LogIndex { self.log.lastIndex }
    public var lastTerm: Term { self.log.lastTerm }
    /// As `log.term(at:)` and `log.entry(at:)`, for which another module takes a copy of `log` first.
    package func term(at index: LogIndex) -> Term? { self.log.term(at: index) }
    package func entry(at index: LogIndex) -> Entry { self.log.entry(at: index) }
    /// The members that count: those of the newest membership in the log, committed or not, or those that the catalog names.
    public var membership: Membership {
        self.appointed ?? self.memberships[self.memberships.count - 1].membership
    }

    /// The members in force at an index: what a snapshot there has to name, as a later membership may yet be replaced.
    /// - Parameter index: at or after the log's base.
    public func membership(at index: LogIndex) -> Membership {
        var found = self.memberships[0].membership
        for (at, membership) in self.memberships where at <= index { found = membership }
        return found
    }
    public var isTransferring: Bool { self.transfer != nil }
    public var uncommittedBytes: Int { self.uncommitted }

    /// Highest index known to be durable at a member: at the leader, of each; elsewhere only of itself.
    public func matchIndex(of member: MemberID) -> LogIndex {
        if member == self.configuration.me { return self.durableIndex }
        for peer in self.peers where peer.member == member { return self.role == .leader ? peer.match : 0 }
        return 0
    }

    /// The earliest instant at which time alone changes something; nil where nothing is waited for.
    public var deadline: Instant? {
        var earliest = self.role == .leader ? nil : self.electionDeadline.map { $0 + self.timeForSyncs }
        func consider(_ instant: Instant) { earliest = min(earliest ?? instant, instant) }
        if !self.log.isWhole { consider(self.filling.deadline) }
        for request in self.held { consider(request.until) }
        if self.awaitsPromise { consider(self.promise.end) }
        if self.isVacant, let toldStanding { consider(toldStanding.at + Self.standingInterval) }
        if self.role == .leader {
            if let quorumLostAt { consider(quorumLostAt + self.electionTimeout) }
            if let transfer { consider(transfer.deadline + self.timeForSyncs) }
            if let question { consider(question.asked + self.resendAfter) }
            if !self.readsOfRound.isEmpty, self.strategy.authority == .vote {
                consider(self.roundStarted + self.resendAfter)
            }
            for peer in self.peers where peer.isConnected && (peer.isProbing || !peer.inflight.isEmpty) {
                consider(peer.silentSince + self.resendAfter)
            }
            if self.strategy.fateOfTail == .quarantined {
                for at in self.peers.indices where self.peers[at].isConnected && self.peers[at].state == .replicate {
                    if let until = self.restsUntil(at) { consider(until) }
                }
            }
        }
        return earliest
    }

    // MARK: Inputs

    public mutating func receive(_ message: Message, now: Instant, into effects: inout Effects) {
        defer { self.checkInvariants() }
        guard message.group == self.configuration.group, message.to == self.configuration.me,
            message.from != self.configuration.me
        else { return }
        // A term beyond the limit would let a peer's bytes make our own counting overflow.
        guard message.term < Message.numberLimit else { return }
        // A deleted copy of this member may have helped to end that term (`ReplicaConfiguration.floor`).
        guard !self.isBeforeFloor(message.term) else { return }
        // A member in an earlier term is still heard, so that it can learn the term from the answer.
        guard message.term >= self.term || self.isMember(message.from) || message.isForAnyone else { return }
        // What a commit index promises depends on the strategy of its era, which only the catalog can tell.
        guard self.knowsEra(of: message.term) else {
            if case .append = message.body { self.postpone(message) }
            return
        }
        switch message.body {
        case .preVote(let candidacy): self.receivePreVote(message, candidacy, now: now, into: &effects)
        case .preVoteReply(let granted): self.receivePreVoteReply(message, granted, now: now, into: &effects)
        case .vote(let candidacy): self.receiveVote(message, candidacy, now: now, into: &effects)
        case .voteReply(let granted): self.receiveVoteReply(message, granted, now: now, into: &effects)
        case .append(let append): self.receiveAppend(message, append, now: now, into: &effects)
        case .appendReply(let reply): self.receiveAppendReply(message, reply, now: now, into: &effects)
        case .timeoutNow: self.receiveTimeoutNow(message, now: now, into: &effects)
        case .readIndex(let ticket): self.receiveReadIndex(message, ticket, into: &effects)
        case .readIndexReply(let ticket, let index):
            // An index from anybody but the present leader may lack writes that a later leader has committed.
            if let index, message.term == self.term, message.from == self.leader {
                effects.reads.append((ticket, index))
            } else {
                effects.failedReads.append(ticket)
            }
        case .lease(let step, let stamp): self.receiveLease(step, stamp: stamp, message, now: now)
        case .entriesWanted(let wanted): self.receiveEntriesWanted(message, wanted, into: &effects)
        case .entries(let answers): self.receiveEntries(message, answers, now: now, into: &effects)
        }
    }

    /// Keeps an append for a later `flush`, unless one of a later term is kept already.
    mutating func postpone(_ append: Message) {
        let keptTerm = self.unanswered?.term ?? 0
        if append.term >= keptTerm { self.unanswered = append }
    }

    /// A write is durable. One that was overtaken confirms nothing:
    ///
    /// 1. Entry 7 of term 2 is on its way to the disk.
    /// 2. The leader of term 3 replaces it with its own entry 7.
    /// 3. The first write completes: what it made durable is not in the log any more.
    public mutating func persisted(_ ticket: WriteTicket, now: Instant, into effects: inout Effects) {
        defer { self.checkInvariants() }
        self.persistedHardStateVersion = max(self.persistedHardStateVersion, ticket.hardStateVersion)
        self.lag.now = now
        if ticket.truncations == self.truncations, ticket.lastIndex > self.persistedIndex {
            self.persistedIndex = min(ticket.lastIndex, self.log.lastIndex)
            if self.role == .leader { self.advanceCommit() }
            self.acknowledgeReceived(into: &effects)
        }
        if !self.repairs.isEmpty { self.repairsPersisted(through: ticket.repairs, into: &effects) }
        if self.role == .candidate { self.considerElected(now: now, into: &effects) }
    }

    /// Time has passed: to be called when `deadline` has come. Earlier or later does no harm.
    public mutating func wake(now: Instant, into effects: inout Effects) {
        defer { self.checkInvariants() }
        self.releaseHeld(now: now, into: &effects)
        if self.role == .leader {
            self.superviseLeadership(now: now, into: &effects)
        } else if let deadline = self.electionDeadline, now >= deadline + self.timeForSyncs {
            self.beginCandidacy(now: now, into: &effects)
        }
    }

    /// Once a turn, after all inputs: appends, commit indexes and rounds go out together.
    /// - Parameter now: read after the last of those inputs arrived (`Replica+Lease`).
    public mutating func flush(now: Instant, into effects: inout Effects) {
        defer { self.checkInvariants() }
        self.lag.now = now
        if !self.isAbstaining, !self.isParting, let message = self.unanswered, self.knowsEra(of: message.term) {
            self.unanswered = nil
            self.receive(message, now: now, into: &effects)
        }
        self.grantLease(now: now, into: &effects)
        self.resumeAfterPromise(now: now, into: &effects)
        self.settleMembership(now: now, into: &effects)
        if case .some = self.appointment {
            self.heedAppointment(now: now, into: &effects)
            if self.strategy.fateOfTail == .quarantined || self.isVacant {
                self.considerStanding(now: now, into: &effects)
            }
        }
        if self.role == .leader { self.flushLeader(now: now, into: &effects) }
        self.tellReadiness(into: &effects)
        // This follows the append that says who leads, because a peer's denial of an entry counts only in this term.
        if !self.log.isWhole { self.considerFilling(now: now, into: &effects) }
    }

    private mutating func flushLeader(now: Instant, into effects: inout Effects) {
        if self.owesQuorumCheck {
            self.owesQuorumCheck = false
            self.considerQuorum(now: now)
            self.considerRound(into: &effects)
        }
        self.readByLease(now: now, into: &effects)
        switch self.strategy.authority {
        case .vote: self.startRound(now: now, into: &effects)
        case .catalog: self.considerQuestion(now: now, into: &effects)
        }
        for at in self.peers.indices { self.sendAppends(to: at, now: now, into: &effects) }
    }

    // MARK: Durable state

    mutating func write(hardState: HardState, into effects: inout Effects) {
        self.hardState = hardState
        self.hardStateVersion += 1
        self.journal(.hardState(self.configuration.group, hardState), into: &effects)
        self.noteTicket(into: &effects)
    }

    mutating func append(_ entry: Entry, into effects: inout Effects) {
        self.log.append(entry)
        self.journal(.append(entry), into: &effects)
        if self.fitness != .fit { self.memoryBytes += Log.memoryBytes(of: entry) }
        if entry.kind == .membership, let membership = Membership(encoded: entry.payload) {
            self.memberships.append((entry.index, membership))
            self.membershipChanged()
        }
        self.noteTicket(into: &effects)
    }

    mutating func truncate(after index: LogIndex, into effects: inout Effects) {
        invariant(index >= self.commitIndex, "committed entries cut: \(index) < \(self.commitIndex)")
        self.log.truncate(after: index)
        self.truncations += 1
        self.persistedIndex = min(self.persistedIndex, index)
        if !self.repairs.isEmpty { self.repairs.removeAll { $0.index > index } }
        self.journal(.truncate(self.configuration.group, after: index), into: &effects)
        // A membership counts from when its entry is in the log, so it ends with that entry.
        var isChanged = false
        while self.memberships.count > 1, self.memberships[self.memberships.count - 1].index > index {
            self.memberships.removeLast()
            isChanged = true
        }
        if isChanged { self.membershipChanged() }
        self.noteTicket(into: &effects)
    }

    /// Describes all that has been given to the journal so far. A detached replica has written nothing, so a ticket would
    /// make entries count as durable that are on no disk.
    func noteTicket(into effects: inout Effects) {
        guard !self.isDetached else { return }
        effects.ticket = WriteTicket(
            lastIndex: self.log.lastIndex, hardStateVersion: self.hardStateVersion, truncations: self.truncations,
            repairs: self.repairsWritten)
    }

    func message(to member: MemberID, _ body: Message.Body, term: Term? = nil) -> Message {
        Message(
            group: self.configuration.group, from: self.configuration.me, to: member, term: term ?? self.term,
            body: body)
    }

    // MARK: Invariants

    func checkInvariants() {
        invariant(self.commitIndex <= self.log.lastIndex, "commit \(self.commitIndex) beyond \(self.log.lastIndex)")
        invariant(self.agreed <= self.commitIndex, "agreed \(self.agreed) beyond commit \(self.commitIndex)")
        invariant(
            self.log.baseIndex <= self.commitIndex, "base \(self.log.baseIndex) beyond commit \(self.commitIndex)")
        invariant(
            self.persistedIndex <= self.log.lastIndex, "durable \(self.persistedIndex) beyond \(self.log.lastIndex)")
        invariant(self.log.lastTerm <= self.term, "last term \(self.log.lastTerm) beyond \(self.term)")
        if let hole = self.log.holes.first {
            invariant(self.commitIndex < hole.index, "commit \(self.commitIndex) beyond the hole at \(hole.index)")
            invariant(self.role != .leader || self.isRecovering, "leads with a hole at \(hole.index)")
        }
        if self.role == .leader {
            invariant(
                self.leader == self.configuration.me, "leads, and holds \(String(describing: self.leader)) for leader")
        } else {
            invariant(self.leader != self.configuration.me, "holds itself for leader as \(self.role)")
        }
    }
}
