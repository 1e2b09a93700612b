import Cache
import Catalog
import Database
import Formats
import NodeCore
import PageStore
import Replication

/// A node's process: how it starts from its disk, pauses and ends.
extension World {
    // MARK: Start

    func start(_ node: SimulatedNode) throws {
        guard node.disk.condition == .well else {
            // It cannot make the number of its run durable, and says so; its supervisor tries again.
            return self.after(100_000_000 + self.random.below(200_000_000), .start(node.index, life: node.life))
        }
        let isFirst = node.life == 0
        if !isFirst { self.counts.restarts += 1 }
        invariant(isFirst || self.options.bug != .breaksInvariant, "planted, at \(self.now) ns")
        node.version = isFirst && self.hasOldProgram(node) ? CatalogMachine.firstVersion : WireCodec.highestVersion
        let wasOff = node.power == .off
        guard var identity = try self.identity(of: node) else { return }
        node.life += 1
        node.power = .up
        node.isPaused = false
        node.awakeSince = self.now
        node.startedAt = self.now
        node.deferred.removeAll()

        // The number of the run is durable before anything else happens.
        if self.options.bug == .repeatsRun, node.lastRun > 0 { identity.run = node.lastRun - 1 }
        identity.begin(token: self.random.next() | 1)
        let run = identity.run
        node.member = identity.member
        guard self.options.bug == .repeatsRun || (run > node.lastRun && run <= node.begunRun + 1) else {
            throw Violation(.runsGrow, "node \(node.number) starts as run \(run) after run \(node.lastRun)")
        }
        let death = !isFirst && self.happens(.deathAtStart) ? self.drawDeath() : nil
        self.note(.started, node, run, death == nil ? 0 : 1)
        node.begunRun = max(node.begunRun, run)
        self.keepSeed(node)
        guard self.write(identity, node, isCutShort: death == .betweenIdentities) else {
            return self.diesAtStart(node)
        }
        node.lastRun = run
        node.run = identity.history.last
        node.identity = identity
        let (opened, found) = try SimulatedJournal.open(
            node.disk, identity: identity.journal, expected: node.expected,
            isDamaged: self.faults.journalRot.mayBeDamaged(node),
            death: death, bug: self.options.bug)
        if let reason = found.lost { return try self.faults.journalRot.journalIsLost(node, reason) }
        guard let journal = opened else { return self.diesAtStart(node) }
        self.faults.journalRot.noteDamagedSegments(node, found)
        self.faults.journalRot.noteGoneSnapshots(node, found, expected: journal.durable)
        node.expected = [journal.durable]
        node.journal = journal
        node.snapshots = SimulatedSnapshots(disk: node.disk, hashKey: HashKey(self.cluster), bug: self.options.bug)
        node.snapshots!.readsFullPieces = self.trial != nil || self.options.workload.drawsSizes
        node.isRetryArmed = false
        node.isSnapshotBusy = false
        node.isStopping = false
        node.isTurnScheduled = false
        node.hasBegun = false
        node.wakeAt = nil
        node.lastTurn = self.now
        node.checkedCommit = ClusterInvariants.groups.map { _ in 0 }
        node.checkedMajority = node.checkedCommit
        node.lastMembers = ClusterInvariants.groups.map { _ in LedMembers() }
        node.checkedApplied = node.checkedCommit
        node.wasLeader = ClusterInvariants.groups.map { _ in false }
        node.peers = self.nodes.map { _ in SimulatedNode.Peer() }
        node.beginsAnew = nil
        node.restores = nil

        var configuration = NodeConfiguration(
            cluster: self.cluster, me: node.member, history: identity.history, founders: self.founders,
            seed: self.random.next(), makeMachine: self.makeMachine(for: node))
        configuration.version = node.version
        configuration.register = node.register
        configuration.peerRuns = self.peerRuns(of: node) ?? PeerRuns()
        self.faults.fileRot.noteForgottenRuns(node)
        let incidents = self.openIncidents(of: node)
        self.checks.ledger.forgetRottenFacts(of: node)
        guard self.mendIncidents(incidents, node, isCutShort: death == .inIncidents) else {
            node.expected = node.journal!.die(&self.random)
            return self.diesAtStart(node)
        }
        if self.options.bug != .forgetsIncidents { configuration.openIncidents = incidents }
        configuration.keptTails = self.keptTails(of: node)
        configuration.restoration = self.restoration(of: node)
        configuration.landmarks = LandmarkTable(file: node.disk.landmarks)
        configuration.strategy = self.options.strategy
        if self.mayLoseTails { configuration.maxLag = Self.maxLag }
        configuration.lastAlive = self.options.bug == .missesOwnAbsence ? nil : node.lastAlive
        configuration.wall = node.wall(at: self.now)
        // A planted bug: with `readHeartbeats` it makes one clock count, at once, and wait for it where it is behind.
        if self.options.bug == .followsOneClock { configuration.clockRules = .followingAtOnce }
        if self.options.bug == .fixesTimeouts { configuration.maxRoundTrip = 0 }
        if [.keepsMutePrimaries, .missesNoStranger].contains(self.options.bug) {
            configuration.primaryTimeout = .seconds(3600)
        }
        // Runs are short. In most of them no time goes into waiting, so that bare majorities hold many elections.
        if !self.options.variation.hasStartGrace { configuration.startGrace = 0 }
        configuration.leaseLength = self.leaseLength
        configuration.requestTimeout = self.requestTimeout
        configuration.checkpointBytes = self.checkpointBytes
        // In half of the runs so little that a sick disk is soon given up.
        if self.checkpointBytes % 2 == 0 { configuration.maxUnwrittenBytes = self.checkpointBytes / 8 }
        configuration.maxLastBytes = SimulatedJournal.segmentBytes / 16
        self.evicting?.limitMemory(&configuration, of: node)
        self.zones?.configureBalance(&configuration)
        self.configureShards(&configuration)
        if self.applications != nil { configuration.maxKeptReplyBytes = 400 }
        if self.options.bug != .keepsAllOfTheLog { configuration.maxLogBytes = self.maxLogBytes }
        // In part of the runs so little work in a turn that entries are applied in parts.
        if self.checkpointBytes % 3 == 0 {
            configuration.maxTurnWork = self.leastTurnWork + self.checkpointBytes % 1500
        }
        configuration.journalBytes = max(0, found.segments.count - 1) * SimulatedJournal.segmentBytes
        configuration.checkpointInterval = .milliseconds(1500)
        configuration.comparisonInterval = .seconds(4)
        // A small state needs small blocks to be written in several steps. Each block costs the simulated disk about a
        // millisecond, so a state of a real size keeps the real blocks, or its snapshot would take half a minute.
        if !self.options.workload.drawsSizes, self.trial == nil { configuration.snapshotBlockBytes = 1 << 10 }
        var detector = FailureDetector.Options()
        detector.sickAfter = self.sickAfter
        var groups = Dictionary(uniqueKeysWithValues: found.groups.map { ($0.group, $0) })
        let catalogIndex = groups[.system]?.snapshot?.index ?? 0
        if self.options.bug == .dropsUnknownShards, catalogIndex <= self.placed?.lastIndexWithout ?? 0 {
            for shard in PlacedLoad.groups.dropFirst() { groups[shard] = nil }
        }
        node.core = NodeCore(
            configuration, recovered: groups, detector: FailureDetector(detector),
            crashes: self.traps?.history(of: node, after: identity.history.marks.dropLast().last),
            now: node.instant(at: self.now))

        self.begin(node)
        self.archive?.started(node, with: configuration)
        for (group, mark, number) in node.core!.state.loader.snapshotsToLoad {
            self.add(.action(.load(group, mark, number: number)), to: node)
        }
        self.files?.noteOwedChunks(of: node)
        self.startTransport(node)
        self.after(self.random.below(Self.tickInterval), .tick(node.index, life: node.life))
        self.after(self.random.below(Self.heartbeatInterval), .beat(node.index, life: node.life))
        self.scrubber.scheduleScrub(node)
        self.scheduleTurn(node)
        if wasOff {
            // What the peers' kernels kept repeating arrives, and is told that nobody knows it.
            for peer in self.nodes where peer !== node { self.releaseStalled(from: peer.index, to: node.index) }
        }
    }

    /// A third of the first nodes have the previous program, until they are started again.
    private func hasOldProgram(_ node: SimulatedNode) -> Bool {
        // It holds back newer features, and with them most planted bugs.
        if let bug = self.options.bug, bug != .overlooksOldPrograms { return false }
        guard self.schedule.model[.audited] == 0, self.placed == nil, self.founders.contains(node.member) else {
            return false
        }
        guard self.access == nil, self.trial == nil, self.archive == nil, self.traps == nil,
            self.options.reads == .quorum, self.schedule.model[.wrongBoot] == 0, self.schedule.model[.lateDisk] == 0
        else {
            return false
        }
        // A proxy needs all nodes upgraded.
        if self.options.workload.hasProxy { return false }
        // It has no primary-backup for databases.
        if self.database != nil, self.mayLoseTails { return false }
        if self.evicting != nil || self.files != nil, !self.options.variation.upgradesEvictionAndFiles { return false }
        return self.options.variation.hasOldProgram(at: node)
    }

    private func drawDeath() -> StartDeath {
        switch self.random.below(8) {
        case 0, 1: .betweenIdentities
        case 2, 3, 4: .inTail
        case 5, 6: .makingReserve
        default: .inIncidents
        }
    }

    /// The process ends before it has promised anything in its run; so does its machine, perhaps.
    private func diesAtStart(_ node: SimulatedNode) {
        node.power = .down
        node.life += 1
        if self.random.chance(1, in: 2) {
            var draw = Random(seed: self.random.next())
            self.losePower(node, &draw)
        }
        self.after(self.random.below(400_000_000), .start(node.index, life: node.life))
    }

    // MARK: End

    /// The process is killed; its machine goes on.
    func kill(_ node: SimulatedNode, _ draw: inout Random) {
        guard node.isRunning else { return }
        self.note(.crashed, node)
        node.expected = node.journal!.die(&draw)
        self.leave(node, isTold: true)
    }

    /// The machine loses its power; a process on it goes with it.
    func losePower(_ node: SimulatedNode, _ draw: inout Random) {
        self.note(.lostPower, node)
        if node.isRunning {
            node.expected = node.journal!.die(&draw)
            self.leave(node, isTold: false)
        }
        node.power = .off
        self.traps?.lostPower(node)
        node.disk.losePower(&draw, tearsSectors: self.happens(.tornSector))
        node.bootOffset = 1_000_000_000 + draw.below(1 << 42)
    }

    func leave(_ node: SimulatedNode, isTold: Bool) {
        self.closeConnections(of: node, isTold: isTold)
        for load in self.loads { load.processEnded(at: node) }
        node.life += 1
        node.power = .down
        node.isPaused = false
        node.deferred.removeAll()
        node.lastAgreedVersion = node.core?.agreedVersion
        node.core = nil
        node.acknowledgements.processEnded()
        node.wrongStates = [:]
        node.heldLog = nil
        node.heldLogReaches = nil
        node.forwarded = [:]
        node.firstStream = nil
    }

    /// The process ends by itself, in good order: what was submitted to its journal is written.
    func end(_ node: SimulatedNode, _ kind: TraceEvent.Kind) throws {
        self.note(kind, node)
        if kind == .stopped {
            while !node.journal!.isIdle, !node.journal!.isFailing, node.disk.condition != .stuck {
                _ = node.journal!.begin(now: node.instant(at: self.now))
                _ = node.journal!.complete()
            }
        }
        node.expected = node.journal!.die(&self.random)
        self.leave(node, isTold: true)
        let pause = self.phase == .faults ? self.random.below(800_000_000) : 1_000_000
        self.after(pause, .start(node.index, life: node.life))
    }

    func pause(_ node: SimulatedNode, for length: Nanoseconds) {
        guard node.isAwake else { return }
        self.note(.paused, node)
        node.isPaused = true
        self.after(length, .resume(node.index, life: node.life))
    }

    func resume(_ node: SimulatedNode) {
        guard node.isRunning, node.isPaused else { return }
        self.note(.resumed, node)
        node.isPaused = false
        node.awakeSince = self.now
        for peer in node.peers.indices {
            // What came while it stood waits in its socket, and counts from when it is read.
            for at in node.peers[peer].beats.indices where node.peers[peer].beats[at].at < self.now {
                node.peers[peer].beats[at].at = self.now
            }
        }
        var deferred: [Event] = []
        swap(&deferred, &node.deferred)
        for event in deferred { self.queue.add(event, at: self.now) }
    }

    /// Starts the node's process some time later.
    func restart(_ node: SimulatedNode, _ draw: inout Random) {
        // Sometimes at once: a supervisor is quick.
        let pause = draw.chance(1, in: 4) ? draw.below(15_000_000) : WorldPart.length(&draw)
        self.after(pause, .start(node.index, life: node.life))
    }

    func takeDown(_ node: SimulatedNode, _ draw: inout Random) {
        if draw.chance(1, in: 2) { self.kill(node, &draw) } else { self.losePower(node, &draw) }
    }

    func startLater(_ node: SimulatedNode, _ draw: inout Random) {
        let pause = draw.chance(1, in: 3) ? draw.below(15_000_000) : draw.below(1_000_000_000)
        self.after(pause, .start(node.index, life: node.life))
    }
}
