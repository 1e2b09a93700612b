import Cache
import Catalog
import Formats
import NodeCore
import PageStore
import Replication
import Testing

/// Real cores in one thread, for stories told step by step: links that are there or not, disks that complete at once. What a shell does about a lost disk, it does.
final class CoreCluster {
    struct Disk {
        var member: MemberID
        var run: Run = 0
        var history = RunHistory()
        var groups: [GroupID: RecoveredGroup] = [:]
        var peerRuns: PeerRuns?
        var openIncidents: [UInt8]?
        var landmarks: [UInt8] = []
        var files: [GroupID: [File]] = [:]
        /// Indexes of snapshots that were taken out of use.
        var setAside: [LogIndex] = []
        /// Incarnations that were put aside here.
        var lost: [MemberID] = []
        /// The copy of the register beside the journal, or in the file that the node joined with.
        var register: NodeRegister?
    }

    private struct Transmission {
        var from: MemberID
        var to: UInt32
        var message: PeerMessage
        var due: Instant
    }

    let founders: [MemberID]
    private(set) var cores: [UInt32: NodeCore] = [:]
    var disks: [UInt32: Disk] = [:]
    private(set) var now = Instant(nanoseconds: 1_000_000_000)
    /// Who can talk: each pair of two in one set.
    var reach: [Set<UInt32>]
    /// A node whose packets are all dropped. Its connections stay open, and their messages wait.
    var silenced: UInt32?
    private var links: Set<[UInt32]> = []
    private var inbox: [Transmission] = []
    /// If not nil, journals complete nothing by themselves: these are their batches, by node.
    var heldBatches: [UInt32: [UInt64]]?
    /// Nodes whose file of the peers' runs is not written.
    var stalledRuns: Set<UInt32> = []
    private var heldRuns: [UInt32: (bytes: [UInt8], version: UInt64)] = [:]
    /// Nodes whose file of open incidents cannot be written.
    var failsIncidents: Set<UInt32> = []
    /// Writings of that file, by number.
    private(set) var incidentWrites: [(node: UInt32, number: UInt64)] = []
    /// What a node's journal is said to take for each batch.
    var batchBytes: [UInt32: Int] = [:]
    /// Checkpoints are this far apart, where there is anything new.
    var checkpointInterval = Nanoseconds.seconds(1_000_000)
    /// The empty state of `default` and of every other space.
    var makeMachine: @Sendable () -> any StateMachine = {
        CacheMachine(shardCount: 4, hashKey: HashKey(ClusterID(high: 1, low: 2)))
    }
    /// Bytes of log in memory.
    var maxLogBytes = 1 << 30
    /// Requests wait for room, up to this many bytes of them.
    var mayWait = false
    var maxQueuedBytes = 1 << 30
    /// Work of one turn.
    var maxTurnWork = 8 << 20
    /// Of a node, where it has a limit.
    var maxMemory: [UInt32: Int] = [:]
    /// After so long a spare takes a lost node's place.
    var replaceAfter: Nanoseconds?
    var balance: BalanceRules?
    var zones: [UInt32: String] = [:]
    /// Of the space `default`.
    var strategy = Strategy.consensus
    /// Nodes whose disks take no snapshots.
    var failsSnapshots: Set<UInt32> = []
    /// Bytes that a link carries in a step, each way; nil: all at once.
    var bandwidth: Int?
    /// By sender and receiver: of what has been carried, that no message has used; where something waits.
    private var carried: [[UInt32]: Int] = [:]
    /// What a node's message becomes on its way; nil: it is lost.
    var onTheWay: (UInt32, PeerMessage) -> PeerMessage? = { $1 }
    /// By sender and receiver: how long a message takes. Those behind it on its connection wait; heartbeats do not.
    var delay: (UInt32, UInt32, PeerMessage) -> Nanoseconds = { _, _, _ in 0 }
    private(set) var replies: [ClientID: [String]] = [:]
    private(set) var events: [(node: UInt32, event: NodeEvent)] = []
    /// Entries that were written again, and small files that were to be.
    private(set) var repairs: [(node: UInt32, entry: Entry)] = []
    private(set) var rewrites: [(node: UInt32, file: NodeFile)] = []
    private(set) var segmentsBegun = 0
    private var random: Random
    private var changes: ClientID = 0
    /// Nodes that were removed, and end when they have answered.
    private var leaving: Set<UInt32> = []

    init(_ count: UInt32, seed: UInt64 = 1) {
        var random = Random(seed: seed)
        self.founders = (1...count).map {
            MemberID(node: NodeID($0), incarnation: Incarnation(high: random.next(), low: random.next()))
        }
        self.random = random
        self.reach = [Set(1...count)]
        for member in self.founders { self.disks[member.node.rawValue] = Disk(member: member) }
    }

    // MARK: Processes

    func start(_ nodes: UInt32...) { for node in nodes { self.start(node) } }

    private func start(_ node: UInt32) {
        self.disks[node]!.run += 1
        self.disks[node]!.history.begin(RunMark(run: self.disks[node]!.run, token: self.random.next()))
        let disk = self.disks[node]!
        var configuration = NodeConfiguration(
            cluster: ClusterID(high: 1, low: 2), me: disk.member, history: disk.history, founders: self.founders,
            seed: self.random.next(),
            makeMachine: { [makeMachine] _, _ in makeMachine() })
        configuration.register = disk.register
        configuration.peerRuns = disk.peerRuns ?? PeerRuns()
        configuration.openIncidents = disk.openIncidents.map { OpenIncidents(file: $0)! } ?? OpenIncidents()
        configuration.landmarks = LandmarkTable(file: disk.landmarks)
        configuration.maxQueuedBytes = self.maxQueuedBytes
        configuration.wall = self.wall(node)
        configuration.checkpointInterval = self.checkpointInterval
        configuration.maxLogBytes = self.maxLogBytes
        configuration.replaceAfter = self.replaceAfter
        configuration.balance = self.balance
        configuration.zone = self.zones[configuration.me.node.rawValue].map { Zone($0)! } ?? .unnamed
        configuration.strategy = self.strategy
        configuration.maxTurnWork = self.maxTurnWork
        configuration.maxMemory = self.maxMemory[node] ?? .max
        self.cores[node] = NodeCore(
            configuration, recovered: disk.groups, detector: FailureDetector(.init()), now: self.now)
        let core = self.cores[node]!
        core.begin(now: self.now, wall: self.wall(node))
        for (group, mark, number) in core.state.loader.snapshotsToLoad {
            self.perform(.load(group, mark, number: number), node, core)
        }
    }

    func stop(_ nodes: UInt32...) { for node in nodes { self.stop(node) } }

    private func stop(_ node: UInt32) {
        self.cores[node] = nil
        self.heldRuns[node] = nil
        self.inbox.removeAll { $0.to == node || $0.from.node.rawValue == node }
        for link in self.links where link.contains(node) { self.drop(link, isRefused: true) }
    }

    /// Its directory is emptied; it is formatted from the seed again.
    func wipe(_ node: UInt32) { self.disks[node] = Disk(member: self.founders[Int(node) - 1]) }

    /// Asks `other` to let a node join, and starts it from what that answers.
    func join(_ node: UInt32, by other: UInt32, as part: NodeRegister.Part = .member) {
        let member = MemberID(
            node: NodeID(node), incarnation: Incarnation(high: self.random.next(), low: self.random.next()))
        #expect(self.change(.add(member, address: "h:\(node)", as: part), by: other) == nil)
        self.begin(member, by: other)
    }

    /// Starts a node that was added, from what `other` knows.
    func begin(_ member: MemberID, by other: UInt32) {
        let node = member.node.rawValue
        self.disks[node] = Disk(member: member)
        self.disks[node]!.register = self.cores[other]!.register
        self.start(node)
    }

    /// - Returns: why it was refused.
    func change(_ change: NodeRegister.Change, by node: UInt32) -> String? {
        self.changes += 1
        let client = 1_000_000 + self.changes
        let command = CatalogCommand.changeNodes(change, madeOf: self.cores[node]!.register.version)
        self.submit(.write, node, command.encoded(), client, to: .system)
        guard self.run(.seconds(10), until: { self.replies[client] != nil }) else { return "no answer" }
        return self.replies[client]![0] == "\u{1}" ? nil : self.replies[client]![0]
    }

    /// An entry in the journal of a node that is down rots; one copy of its header does not.
    func rot(_ node: UInt32, _ index: LogIndex, of id: GroupID = .default) {
        var group = self.disks[node]!.groups[id]!
        let at = group.entries.firstIndex { $0.index == index }!
        let entry = group.entries.remove(at: at)
        group.holes.append(
            Hole(
                index: index, term: entry.term, hash: entry.hash, previousHash: entry.previousHash, time: entry.time,
                kind: entry.kind))
        group.holes.sort { $0.index < $1.index }
        self.disks[node]!.groups[id] = group
    }

    /// As the transport does: what was on such a connection is lost, and a new one is made.
    func resetStalledConnections() {
        func link(of sent: Transmission) -> [UInt32] { [sent.from.node.rawValue, sent.to].sorted() }
        let stalled = Set(self.inbox.map(link))
        self.inbox.removeAll()
        for link in stalled.sorted(by: { $0.lexicographicallyPrecedes($1) }) { self.drop(link, isRefused: false) }
    }

    private func drop(_ link: [UInt32], isRefused: Bool) {
        self.links.remove(link)
        for (node, other) in [(link[0], link[1]), (link[1], link[0])] {
            guard let core = self.cores[node] else { continue }
            core.begin(now: self.now, wall: self.wall(node))
            core.peerDisconnected(NodeID(other))
            if isRefused { core.peerWatch.peerRefused(NodeID(other)) }
        }
    }

    /// How far nodes' wall clocks are off.
    var clockOffset: [UInt32: Int64] = [:]
    func wall(_ node: UInt32) -> WallTime {
        let right = 1_700_000_000_000_000_000 + Int64(self.now.nanoseconds)
        return WallTime(nanoseconds: UInt64(right + (self.clockOffset[node] ?? 0)))
    }

    // MARK: Time

    /// Steps of 10 ms until `isDone`, at most so long.
    @discardableResult
    func run(_ length: Nanoseconds, until isDone: () -> Bool = { false }) -> Bool {
        self.run(length, step: .milliseconds(10), until: isDone)
    }

    /// For minutes in which little happens: steps as long as failure detection allows.
    func idle(_ length: Nanoseconds) { _ = self.run(length, step: .milliseconds(50)) { false } }

    private func run(_ length: Nanoseconds, step: Nanoseconds, until isDone: () -> Bool) -> Bool {
        let end = self.now + length
        while self.now < end {
            if isDone() { return true }
            self.now = self.now + step
            self.connect()
            for node in self.cores.keys.sorted() {
                guard let core = self.cores[node] else { continue }
                core.begin(now: self.now, wall: self.wall(node))
                for link in self.links where link.contains(node) && !self.isSilent(link) {
                    let other = link[0] == node ? link[1] : link[0]
                    core.peerWatch.heard(
                        NodeID(other), self.cores[other]!.peerWatch.beat(to: NodeID(node)), at: self.now)
                }
                core.peerWatch.judgeSilence()
                core.tick()
                self.turn(node)
                if self.leaving.contains(node), core.isStopped { self.stop(node) }
            }
            self.deliver()
        }
        return isDone()
    }

    private func isSilent(_ link: [UInt32]) -> Bool { self.silenced.map(link.contains) ?? false }

    private func connect() {
        let up = self.cores.keys.sorted()
        for a in up {
            for b in up where a < b {
                let isOpen = self.reach.contains { $0.contains(a) && $0.contains(b) }
                if isOpen { self.introduce(a, b) }
                let isReached =
                    isOpen && self.cores[a]!.roster.isKnown(NodeID(b)) && self.cores[b]!.roster.isKnown(NodeID(a))
                if !isReached, self.links.contains([a, b]) { self.drop([a, b], isRefused: false) }
                guard isReached, self.links.insert([a, b]).inserted else { continue }
                for (node, other) in [(a, b), (b, a)] {
                    self.cores[node]!.begin(now: self.now, wall: self.wall(node))
                    self.cores[node]!.peerConnected(self.disks[other]!.member, history: self.disks[other]!.history)
                }
            }
        }
    }

    /// Whoever knows where the other is sends it beats.
    private func introduce(_ a: UInt32, _ b: UInt32) {
        for (node, other) in [(a, b), (b, a)] where self.cores[other]!.roster.isKnown(NodeID(node)) {
            self.cores[node]!.proof.discover(self.disks[other]!.member)
        }
    }

    private func deliver() {
        guard let bandwidth else { return self.deliver { _, _, _ in true } }
        var room = self.carried.mapValues { $0 + bandwidth }
        self.carried.removeAll()
        self.deliver { from, to, message in
            let link = [from, to]
            let left = room[link, default: bandwidth] - Self.size(of: message)
            guard left >= 0, self.carried[link] == nil else {
                self.carried[link] = room[link, default: bandwidth]
                return false
            }
            room[link] = left
            return true
        }
        for link in self.carried.keys {
            for (node, other) in [(link[0], link[1]), (link[1], link[0])] {
                self.cores[node]?.begin(now: self.now, wall: self.wall(node))
                self.cores[node]?.peerWatch.isBusy(NodeID(other), for: .milliseconds(10))
            }
        }
    }

    /// About what it takes on the wire.
    static func size(of message: PeerMessage) -> Int {
        switch message {
        case .forward(let forward): return 64 + forward.block.commands.count
        case .report(_, let json): return 64 + json.count
        case .replica(let message):
            guard case .append(let append) = message.body else { return 64 }
            return append.entries.reduce(64) { $0 + $1.payload.count }
        default: return 64
        }
    }

    private func deliver(where isHere: (UInt32, UInt32, PeerMessage) -> Bool) {
        var waiting: [Transmission] = []
        var stalled: Set<[UInt32]> = []
        defer { self.inbox = waiting }
        while !self.inbox.isEmpty {
            let next = self.inbox.removeFirst()
            let (from, to, message) = (next.from, next.to, next.message)
            let link = [from.node.rawValue, to]
            if next.due > self.now || self.isSilent(link) { stalled.insert(link) }
            guard !stalled.contains(link), isHere(from.node.rawValue, to, message) else {
                waiting.append(next)
                continue
            }
            guard let core = self.cores[to] else { continue }
            core.begin(now: self.now, wall: self.wall(to))
            core.receive(message, from: from)
            self.turn(to)
        }
    }

    private func turn(_ node: UInt32) {
        guard let core = self.cores[node] else { return }
        var turns = 0
        repeat {
            core.effects.wantsTurn = false
            core.endTurn(now: self.now)
            self.carryOut(node, core)
            turns += 1
        } while core.effects.wantsTurn && turns < 50 && self.cores[node] === core
        core.effects.removeAll()
    }

    private func carryOut(_ node: UInt32, _ core: NodeCore) {
        self.write(core.effects.records, node)
        if core.effects.journalTicket > 0, self.heldBatches != nil {
            self.heldBatches![node, default: []].append(core.effects.journalTicket)
        } else if core.effects.journalTicket > 0 {
            core.journalCompleted(core.effects.journalTicket, bytes: self.batchBytes[node] ?? 0)
        }
        self.rewrites += core.effects.rewrites.map { (node, $0) }
        if core.effects.beginsSegment { self.segmentsBegun += 1 }
        if let write = core.effects.peerRuns { self.heldRuns[node] = write }
        if !self.stalledRuns.contains(node), let (bytes, version) = self.heldRuns.removeValue(forKey: node) {
            self.disks[node]!.peerRuns = try! PeerRuns(file: bytes)
            core.proof.peerRunsDurable(version)
        }
        if let bytes = core.effects.landmarks { self.disks[node]!.landmarks = bytes }
        if let (bytes, number) = core.effects.openIncidents {
            self.incidentWrites.append((node, number))
            if self.failsIncidents.contains(node) {
                core.reporter.openIncidentsFailed(number)
            } else {
                self.disks[node]!.openIncidents = bytes
                core.reporter.openIncidentsDurable(number)
            }
        }
        for (to, message) in core.effects.messages
        where self.links.contains([min(node, to.rawValue), max(node, to.rawValue)]) {
            guard let message = self.onTheWay(node, message) else { continue }
            let due = self.now + self.delay(node, to.rawValue, message)
            self.inbox.append(Transmission(from: self.member(node), to: to.rawValue, message: message, due: due))
        }
        for reply in core.effects.replies {
            let bytes = core.effects.replyBytes[reply.offset..<reply.offset + reply.count]
            self.replies[reply.client, default: []].append(
                reply.outcome == .answered ? String(decoding: bytes, as: UTF8.self) : "\(reply.outcome)")
        }
        for (group, index, kept) in core.effects.obsoleteSnapshots {
            self.disks[node]!.files[group]?.removeAll {
                $0.isWhole && $0.mark.index < index && !kept.contains($0.mark.index)
            }
        }
        if core.effects.hasNewRegister { self.disks[node]!.register = core.register }
        let events = core.effects.events
        let wantsTurn = core.effects.wantsTurn
        let snapshots = core.effects.snapshots
        core.effects.removeAll()
        core.effects.wantsTurn = wantsTurn || !snapshots.isEmpty
        for action in snapshots { self.perform(action, node, core) }
        for event in events { self.take(event, node) }
    }

    private func take(_ event: NodeEvent, _ node: UInt32) {
        self.events.append((node, event))
        switch event {
        case .diskLost(_, let run):
            self.stop(node)
            let old = self.disks[node]!
            var disk = Disk(
                member: MemberID(
                    node: NodeID(node), incarnation: Incarnation(high: self.random.next(), low: self.random.next())))
            disk.run = run
            disk.lost = old.lost + [old.member]
            self.disks[node] = disk
            self.start(node)
        case .left:
            self.leaving.insert(node)
            self.cores[node]!.stop()
        case .runBehind(let run):
            self.stop(node)
            self.disks[node]!.run = run
            self.start(node)
        default: break
        }
    }

    private func write(_ records: [JournalRecord], _ node: UInt32) {
        for record in records {
            var group = self.disks[node]!.groups[record.group] ?? RecoveredGroup(group: record.group)
            switch record {
            case .entry(let entry):
                group.entries.removeAll { $0.index >= entry.index }
                group.entries.append(entry)
            case .truncate(_, let after):
                group.entries.removeAll { $0.index > after }
                group.holes.removeAll { $0.index > after }
            case .hardState(_, let state): group.hardState = state
            case .repair(let entry):
                group.holes.removeAll { $0.index == entry.index }
                group.entries.removeAll { $0.index == entry.index }
                self.repairs.append((node, entry))
                group.entries.append(entry)
                group.entries.sort { $0.index < $1.index }
            case .snapshot(_, let mark, let standing):
                group.snapshot = mark
                group.standing = standing
                group.entries.removeAll { $0.index <= mark.index }
                group.holes.removeAll { $0.index <= mark.index }
            case .drop:
                group = RecoveredGroup(group: record.group)
                group.isDropped = true
            case .end, .hole: fatalError("no damage here")
            }
            self.disks[node]!.groups[record.group] = group
        }
    }

    /// Each journal completes the oldest of its `heldBatches`.
    func completeOneBatch() {
        for (node, core) in self.cores.sorted(by: { $0.key < $1.key }) where self.heldBatches?[node]?.isEmpty == false {
            core.begin(now: self.now, wall: self.wall(node))
            core.journalCompleted(self.heldBatches![node]!.removeFirst(), bytes: 0)
            self.turn(node)
        }
    }

    // MARK: Rot

    /// The scrubber of a node finds something.
    func find(_ rot: Rot, on node: UInt32) {
        self.cores[node]!.begin(now: self.now, wall: self.wall(node))
        self.cores[node]!.state.scrub.rotten(rot, window: 0)
        self.turn(node)
    }

    func rewritten(_ file: NodeFile, bytes: Int?, on node: UInt32) {
        self.cores[node]!.begin(now: self.now, wall: self.wall(node))
        self.cores[node]!.state.scrub.fileRewritten(file, bytes: bytes)
        self.turn(node)
    }

    // MARK: Clients

    func submit(_ node: UInt32, set key: String, _ value: String, client: ClientID) {
        self.submit(.write, node, CommandCoding.encode(.set, [Array(key.utf8), Array(value.utf8)]), client)
    }

    func submit(_ node: UInt32, get key: String, client: ClientID) {
        self.submit(.read, node, CommandCoding.encode(.get, [Array(key.utf8)]), client)
    }

    func submit(
        _ kind: RequestKind, _ node: UInt32, _ command: [UInt8], _ client: ClientID, to group: GroupID = .default
    ) {
        self.cores[node]!.begin(now: self.now, wall: self.wall(node))
        do {
            try command.withUnsafeBytes {
                _ = try self.cores[node]!.submit(kind, command: $0, from: client, to: group, mayWait: self.mayWait)
            }
        } catch {
            self.replies[client, default: []].append("refused: \(error)")
        }
    }

    /// The node's state takes a command that is in no log.
    func misapply(_ node: UInt32, set key: String, _ value: String) {
        self.cores[node]!.begin(now: self.now, wall: self.wall(node))
        let command = CommandCoding.encode(.set, [Array(key.utf8), Array(value.utf8)])
        precondition(command.withUnsafeBytes { self.cores[node]!.misapply(.default, $0) })
    }

    /// What a node has applied, right or wrong.
    func value(_ node: UInt32, _ key: String) -> String {
        let command = CommandCoding.encode(.get, [Array(key.utf8)])
        return String(decoding: command.withUnsafeBytes { self.cores[node]!.localRead($0) }, as: UTF8.self)
    }

    /// Who leads the group, as they see it themselves.
    func leaders(_ group: GroupID = .default) -> [UInt32] {
        self.cores.keys.sorted().filter { self.cores[$0]!.inspect(group)?.role == .leader }
    }

    func isReady(_ nodes: UInt32...) -> Bool { nodes.allSatisfy { self.cores[$0]?.health.isReady ?? false } }

    func voters(_ node: UInt32, _ group: GroupID = .default) -> [MemberID] {
        self.cores[node]?.inspect(group)?.voters ?? []
    }

    func members(_ nodes: UInt32...) -> [MemberID] { nodes.map(self.member) }

    func member(_ node: UInt32) -> MemberID { self.disks[node]!.member }
}
