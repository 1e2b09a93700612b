import Authentication
import Catalog
import Formats
import Journal
import Listening
import Logging
import NIOCore
import NodeCore
import PageStore
import Platform
import Replication
import Telemetry
import Transport

/// A running node on its core loop: feeds `NodeCore` with what the sockets, the journal and the heartbeat thread bring,
/// and carries out what it wants done. Everything here happens on that loop.
///
/// A turn: all that one pass of the loop read goes in, then `endTurn` moves the core on once, then effects go out: first
/// to the journal, whose disk is the slowest, then to the peers, then to the clients.
final class Runtime {
    let loop: any EventLoop
    /// For work that would hold up the core.
    let serverLoop: any EventLoop
    let core: NodeCore
    let configuration: ServerConfiguration
    let identity: NodeIdentity
    /// The cluster's seed, and its nodes of now.
    var nodes: ClusterSeed
    /// Nodes that were heard, and that nothing else is known of.
    var strangers: [PeerAddress] = []
    let journal: Journal
    let snapshots: SnapshotStore
    let heartbeats: Heartbeats
    var logger: Logger
    var ledgerLog = LedgerLog()
    var isCheckingDirectory = false
    let transport: PeerTransport
    let runs: LatestWriter
    let landmarks: LatestWriter
    let liftedFences: [String]
    /// The peers whose hosts those recoveries have made other clusters, and which have not rejoined.
    var recoveredHosts: Set<NodeID>
    let scrubber: Scrubber
    let directory: DataDirectory
    let gauge: DiskGauge
    let inbox: Inbox
    let incidents: LatestWriter
    private let isJournalDamaged: Bool
    private let damageAtStart: [Rot]
    /// Redis addresses that the peers told of themselves.
    var redisAddresses: [NodeID: (host: String, port: Int)] = [:]
    /// Of the peers, and of this node.
    var announcedPorts: [NodeID: [AnnouncedPort]]
    /// Of the binaries of the peers that have connected, and of this node's.
    var releases: [NodeID: String] = [:]
    /// When each peer's last heartbeat came, of whatever process.
    var heardAt: [NodeID: Instant] = [:]
    var rivalWarnedAt: Instant?
    /// When the catalog was last told where this node is.
    var addressToldAt: Instant?

    /// Questions of this node's own servers to the groups, and the number of the last one.
    var questions: [ClientID: (SpaceAnswer) -> Void] = [:]
    var lastQuestion: ClientID = 0
    var services: [(kind: SpaceKind, service: any RunningService)] = []
    var servers: [any SpaceServer] = []
    var clients: (any CoreLoopClients)?
    let contents: (any ContentStore)?
    /// Where the servers listen.
    var ports: [ServicePort] = []
    /// What the servers were last told.
    var outage = Outage()
    var metrics = NodeMetrics()
    var monitoring = Monitoring()
    var reportRelay = ReportRelay()
    var pinned = PinnedCheckpoints()
    var access: AccessFollower
    var audit = AuditBacklog()
    let peerKeys: PeerKeys
    let authorityFiles: AuthorityFiles
    var isRecordingAuthority = false

    private var waiters = Waiters()
    private var isTurnScheduled = false
    private var isTurning = false
    private var isAnotherTurnScheduled = false
    private var tickPace: TickPace = TickPace()
    private var hasBegun = false
    /// Memory that the system is to have back (`considerTrimming`).
    var trim = (isDue: false, journalBytes: 0)
    private var secondBegan = Clock.now
    /// `CheckpointWriter.namedSnapshotsVersion` that the scrubber was told of.
    var expectedVersion: UInt64?
    var expectedTailsVersion: UInt64?
    /// What the journal's disk last said, for the log.
    var diskText = ""
    private var tick: Scheduled<Void>?
    /// Until the next tick, and turns since the last one.
    private var pause = Runtime.activePause
    private var turns = 0
    private var wake: Scheduled<Void>?
    private var wakeAt: Instant?
    private var peerPort: Int
    var onReady: (() -> Void)?
    /// There is something to serve from, or was once since the start.
    private(set) var hasServed = false
    var onEnd: ((ServerEnd) -> Void)?
    private var isEnded = false

    init(_ parts: StartParts, loop: any EventLoop) {
        self.loop = loop
        self.serverLoop = parts.serverLoop
        self.configuration = parts.configuration
        self.identity = parts.identity
        self.nodes = parts.nodes
        self.peerKeys = parts.local.keys
        self.access = AccessFollower(node: parts.identity.node, keys: parts.nodes.keyRing)
        self.authorityFiles = AuthorityFiles(in: parts.directory, logger: parts.logger)
        self.journal = parts.journal
        self.snapshots = parts.snapshots
        self.heartbeats = parts.heartbeats
        self.logger = parts.logger
        self.peerPort = parts.local.listenPort
        self.announcedPorts = [parts.identity.node: parts.local.ports]
        self.runs = parts.runs
        self.landmarks = parts.landmarks
        self.liftedFences = parts.liftedFences
        self.recoveredHosts = parts.recoveredHosts
        self.scrubber = parts.scrubber
        self.directory = parts.directory
        self.gauge = parts.gauge
        self.inbox = parts.inbox
        self.incidents = parts.incidents
        self.contents = parts.contents
        self.isJournalDamaged = parts.isJournalDamaged
        self.damageAtStart = parts.damageAtStart
        var core = NodeConfiguration(
            cluster: parts.identity.cluster, me: parts.identity.member, history: parts.identity.history,
            founders: parts.nodes.peers.map(\.member), seed: UInt64.random(in: 0...UInt64.max),
            makeMachine: Self.machineMaker(parts.services))
        core.makeShard = parts.services.compactMap(\.service.makeShard).first
        core.mayPlaceDefault = core.makeShard != nil
        core.strategy = parts.nodes.strategy
        core.register = NodeRegister(parts.nodes)
        core.mayFound = parts.configuration.foundingRefusal == nil
        core.peerRuns = parts.peerRuns
        core.openIncidents = parts.openIncidents
        core.keptTails = parts.keptTails
        core.restoration = parts.restoration
        core.landmarks = parts.savedLandmarks
        core.wall = Clock.wall
        core.lastAlive = parts.directory.lastAlive
        core.requestTimeout = .milliseconds(UInt64(parts.configuration.requestTimeoutMilliseconds))
        core.checkpointBytes = parts.configuration.checkpointBytes
        core.maxLogBytes = parts.configuration.maxLogBytes
        core.maxLastBytes = parts.configuration.segmentBytes / 16
        core.journalBytes = parts.journalBytes
        core.checkpointInterval = .seconds(UInt64(parts.configuration.checkpointSeconds))
        core.maxMemory = parts.configuration.maxMemory
        core.memoryCeiling = parts.configuration.memoryCeiling
        core.leaseLength = ReadLease.standardLength
        core.zone = parts.configuration.zone
        core.failoverAfter = .milliseconds(UInt64(parts.configuration.failoverAfterMilliseconds))
        core.maxRebuildRate = parts.configuration.maxRebuildRate
        core.balance = BalanceRules(patience: .milliseconds(UInt64(parts.configuration.balanceAfterMilliseconds)))
        if parts.configuration.replaceAfterMilliseconds > 0 {
            core.replaceAfter = .milliseconds(UInt64(parts.configuration.replaceAfterMilliseconds))
        }
        var detector = FailureDetector.Options()
        detector.sickAfter = .milliseconds(UInt64(parts.configuration.sickAfterMilliseconds))
        let replay = parts.replay?.makeRecorder { [snapshots = parts.snapshots] in snapshots.perform($0) }
        let crashes = parts.crashNotes.map {
            CrashHistory(
                of: parts.identity.node, notes: $0, build: parts.configuration.build,
                previousRun: parts.identity.history.marks.dropLast().last, replay: replay,
                makeRecorder: SignalRecorder.init)
        }
        self.core = NodeCore(
            core, recovered: parts.groups, detector: FailureDetector(detector), crashes: crashes, now: Clock.now)
        self.core.disks.room = parts.room
        self.transport = PeerTransport(loop: loop, local: parts.local, peers: parts.peers, logger: parts.logger)
        self.releases[parts.identity.node] = parts.configuration.release
        // The kernel repeats at doubling intervals, so a paused machine's first answer can come twice as late.
        self.transport.maxUnacknowledgedMilliseconds += 2 * parts.configuration.failoverAfterMilliseconds
        self.transport.setDelegate(self)
        self.attach(parts.services)
    }

    // MARK: Lifecycle

    /// Opens the ports: the peers' first, so that a dying process closes it among the first.
    func listen() -> EventLoopFuture<Void> {
        let (host, port) = (self.configuration.peerHost, self.configuration.peerPort)
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        return self.transport.listen()
            .flatMapErrorThrowing { throw ServerError(port: "peer", host, port, $0) }
            .flatMap { port in
                bound.value.peerPort = port
                return bound.value.startServers()
            }
    }

    func start() {
        self.begin()
        self.expectSnapshots()
        // What the start found and could do without is booked, and written elsewhere, by a first pass at once.
        if self.isJournalDamaged { _ = self.scrubber.begin() }
        for rot in self.damageAtStart { self.core.state.scrub.rotten(rot, window: 0) }
        self.core.contents.contentsMissingAtStart(files: self.contents?.filesMissingAtStart ?? 0)
        for (group, mark, number) in self.core.state.loader.snapshotsToLoad {
            self.snapshots.submit(.load(group, mark, number: number))
        }
        self.configuration.monitor?.relay = { [inbox] in inbox.fetchPeerReports(within: $0, $1) }
        self.transport.start()
        for (node, address) in self.configuration.peersElsewhere { self.transport.mayBe(NodeID(node), at: address) }
        self.scheduleTick()
        self.scheduleTurn()
        self.requireServices()
    }

    func close() {
        self.configuration.monitor?.publish(nil)
        self.authenticator.withdraw()
        if self.core.containment != nil { RequestWatch.enforce([]) }
        self.waiters = Waiters()
        self.detachServices()
        self.transport.stop()
    }

    var addresses: ReadyAddresses {
        ReadyAddresses(
            node: self.configuration.node, peerHost: self.configuration.peerHost, peerPort: self.peerPort,
            ports: self.ports, noteRewritten: { [inbox] in inbox.rewritten(named: $0) })
    }

    // MARK: Turns

    /// To be called before any input of the core.
    @inline(__always)
    func begin() {
        if !self.hasBegun {
            self.hasBegun = true
            self.core.begin(now: Clock.now, wall: Clock.wall)
        }
    }

    /// Some input is in: a turn runs when this pass of the loop has read all there is.
    func scheduleTurn() {
        guard !self.isTurnScheduled else { return }
        self.isTurnScheduled = true
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        self.loop.execute { bound.value.runTurn() }
    }

    /// After input that seldom has company in a pass of the loop, a turn runs at once, which saves a task.
    func turnAtOnce() { if self.isTurning { self.scheduleTurn() } else if !self.isTurnScheduled { self.runTurn() } }

    /// The core has more to do: another turn runs when the loop has looked at its sockets in between, which it does only
    /// where no task is ready. So the pause is to outlast what is left of this pass of the loop, of which `turn`, the time
    /// that this turn took, gives an idea.
    private func scheduleAnotherTurn(after turn: Nanoseconds) {
        guard !self.isAnotherTurnScheduled else { return }
        self.isAnotherTurnScheduled = true
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        self.loop.scheduleTask(in: .nanoseconds(max(20_000, Int64(turn) / 16))) {
            bound.value.isAnotherTurnScheduled = false
            bound.value.scheduleTurn()
        }
    }

    private func runTurn() {
        self.isTurnScheduled = false
        guard !self.isEnded else { return }
        self.isTurning = true
        defer { self.isTurning = false }
        self.turns += 1
        self.begin()
        let began = Clock.now
        self.core.endTurn(now: began)
        self.hasBegun = false
        let wantsTurn = self.carryOut()
        let ended = Clock.now
        self.heartbeats.coreTurned(at: ended)
        self.tickPace.turnEnded(at: ended)
        self.armDeadline()
        if !self.hasServed, self.core.health.mayServe {
            self.hasServed = true
            self.followArchive()
            self.followOutage()
            self.followAccounts()
            self.tellServices(.beganServing)
            self.publish()
            self.onReady?()
        }
        if !self.waiters.isEmpty, !self.isEnded {
            for resume in self.waiters.takeDue(now: Clock.monotonic) { resume() }
        }
        if self.core.isStopped { return self.end(.stopped) }
        if wantsTurn { self.scheduleAnotherTurn(after: ended - began) }
    }

    /// Each tick is followed by a turn, so a wait outlasts its limit by at most a tick.
    func when(_ isMet: @escaping () -> Bool, atMost limit: Nanoseconds, _ body: @escaping (Bool) -> Void) {
        guard !self.isEnded else { return }
        if isMet() { return body(true) }
        self.waiters.add(isMet, until: Clock.monotonic + limit, body)
    }

    // MARK: Time

    private static let activePause = Nanoseconds.milliseconds(20)
    /// Where nothing came in since the last tick. Its processor time is that of waking up: each tick finds its caches cold.
    private static let idlePause = Nanoseconds.milliseconds(40)

    private func scheduleTick(in delay: Nanoseconds? = nil) {
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        self.tick = self.loop.scheduleTask(in: .nanoseconds(Int64(delay ?? self.pause))) { bound.value.onTick() }
    }

    private func onTick() {
        if let delay = self.tickPace.delayOfTick(at: Clock.now) { return self.scheduleTick(in: delay) }
        // The last tick's own turn is one.
        self.pause = self.turns > 1 ? Self.activePause : Self.idlePause
        self.turns = 0
        self.scheduleTick()
        self.begin()
        self.readHeartbeats()
        self.followFloatingAddress()
        self.core.tick()
        if Clock.now - self.secondBegan >= .seconds(1) {
            self.secondBegan = Clock.now
            self.considerTrimming()
            self.checkDirectory()
            self.sweepPinnedCheckpoints()
            self.flushAudit()
            self.preserveAuthority()
            self.tellServices(.second)
        }
        self.logIncidents()
        self.considerAddress()
        self.sendClientReports()
        self.followAccounts()
        self.followAuthority()
        self.followArchive()
        self.tellServices(.tick)
        self.publishIfDue()
        // Where turns outlast ticks one would be due after each, and the loop would never look at its sockets.
        if !self.isAnotherTurnScheduled { self.scheduleTurn() }
    }

    /// The core may have a deadline before the next tick.
    private func armDeadline() {
        guard let deadline = self.core.deadline else { return }
        let now = Clock.now
        guard deadline < now + (self.pause - .milliseconds(2)) else { return }
        if let wakeAt, wakeAt <= deadline, wakeAt > now { return }
        self.wake?.cancel()
        self.wakeAt = deadline
        self.scheduleWake(in: max(deadline - now, 100_000))
    }

    private func scheduleWake(in delay: Nanoseconds) {
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        self.wake = self.loop.scheduleTask(in: .nanoseconds(Int64(delay))) {
            // The regular tick goes first, or a run of deadlines could keep it waiting.
            if let delay = bound.value.tickPace.delayOfTick(at: Clock.now) {
                return bound.value.scheduleWake(in: delay + .milliseconds(1))
            }
            bound.value.wakeAt = nil
            bound.value.begin()
            bound.value.core.tick()
            bound.value.scheduleTurn()
        }
    }

    // MARK: The journal's answers

    func journalCompleted(_ completion: JournalCompletion) {
        self.begin()
        switch completion {
        case .durable(let ticket, let bytes):
            self.monitoring.journalCompleted(ticket)
            self.core.journalCompleted(ticket, bytes: bytes)
        case .promised(let ticket):
            self.core.journalPromised(ticket)
        case .failed(let fault, let canPromise, let text):
            self.diskText = text
            self.core.journalFailed(fault, canPromise: canPromise)
        case .recovered:
            self.core.journalRecovered()
        }
        self.turnAtOnce()
    }

    // MARK: The end

    func stop() {
        guard let supervisor else { return self.stopCore() }
        supervisor.prepareToStop(self.stopCore)
    }

    private func stopCore() {
        self.begin()
        self.core.stop()
        self.monitoring.isStopping = true
        self.publish()
        self.clients?.drain()
        self.scheduleTurn()
    }

    func end(_ error: ServerError) { self.end(.failed(error)) }

    func end(_ end: ServerEnd) {
        guard !self.isEnded else { return }
        self.isEnded = true
        self.tick?.cancel()
        self.wake?.cancel()
        self.onEnd?(end)
    }
}

@available(*, unavailable)
extension Runtime: Sendable {}
