import DequeModule
import Formats
import NodeCore
import PageStore
import Replication

/// Three real cores in one thread. A message takes one step of time, so a fault finds some under way.
final class SimulatedCluster {
    static let id = ClusterID(high: 1, low: 2)
    private static let checkpointInterval = Nanoseconds.milliseconds(500)
    private static let step = Nanoseconds.milliseconds(10)
    private static let writer: ClientID = 1
    private static let reader: ClientID = 2

    private final class Node {
        let member: MemberID
        let disk = MemoryDisk()
        /// Nil while the node is down.
        var core: NodeCore?
        var isIsolated = false
        var peers: Set<NodeID> = []
        var id: NodeID { self.member.node }

        init(_ member: MemberID) { self.member = member }
    }

    private let nodes: [Node]
    private let checker: Checker
    private let makeMachine: () -> any StateMachine
    private var random: Random
    private var now = Instant(nanoseconds: 1_000_000_000)
    private var wall: WallTime { WallTime(nanoseconds: 1_700_000_000_000_000_000 + self.now.nanoseconds) }
    private var inFlight: Deque<(from: Node, to: Node, message: PeerMessage)> = []

    init(seed: UInt64, checker: Checker, makeMachine: @escaping () -> any StateMachine) {
        var random = Random(seed: seed)
        self.nodes = (UInt32(1)...3).map {
            Node(MemberID(node: NodeID($0), incarnation: Incarnation(high: random.next(), low: random.next())))
        }
        self.random = random
        self.checker = checker
        self.makeMachine = makeMachine
    }

    /// Sends a request to a random node. As in a real cluster, that node may be down or refuse it.
    func submit(_ kind: RequestKind, _ bytes: [UInt8]) {
        let client = kind == .write ? Self.writer : Self.reader
        self.turn(self.randomNode()) { core in
            _ = try? bytes.withUnsafeBytes { try core.submit(kind, command: $0, from: client, to: .default) }
        }
    }

    private func randomNode() -> Node { self.nodes[Int(self.random.below(UInt64(self.nodes.count)))] }

    // MARK: Faults

    func injectFault() {
        let leader = self.nodes.first { $0.core?.inspect(.default)?.role == .leader }
        let victim = (self.random.chance(1, in: 2) ? leader : nil) ?? self.randomNode()
        if self.random.chance(1, in: 2) { return self.crash(victim) }
        self.checker.report.partitions += 1
        victim.isIsolated = true
        self.updateLinks()
    }

    /// Waits for a checkpoint, and crashes all nodes. One crashes before it, and so replays what the others restore.
    func restartFromCheckpoints() throws {
        try self.recover()
        self.crash(self.randomNode())
        try self.run(for: 2 * Self.checkpointInterval)
        for node in self.nodes where node.core != nil { self.crash(node) }
        try self.recover()
    }

    private func crash(_ node: Node) {
        self.checker.report.crashes += 1
        node.core = nil
        self.updateLinks()
    }

    /// Ends all faults, and waits until every node serves and has applied the same entries.
    func recover() throws {
        for node in self.nodes {
            node.isIsolated = false
            if node.core == nil { self.start(node) }
        }
        self.updateLinks()
        let deadline = self.now + .seconds(30)
        repeat {
            if self.now > deadline { self.checker.fail(.noProgress, "no recovery within 30 s of simulated time") }
            try self.run(for: Self.step)
        } while self.nodes.contains { $0.core?.health.isReady != true }
            || Set(self.nodes.map { $0.core?.appliedIndex(of: .default) }).count > 1
    }

    private func start(_ node: Node) {
        node.disk.beginRun(token: self.random.next())
        // The cores run only on this thread.
        nonisolated(unsafe) let makeMachine = self.makeMachine
        var configuration = NodeConfiguration(
            cluster: Self.id, me: node.member, history: node.disk.history, founders: self.nodes.map(\.member),
            seed: self.random.next(), makeMachine: { _, _ in makeMachine() })
        configuration.peerRuns = node.disk.peerRuns
        configuration.wall = self.wall
        configuration.checkpointInterval = Self.checkpointInterval
        node.core = NodeCore(
            configuration, recovered: node.disk.groups, detector: FailureDetector(.init()), now: self.now)
        self.turn(node) { core in
            for (group, mark, number) in core.state.loader.snapshotsToLoad {
                node.disk.perform(.load(group, mark, number: number), for: core)
            }
        }
    }

    private func updateLinks() {
        for node in self.nodes {
            node.core?.begin(now: self.now, wall: self.wall)
            for other in self.nodes where other !== node {
                if [node, other].allSatisfy({ $0.core != nil && !$0.isIsolated }) {
                    guard node.peers.insert(other.id).inserted else { continue }
                    node.core?.peerConnected(other.member, history: other.disk.history)
                } else if node.peers.remove(other.id) != nil {
                    node.core?.peerDisconnected(other.id)
                    if other.core == nil { node.core?.peerWatch.peerRefused(other.id) }
                }
            }
        }
        self.inFlight.removeAll { !$0.from.peers.contains($0.to.id) }
    }

    // MARK: Time

    func run(for duration: Nanoseconds) throws {
        let end = self.now + duration
        while self.now < end {
            self.now = self.now + Self.step
            for _ in 0..<self.inFlight.count {
                let (from, to, message) = self.inFlight.removeFirst()
                self.turn(to) { $0.receive(message, from: from.member) }
            }
            for node in self.nodes {
                self.turn(node) { core in
                    for other in self.nodes where node.peers.contains(other.id) {
                        core.peerWatch.heard(other.id, other.core!.peerWatch.beat(to: node.id), at: self.now)
                    }
                    core.peerWatch.judgeSilence()
                    core.tick()
                }
            }
            try self.checker.check()
        }
    }

    /// Gives a running node an input, and carries out its effects. Work that needs many turns continues at the next input.
    private func turn(_ node: Node, input: (NodeCore) -> Void) {
        guard let core = node.core else { return }
        core.begin(now: self.now, wall: self.wall)
        input(core)
        for _ in 0..<50 {
            core.effects.wantsTurn = false
            core.endTurn(now: self.now)
            node.disk.persistEffects(of: core)
            for (to, message) in core.effects.messages where node.peers.contains(to) {
                self.inFlight.append((node, self.nodes[Int(to.rawValue) - 1], message))
            }
            self.checker.report.acknowledged += core.effects.replies.count {
                $0.client == Self.writer && $0.outcome == .answered
            }
            for event in core.effects.events {
                switch event {
                case .stateDiverged(_, let index), .divergenceStuck(_, let index):
                    self.checker.fail(.statesDiffer, "the checkpoints at entry \(index) differ")
                default: break
                }
            }
            let (wantsTurn, snapshots) = (core.effects.wantsTurn, core.effects.snapshots)
            core.effects.removeAll()
            for action in snapshots { node.disk.perform(action, for: core) }
            if !wantsTurn, snapshots.isEmpty { return }
        }
    }
}
