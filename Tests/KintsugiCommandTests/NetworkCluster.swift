import Foundation
import Glibc
import Testing

/// Three nodes, each in a network namespace of its own, joined by a bridge in a fourth: what real networks do can be done to
/// each. Ended when its owner lets go.
final class NetworkCluster {
    /// Whether this user may make namespaces here.
    static let isPossible: Bool = {
        let name = "kt\(getpid())p"
        guard (try? Program.run("ip", ["netns", "add", name]))?.code == 0 else { return false }
        let hasRules = (try? Program.run("ip", ["netns", "exec", name, "nft", "list", "ruleset"]))?.code == 0
        _ = try? Program.run("ip", ["netns", "del", name])
        return hasRules
    }()

    static let nodes = [1, 2, 3]

    private let directory: TemporaryDirectory
    private let prefix: String
    private let options: [String]
    private var processes: [Int: Process] = [:]

    /// - Parameter options: more arguments of `kintsugi serve`.
    init(before: String? = nil, options: [String] = []) throws {
        self.options = options
        self.directory = try TemporaryDirectory()
        self.prefix = "kt\(getpid())-\(UInt32.random(in: 0 ... .max))-"
        let peers = Self.nodes.map { "\($0)=\(Self.address($0)):7100" }.joined(separator: ",")
        let made = try Program.run(
            "bash",
            [
                "-ec",
                """
                ip netns add \(self.prefix)s
                ip -n \(self.prefix)s link add br0 type bridge
                ip -n \(self.prefix)s link set br0 up
                for i in 1 2 3; do
                  n=\(self.prefix)$i
                  ip netns add $n
                  ip -n $n link add eth0 type veth peer name p$i netns \(self.prefix)s
                  ip -n \(self.prefix)s link set p$i master br0 up
                  ip -n $n addr add 10.77.0.$i/24 dev eth0
                  ip -n $n link set eth0 up
                  ip -n $n link set lo up
                done
                echo word > \(self.directory.path)/word
                \(Program.kintsugi) init --peers \(peers) > \(self.directory.path)/seed
                """,
            ])
        try #require(made.code == 0, "\(made.errors)")
        for node in Self.nodes {
            if let before { try self.rule(node, before) }
            try self.start(node)
        }
        for node in Self.nodes { try self.awaitReply("OK", node, "set", "ready", "1") }
    }

    deinit {
        for process in self.processes.values where process.isRunning {
            kill(process.processIdentifier, SIGCONT)
            kill(process.processIdentifier, SIGKILL)
            process.waitUntilExit()
        }
        for name in ["1", "2", "3", "s"] { _ = try? Program.run("ip", ["netns", "del", self.prefix + name]) }
    }

    static func address(_ node: Int) -> String { "10.77.0.\(node)" }

    func data(_ node: Int) -> String { "\(self.directory.path)/\(node)" }

    /// The words that run the rest of a command line on a node's machine.
    func enter(_ node: Int) -> String { "ip netns exec \(self.prefix)\(node)" }

    /// Runs a program on a node's machine.
    func run(at node: Int, _ command: [String]) throws -> Outcome {
        try Program.run(
            "ip", ["netns", "exec", "\(self.prefix)\(node)"] + command, environment: ["PGPASSWORD": "word"])
    }

    func kintsugi(at node: Int, _ words: String...) throws -> Outcome {
        let target = ["--connect", "\(Self.address(node)):7000", "--password-file", "\(self.directory.path)/word"]
        return try self.run(at: node, [Program.kintsugi] + words + target)
    }

    func lead(_ group: String, at node: Int) throws {
        try until("node \(node) to lead \(group)") {
            try self.kintsugi(at: node, "transfer", "--group", group, "--to", "\(node)").code == 0
        }
    }

    /// Runs statements in one session, from the machine of the first of the hosts.
    func psql(_ hosts: [Int], _ database: String, _ statements: String...) throws -> Outcome {
        let target = "host=\(hosts.map(Self.address).joined(separator: ",")) port=7200 user=me dbname=\(database)"
        return try self.run(at: hosts[0], ["psql", target, "-Atq"] + statements.flatMap { ["-c", $0] })
    }

    /// Nothing passes between the node and its peers. Its clients' ports stay open.
    func cutOff(_ node: Int) throws {
        for (chain, hook) in [("i", "input"), ("o", "output")] {
            try self.rule(
                node, "\(chain) { type filter hook \(hook) priority 0; th sport 7100 drop; th dport 7100 drop; }")
        }
    }

    func stop(_ node: Int) {
        self.signal(node, SIGKILL)
        self.processes[node]!.waitUntilExit()
    }

    func start(_ node: Int) throws {
        let process = Process()
        process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        process.arguments =
            [
                "ip", "netns", "exec", "\(self.prefix)\(node)", Program.kintsugi, "serve",
                "--dir", "\(self.directory.path)/\(node)", "--node", "\(node)", "--seed", "\(self.directory.path)/seed",
                "--redis-listen", "\(Self.address(node)):7000", "--password-file", "\(self.directory.path)/word",
            ] + self.options
        let log = "\(self.directory.path)/\(node).log"
        _ = FileManager.default.createFile(atPath: log, contents: nil)
        let handle = FileHandle(forWritingAtPath: log)
        process.standardOutput = handle
        process.standardError = handle
        process.standardInput = FileHandle.nullDevice
        try process.start()
        try? handle?.close()
        self.processes[node] = process
    }

    func log(_ node: Int) throws -> String {
        try String(contentsOfFile: "\(self.directory.path)/\(node).log", encoding: .utf8)
    }

    func signal(_ node: Int, _ number: Int32) { kill(self.processes[node]!.processIdentifier, number) }

    /// The reply to one command; the node itself gives up after 5 s.
    func ask(_ node: Int, _ command: String...) throws -> String { try self.ask(node, command) }

    private func ask(_ node: Int, _ command: [String]) throws -> String {
        try Program.run(
            "timeout",
            [
                "9", "ip", "netns", "exec", "\(self.prefix)\(node)", "redis-cli", "-h", Self.address(node), "-p",
                "7000",
                "-a", "word", "--no-auth-warning",
            ] + command
        ).output.trimmingCharacters(in: .whitespacesAndNewlines)
    }

    func awaitReply(_ reply: String, _ node: Int, _ command: String...) throws {
        var last = ""
        do {
            try until("the reply") {
                last = try self.ask(node, command)
                return last == reply
            }
        } catch {
            throw Failure("node \(node) answers \(command) with '\(last)': \(try self.log(node).suffix(2000))")
        }
    }

    func leader() throws -> Int {
        var leader: Int?
        try until("a leader") {
            leader = try Self.nodes.first { try self.ask($0, "role").hasPrefix("master") }
            return leader != nil
        }
        return leader!
    }

    /// A chain of `nft` at a node, as `input { type filter hook input priority 0; ... }`.
    func rule(_ node: Int, _ chain: String) throws {
        let outcome = try Program.run(
            "ip", ["netns", "exec", "\(self.prefix)\(node)", "nft", "table inet t { chain \(chain); }"])
        try #require(outcome.code == 0, "\(outcome.errors)")
    }

    func heal(_ node: Int) throws {
        _ = try Program.run("ip", ["netns", "exec", "\(self.prefix)\(node)", "nft", "flush", "ruleset"])
    }
}
