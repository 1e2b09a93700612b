import Eventually
import Foundation
import Testing

/// `kintsugi node`, with real processes.
@Suite(.serialized)
struct NodeCommandTests {
    private static func node(_ arguments: String..., in cluster: TestCluster) throws -> Outcome {
        try Program.run(Program.kintsugi, ["node"] + arguments + ["--dir", cluster.path], seconds: 90)
    }

    private static func states(_ cluster: TestCluster) throws -> [Int: String] {
        let nodes = try Self.node("list", "--json", in: cluster).json()["nodes"] as? [[String: Any]] ?? []
        return Dictionary(
            uniqueKeysWithValues: nodes.compactMap { node in
                (node["id"] as? Int).map { ($0, node["state"] as? String ?? "") }
            })
    }

    private static func peer(_ node: Int, _ cluster: TestCluster) -> String {
        "127.0.0.1:\(cluster.port(1) - 1 + 100 + node)"
    }

    /// As on another machine.
    private static func serve(
        _ node: Int, _ seed: String, _ cluster: TestCluster, _ options: [String] = []
    ) throws -> Process {
        let process = Process()
        let base = cluster.port(1) - 1
        process.executableURL = URL(fileURLWithPath: Program.kintsugi)
        process.arguments =
            [
                "serve", "--dir", "\(cluster.path)/\(node)", "--node", "\(node)", "--seed", seed,
                "--redis-listen", "127.0.0.1:\(base + node)", "--postgres-listen", "127.0.0.1:\(base + 200 + node)",
                "--s3-listen", "127.0.0.1:\(base + 300 + node)",
            ] + options
        process.environment = ProcessInfo.processInfo.environment.merging(cluster.environment) { $1 }
        let log = "\(cluster.path)/\(node).log"
        _ = FileManager.default.createFile(atPath: log, contents: nil)
        process.standardError = FileHandle(forWritingAtPath: log)
        process.standardOutput = FileHandle.nullDevice
        try process.start()
        return process
    }

    private static func end(_ process: Process) {
        if process.isRunning { kill(process.processIdentifier, SIGKILL) }
        process.waitUntilExit()
    }

    @Test("a node joins and another is removed under load, with a SIGKILL meanwhile: nothing lost, nothing done twice")
    func joinAndRemove() throws {
        let cluster = try TestCluster()
        let join = cluster.path + "/node4.join"
        let added = try Self.node("add", "4=\(Self.peer(4, cluster))", "--out", join, in: cluster)
        try #require(added.code == 0, "\(added.errors)")
        let mode = try FileManager.default.attributesOfItem(atPath: join)[.posixPermissions] as? Int
        #expect(mode == 0o600, "it holds the cluster's key")
        #expect(try Self.states(cluster)[4] == "joining")
        let stop = cluster.path + "/stop"
        let load = Program.inBackground(
            Program.python, ["-c", Program.countingLoad, stop, "\(cluster.port(1))", "\(cluster.port(3))"])
        let fourth = try Self.serve(4, join, cluster)
        defer { Self.end(fourth) }
        try eventually(every: .milliseconds(200)) { try Self.states(cluster)[4] == "up" }
        try #require(try Self.states(cluster)[4] == "up", "it counts")

        // Node 4 is killed while node 2 leaves: of four three are there, then of three two.
        let removal = Program.inBackground(Program.kintsugi, ["node", "remove", "2", "--dir", cluster.path])
        Self.end(fourth)
        let again = try Self.serve(4, join, cluster)
        defer { Self.end(again) }
        let removed = try #require(removal())
        #expect(removed.code == 0, "\(removed.errors)")
        try eventually(every: .milliseconds(200)) { try Self.states(cluster) == [1: "up", 3: "up", 4: "up"] }
        try Program.awaitKeys(102, cluster.port(1))
        _ = FileManager.default.createFile(atPath: stop, contents: nil)
        let outcome = try #require(load())
        let words = outcome.output.split(whereSeparator: \.isWhitespace).compactMap { Int($0) }
        try #require(words.count == 4, "\(outcome)")
        #expect(words[0] > 100 && words[1] == 0, "clients of nodes that stay see no error: \(outcome.errors)")
        #expect(words[2] == words[0], "each count was done once")
        #expect(words[3] == 0, "acknowledged writes are missing")

        // The new node makes the majority, and has everything.
        try cluster.kill(3)
        let port = cluster.port(1) + 3
        #expect(try Program.redisCLI(port, "set", "after", "all") == "OK")
        #expect(try Program.redisCLI(port, "get", "count") == "\(words[0])")
        // Who was removed is told so, and ends.
        let old = try Self.serve(2, cluster.path + "/cluster.seed", cluster)
        defer { Self.end(old) }
        try eventually { !old.isRunning }
        #expect(!old.isRunning && old.terminationStatus == 73)
        let log = try String(contentsOfFile: "\(cluster.path)/2.log", encoding: .utf8)
        #expect(log.contains("Node 2 was removed from its cluster") && log.contains("kintsugi node add 2="))
    }

    /// A spare has everything and no vote, so its way in is short.
    @Test("a spare takes a node's place: by a command, and a lost one's by itself")
    func spares() throws {
        let cluster = try TestCluster(environment: ["KINTSUGI_REPLACE_AFTER": "2s"])
        var spares: [Process] = []
        defer { for spare in spares { Self.end(spare) } }
        for node in 4...5 {
            let join = "\(cluster.path)/\(node).join"
            let added = try Self.node(
                "add", "\(node)=\(Self.peer(node, cluster))", "--spare", "--out", join, in: cluster)
            try #require(added.code == 0, "\(added.errors)")
            spares.append(try Self.serve(node, join, cluster))
        }
        try eventually(every: .milliseconds(200)) {
            try Self.states(cluster) == [1: "up", 2: "up", 3: "up", 4: "spare", 5: "spare"]
        }
        try #require(try Self.states(cluster)[5] == "spare")
        #expect(try Program.redisCLI(cluster.port(1) + 3, "set", "through", "a spare") == "OK")

        let plan = try Self.node("replace", "2", "--with", "4", "--dry-run", in: cluster)
        #expect(
            plan.output.contains("the cluster survives the loss of 1 node, as now; nothing is copied first"), "\(plan)")
        let replaced = try Self.node("replace", "2", "--with", "4", in: cluster)
        #expect(replaced.code == 0 && replaced.output.contains("node 4 has the place of node 2"), "\(replaced)")
        try eventually(every: .milliseconds(200)) {
            try Self.states(cluster) == [1: "up", 3: "up", 4: "up", 5: "spare"]
        }
        #expect(try Self.states(cluster) == [1: "up", 3: "up", 4: "up", 5: "spare"])

        try cluster.kill(3)
        try eventually(every: .milliseconds(200)) { try Self.states(cluster) == [1: "up", 4: "up", 5: "up"] }
        #expect(try Self.states(cluster) == [1: "up", 4: "up", 5: "up"])
        #expect(try Program.redisCLI(cluster.port(1) + 4, "get", "through") == "a spare")
    }

    @Test("a drained node leads nothing, may be stopped, and votes again")
    func drain() throws {
        let cluster = try TestCluster()
        let leader = try cluster.leader()
        let refused = try Self.node("drain", "\(leader)", in: cluster)
        #expect(refused.code == 1 && refused.errors.contains("survives the loss of 0, not of 1"), "\(refused)")
        let drained = try Self.node("drain", "\(leader)", "--force", in: cluster)
        #expect(drained.code == 0 && drained.output.contains("it may be stopped"), "\(drained)")
        #expect(try Self.states(cluster)[leader] == "drained")
        #expect(try Program.redisCLI(cluster.port(leader), "set", "through", "it") == "OK", "it serves its clients")
        let back = try Self.node("drain", "\(leader)", "--undo", in: cluster)
        #expect(back.code == 0 && back.output.contains("votes again"), "\(back)")
        #expect(try Self.states(cluster) == [1: "up", 2: "up", 3: "up"])
    }

    /// Ports stand for machines.
    @Test("nodes change their addresses: one, then all at once")
    func moves() throws {
        let cluster = try TestCluster()
        let seed = cluster.path + "/cluster.seed"
        func address(_ node: Int, _ move: Int) -> String { "127.0.0.1:\(cluster.port(1) + 399 + 10 * move + node)" }
        func move(_ node: Int, _ move: Int, _ more: [String] = []) throws -> Process {
            let new = address(node, move)
            return try Self.serve(
                node, seed, cluster, ["--peer-listen", new, "--peer-advertise", new] + more)
        }
        func serves(_ node: Int) -> Bool {
            (try? Program.redisCLI(cluster.port(node), "exists", "nothing")) == "0"
        }
        var running: [Int: Process] = [:]
        defer { for process in running.values { Self.end(process) } }
        // The lowest is dialled by the others, at its old address; the highest dials.
        for node in [1, 3, 2] {
            try cluster.kill(node)
            running[node] = try move(node, 1)
            try eventually { serves(node) }
            #expect(serves(node), "node \(node) has moved")
            // Who goes next has to know where this one is.
            try eventually { try Self.peers(cluster)[node - 1] == address(node, 1) }
        }
        try eventually { try Self.peers(cluster) == (1...3).map { address($0, 1) } }
        #expect(try Self.peers(cluster) == (1...3).map { address($0, 1) })

        for process in running.values { Self.end(process) }
        // Nobody is where anybody knows. Each is told where those with lower numbers are, as it dials them.
        running[1] = try move(1, 2)
        running[2] = try move(2, 2, ["--peer-find", "1=\(address(1, 2))"])
        running[3] = try move(3, 2, ["--peer-find", "1=\(address(1, 2)),2=\(address(2, 2))"])
        try eventually { (1...3).allSatisfy(serves) }
        #expect((1...3).allSatisfy(serves))
    }

    private static func peers(_ cluster: TestCluster) throws -> [String] {
        let nodes = try Self.node("list", "--json", in: cluster).json()["nodes"] as? [[String: Any]] ?? []
        return nodes.compactMap { $0["peer"] as? String }
    }

    @Test("what a user gets wrong is said in a sentence, and changes nothing")
    func refusals() throws {
        let cluster = try TestCluster()
        func refused(_ words: String, _ arguments: String..., location: SourceLocation = #_sourceLocation) throws {
            let outcome = try Program.run(Program.kintsugi, ["node"] + arguments + ["--dir", cluster.path])
            #expect(outcome.code == 1, sourceLocation: location)
            #expect(outcome.errors.contains(words), "\(outcome.errors)", sourceLocation: location)
        }
        try refused("is not N=HOST:PORT", "add", "4")
        try refused("is not N=HOST:PORT", "add", "4=10.0.0.4")
        try refused("is in the cluster already", "add", "3=10.0.0.4:7104")
        try refused("is the address of node 3", "add", "4=\(Self.peer(3, cluster))")
        try refused("no node 7", "remove", "7")
        try refused("survives the loss of 0, not of 1", "remove", "2")
        let plan = try Self.node("remove", "2", "--dry-run", "--json", in: cluster).json()
        #expect(plan["nodes"] as? Int == 2)
        #expect(plan["survives"] as? [String: Int] == ["before": 1, "after": 0])
        let own = try Program.kintsugi("node", "remove", "1", "--force", "--connect", "127.0.0.1:\(cluster.port(1))")
        #expect(own.code == 1 && own.errors.contains("cannot remove itself"), "\(own.errors)")

        // The file may be asked for again; one that nobody uses is no trouble; a wrong one is refused.
        let file = try Self.node("add", "4=\(Self.peer(4, cluster))", in: cluster).output
        #expect(try Self.node("add", "4=\(Self.peer(4, cluster))", in: cluster).output == file && !file.isEmpty)
        let seed = try Program.kintsugi("init", "--peers", "4=\(Self.peer(4, cluster))").output
        let wrong = cluster.path + "/wrong.join"
        try seed.write(toFile: wrong, atomically: true, encoding: .utf8)
        try cluster.kill(3)
        let mistaken = try Program.run(
            Program.kintsugi, ["serve", "--dir", "\(cluster.path)/3", "--node", "3", "--seed", wrong], seconds: 20)
        #expect(mistaken.code == 73 && mistaken.errors.contains("the seed is of cluster"), "\(mistaken.errors)")
        try refused("no majority would be left", "remove", "2", "--force")
        #expect(try Self.node("remove", "4", in: cluster).code == 0)
        #expect(try Self.states(cluster).keys.sorted() == [1, 2, 3])
    }
}
