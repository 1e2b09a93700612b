import Catalog
import Locking
import NIOCore
import Node
import NodeCore
import Platform
import PostgresFailover
import PostgresRelay
import Replication
import Synchronization

/// What the core knows of the nodes.
struct ClusterOutlook: Equatable {
    var surroundings = Surroundings()
    /// Unavailable for so long that their connections are given up.
    var lost: [Int] = []
    var isCutOff = false
    var isDiskWell = true
    /// All nodes know `Feature.sickPostgres`.
    var knowsSickness = false
    /// All nodes know `Feature.postgresRoles`.
    var knowsRoles = false
    var knowsOperators = false
    var knowsFacts = false
    var knowsPlainLocale = false
    /// The space's `max-disk`.
    var diskQuota: Int?
}

/// The service on the core loop: it tells the spaces' threads what the core knows, and deposes a primary whose node has failed.
final class RunningPostgres {
    /// An idle node ticks only every 40 ms. After a sign that the primary is lost, it looks more often for a while.
    private static let closeWatch = (length: Nanoseconds.milliseconds(200), interval: TimeAmount.milliseconds(3))
    /// Besides the time that open transactions get.
    private static let handOverTimeout = Nanoseconds.seconds(4)

    let host: ServiceHost
    let node: NodeLink
    let servers: [any SpaceServer] = []
    let incidents: CopyIncidents
    private let router: Router
    private(set) var spaces: [GroupID: PostgresSpace] = [:] {
        didSet { self.router.spaces.withLock { [spaces] in $0 = spaces } }
    }
    /// The spaces that had a directory at the start. They may have been dropped while the node was down.
    private var stored: [GroupID]
    private var attendance = Attendance()
    private var closelyWatchedUntil: [GroupID: Instant] = [:]
    /// Of each space's latest `CommitGate`.
    private var bells: [GroupID: (term: Int, bell: Bell)] = [:]
    /// The spaces for which a command of the core loop is under way.
    private var proposing: Set<GroupID> = []
    private var triages: [GroupID: Triage] = [:]
    private var supervised: [GroupID: SupervisedSpace] = [:]
    private var stopping: (deadline: Instant, done: () -> Void)?
    private(set) var isStopped = false

    init(_ host: ServiceHost, _ node: NodeLink, _ router: Router, stored: [GroupID]) {
        self.host = host
        self.node = node
        self.router = router
        self.stored = stored
        self.incidents = CopyIncidents(host)
        router.proxies.open()
        let bound = NIOLoopBound(self, eventLoop: node.context.loop)
        node.service.withLock { $0 = bound }
    }

    func handle(_ event: ServiceEvent) {
        switch event {
        case .beganServing, .spacesChanged, .spaceOpened, .spaceDropped: self.followCatalog()
        case .second:
            self.followCatalog()
            self.probePorts()
        case .tick:
            for space in self.spaces.values { self.refresh(space) }
            self.stopIfRelieved()
        // Wakes each `Upkeep`.
        case .accountsChanged: for space in self.spaces.values { space.shared.change { _ in } }
        case .stateReplaced: break
        }
    }

    func followCatalog() {
        let catalog = self.host.directory
        for (group, space) in self.spaces where catalog.isDropped(group) {
            space.shared.change { ($0.isEnded, $0.isDropped) = (true, true) }
            self.spaces[group] = nil
            self.supervised[group] = nil
            self.triages[group] = nil
            self.bells[group] = nil
            self.node.onCoreLoop {
                $0.host.supervise(group, as: nil)
                $0.incidents.closeAll(of: group, action: "\(space.name) was dropped")
            }
        }
        for name in catalog.names(of: .postgres) {
            guard let group = catalog.group(of: name, .postgres) else { continue }
            self.route(name, to: group)
            guard self.spaces[group] == nil else { continue }
            let space = PostgresSpace(group, name: self.host.lastingName(of: group) ?? name, self.node)
            let interval = Nanoseconds.milliseconds(UInt64(self.node.context.configuration.scrubIntervalMilliseconds))
            self.spaces[group] = space
            self.node.startThread("pg-agent") { Agent(space).run() }
            self.node.startThread("pg-health") { HealthProbe(space).run() }
            self.node.startThread("pg-disk") { DiskSampler(space: space).run() }
            self.node.startThread("pg-login") { DatabaseProbe(space: space).run() }
            self.node.startThread("pg-room") { GrowthBrake(space).run() }
            self.node.startThread("pg-upkeep") { Upkeep(space: space).run() }
            self.node.startThread("pg-scrub") { PageScrubber(space: space, interval: interval).run() }
        }
        for group in self.stored where catalog.isDropped(group) {
            self.node.startThread("pg-delete") { [node] in CopyDirectory(of: group, in: node.directory).removeAll() }
        }
        self.stored.removeAll { catalog.isDropped($0) || self.spaces[$0] != nil }
    }

    /// Also forgets the group's former name, and the names of dropped groups.
    private func route(_ name: String, to group: GroupID) {
        let catalog = self.host.directory
        self.router.groups.withLock { groups in
            guard groups[name] != group else { return }
            groups = groups.filter { $0.value != group && !catalog.isDropped($0.value) }
            groups[name] = group
        }
    }

    func refresh(_ space: PostgresSpace) {
        guard let machine = self.host.machine(of: space.group) as? FailoverMachine else { return }
        let (topology, known) = (self.host.topology(of: space.group), space.shared.value)
        // A state that is being rebuilt goes back in time, which a fenced copy must not see.
        let record = machine.record.revision > known.record.revision ? machine.record : known.record
        let view = self.outlook(topology, for: space.group, record)
        if record.revision != known.record.revision || view != known.view {
            space.shared.change { ($0.record, $0.view) = (record, view) }
            space.attention.raise()
            self.node.onCoreLoop { $0.supervise(space) }
        }
        if let absence = self.attendance.absence(of: record.primary, now: .now), absence < Attendance.grace.silent {
            self.watchClosely(space)
        }
        // Only the leader judges, because it reaches a majority. Two nodes with a broken link would depose each other in turn.
        let hasLostPrimary =
            topology.leader == topology.me && record.phase != .fencing && record.primary != self.node.me
            && !view.surroundings.available.contains(record.primary) && self.hasHadTime(record)
        let treatment = self.triage(space, record, view, known)
        guard let command = hasLostPrimary ? .depose(term: record.term) : treatment,
            self.proposing.insert(space.group).inserted
        else { return }
        self.host.gateway.write(FailoverMachine.encode(command), to: space.group) { _ in
            self.proposing.remove(space.group)
        }
    }

    /// Whether the primary has had its time to answer since this node last lacked a majority. Otherwise:
    ///
    /// 1. Only two nodes vote, and their link is cut.
    /// 2. It returns. The standby's node is elected at once, and has not heard a heartbeat yet.
    /// 3. It deposes the primary, which has to be rewound before the space can commit again.
    private func hasHadTime(_ record: FailoverRecord) -> Bool {
        self.attendance.hasHadTime(record.primary, patience: record.sessionPolicy.failoverAfter, now: .now)
    }

    func watchClosely(_ space: PostgresSpace) {
        let wasWatched = self.closelyWatchedUntil.updateValue(.now + Self.closeWatch.length, forKey: space.group) != nil
        if !wasWatched { self.lookAgain(at: space) }
    }

    private func lookAgain(at space: PostgresSpace) {
        guard let end = self.closelyWatchedUntil[space.group], .now < end, !space.isEnded,
            space.record.phase != .fencing
        else { return self.closelyWatchedUntil[space.group] = nil }
        self.node.context.loop.scheduleTask(in: Self.closeWatch.interval) { [node] in
            node.onCoreLoop { service in
                service.refresh(space)
                service.lookAgain(at: space)
            }
        }
    }

    /// Nil if that term's gate has closed, or is about to.
    func bell(of group: GroupID, term: Int) -> Bell? {
        guard self.spaces[group] != nil else { return nil }
        if let known = self.bells[group], known.term >= term { return known.term == term ? known.bell : nil }
        let bell = Bell()
        self.bells[group] = (term, bell)
        return bell
    }

    private func triage(
        _ space: PostgresSpace, _ record: FailoverRecord, _ view: ClusterOutlook, _ shared: PostgresSpace.Shared
    ) -> FailoverCommand? {
        guard !shared.isEnded else { return nil }
        var triage = self.triages[space.group] ?? Triage(node: self.node.me)
        let before = triage.condition
        triage.observe(probes: shared.probes, room: shared.room, now: .now, workTime: space.workTime)
        self.triages[space.group] = triage
        if case let condition = triage.condition, condition != before {
            space.shared.quietly { $0.isHung = condition.isHung }
            self.node.onCoreLoop { $0.incidents.follow(condition, of: space) }
        }
        return triage.next(record, in: view.surroundings, mayDiagnose: view.knowsSickness)
    }

    private func outlook(_ topology: Topology, for group: GroupID, _ record: FailoverRecord) -> ClusterOutlook {
        var view = ClusterOutlook(isCutOff: topology.isCutOff, isDiskWell: self.host.isDiskWell)
        view.knowsSickness = self.host.hasAgreed(on: .sickPostgres)
        view.knowsOperators = self.host.hasAgreed(on: .postgresOperators)
        view.knowsFacts = self.host.hasAgreed(on: .ledgerFacts)
        view.knowsPlainLocale = self.host.hasAgreed(on: .plainLocale)
        view.knowsRoles = self.host.hasAgreed(on: .postgresRoles)
        view.diskQuota = self.host.diskQuota(of: group)
        let (now, voters) = (Instant.now, self.host.voters)
        for node in topology.nodes {
            let number = Int(node.id.rawValue)
            self.attendance.note(self.sighting(of: node), of: number, now: now)
            switch self.attendance.verdict(on: number, patience: self.patience(with: node, record), now: now) {
            case .available: view.surroundings.available.append(number)
            case .absent: break
            case .lost: view.lost.append(number)
            }
            if node.isAvailable, !self.host.takesWrites(node.id, for: .contents) {
                view.surroundings.full.append(number)
            }
            if !node.isDrained,
                node.hasCopy || voters.contains(node.id) || self.spaces[group]?.record.keeps(number) == true
            {
                view.surroundings.eligible.append(number)
            }
        }
        if !self.host.reachesMajority { self.attendance.noteMinority(now: now) }
        view.surroundings.restarted = self.attendance.restarted
        for (node, site) in self.host.sites {
            let number = Int(node.rawValue)
            view.surroundings.zones[number] = site.zone
            if view.surroundings.available.contains(number) { view.surroundings.room[number] = site.room }
        }
        // Each space begins at another node.
        let eligible = view.surroundings.eligible
        let first = Int(group.rawValue >> 32 + 1) % max(1, eligible.count)
        view.surroundings.eligible = Array(eligible[first...] + eligible[..<first])
        return view
    }

    private func sighting(of node: Topology.Node) -> Attendance.Sighting {
        var sighting = Attendance.Sighting()
        sighting.isAvailable = node.isAvailable
        sighting.isConnected = node.isConnected
        sighting.hasHeartbeats = !node.isSuspected
        sighting.isGone = node.isGone
        sighting.run = UInt64(node.run)
        return sighting
    }

    /// The core suspects a node only after the nodes' own `failover-after`, which therefore counts toward the space's.
    private func patience(with node: Topology.Node, _ record: FailoverRecord) -> Nanoseconds {
        guard !node.isAvailable, Int(node.id.rawValue) == record.primary, record.phase == .serving else { return 0 }
        let waited = Nanoseconds.milliseconds(UInt64(self.node.context.configuration.failoverAfterMilliseconds))
        return max(record.sessionPolicy.failoverAfter, waited) - waited
    }

    private func supervise(_ space: PostgresSpace) {
        let shared = space.shared.value
        let (record, available) = (shared.record, shared.view.surroundings.available)
        var state = record.supervised(as: space.group, available: available) {
            "\(space.directory.relativePath)/\(CopyDirectory.quarantine(of: $0))"
        }
        state.clonedBytes = shared.clonedBytes.map { $0...max($0, record.nodes[record.primary]?.bytes ?? 0) }
        if record.isStalled { state.stuckFor = max(state.stuckFor, CommitGate.timeout) }
        guard !shared.isDropped, self.supervised.updateValue(state, forKey: space.group) != state else { return }
        self.host.supervise(space.group, as: state)
    }

    // MARK: Other nodes' ports

    func cannotRelay(_ space: GroupID) -> Bool {
        let watch = self.node.port.watch
        return !watch.isEmpty && self.relayAddress(of: space).map(watch.isClosed) == true
    }

    private func probePorts() {
        let port = self.node.port
        guard !port.watch.isEmpty else { return }
        let groups = Array(self.spaces.keys) + self.host.directory.groups(of: .database).map { $0.group }
        for address in port.watch.suspects(among: Set(groups.compactMap(self.relayAddress))) {
            self.node.startThread("pg-port") { port.probe(address) }
        }
    }

    /// Where a new session of the space would go. Nil unless that is another node, and up.
    private func relayAddress(of group: GroupID) -> PortWatch.Address? {
        func isUp(_ node: NodeID) -> Bool { self.host.peers.contains { $0.node == node && $0.isUp } }
        if let record = self.spaces[group]?.record {
            guard isUp(NodeID(UInt32(clamping: record.primary))) else { return nil }
            return record.nodes[record.primary].map { PortWatch.Address(($0.host, $0.port)) }
        }
        guard let holder = self.host.sqlHost(of: group), isUp(holder) else { return nil }
        return self.host.relayAddress(of: holder).map { PortWatch.Address($0) }
    }

    // MARK: Stopping

    func prepareToStop(_ done: @escaping () -> Void) {
        let wait = self.spaces.values.map(\.record.sessionPolicy.handoverWait).max() ?? 0
        self.stopping = (self.stopping?.deadline ?? .now + wait + Self.handOverTimeout, done)
        self.router.proxies.recall()
        for space in self.spaces.values {
            space.shared.change { $0.isStopping = true }
            space.attention.raise()
        }
        self.stopIfRelieved()
    }

    private func stopIfRelieved() {
        guard let stopping else { return }
        let isHandingOver = self.spaces.values.contains { $0.shared.value.canHandOver(from: self.node.me) }
        let isRelieved = !isHandingOver && self.router.proxies.isEmpty
        if isRelieved || .now >= stopping.deadline { self.stopping.take()?.done() }
    }

    func stop() {
        self.isStopped = true
        self.node.service.withLock { $0 = nil }
        self.router.databases.withLock { $0 = nil }
        for space in self.spaces.values {
            space.shared.change { $0.isEnded = true }
            space.attention.raise()
        }
        for space in self.spaces.values { space.shared.wait(atMost: .seconds(20)) { $0.hasLeft ? true : nil } }
        self.node.context.serverLoop.execute { [node] in node.port.close() }
        self.spaces = [:]
        self.bells = [:]
        self.stopping = nil
    }
}
