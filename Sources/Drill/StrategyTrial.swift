import AdminAPI
import Bench
import CKintsugi
import Client
import FoundationEssentials
import Glibc
import Journal
import LocalCluster
import Platform
import Replication
import Synchronization
import Terminal

/// One strategy's turn in a comparison: a cluster of its own, load, then one fault after the other under writers that know
/// what was acknowledged.
final class StrategyTrial {
    private static let patience = 30.0
    private let strategy: Strategy
    private let directory: String
    private var cluster: LocalCluster

    init(_ strategy: Strategy, directory: String) throws {
        self.strategy = strategy
        self.directory = directory
        self.cluster = try started(directory, nodes: 3, basePort: nil, strategy: strategy) { _ in }
    }

    func run(seconds: Double, faults: [Comparison.FaultKind]) throws -> Comparison.Row {
        let leader = try self.leader()
        var options = BenchOptions(addresses: [self.cluster.nodes[leader].redis])
        options.seconds = seconds
        options.warmUp = 0.5
        options.keys = 100_000
        let load: BenchResult
        do { load = try Bench.run(options) } catch {
            throw CommandFailure(code: error.exitCode, message: error.description)
        }
        let space = try self.space()
        var row = Comparison.Row(
            strategy: self.strategy.name, ops_per_s: load.operationsPerSecond, p50_us: load.p50, p99_us: load.p99,
            copies: space.copies, survives: space.survives)
        for fault in faults {
            var trials: [Comparison.Fault] = []
            for _ in 0..<fault.trials { if let result = try self.trial(fault) { trials.append(result) } }
            guard !trials.isEmpty else { continue }
            var median = trials.sorted { $0.gap_ms < $1.gap_ms }[trials.count / 2]
            median.writes_lost = trials.reduce(0) { $0 + $1.writes_lost }
            row.faults.append(median)
        }
        return row
    }

    private func failure(_ words: String) -> CommandFailure {
        CommandFailure(code: 1, message: "\(self.strategy.name): \(words)")
    }

    private func space() throws -> SpaceInfo {
        let address = HostPort(self.cluster.nodes[0].redis)!
        let spaces = ClusterView.ask(address, .space(.list), as: Access(), patience: 5000)?.decoded(SpaceList.self)
        guard let space = spaces?.spaces.first(where: { $0.name == "default" }) else {
            throw self.failure("node 1 does not say what spaces there are.")
        }
        return space
    }

    /// Place in `cluster.nodes`, once every copy counts.
    private func leader() throws -> Int {
        let deadline = monotonicNow() + UInt64(Self.patience * 1e9)
        while monotonicNow() < deadline {
            var view = ClusterView(self.cluster)
            let statuses = view.statuses()
            let roles = statuses.compactMap { $0.groups.first { $0.group == "default" }?.role }
            if statuses.allSatisfy({ $0.state == "up" }), roles.count == statuses.count, !roles.contains("learner"),
                let leader = ClusterView.leader(of: "default", in: statuses)
            {
                return try withLocalCluster { try self.cluster.index(of: leader) }
            }
            usleep(20_000)
        }
        throw self.failure("not all copies count after \(Int(Self.patience)) s.")
    }

    /// - Returns: nil where this machine does not allow the fault.
    private func trial(_ fault: Comparison.FaultKind) throws -> Comparison.Fault? {
        let leader = try self.leader()
        let at = fault == .slowDisk ? (leader + 1) % self.cluster.nodes.count : leader
        let node = self.cluster.nodes[at].id
        try self.empty()
        let stage = DemoStage(ports: self.cluster.nodes.map(\.redisPort))
        let writers = (0..<9).map { DemoWriter(number: $0, stage: stage) }
        let threads = writers.map { writer in
            let thread = JoinableThread()
            // Its thread's alone until that is joined; read afterwards.
            nonisolated(unsafe) let writer = writer
            thread.start(name: "client") { writer.run() }
            return thread
        }
        var incidents: [IncidentInfo] = []
        do {
            defer {
                stage.isOver.store(true, ordering: .relaxed)
                for thread in threads { thread.join() }
            }
            usleep(300_000)
            stage.setDown(at, true)
            let since = timeNow()
            stage.beginMeasuring()
            guard try self.inflict(fault, node) else { return nil }
            incidents = try self.concluded(of: node, since: since, mayBeNone: fault == .slowDisk)
            _ = try self.leader()
        }
        // A lost disk has an incident of its own beside that of the killed process, by which another came to lead.
        let main = incidents.first { $0.recovery_ms != nil && $0.cause != "disk lost" }
        return Comparison.Fault(
            fault: fault, recovery_ms: main?.recovery_ms?.last,
            delay_ms: main?.delay_ms.filter { $0.key != "\(node)" }.values.max(),
            gap_ms: Double(stage.longestGap(now: 0)) / 1e6, recovery_rate: main?.recovery_rate ?? [:],
            writes_lost: try self.lost(of: writers))
    }

    /// Until all that was found of it is closed.
    private func concluded(of node: Int, since: String, mayBeNone: Bool) throws -> [IncidentInfo] {
        let deadline = monotonicNow() + UInt64(Self.patience * 1e9)
        while monotonicNow() < deadline {
            let found = self.cluster.incidents().filter { $0.node == node && $0.detected >= since }
            if !found.isEmpty || mayBeNone, found.allSatisfy({ $0.state == "closed" }) { return found }
            usleep(50_000)
        }
        throw self.failure("node \(node) is not in full service after \(Int(Self.patience)) s.")
    }

    /// Breaks the node for a second or so, and brings it back.
    private func inflict(_ fault: Comparison.FaultKind, _ node: Int) throws -> Bool {
        let away: UInt32 = 1_100_000
        switch fault {
        case .kill:
            _ = try withLocalCluster { try self.cluster.signal(node, SIGKILL) }
            usleep(away)
        case .pause:
            _ = try withLocalCluster { try self.cluster.signal(node, SIGSTOP) }
            usleep(1_000_000)
            _ = try withLocalCluster { try self.cluster.signal(node, SIGCONT) }
            return true
        case .stop:
            break  // `restart` asks it to end first.
        case .slowDisk:
            return try self.holdDisk(of: node)
        case .lostDisk:
            let hit = try withLocalCluster { try self.cluster.signal(node, SIGKILL) }
            try withLocalCluster { try self.cluster.awaitEnd(of: hit) }
            for name in Files.list(hit.dir) { try FileManager.default.removeItem(atPath: hit.dir + "/" + name) }
            usleep(away)
        }
        try withLocalCluster {
            try self.cluster.restart(node, directory: self.directory, program: program(), options: []) { _ in }
        }
        return true
    }

    /// The thread that writes the node's journal stands still for a second, as if its disk did.
    private func holdDisk(of node: Int) throws -> Bool {
        let process = try withLocalCluster { self.cluster.nodes[try self.cluster.index(of: node)].pid }
        let tasks = "/proc/\(process)/task"
        let journal = Files.list(tasks).first {
            (try? String(contentsOfFile: "\(tasks)/\($0)/comm", encoding: .utf8)) == "journal\n"
        }
        guard let thread = journal.flatMap({ Int32($0) }) else {
            throw self.failure("node \(node) has no thread that writes its journal.")
        }
        let error = kintsugi_hold_thread(thread)
        guard error == 0 else {
            note("A disk that stands still is left out: \(String(cString: strerror(error))).")
            return false
        }
        usleep(1_000_000)
        _ = kintsugi_let_go_thread(thread)
        return true
    }

    /// The writers' texts begin anew.
    private func empty() throws {
        let client = try RedisClient(
            host: "127.0.0.1", port: self.cluster.nodes[0].redisPort, timeoutMilliseconds: 10_000)
        _ = try client.command("FLUSHALL")
    }

    /// Acknowledged, and not to be read through some node.
    private func lost(of writers: [DemoWriter]) throws -> Int {
        var lost = 0
        for node in self.cluster.nodes {
            let client = try RedisClient(host: "127.0.0.1", port: node.redisPort, timeoutMilliseconds: 10_000)
            lost = max(lost, try writers.reduce(0) { try $0 + $1.verify(through: client).missing })
        }
        return lost
    }
}
