import AdminAPI
import Bench
import CKintsugi
import Client
import Console
import FoundationEssentials
import Glibc
import Journal
import LocalCluster
import Platform
import Replication
import Terminal

/// One strategy's turn in a comparison: a cluster of its own, load, then one fault after the other under writers that know
/// what was acknowledged.
final class StrategyTrial {
    private let strategy: Strategy
    private var cluster: LocalCluster

    init(_ strategy: Strategy, directory: String) throws {
        self.strategy = strategy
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
        try withLocalCluster { try self.cluster.index(of: self.cluster.awaitLeader()) }
    }

    /// - Returns: nil where this machine does not allow the fault.
    private func trial(_ fault: Comparison.FaultKind) throws -> Comparison.Fault? {
        let leader = try self.leader()
        let at = fault == .slowDisk ? (leader + 1) % self.cluster.nodes.count : leader
        let node = self.cluster.nodes[at].id
        try self.empty()
        let workload = Workload(clients: 9, on: self.cluster.nodes)
        defer { workload.stop() }
        usleep(300_000)
        workload.setDown(node, true)
        let earlier = self.cluster.incidents()
        workload.beginMeasuring()
        guard try self.inflict(fault, node) else { return nil }
        let incidents = try self.cluster.awaitClosed(node, since: earlier) { !$0.isEmpty || fault == .slowDisk }
        _ = try self.leader()
        let main = incidents.first { $0.recovery_ms != nil }
        return Comparison.Fault(
            fault: fault, recovery_ms: main?.recovery_ms?.last,
            delay_ms: main?.delay_ms.filter { $0.key != "\(node)" }.values.max(),
            gap_ms: Double(workload.longestGap(now: 0)) / 1e6, recovery_rate: main?.recovery_rate ?? [:],
            writes_lost: try workload.tally(through: self.cluster.nodes).lost)
    }

    /// Breaks the node for a second or so, and brings it back.
    private func inflict(_ fault: Comparison.FaultKind, _ node: Int) throws -> Bool {
        let away: UInt32 = 1_100_000
        switch fault {
        case .kill:
            try self.cluster.send(SIGKILL, to: node)
            usleep(away)
        case .pause:
            try self.cluster.send(SIGSTOP, to: node)
            usleep(1_000_000)
            try self.cluster.send(SIGCONT, to: node)
            return true
        case .stop:
            break  // `restart` asks it to end first.
        case .slowDisk:
            return try self.holdDisk(of: node)
        case .lostDisk:
            try self.cluster.end(node)
            try self.cluster.wipe(node)
            usleep(away)
        }
        try self.cluster.restart(node)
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
}
