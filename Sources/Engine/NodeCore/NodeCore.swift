package import Catalog
package import Formats
package import Replication

/// A node without its I/O: the replicas of all groups, the streams of clients' requests into them, exactly-once,
/// failure detection, checkpoints and the account of incidents.
///
/// The shell calls inputs in any number and order, each with the present time, then `endTurn`, which moves everything on
/// and fills `effects`; it carries those out and empties them. The core knows no clock, socket, file, thread or random
/// source; the same inputs give the same effects, which is what the simulator rests on.
///
/// Not Sendable: one owner, the core loop.
package final class NodeCore {
    package let configuration: NodeConfiguration
    package var effects = NodeEffects()

    var admission: AdmissionQueue
    var clients = ClientRequests()
    var waits = Waits()
    var journal: JournalBatcher
    var memory = MemoryBudget()
    var identity: DiskIdentity
    var runMemory: RunMemory
    var presence: Presence
    var controller = ClusterController()
    var departures = Departures()
    var balancer: Balancer

    /// Sorted by id.
    var groups: [Group] = [] {
        didSet { self.groupIDs = self.groups.map(\.id) }
    }
    /// Theirs, side by side: the search for one, at every message, touches none of the others.
    private var groupIDs: [GroupID] = []
    /// Spaces whose requests no copy here answers. Sorted by id.
    var guests: [Guest] = []
    let agenda = Agenda()
    var checkpoints = CheckpointQueue()
    /// Those that had a part in this turn. A hundred others cost nothing.
    var advanced: [Group] = []
    private(set) var ticks: UInt64 = 0
    /// Of the journal, as it was at the start: groups that the catalog has not shown yet, and those that are dropped.
    var recovered: [GroupID: RecoveredGroup] = [:]
    /// What `groups` and `guests` follow.
    var followed = CatalogSeen()
    package internal(set) var hasPlacedSpaces = false
    /// Kept here, because a shard's state may be made anew while the catalog's is.
    var slots: [GroupID: Range<Int>] = [:]
    var givenUpCopies = GivenUpCopies()
    /// How many SQL sessions read this node's copy of each database (`NodeCore+SQLSessions`).
    var sqlSessions: [GroupID: Int] = [:]
    /// Set by the shell, for this node's `Layout.Site`.
    package var relayAddress: (host: String, port: UInt16) = ("", 0)
    /// Set by the shell, about once a second.
    package var room = DiskRoom.unlimited
    /// The shell sets it from the catalog's record of backups.
    package var archive = ArchiveDemand() {
        didSet { if self.archive.isFenced != oldValue.isFenced { self.superviseOutage() } }
    }
    /// What the peers were last told of this node's disk.
    var toldDiskLevel: DiskLevel?
    var catalogQuestion = CatalogQuestion.none
    var placementsSeen: PlacementsSeen?
    /// Messages for groups that this node's copy of the catalog does not have yet; oldest first.
    var early: [Message] = []
    /// All others in `register`, by number.
    var peers: [Peer] = []
    /// The newest that anyone has told of.
    package internal(set) var register: NodeRegister
    /// The newest members of the system group that a peer has told of, with their entry's index.
    var toldMembers: (index: LogIndex, membership: Membership)?
    var hasLeft = false
    var now = Instant(nanoseconds: 0)
    var wall = WallTime(nanoseconds: 0)
    var random: Random
    /// Lent to the state machines, for each command applied or read.
    var call = Call()

    var lastReadTicket: UInt64 = 0
    package private(set) var isStopping = false
    private var stopBegan = Instant(nanoseconds: 0)
    /// What to do about this node's own incidents.
    var incidents: IncidentTracker
    var incidentFile: IncidentFile
    var detector: FailureDetector
    var answersJudgedAt: Instant
    /// The longest round trip to a connected peer, at the last tick. Timeouts follow it.
    var roundTrip: Nanoseconds = 0
    var detour = Detour()
    var isolation = Isolation()
    /// Age of this node's oldest unfinished sync, at the last look.
    var ownSyncAge: Nanoseconds = 0
    var ownSyncTime = SyncTime()
    /// How long the quickest majority of the disks take for a sync, at the last tick. Waits for a disk follow it.
    var syncTime: Nanoseconds = 0
    package internal(set) var slowDisk = SlowDiskWatch()
    package private(set) lazy var bulk: BulkTraffic = BulkTraffic(in: self)
    package internal(set) var disk = DiskHealth()
    package internal(set) var lacksFreeSpace = false
    var hadFreeSpaceAt: Instant
    var ownReturn = OwnReturn.starting
    var diskAccount: OwnFaultAccount
    var clockAccount: OwnFaultAccount
    var supervised: [GroupID: SupervisedSpace] = [:]
    var clockCheck = ClockCheck()
    /// This disk is an older copy of itself, and what to do about that is not decided yet.
    var rollback: Rollback?
    /// This disk went back with a majority of the others, and the groups have not all caught up yet.
    var restoration: Restoration?
    let startedAt: Instant
    var rot = RotRepair()
    var contents = ContentsRecovery()
    /// Another one where `namedSnapshots` may be.
    package internal(set) var namedSnapshotsVersion: UInt64 = 0
    /// Numbers the readings of snapshot files.
    var loads: UInt64 = 0
    var ledgerCheckedAt = Instant(nanoseconds: 0)
    var confirmations = Confirmations()
    var tails: TailReports
    /// Nil in a process that leaves no crash notes.
    package private(set) var containment: Containment?

    /// - Parameter recovered: what the journal held, by group; groups it does not name begin empty.
    package init(
        _ configuration: NodeConfiguration, recovered: [GroupID: RecoveredGroup], detector: FailureDetector,
        crashes: CrashHistory? = nil, now: Instant
    ) {
        self.configuration = configuration
        self.now = now
        self.admission = AdmissionQueue(maxBytes: configuration.maxQueuedBytes)
        self.random = Random(seed: configuration.seed)
        self.journal = JournalBatcher(bytes: configuration.journalBytes, now: now)
        self.incidents = IncidentTracker(
            me: configuration.me.node, run: configuration.run, file: configuration.openIncidents,
            boot: configuration.boot, now: now, wall: configuration.wall)
        self.incidentFile = IncidentFile(after: configuration.openIncidents.number)
        self.detector = detector
        self.answersJudgedAt = now
        self.presence = Presence(now: now)
        self.balancer = Balancer(now: now)
        self.diskAccount = OwnFaultAccount(me: configuration.me.node, run: configuration.run, first: 1 << 19)
        self.clockAccount = OwnFaultAccount(me: configuration.me.node, run: configuration.run, first: 3 << 18)
        self.runMemory = RunMemory(configuration.peerRuns)
        self.tails = TailReports(kept: configuration.keptTails)
        self.startedAt = now
        self.hadFreeSpaceAt = now
        let isEmpty = recovered.values.allSatisfy {
            $0.hardState == .initial && $0.snapshot == nil && $0.entries.isEmpty && $0.isWhole && !$0.isDropped
        }
        self.identity = DiskIdentity(configuration, beganEmpty: isEmpty)
        self.restoration = configuration.restoration
        self.register = configuration.register ?? NodeRegister(founders: configuration.founders)
        self.peers = self.register.nodes.filter { $0.node != configuration.me.node }.map { Peer(member: $0.member) }
        // So that a late answer to an earlier run's question is no answer to one of this run.
        self.lastReadTicket = self.random.next() >> 1
        self.recovered = recovered
        self.containment = crashes.map { Containment($0, in: self) }
        for group in recovered.values where group.isDropped {
            // Whether its files went is not known.
            self.effects.obsoleteSnapshots.append((group.group, below: .max, keeping: []))
        }
        self.open(.system, .standard, .consensus, founders: configuration.founders)
        // A catalog without a snapshot begins with `default` on every node. Any other has to be read first.
        if !configuration.mayPlaceDefault
            || recovered[.system]?.snapshot == nil && recovered[.default]?.isDropped != true
        {
            self.open(.default, .standard, configuration.strategy, founders: configuration.founders)
        }
        self.meet(self.wake(.system)!.replica.membership)
        self.resumeRollback()
    }

    /// To be looked at. Who gives it something to do takes it by `wake(.system)`.
    var system: Group { self.groups[0] }

    /// This node's copy of the catalog, as far as it is applied.
    var catalog: CatalogMachine { self.system.machine as! CatalogMachine }

    // MARK: Time

    /// Begins a turn: all inputs until `endTurn` happen at this time.
    package func begin(now: Instant, wall: WallTime) {
        self.now = max(self.now, now)
        self.wall = wall
    }

    /// The earliest instant at which there is something to do without further input.
    package var deadline: Instant? { self.agenda.deadline }

    /// Something that takes time was waited for: called every 20 ms; every 40 where nothing else comes in.
    package func tick() {
        self.takeOffPause()
        self.superviseAnswers()
        self.superviseSyncs()
        self.superviseContents()
        self.superviseOutage()
        self.ticks &+= 1
        for group in self.groups where self.isDueForTick(group) {
            group.isDue = true
            group.replica.roundTrip = self.roundTrip
            group.replica.syncTime = self.syncTime
            if let deadline = group.replica.deadline, deadline <= self.now {
                group.replica.wake(now: self.now, into: &group.effects)
            }
            self.expireRequests(of: group)
            self.superviseLog(of: group)
            self.considerCheckpoint(of: group)
            self.considerAskingForCheckpoint(of: group)
            self.considerTime(of: group)
            self.superviseSnapshots(of: group)
            self.considerReplacements(in: group)
            self.considerLeavers(in: group)
            self.considerSettling(group)
            self.restOnSnapshot(group)
            self.superviseHealing(of: group)
            self.superviseHoles(of: group)
            self.superviseTail(of: group)
            self.superviseCopies(of: group)
            self.superviseDisks(of: group)
            self.superviseJournalling(of: group)
            self.superviseDivergence(of: group)
            self.containment?.supervise(group)
            self.superviseEligibility(of: group)
        }
        self.proposeCheckpoints()
        self.superviseGuests()
        self.superviseMemory()
        self.superviseDiskLevel()
        self.superviseRecords(isTick: true)
        self.considerDetour()
        self.superviseRollback()
        self.superviseRestoration()
        self.considerPlacements()
        self.superviseBalance()
        self.superviseClock()
        self.superviseEligibility()
        self.superviseRot()
        self.considerPatience()
        self.considerRetirements()
        self.considerOwnLeave()
        self.considerSpares()
        self.considerVersion()
        self.containment?.tick()
        self.tickIncidents()
        self.reportTails()
        self.copyTails()
        self.bulk.tick()
        #if DEBUG
            self.clients.checkInvariants()
        #endif
    }

    /// Where nothing is under way, nothing is looked after more than a few times a second, unless a time has come.
    private func isDueForTick(_ group: Group) -> Bool {
        if group.id <= .default || self.isTurnOfQuiet(group.id) { return true }
        if group.isDue || self.hasAdvanced(group) {
            group.wasQuiet = group.isQuiet && !(self.areLogsLong && group.replica.logBytes != group.countedLog)
        }
        // Readers find bad pages on threads of their own.
        if !group.wasQuiet || group.hasBadPages { return true }
        if let deadline = group.deadline, deadline <= self.now { return true }
        return self.isTimeDue(for: group)
    }

    /// Since the tick before this one.
    func hasAdvanced(_ group: Group) -> Bool { group.advancedAfter + 1 >= self.ticks }

    func isTurnOfQuiet(_ id: GroupID) -> Bool { (self.ticks &+ id.rawValue >> 32) % 16 == 0 }

    // MARK: The turn

    /// Moves everything on that the inputs since `begin` made possible.
    /// - Parameter now: read after the last of them. Leases rest on that, as the process may have been paused since `begin`.
    package func endTurn(now: Instant) {
        self.now = max(self.now, now)
        self.agenda.takeDue(self.advance)
        self.followCatalog()
        self.followRecords()
        self.superviseRecords(isTick: false)
        self.considerConfirmations()
        for guest in self.guests where guest.isDue { self.advance(guest) }
        if self.tails.isUrgent { self.reportTails() }
        self.admitQueued()
        self.considerWaits()
        self.settleRuns()
        self.bulk.endTurn()
        self.gatherJournal()
        self.awaitAnswers()
        if self.isStopping { self.continueStop() }
    }

    func advance(_ group: Group) {
        self.advanced.append(group)
        group.advancedAfter = self.ticks
        group.isDue = false
        let wantsTurn = self.effects.wantsTurn
        self.effects.wantsTurn = false
        defer {
            group.isDue = group.isDue || self.effects.wantsTurn
            self.effects.wantsTurn = self.effects.wantsTurn || wantsTurn
        }
        self.noteWaiting(at: group)
        self.followLeadership(of: group)
        self.sendOrQueue(group)
        self.proposeQueued(group)
        self.askForReads(group)
        if group.crashGuard?.needsReadIndex == true { self.containment?.askForReadIndex(of: group) }
        group.replica.flush(now: self.now, into: &group.effects)
        self.drain(group)
        let applied = group.appliedIndex
        self.apply(group)
        // The leader may have to evict now, or have room for the writes that it held back.
        if group.appliedIndex > applied, group.awaitsRoom || group.evicts, group.isLeader {
            self.effects.wantsTurn = true
        }
        if group.id == .system {
            self.slowDisk.applied(before: group.origin.isEmpty ? .max : group.origin.firstUnapplied, now: self.now)
        }
        self.giveTurns(in: group)
        if group.isBucket, case let shown = group.isSound ? group.appliedIndex : nil, shown != group.shownIndex {
            (group.shownIndex, self.contents.hasApplied) = (shown, true)
        }
        self.serveReads(group)
        self.pumpCheckpoint(group)
        if let host = group.host {
            self.attendVisitors(of: group, host)
            self.considerGuest(of: group, host)
        }
        group.deadline = group.replica.deadline
    }

    /// Carries over what the replica wants done.
    func drain(_ group: Group) {
        for message in group.effects.sendNow { self.effects.messages.append((message.to.node, .replica(message))) }
        group.effects.sendNow.empty()
        for answer in group.effects.reads where !self.confirmations.answered(answer.ticket, answer.index) {
            group.reads.answer(answer.ticket, answer.index)
            group.crashGuard?.answered(answer.ticket, with: LogPosition(term: group.replica.term, index: answer.index))
        }
        group.effects.reads.empty()
        for ticket in group.effects.failedReads where !self.confirmations.answered(ticket, nil) {
            group.reads.fail(ticket)
        }
        group.effects.failedReads.empty()
        for (index, member) in group.effects.divergences {
            self.effects.events.append(.diverged(group.id, index, member.node))
            self.judgeContradiction(in: group, with: member)
        }
        group.effects.divergences.empty()
        if group.holes != nil { self.followHoleRepair(of: group) }
        if let successor = group.effects.successor { self.handOver(group, to: successor) }
        if group.effects.hasStanding {
            group.effects.hasStanding = false
            self.tellStanding(of: group)
            self.controller.requestReview()
        }
        if let index = group.effects.tail {
            group.effects.tail = nil
            self.keepTail(of: group, after: index)
        }
        for member in group.effects.snapshotsNeeded { self.beginSending(group, to: member, isBehind: true) }
        group.effects.snapshotsNeeded.empty()
        for member in group.effects.backlogs { self.bulk.want(.log(group.id), of: group.id, to: member.node) }
        group.effects.backlogs.empty()
    }

    /// Finds a group, and schedules it for this turn. O(log groups).
    func wake(_ id: GroupID) -> Group? {
        let at = self.groupIDs.place(of: id) { $0 }
        guard at < self.groupIDs.count, self.groupIDs[at] == id else { return nil }
        let group = self.groups[at]
        group.isDue = true
        return group
    }

    /// All of them, where something concerns each.
    func wakeAll() -> [Group] {
        for group in self.groups { group.isDue = true }
        return self.groups
    }

    // MARK: Stopping

    private static let patienceForRequests = Nanoseconds.seconds(5)
    private static let patienceForAccount = Nanoseconds.milliseconds(500)

    /// Hands every leadership over, then stops; `isStopped` tells when.
    package func stop() {
        guard !self.isStopping else { return }
        self.isStopping = true
        self.stopBegan = self.now
        let led = self.groups.filter { $0.leadsItsSpace && !$0.isOnlyCopy }.map { ($0.id, $0.replica.term) }
        if !self.hasLeft {
            self.incidents.plannedStop(
                run: self.configuration.run, led: self.peers.isEmpty ? [] : led, now: self.now, wall: self.wall)
        }
        self.tickIncidents()
        self.continueStop()
    }

    package private(set) var isStopped = false

    private func continueStop() {
        guard !self.isStopped else { return }
        var leads = false
        for group in self.wakeAll() where group.isLeader && !self.peers.isEmpty && !group.isOnlyCopy {
            leads = true
            if !group.replica.isTransferring {
                _ = group.replica.transfer(
                    to: nil, leavesAnyway: true, now: self.now, into: &group.effects)
            }
        }
        if self.incidents.hasReports(evenIfNotNoted: false) || self.incidents.hasUnsaved { self.tickIncidents() }
        // The account of this stop is worth a moment, not more: where all nodes stop at once nobody is left to take it.
        let isAccountKept =
            (self.wake(.system)!.origin.isEmpty && !self.incidents.awaitsHandOver)
            || self.now - self.stopBegan >= Self.patienceForAccount
        let isQuiet =
            self.groups.allSatisfy { $0.id == .system || $0.origin.isEmpty } && self.guests.allSatisfy(\.origin.isEmpty)
            && (self.journal.isIdle || !self.disk.isWell) && !self.owesStreamEnds
        if (!leads && isQuiet && isAccountKept) || self.now - self.stopBegan >= Self.patienceForRequests {
            self.isStopped = true
        }
    }
}

extension Array {
    /// Keeps the capacity. Most lists of effects have never had an element, and then `removeAll` takes its slow way.
    mutating func empty() { if !self.isEmpty { self.removeAll(keepingCapacity: true) } }
}
