import AdminAPI
import Foundation
import Testing

/// Real disks that are lost: the node is started again with the same arguments, and nothing else is typed.
@Suite(.serialized)
struct LostDiskTests {
    @Test(
        "a node whose directory was emptied is a voter again, under load, with nothing lost",
        arguments: ["follower", "leader"])
    func wiped(role: String) throws {
        let cluster = try TestCluster(environment: ["KINTSUGI_CHECKPOINT_BYTES": "1mb"])
        let leader = try cluster.leader()
        let node = role == "leader" ? leader : leader % 3 + 1
        let others = [1, 2, 3].filter { $0 != node }
        let directory = "\(cluster.path)/\(node)"
        let before = try Self.incarnation(directory)

        let stop = cluster.path + "/stop"
        let load = Program.inBackground(
            Program.python, ["-c", Program.countingLoad, stop] + others.map { "\(cluster.port($0))" })
        try Program.awaitKeys(202, cluster.port(others[0]))
        try cluster.kill(node)
        for name in try FileManager.default.contentsOfDirectory(atPath: directory) {
            try FileManager.default.removeItem(atPath: directory + "/" + name)
        }
        try cluster.restart(node)
        try Self.awaitVoter(node, in: cluster)
        let incident = try Self.closedIncident(of: node, in: cluster)
        _ = FileManager.default.createFile(atPath: stop, contents: nil)
        let outcome = try #require(load())
        let words = outcome.output.split(whereSeparator: \.isWhitespace).compactMap { Int($0) }
        try #require(words.count == 4, "\(outcome)")
        #expect(words[0] > 200 && words[1] == 0, "clients of the others see no error: \(outcome.errors)")
        #expect(words[2] == words[0], "each count was done once")
        #expect(words[3] == 0, "acknowledged writes are missing")
        #expect(try Self.incarnation(directory) != before)
        let rate = try #require(incident["recovery_rate"] as? [String: Any])
        #expect(rate["close"] as? Double == 1)
        // Through the node itself.
        let found = try Program.redisCLI(cluster.port(node), "get", "key:\(words[0] - 1)")
        #expect(found == "value \(words[0] - 1)")
        // It counts: with one of the others gone it makes the majority.
        try cluster.kill(others[0])
        #expect(try Program.redisCLI(cluster.port(node), "set", "after", "all") == "OK")
        try cluster.restart(others[0])
        #expect(try Program.redisCLI(cluster.port(others[0]), "get", "after") == "all")
        let log = try cluster.log(of: node)
        #expect(log.contains("this disk is empty or has a different history"))
    }

    /// Started as root once, what was written anew is root's.
    @Test("files that another user owns are no lost disk: the node says whose they are, and moves nothing")
    func filesOfAnotherUser() throws {
        let cluster = try TestCluster()
        #expect(try Program.redisCLI(cluster.port(1), "set", "a", "1") == "OK")
        let directory = "\(cluster.path)/1"
        try cluster.kill(1)
        let identities = ["a", "b"].map { "\(directory)/node.identity.\($0)" }
        for file in identities { #expect(chmod(file, 0) == 0) }
        let before = try FileManager.default.contentsOfDirectory(atPath: directory).sorted()
        let refused = try Program.kintsugi("serve", "--dir", directory)
        #expect(refused.code == 73 && refused.errors.contains("node.identity.a and 1 more"), "\(refused)")
        #expect(try Program.kintsugi("doctor", directory).output.contains("this user may not read and write it"))
        #expect(try FileManager.default.contentsOfDirectory(atPath: directory).sorted() == before)
        for file in identities { #expect(chmod(file, 0o600) == 0) }
        try cluster.restart(1)
        #expect(try Program.redisCLI(cluster.port(1), "get", "a") == "1")
    }

    /// Each directory copied at another moment, as a backup by night does, and two of three restored.
    @Test("a node that knows of commits which a majority has lost is in service again, and its disk is kept")
    func majoritySetBack() throws {
        let cluster = try TestCluster(environment: ["KINTSUGI_CHECKPOINT_BYTES": "1mb"])
        let files = FileManager.default
        func fill(_ name: String, _ count: Int) throws {
            for round in 1...count {
                let pairs = (1...15).flatMap { ["\(name)\(round)-\($0)", String(repeating: "x", count: 60_000)] }
                _ = try Program.run("redis-cli", ["-p", "\(cluster.port(3))", "mset"] + pairs)
            }
        }
        try fill("old", 1)
        for node in [1, 2] {
            // A running node renames files under the copy.
            try cluster.kill(node, signal: "STOP")
            try files.copyItem(atPath: "\(cluster.path)/\(node)", toPath: "\(cluster.path)/copy\(node)")
            try cluster.kill(node, signal: "CONT")
        }
        try fill("new", 4)
        for node in [1, 2, 3] { try cluster.kill(node) }
        for node in [1, 2] {
            try files.removeItem(atPath: "\(cluster.path)/\(node)")
            try files.moveItem(atPath: "\(cluster.path)/copy\(node)", toPath: "\(cluster.path)/\(node)")
        }
        // They go on without the third, which alone knows what came after.
        let first = Program.inBackground(
            Program.kintsugi, ["cluster", "restart", "--node", "1", "--dir", cluster.path])
        try cluster.restart(2)
        #expect(first()?.code == 0)
        #expect(try Program.redisCLI(cluster.port(1), "set", "after", "all") == "OK")
        try cluster.restart(3)
        try Self.awaitVoter(3, in: cluster)
        #expect(try Program.redisCLI(cluster.port(3), "mget", "after", "new1-1") == "all")
        #expect(try files.contentsOfDirectory(atPath: cluster.path + "/3").contains { $0.hasPrefix("lost-") })
    }

    @Test("an older copy of a directory is put aside, and the node joins anew; the same again is no trouble")
    func oldCopy() throws {
        let cluster = try TestCluster()
        #expect(try Program.redisCLI(cluster.port(1), "set", "a", "1") == "OK")
        let node = try cluster.leader() % 3 + 1
        let directory = "\(cluster.path)/\(node)"
        try cluster.kill(node)
        let copy = cluster.path + "/copy"
        try FileManager.default.copyItem(atPath: directory, toPath: copy)
        try cluster.restart(node)
        for round in 1...2 {
            #expect(try Program.redisCLI(cluster.port(node), "set", "a", "\(round)") == "OK")
            try cluster.kill(node)
            try FileManager.default.removeItem(atPath: directory)
            try FileManager.default.copyItem(atPath: copy, toPath: directory)
            try cluster.restart(node)
            try Self.awaitVoter(node, in: cluster)
            #expect(try Program.redisCLI(cluster.port(node), "get", "a") == "\(round)")
            let lost = try FileManager.default.contentsOfDirectory(atPath: directory).filter { $0.hasPrefix("lost-") }
            #expect(lost.count == 1)
            #expect(FileManager.default.fileExists(atPath: "\(directory)/\(lost[0])/journal"))
        }
        _ = try Self.closedIncident(of: node, in: cluster)
    }

    @Test("a directory whose identity cannot be read counts as lost, and the node joins anew")
    func identityRotten() throws {
        let cluster = try TestCluster()
        #expect(try Program.redisCLI(cluster.port(1), "set", "a", "1") == "OK")
        let node = try cluster.leader() % 3 + 1
        try cluster.kill(node)
        for copy in ["a", "b"] {
            try Data([1, 2, 3]).write(to: URL(fileURLWithPath: "\(cluster.path)/\(node)/node.identity.\(copy)"))
        }
        try cluster.restart(node)
        try Self.awaitVoter(node, in: cluster)
        #expect(try Program.redisCLI(cluster.port(node), "get", "a") == "1")
    }

    private static func incarnation(_ directory: String) throws -> Data {
        try Data(contentsOf: URL(fileURLWithPath: directory + "/node.identity.a")).subdata(in: 32..<48)
    }

    /// Until it is up, and votes in both groups.
    private static func awaitVoter(_ node: Int, in cluster: TestCluster) throws {
        try until("node \(node) to be a voter again") {
            guard let status = try cluster.statuses().first(where: { $0.id == node }) else { return false }
            let voting = status.groups.filter { $0.role == .follower || $0.role == .leader }
            return status.state == .up && voting.count == 2
        }
    }

    private static func closedIncident(of node: Int, in cluster: TestCluster) throws -> [String: Any] {
        try awaited("the loss of node \(node)'s disk to be recorded and closed") {
            let all = try cluster.incidents().filter {
                $0["node"] as? Int == node && $0["cause"] as? String == "disk lost"
            }
            return all.allSatisfy { $0["state"] as? String == "closed" } ? all.last : nil
        }
    }
}

/// One number, two processes.
@Suite(.serialized)
struct TwinTests {
    /// (A container is replaced before the old one has ended.) The real nodes put good disks aside, and nobody served again.
    @Test("a second start from the same seed is refused, and harms nobody")
    func secondStart() throws {
        let cluster = try TestCluster()
        #expect(try Program.redisCLI(cluster.port(1), "set", "precious", "data") == "OK")
        var twins: [Process] = []
        defer {
            for twin in twins where twin.isRunning {
                twin.terminate()
                twin.waitUntilExit()
            }
        }
        for node in [2, 3] {
            let twin = Process()
            twin.executableURL = URL(fileURLWithPath: Program.kintsugi)
            twin.arguments = [
                "serve", "--dir", "\(cluster.path)/twin\(node)", "--node", "\(node)",
                "--seed", "\(cluster.path)/cluster.seed", "--redis-listen", "127.0.0.1:0", "--s3-listen", "127.0.0.1:0",
                "--postgres-listen", "127.0.0.1:0",
                "--peer-listen",
                "127.0.0.1:0",
            ]
            let log = "\(cluster.path)/twin\(node).log"
            _ = FileManager.default.createFile(atPath: log, contents: nil)
            twin.standardError = FileHandle(forWritingAtPath: log)
            twin.standardOutput = FileHandle.nullDevice
            try twin.start()
            twins.append(twin)
            try until("the refusal") {
                try String(contentsOfFile: log, encoding: .utf8).contains("another process runs as this node")
            }
        }
        for node in [1, 2, 3] {
            #expect(try Program.redisCLI(cluster.port(node), "set", "k\(node)", "v") == "OK")
            #expect(try Program.redisCLI(cluster.port(node), "get", "precious") == "data")
        }
        for name in ["2", "3", "twin2", "twin3"] {
            let files = try FileManager.default.contentsOfDirectory(atPath: "\(cluster.path)/\(name)")
            #expect(!files.contains { $0.hasPrefix("lost-") }, "\(name)")
        }
    }
}
