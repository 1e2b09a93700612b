import Formats
import NodeCore
import Replication

/// A whole cluster in one thread: real cores on simulated clocks, links and disks, with clients, faults and checks. All
/// that happens follows from the seed.
///
/// A run has two phases. In the first, faults come as `FaultSchedule` has them. Then everything is healed, and within a
/// bound every group must have a leader, every node serve, every request have its answer, and all states be equal.
/// Invariants of the cluster are checked after every turn of a core, the clients' history at the end.
package final class World {
    typealias Purpose = PeerDialling.Purpose

    /// What is to happen. Those with a `life` concern one process, and are void after it.
    enum Event {
        case tick(Int, life: Int)
        case turn(Int, life: Int)
        case wake(Int, life: Int)
        case beat(Int, life: Int)
        case journal(Int, life: Int)
        case journalTold(Int, life: Int, JournalPipeline.Event)
        case snapshots(Int, life: Int)
        case dialPause(Int, life: Int, to: Int)
        case arrivedDial(Int, life: Int, to: Int, Purpose, number: UInt64, since: Nanoseconds)
        case dialEnded(Int, life: Int, to: Int, number: UInt64, PeerDialling.Outcome)
        case submit(Int, life: Int, operation: Int, slot: Int)
        case arrival(SimulatedConnection, end: Int)
        case reset(SimulatedConnection, end: Int)
        case handshakeTimeout(SimulatedConnection, end: Int)
        case start(Int, life: Int)
        case kill(Int, life: Int)
        case resume(Int, life: Int)
        case mend(Int, Int, era: Int)
        case client(Int)
        case fault(ScheduledFault)
        /// Whatever else is to be done, for faults and their ends.
        case call((World) throws -> Void)
        case heal
        case poll
    }

    enum Phase: Equatable {
        case faults, recovering, demanding, settling, done
    }

    let options: SimulationOptions
    let schedule: FaultSchedule
    /// Drawn once a run, alike on all nodes.
    let requestTimeout: Nanoseconds
    let maxEvents: Int
    let checkpointBytes: Int
    private(set) var sickAfter: Nanoseconds
    let cluster: ClusterID
    /// Every start is given it.
    let seed: ClusterSeed
    /// For starts and deaths.
    var random: Random
    var queue = EventQueue<Event>()
    /// Simulated time since the run began.
    var now: Nanoseconds = 0
    var step = 0
    var trace: Trace
    var nodes: [SimulatedNode] = []
    var network: SimulatedNetwork
    var invariants = ClusterInvariants()
    var phase = Phase.faults
    /// Raised by the healing: what was to be mended before is mended.
    var era = 0
    /// The figures of the report that are counted as things happen.
    var counts = SimulationReport()
    var archive: SimulatedArchive?
    /// Nil in runs without such faults. Their nodes contain no crashes.
    var traps: SimulatedTraps?
    var trial: SlownessTrial?
    let founders: [MemberID]

    private(set) lazy var clientLoad = ClientLoad(self)
    private(set) lazy var spaceOperator = SpaceOperator(self)
    private(set) lazy var checks = Checks(self)
    private(set) lazy var healing = Healing(self)
    private(set) lazy var scrubber = SimulatedScrubber(self)
    private(set) lazy var faults = Faults(self)
    private(set) lazy var messageBugs = MessageBugs(self)
    private(set) lazy var successionBugs = SuccessionBugs(self)

    /// The workloads of this run, in the order in which they begin. Replies are offered to the last one first.
    private(set) var loads: [any SimulatedLoad] = []
    // Nil in runs without them.
    private(set) var spaces: SpaceLoad?
    private(set) var applications: ApplicationLoad?
    private(set) var placed: PlacedLoad?
    private(set) var zones: ZoneLoad?
    private(set) var shards: ShardLoad?
    private(set) var tracking: TrackingLoad?
    private(set) var evicting: EvictingLoad?
    private(set) var database: DatabaseLoad?
    private(set) var files: FilesLoad?
    private(set) var access: AccessLoad?
    private(set) var changes: NodeChanges?
    private(set) var ballast: Ballast?

    // The shell's numbers.
    static let tickInterval: Nanoseconds = .milliseconds(20)
    static let heartbeatInterval: Nanoseconds = .milliseconds(40)
    static let groups = [GroupID.system, GroupID.default]

    /// Runs one simulation to its end.
    package static func run(_ options: SimulationOptions) throws(SimulationFailure) -> SimulationReport {
        try World(options).run()
    }

    /// Runs it to its end, once.
    package func run() throws(SimulationFailure) -> SimulationReport {
        do {
            try self.runToEnd()
        } catch let violation as Violation {
            throw self.failure(violation)
        } catch {
            fatalError("the simulator threw \(error)")
        }
        return self.report
    }

    package init(_ options: SimulationOptions) {
        self.options = options
        var random = options.generator(of: "world")
        self.schedule = FaultSchedule(options)
        self.requestTimeout = .milliseconds(300) + random.below(.milliseconds(1800))
        self.checkpointBytes = (options.workload.drawsSizes ? 2 << 20 : 16 << 10) + Int(random.below(112 << 10))
        self.sickAfter = .milliseconds(300) + random.below(.milliseconds(3700))
        self.cluster = ClusterID(high: random.next(), low: random.next())
        let seconds = Int((options.faultTime + options.recoveryBound) / 1_000_000_000) + 1
        self.maxEvents = options.maxEventsPerSecond * seconds
        self.trace = Trace(limit: options.traceTail)
        let machines = options.nodes + (self.schedule.model[.nodeChange] > 0 ? NodeChanges.machines : 0)
        self.network = SimulatedNetwork(nodes: machines, random: options.generator(of: "network"))
        var seed = ClusterSeed(nodes: [], random: { 0 })
        seed.cluster = self.cluster
        for index in 0..<machines {
            let member = MemberID(
                node: NodeID(UInt32(index) + 1), incarnation: Incarnation(high: random.next(), low: random.next()))
            if index < options.nodes {
                seed.peers.append(ClusterSeed.Node(member: member, host: "10.0.0.\(index + 1)", port: 7101))
            }
            let node = SimulatedNode(
                index: index, cluster: self.cluster, member: member, disk: SimulatedDisk(), options)
            node.bootOffset = 1_000_000_000 + random.below(1 << 42)
            node.wallOffset = Self.beginningOfTime + random.below(4_000_000_000) / 8
            node.isOutside = index >= options.nodes
            self.nodes.append(node)
        }
        self.seed = seed
        self.founders = seed.peers.map(\.member)
        self.random = random
        self.chooseLoads()
    }

    private func chooseLoads() {
        func add<Load: SimulatedLoad>(_ load: Load) -> Load {
            self.loads.append(load)
            return load
        }
        let workload = self.options.workload
        let hasDatabase = [.database, .moving, .filling, .scaledDatabase].contains(workload)
        let hasOwnSpaces =
            workload.placesSpaces || hasDatabase || workload.hasFiles || [.evicting, .scaled].contains(workload)
        self.loads = [self.clientLoad, self.spaceOperator]
        if !hasOwnSpaces, self.options.variation.hasPassingSpaces || self.options.bug?.concernsSpaces == true {
            self.spaces = add(SpaceLoad(self))
        }
        if workload == .applications { self.applications = add(ApplicationLoad(self)) }
        if workload.placesSpaces { self.placed = add(PlacedLoad(self)) }
        if workload == .zoned || workload.hasShards { self.zones = add(ZoneLoad(self)) }
        if workload.hasShards { self.shards = add(ShardLoad(self)) }
        if workload == .tracking { self.tracking = add(TrackingLoad(self)) }
        if workload == .evicting { self.evicting = add(EvictingLoad(self)) }
        if hasDatabase { self.database = add(DatabaseLoad(self)) }
        if workload == .filling { self.ballast = Ballast(self) }
        if workload.hasFiles { self.files = add(FilesLoad(self)) }
        if workload == .scaled { self.loads.append(ScaledLoad(self)) }
        if workload.hasProxy { self.loads.append(workload.hasFiles ? S3ProxyLoad(self) : ProxyLoad(self)) }
        if workload == .access { self.access = add(AccessLoad(self)) }
        if self.schedule.model[.nodeChange] + self.schedule.model[.drain] > 0 { self.changes = add(NodeChanges(self)) }
    }

    private func runToEnd() throws {
        self.faults.clocks.drawDrifts()
        self.trial = SlownessTrial(self)
        if self.trial != nil { self.sickAfter = FailureDetector.Options().sickAfter }
        if [FaultKind.trap, .latentTrap, .lackOfMemory].contains(where: { self.options.faults[$0] > 0 }) {
            self.traps = SimulatedTraps(self)
        }
        self.archive = self.options.archive.map { SimulatedArchive(self, $0) }
        for node in self.nodes { self.queue.add(.start(node.index, life: 0), at: self.random.below(30_000_000)) }
        for load in self.loads { load.begin() }
        defer {
            for load in self.loads { for node in self.nodes { load.processEnded(at: node) } }
            self.faults.ambushes.giveUp()
        }
        for fault in self.schedule.faults { self.queue.add(.fault(fault), at: fault.time) }
        self.queue.add(.heal, at: self.options.faultTime)
        self.checks.begin()
        while self.phase != .done, let (time, event) = self.queue.removeFirst() {
            self.now = max(self.now, time)
            self.step += 1
            guard self.step < self.maxEvents else {
                throw Violation(.terminates, "\(self.step) events, and no end")
            }
            try self.handle(event)
        }
        guard self.phase == .done else {
            throw Violation(.terminates, "nothing is left to happen in phase \(self.phase)")
        }
        try self.checks.checkEnd()
    }

    private func failure(_ violation: Violation) -> SimulationFailure {
        SimulationFailure(
            token: self.options.token, seed: self.options.seed, time: self.now, step: self.step,
            invariant: violation.invariant, detail: violation.detail, story: self.trace.story, trace: self.trace.tail)
    }

    /// What happened so far, oldest first: for a process that dies of it.
    package var account: String { TraceEvent.account(story: self.trace.story, tail: self.trace.tail) }

    private var report: SimulationReport {
        var report = self.counts
        report.seed = self.options.seed
        report.traceHash = self.trace.hash
        report.events = self.step
        report.duration = self.now
        report.leaders = self.invariants.leaderCount
        report.strategyChanges = self.spaceOperator.strategyChanges
        report.recovery = self.healing.recoveredAt - self.healing.healedAt
        report.undoneMilliseconds = self.faults.clocks.undoneMilliseconds
        report.archive = self.archive?.report
        report.traps = self.traps?.report ?? TrapReport()
        report.hasPassedTrial = self.trial?.isPassed == true || self.faults.lateDisks.hasHappened
        for load in self.loads { load.add(to: &report) }
        return report
    }

    func note(_ kind: TraceEvent.Kind, _ node: SimulatedNode?, _ a: UInt64 = 0, _ b: UInt64 = 0) {
        self.trace.note(TraceEvent(time: self.now, kind: kind, node: node?.number ?? 0, a: a, b: b))
    }

    func after(_ delay: Nanoseconds, _ event: Event) { self.queue.add(event, at: self.now + delay) }

    func after(_ delay: Nanoseconds, call body: @escaping (World) throws -> Void) { self.after(delay, .call(body)) }

    // MARK: Dispatch

    private func handle(_ event: Event) throws {
        switch event {
        case .tick(let at, let life), .turn(let at, let life), .wake(let at, let life), .beat(let at, let life),
            .journal(let at, let life), .journalTold(let at, let life, _), .snapshots(let at, let life),
            .dialPause(let at, let life, _), .dialEnded(let at, let life, _, _, _),
            .submit(let at, let life, _, _):
            let node = self.nodes[at]
            guard node.life == life, node.isRunning else { return }
            if node.isPaused { return node.deferred.append(event) }
            try self.handle(event, of: node)
        case .arrivedDial(let at, let life, let to, let purpose, let number, let since):
            guard self.nodes[at].life == life, self.nodes[at].peers[to].dial == number else { return }
            self.dialArrived(self.nodes[at], self.nodes[to], purpose, number: number, since: since)
        case .arrival(let connection, let end):
            try self.arrived(connection, end, event)
        case .reset(let connection, let end), .handshakeTimeout(let connection, let end):
            let node = self.nodes[connection.nodes[end]]
            guard node.life == connection.lives[end], node.isRunning else { return }
            if node.isPaused { return node.deferred.append(event) }
            if case .handshakeTimeout = event, connection.states[end] != .handshaking { return }
            let isTimedOut = if case .handshakeTimeout = event { true } else { false }
            if isTimedOut { self.send(.end, connection, from: end) }
            self.connectionEnded(node, connection, end, isTimedOut: isTimedOut)
        case .start(let at, let life):
            let node = self.nodes[at]
            guard node.life == life, !node.isRunning, !node.isOutside, !node.hasLeft else { return }
            try self.start(self.nodes[at])
        case .kill(let at, let life):
            if self.nodes[at].life == life, self.nodes[at].isRunning {
                self.faults.processes.killAtElection(self.nodes[at])
            }
        case .resume(let at, let life):
            if self.nodes[at].life == life { self.resume(self.nodes[at]) }
        case .mend(let from, let to, let era):
            if era == self.era { self.mend(from, to) }
        case .client(let slot):
            try self.clientLoad.act(slot)
        case .fault(let fault):
            try self.faults.inject(fault)
        case .call(let body):
            try body(self)
        case .heal:
            self.healing.heal()
        case .poll:
            try self.healing.poll()
        }
    }

    private func handle(_ event: Event, of node: SimulatedNode) throws {
        switch event {
        case .tick: self.tick(node)
        case .turn: try self.turn(node)
        case .wake: self.wake(node)
        case .beat: self.beat(node)
        case .journal: self.journalWritten(node)
        case .journalTold(_, _, let event): self.journalTold(node, event)
        case .snapshots: try self.snapshotWorked(node)
        case .dialPause(_, _, let to): self.dial(node, self.nodes[to], node.peers[to].dialling.pauseOver())
        case .dialEnded(_, _, let to, let number, let outcome):
            self.dialEnded(node, self.nodes[to], number: number, outcome)
        case .submit(_, _, let operation, let slot): try self.clientLoad.submit(operation, slot, node)
        default: break
        }
    }
}
