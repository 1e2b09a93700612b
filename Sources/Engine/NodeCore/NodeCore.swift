import Catalog
package import Formats
package import Replication

/// A node without its I/O, and the place to begin reading this module (docs/internals/architecture.md).
///
/// ## Model
///
/// The core works in *turns*. The shell calls `begin` with the present time, then inputs in any number and order, and then
/// `endTurn`, which moves everything on and fills `effects`. The shell carries those out and empties them. The core knows no
/// clock, socket, file, thread or random source, so the same inputs give the same effects. The simulator rests on that.
///
/// A node keeps a `Replica` and a state machine for each of its groups, and all groups share one journal. The system group's
/// state is the catalog, which says what other groups there are. This class runs the turn and the path of a command: it admits,
/// proposes, applies and reads. Everything else belongs to a *part* with its own state. A part calls only the parts that it was
/// made with, and never this class.
///
/// ## Invariants
///
/// - A vote or an acknowledgement leaves the node only after the journal batch that it rests on is durable.
/// - A state machine applies only committed entries, in the order of the log, and is never ahead of its log.
/// - A command takes effect at most once, however often it is sent. It carries its node, run and sequence number, and each
///   replica remembers which it has applied (docs/internals/fault-model.md, "Exactly once").
/// - A read is answered only from a state that has reached an index that the leader has confirmed for it.
/// - After a start, the node does not vote, stand or acknowledge until `DiskProof` has shown that its disk is no old copy.
/// - A group is closed only when the catalog says so, and never because a catalog that is behind lacks it.
///
/// `checkInvariants` has the conditions that the simulator checks after every turn.
///
/// The class is not Sendable. It has one owner, the core loop.
package final class NodeCore: CorePart {
    let journal: JournalBatcher
    package let book: IncidentBook
    let decisions: Decisions
    package let proof: DiskProof
    package let disks: DiskWatch
    package let memory: MemoryKeeper
    package let contents: ContentsWatch
    package let desk: ClientDesk
    package let confirmer: Confirmer
    package let outages: OutageWatch
    package let eligibility: LeaderEligibility
    package let tails: TailKeeper
    package let bulk: BulkTraffic
    package let state: StateKeeper
    package let containment: Containment?
    let reception: Reception
    package let visits: GuestKeeper
    package let control: ClusterController
    let follower: CatalogFollower
    package let health: HealthSurvey
    package let reporter: IncidentReporter
    package let peerWatch: PeerWatch

    /// Lent to the state machines, for each command applied or read.
    var call = Call()

    /// - Parameter recovered: what the journal held, by group; groups it does not name begin empty.
    package init(
        _ configuration: NodeConfiguration, recovered: [GroupID: RecoveredGroup], detector: FailureDetector,
        crashes: CrashHistory? = nil, now: Instant
    ) {
        let table = GroupTable(NodeRoster(Turn(configuration, now: now), effects: NodeEffects()), recovered: recovered)
        self.journal = JournalBatcher(bytes: configuration.journalBytes, now: now)
        self.book = IncidentBook(table)
        self.decisions = Decisions(table)
        self.proof = DiskProof(table)
        self.disks = DiskWatch(table, journal: self.journal, book: self.book)
        self.memory = MemoryKeeper(table)
        self.contents = ContentsWatch(table, book: self.book, disks: self.disks)
        self.confirmer = Confirmer(table)
        self.outages = OutageWatch(table, book: self.book, proof: self.proof, disks: self.disks)
        let service = ServiceWatch(table, book: self.book, outages: self.outages)
        self.desk = ClientDesk(table, book: self.book, proof: self.proof, service: service)
        self.eligibility = LeaderEligibility(table, proof: self.proof, disks: self.disks)
        self.tails = TailKeeper(table, book: self.book, disks: self.disks, desk: self.desk)
        self.bulk = BulkTraffic(table, disks: self.disks)
        self.state = StateKeeper(
            table, journal: self.journal, book: self.book, proof: self.proof, disks: self.disks, memory: self.memory,
            tails: self.tails, bulk: self.bulk)
        self.containment =
            if let crashes {
                Containment(
                    table, history: crashes, book: self.book, proof: self.proof, confirmer: self.confirmer,
                    tails: self.tails, state: self.state)
            } else {
                nil
            }
        self.reception = Reception(table)
        self.visits = GuestKeeper(
            table, journal: self.journal, proof: self.proof, disks: self.disks, desk: self.desk,
            tails: self.tails, checkpoints: self.state.checkpoints, reception: self.reception)
        self.control = ClusterController(
            table, journal: self.journal, book: self.book, decisions: self.decisions, proof: self.proof,
            disks: self.disks, memory: self.memory, contents: self.contents, eligibility: self.eligibility,
            tails: self.tails, visits: self.visits)
        self.follower = CatalogFollower(
            table, journal: self.journal, book: self.book, decisions: self.decisions, proof: self.proof,
            disks: self.disks, contents: self.contents, desk: self.desk, confirmer: self.confirmer, bulk: self.bulk,
            state: self.state, containment: self.containment, reception: self.reception, visits: self.visits,
            control: self.control)
        self.health = HealthSurvey(
            table, book: self.book, proof: self.proof, disks: self.disks, contents: self.contents, service: service,
            eligibility: self.eligibility, bulk: self.bulk, containment: self.containment)
        self.reporter = IncidentReporter(table, book: self.book, service: service, scrub: self.state.scrub)
        self.peerWatch = PeerWatch(
            table, book: self.book, decisions: self.decisions, proof: self.proof, disks: self.disks, bulk: self.bulk,
            health: self.health, detector: detector)
        super.init(table)
        for group in recovered.values.sorted(by: { $0.group < $1.group }) where group.isDropped {
            // A crash may have come before the dropped group's files were deleted, so they are deleted again.
            self.effects.obsoleteSnapshots.append((group.group, below: .max, keeping: []))
        }
        self.follower.open(.system, .standard, .consensus, founders: configuration.founders)
        // A catalog without a snapshot begins with `default` on every node. Any other has to be read first.
        if !configuration.mayPlaceDefault
            || recovered[.system]?.snapshot == nil && recovered[.default]?.isDropped != true
        {
            self.follower.open(.default, .standard, configuration.strategy, founders: configuration.founders)
        }
        self.peerWatch.meet(self.table.wake(.system)!.replica.membership)
        self.proof.resumeRollback()
        self.peerWatch.clocks.start()
    }

    /// The shell sets it from the catalog's record of backups.
    package var archive: ArchiveDemand {
        get { self.table.archiveDemand }
        set {
            let wasFenced = self.table.archiveDemand.isFenced
            self.table.archiveDemand = newValue
            if newValue.isFenced != wasFenced { self.outages.superviseOutage() }
        }
    }

    // MARK: Time

    /// Begins a turn: all inputs until `endTurn` happen at this time.
    package func begin(now: Instant, wall: WallTime) { self.turn.reach(now, wall: wall) }

    /// The earliest instant at which there is something to do without further input.
    package var deadline: Instant? { self.table.agenda.deadline }

    /// Runs the timeouts and the periodic work. It is called every 20 ms, or every 40 ms if no other input arrives.
    package func tick() {
        self.desk.takeOffPause()
        self.desk.holds.endOverdue()
        self.peerWatch.superviseAnswers()
        self.disks.superviseSyncs()
        self.contents.superviseContents()
        self.outages.superviseOutage()
        self.turn.countTick()
        self.peerWatch.clocks.tick()
        for group in self.table.groups where self.isDueForTick(group) {
            group.isDue = true
            group.replica.roundTrip = self.roster.roundTrip
            group.replica.syncTime = self.roster.syncTime
            if let deadline = group.replica.deadline, deadline <= self.now {
                group.replica.wake(now: self.now, into: &group.effects)
            }
            self.desk.expireRequests(of: group)
            self.state.logLimit.superviseLog(of: group)
            self.state.checkpoints.considerCheckpoint(of: group)
            self.state.checkpoints.considerAskingForCheckpoint(of: group)
            self.peerWatch.clocks.considerTime(of: group)
            self.state.fetcher.superviseCopy(of: group)
            self.state.lender.superviseCopies(of: group)
            self.state.receiver.superviseSnapshots(of: group)
            self.control.changer.considerReplacements(in: group)
            self.control.changer.considerLeavers(in: group)
            self.control.changer.considerSettling(group)
            self.state.checkpoints.restOnSnapshot(group)
            self.state.healer.superviseHealing(of: group)
            self.state.holes.superviseHoles(of: group)
            self.state.rewinder.superviseTail(of: group)
            self.disks.superviseCopies(of: group)
            self.disks.superviseDisks(of: group)
            self.state.checkpoints.superviseJournalling(of: group)
            self.state.judge.superviseDivergence(of: group)
            self.containment?.supervise(group)
            self.eligibility.superviseEligibility(of: group)
        }
        self.state.checkpoints.proposeCheckpoints()
        self.visits.superviseGuests()
        self.memory.superviseMemory()
        self.disks.superviseDiskLevel()
        self.control.appointer.superviseRecords(isTick: true)
        self.eligibility.considerDetour()
        self.proof.superviseRollback()
        self.peerWatch.histories.tick()
        self.control.recoverer.superviseRestoration()
        self.control.placer.considerPlacements()
        self.control.balancer.superviseBalance()
        self.eligibility.superviseClock()
        self.eligibility.superviseEligibility()
        self.state.scrub.superviseRot()
        self.proof.considerPatience()
        self.proof.forgetEndedStrangers()
        self.control.changer.considerRetirements()
        self.control.changer.considerOwnLeave()
        self.control.placer.considerSpares()
        self.considerVersion()
        self.containment?.tick()
        self.tails.reportTails()
        self.health.tick()
        self.reporter.tick()
        self.tails.copyTails()
        self.bulk.tick()
    }

    /// Whether the group needs this tick. A quiet group is looked at only a few times a second, unless a deadline has
    /// come.
    private func isDueForTick(_ group: Group) -> Bool {
        if group.id <= .default || self.turn.isTurnOfQuiet(group.id) { return true }
        if group.isDue || self.turn.hasAdvanced(group) {
            group.wasQuiet = group.isQuiet && !(self.memory.areLogsLong && group.replica.logBytes != group.countedLog)
            group.awaitsTime = group.wasQuiet && group.isLeader && group.halt == nil && group.machine.nextChange != nil
        }
        // Bad pages are checked at every tick, because readers find them on their own threads, without waking the
        // group.
        if !group.wasQuiet || group.hasBadPages { return true }
        if let deadline = group.deadline, deadline <= self.now { return true }
        return group.awaitsTime && self.table.isTimeDue(for: group)
    }

    // MARK: The turn

    /// Does everything that the inputs since `begin` have made possible.
    ///
    /// - Parameter now: a time that was read after the last of those inputs. Leases depend on that, because the process
    ///   may have been paused since `begin`.
    package func endTurn(now: Instant) {
        self.turn.reach(now, wall: self.wall)
        self.table.agenda.takeDue(self.advance)
        self.follower.followCatalog()
        self.control.appointer.followRecords()
        self.control.appointer.superviseRecords(isTick: false)
        self.confirmer.considerConfirmations(advance: self.advance, drain: self.drain)
        for guest in self.table.guests where guest.isDue {
            if self.visits.advanceGuest(guest) { self.sendOrQueue(guest) }
        }
        if self.tails.reports.isUrgent { self.tails.reportTails() }
        self.admitQueued()
        self.desk.considerWaits()
        self.proof.settleRuns()
        self.bulk.endTurn(send: self.sendBulk)
        self.gatherJournal()
        self.peerWatch.awaitAnswers()
        if self.turn.isStopping { self.continueStop() }
    }

    func advance(_ group: Group) {
        self.table.advanced.append(group)
        group.advancedAfter = self.turn.ticks
        group.isDue = false
        // The flag is cleared for a moment, to see whether this very group asks for another turn. Only then does it
        // stay due.
        let wantsTurn = self.effects.wantsTurn
        self.effects.wantsTurn = false
        defer {
            group.isDue = group.isDue || self.effects.wantsTurn
            self.effects.wantsTurn = self.effects.wantsTurn || wantsTurn
        }
        self.followLeadership(of: group)
        if self.desk.service.isWatching(group) { self.desk.measure(at: group) }
        self.sendOrQueue(group)
        self.proposeQueued(group)
        self.askForReads(group)
        if group.crashGuard?.needsReadIndex == true { self.containment?.askForReadIndex(of: group) }
        group.replica.flush(now: self.now, into: &group.effects)
        self.drain(group)
        self.peerWatch.histories.landmarks.follow(group)
        let applied = group.appliedIndex
        self.apply(group)
        // The leader may have to evict now, or have room for the writes that it held back.
        if group.appliedIndex > applied, group.awaitsRoom || group.evicts, group.isLeader {
            self.effects.wantsTurn = true
        }
        if group.copying != nil { self.state.fetcher.advance(copyOf: group) }
        if group.id == .system { self.disks.followProbe(in: group) }
        self.desk.giveTurns(in: group)
        if group.isBucket { self.contents.noteApplied(in: group) }
        self.serveReads(group)
        self.state.checkpoints.pumpCheckpoint(group)
        if let host = group.host {
            self.reception.attendVisitors(of: group, host)
            self.visits.considerGuest(of: group, host)
        }
        group.deadline = group.replica.deadline
    }

    /// Moves the replica's effects into the node's, or to the parts that handle them.
    func drain(_ group: Group) {
        for message in group.effects.sendNow { self.effects.messages.append((message.to.node, .replica(message))) }
        group.effects.sendNow.empty()
        for answer in group.effects.reads where !self.confirmer.takeAnswer(answer.ticket, answer.index) {
            if self.peerWatch.histories.takeAnswer(answer.ticket) { continue }
            group.reads.answer(answer.ticket, answer.index)
            group.crashGuard?.answered(answer.ticket, with: LogPosition(term: group.replica.term, index: answer.index))
        }
        group.effects.reads.empty()
        for ticket in group.effects.failedReads where !self.confirmer.takeAnswer(ticket, nil) {
            group.reads.fail(ticket)
        }
        group.effects.failedReads.empty()
        for (index, member) in group.effects.divergences {
            self.peerWatch.histories.foundContradiction(in: group, at: index, with: member)
        }
        group.effects.divergences.empty()
        if group.holes != nil { self.state.holes.followHoleRepair(of: group) }
        if let successor = group.effects.successor { self.control.sets.handOver(group, to: successor) }
        if group.effects.hasStanding {
            group.effects.hasStanding = false
            self.control.appointer.tellStanding(of: group)
            self.decisions.requestReview()
        }
        if let index = group.effects.tail {
            group.effects.tail = nil
            self.state.rewinder.keepTail(of: group, after: index)
        }
        for member in group.effects.snapshotsNeeded {
            self.state.sender.beginSending(group, to: member, isBehind: true)
        }
        group.effects.snapshotsNeeded.empty()
        for member in group.effects.backlogs { self.bulk.want(.log(group.id), of: group.id, to: member.node) }
        group.effects.backlogs.empty()
    }

    private func sendBulk(_ work: BulkAccount.Work, atMost limit: Int, to member: MemberID) -> Bool {
        switch work {
        case .snapshot(let id):
            return self.table.groups[id].map { self.state.sender.readPiece(of: $0, atMost: limit, for: member) }
                ?? false
        case .log(let id):
            guard let group = self.table.groups[id] else { return false }
            let bytes =
                self.state.lender.sendEntries(of: group, pieceBytes: limit, to: member)
                ?? group.replica.sendBacklog(to: member, atMost: limit, now: self.now, into: &group.effects)
            self.bulk.sent(work, bytes: bytes, to: member.node)
            self.drain(group)
            group.deadline = group.replica.deadline
            return true
        case .fetch: return false
        }
    }

    // MARK: Stopping

    private static let patienceForRequests = Nanoseconds.seconds(5)
    private static let patienceForAccount = Nanoseconds.milliseconds(500)

    /// Hands every leadership over, then stops; `isStopped` tells when.
    package func stop() {
        guard !self.turn.isStopping else { return }
        self.turn.beginStop()
        if !self.control.changer.hasLeft { self.book.damaged(.stopped) }
        self.health.tick()
        self.continueStop()
    }
    package private(set) var isStopped = false

    private func continueStop() {
        guard !self.isStopped else { return }
        var leads = false
        // A group without another voter has nobody to hand over to, and would hold up the stop until its timeout.
        for group in self.table.wakeAll() where group.isLeader && !self.roster.peers.isEmpty && !group.isOnlyCopy {
            leads = true
            if !group.replica.isTransferring {
                _ = group.replica.transfer(
                    to: nil, leavesAnyway: true, now: self.now, into: &group.effects)
            }
        }
        self.reporter.tick()
        // The stop waits only briefly to be recorded in the ledger. If all nodes stop at once, none is left to record
        // it.
        let isAccountKept =
            self.reporter.hasReportedStop || self.now - self.turn.stopBegan >= Self.patienceForAccount
        let isQuiet =
            self.table.groups.allSatisfy { $0.id == .system || $0.origin.isEmpty }
            && self.table.guests.allSatisfy(\.origin.isEmpty)
            // A sick disk may never complete its writes, so the stop does not wait for it.
            && (self.journal.isIdle || !self.disks.disk.isWell) && !self.tails.owesStreamEnds
        if (!leads && isQuiet && isAccountKept) || self.now - self.turn.stopBegan >= Self.patienceForRequests {
            self.isStopped = true
        }
    }
}

extension Array {
    /// Removes all elements and keeps the capacity. Most lists of effects have never had an element, and `removeAll`
    /// takes its slow path for those.
    @inline(__always)
    mutating func empty() {
        if self.count == 1 { self.removeLast() } else if !self.isEmpty { self.removeAll(keepingCapacity: true) }
    }
}
