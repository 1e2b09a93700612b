import AdminAPI
import Client
import Eventually
import Foundation
import Glibc
import LocalCluster
import Testing

/// A local cluster of real processes, ended when its owner lets go.
final class TestCluster {
    /// For tests whose requests are much work: an overloaded machine should slow them down, not fail them.
    static let patient = ["KINTSUGI_REQUEST_TIMEOUT": "60s"]

    let directory: TemporaryDirectory
    let environment: [String: String]
    private let options: [String]
    private let block: PortBlock
    private(set) var ports: [Int: Int] = [:]
    private(set) var pids: [Int: Int32] = [:]
    /// Ports of other protocols, by node and name.
    private(set) var serverPorts: [Int: [String: Int]] = [:]

    var path: String { self.directory.path }

    /// - Parameter prepare: is given the cluster's directory before anything is in it.
    init(
        nodes: Int = 3, environment: [String: String] = [:], options: [String] = [],
        prepare: (String) throws -> Void = { _ in }
    ) throws {
        self.directory = try TemporaryDirectory()
        self.block = try PortBlock()
        self.options = options + ["--base-port", "\(self.block.base)"]
        self.environment = environment
        try prepare(self.directory.path)
        try self.start(nodes: nodes)
    }

    deinit {
        _ = try? Program.kintsugi("cluster", "stop", "--dir", self.path)
        // What did not end by itself.
        for (_, pid) in self.pids where Self.runs(pid, in: self.path) { Glibc.kill(pid, SIGKILL) }
    }

    private static func runs(_ pid: Int32, in directory: String) -> Bool {
        let command = FileManager.default.contents(atPath: "/proc/\(pid)/cmdline") ?? Data()
        return String(decoding: command, as: UTF8.self).contains(directory)
    }

    func start(nodes: Int = 3) throws {
        let outcome = try Program.run(
            Program.kintsugi, ["cluster", "start", "--nodes", "\(nodes)", "--dir", self.path, "--json"] + self.options,
            environment: self.environment)
        try #require(outcome.code == 0, "\(outcome.output) \(outcome.errors)")
        try self.take(outcome)
    }

    private func take(_ outcome: Outcome) throws {
        for node in try #require(try outcome.json()["nodes"] as? [[String: Any]]) {
            let id = try #require(node["id"] as? Int)
            let redis = try #require(node["redis"] as? String)
            self.ports[id] = Int(redis.split(separator: ":")[1])
            self.pids[id] = (node["pid"] as? Int).map(Int32.init)
            self.serverPorts[id] = node.compactMapValues { address in
                (address as? String)?.split(separator: ":").last.flatMap { Int($0) }
            }
        }
    }

    func port(_ node: Int) -> Int { self.ports[node]! }

    func kill(_ node: Int, signal: String = "KILL") throws {
        let outcome = try Program.kintsugi(
            "cluster", "kill", "--node", "\(node)", "--signal", signal, "--dir", self.path)
        try #require(outcome.code == 0, "\(outcome.errors)")
    }

    /// Gracefully. Unlike `kill` with TERM, it returns only when the node has let go of its directory.
    func stop(_ node: Int) throws {
        let process = try #require(try LocalCluster.load(self.path).nodes.first { $0.id == node })
        try self.kill(node, signal: "TERM")
        try eventually("node \(node) to end") { !LocalCluster.isAlive(process) }
    }

    func restart(_ node: Int) throws {
        let outcome = try Program.kintsugi(
            "cluster", "restart", "--node", "\(node)", "--dir", self.path, "--json", environment: self.environment)
        try #require(outcome.code == 0, "\(outcome.output) \(outcome.errors)")
        try self.take(outcome)
    }

    func status() throws -> [[String: Any]] {
        try #require(try Program.kintsugi("status", "--dir", self.path, "--json").json()["nodes"] as? [[String: Any]])
    }

    /// What `kintsugi status` would find, without the cost of a process.
    func statuses() throws -> [NodeStatus] {
        let cluster = try LocalCluster.load(self.path)
        let addresses = try cluster.nodes.map { (id: $0.id, address: try #require(HostPort($0.redis))) }
        var view = ClusterView(addresses: addresses, access: cluster.clientAccess)
        return view.statuses()
    }

    func state(of node: Int) throws -> String? { try self.statuses().first { $0.id == node }?.state.text }

    /// The roles of the group's replicas, sorted.
    func roles(of group: String) throws -> [String] {
        try self.statuses().flatMap(\.groups).filter { $0.group == group }.map(\.role.text).sorted()
    }

    /// Who leads the group, as soon as somebody does and every node in `up` says it is up.
    func leader(of group: String = "default", up: [Int] = [1, 2, 3]) throws -> Int {
        try awaited("a leader of \(group)", every: .milliseconds(100)) {
            let nodes = try self.statuses()
            let areUp = nodes.allSatisfy { !up.contains($0.id) || $0.state == .up }
            return areUp ? ClusterView.leader(of: group, in: nodes) : nil
        }
    }

    /// Until every other node has noticed that this one is away.
    func awaitSuspicion(of node: Int) throws {
        try eventually("node \(node) to be suspected") {
            try self.statuses().filter { $0.id != node }.allSatisfy { other in
                other.peers?.contains { $0.id == node && !$0.up } ?? false
            }
        }
    }

    func log(of node: Int) throws -> String { try String(contentsOfFile: "\(self.path)/\(node).log", encoding: .utf8) }

    func incidents() throws -> [[String: Any]] {
        try #require(
            try Program.kintsugi("incidents", "--dir", self.path, "--json").json()["incidents"] as? [[String: Any]])
    }
}
