import Eventually
import Foundation
import Testing

/// Spaces whose primary waits for every copy that counts, with real processes.
@Suite(.serialized)
struct InSyncTests {
    /// Counts up through one node while others are killed. What was acknowledged is what it says in the end.
    private static let writer = """
        import socket, sys, time
        port, end = int(sys.argv[1]), time.time() + float(sys.argv[2])
        link = socket.create_connection(("127.0.0.1", port), 10)
        link.sendall(b"SELECT %s\\r\\n" % sys.argv[3].encode())
        assert link.recv(200) == b"+OK\\r\\n"
        acknowledged = unknown = 0
        gap = 0.0
        print("ready", flush=True)
        while time.time() < end:
            began = time.time()
            link.sendall(b"INCR count\\r\\n")
            reply = link.recv(200)
            if reply[:1] == b":": acknowledged += 1
            elif b"UNKNOWN" in reply: unknown += 1
            gap = max(gap, time.time() - began)
        print(acknowledged, unknown, round(1000 * gap, 1))
        """

    /// Kills the primary of a space while somebody writes through another node.
    /// - Parameter expected: what the count may be: the writes acknowledged, and besides those whose outcome is not known.
    private func killPrimary(of space: String, number: Int, in cluster: TestCluster, _ expected: inout ClosedRange<Int>)
        throws
    {
        let primary = try cluster.leader(of: space)
        let survivor = primary % 3 + 1
        let writer = Process()
        writer.executableURL = URL(fileURLWithPath: Program.python)
        writer.arguments = ["-c", Self.writer, "\(cluster.port(survivor))", "2", "\(number)"]
        let output = Pipe()
        writer.standardOutput = output
        try writer.start()
        #expect(output.fileHandleForReading.readData(ofLength: 6) == Data("ready\n".utf8))
        try cluster.kill(primary)
        writer.waitUntilExit()
        let words = String(decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self).split(
            separator: " ")
        let acknowledged = try #require(Int(words[0]))
        let unknown = try #require(Int(words[1]))
        #expect(acknowledged > 0)
        expected = expected.lowerBound + acknowledged...expected.upperBound + acknowledged + unknown
        let found = try #require(
            Int(try Program.redisCLI(cluster.port(survivor), "-n", "\(number)", "get", "count")))
        #expect(expected.contains(found), "\(found), acknowledged \(expected)")
        try cluster.restart(primary)
        try self.awaitAllCopies(of: space, cluster)
    }

    @Test("a killed primary's successor has every acknowledged write, and the killed one counts again")
    func losesNothing() throws {
        let cluster = try TestCluster(options: ["--strategy", "in-sync"])
        var expected = 0...0
        for _ in 0..<3 { try self.killPrimary(of: "default", number: 0, in: cluster, &expected) }
    }

    @Test("a space beside others recovers by its own strategy, and the ledger names it")
    func ofOneSpace() throws {
        let cluster = try TestCluster()
        let made = try Program.kintsugi("space", "create", "carts", "--strategy", "in-sync", "--dir", cluster.path)
        #expect(made.code == 0 && made.output.contains("every in-sync replica has it"), "\(made)")
        let listed = try Program.kintsugi("space", "list", "--dir", cluster.path, "--json").json()
        let carts = try #require((listed["spaces"] as? [[String: Any]])?.last)
        #expect(carts["strategy"] as? String == "in-sync" && carts["copies"] as? Int == 3)
        #expect(carts["min_copies"] as? Int == 2 && carts["survives"] as? Int == 1)
        var expected = 0...0
        try self.killPrimary(of: "carts", number: 16, in: cluster, &expected)
        let groups = try cluster.incidents().flatMap { $0["groups"] as? [[String: Any]] ?? [] }
        #expect(groups.contains { $0["group"] as? String == "carts" && $0["writes_lost"] as? Int == 0 }, "\(groups)")
    }

    private func awaitAllCopies(of space: String, _ cluster: TestCluster) throws {
        try until("all copies of \(space) to be in sync") {
            try cluster.roles(of: space) == ["in-sync", "in-sync", "primary"]
        }
    }

    /// One backup dies; the other stands still, and leaves the set when the first is back, which is not let in at once. So the primary
    /// alone counts for a moment, and is killed in it. On a busy machine that may be over by then.
    /// - Returns: who was killed, and of the others who has more and who has less; nil where it did not come to that.
    private func loseAllThatCount(_ space: String, _ cluster: TestCluster) throws -> (dead: Int, Int, Int)? {
        let primary = try cluster.leader(of: space)
        let (first, second) = (primary % 3 + 1, (primary + 1) % 3 + 1)
        func set(_ key: String) throws {
            // It is refused until the restarted node makes a majority, which can take longer than a request waits.
            try eventually("a majority for \(key)") {
                try Program.redisCLI(cluster.port(primary), "-n", "16", "set", key, "1") == "OK"
            }
        }
        Glibc.kill(try #require(cluster.pids[first]), SIGKILL)
        try set("a")
        Glibc.kill(try #require(cluster.pids[second]), SIGSTOP)
        let restarted = Program.inBackground(
            Program.kintsugi, ["cluster", "restart", "--node", "\(first)", "--dir", cluster.path])
        try set("b")
        // What is on its way to it is gone.
        Glibc.kill(try #require(cluster.pids[second]), SIGKILL)
        usleep(100_000)
        Glibc.kill(try #require(cluster.pids[primary]), SIGKILL)
        let alsoRestarted = Program.inBackground(
            Program.kintsugi, ["cluster", "restart", "--node", "\(second)", "--dir", cluster.path])
        _ = (restarted(), alsoRestarted())
        let ends = try [first, second].map { node in
            let copy = try Program.redisCLI(cluster.port(node), "kintsugi", "space", "copy", space)
            return (try JSONSerialization.jsonObject(with: Data(copy.utf8)) as? [String: Any])?["index"] as? Int ?? 0
        }
        if try cluster.roles(of: space).contains("primary") || ends[0] == ends[1] {
            try cluster.restart(primary)
            try self.awaitAllCopies(of: space, cluster)
            return nil
        }
        return ends[0] > ends[1] ? (primary, first, second) : (primary, second, first)
    }

    @Test("where all that counted are gone a person has an older copy go on, and no better one is passed over")
    func recovers() throws {
        let cluster = try TestCluster()
        func space(_ words: String...) throws -> Outcome {
            try Program.run(Program.kintsugi, ["space"] + words + ["--dir", cluster.path])
        }
        #expect(try space("create", "carts", "--strategy", "in-sync", "--min-copies", "1").code == 0)
        let served = try space("recover", "carts", "--from", "1", "--accept-loss")
        #expect(served.code == 1 && served.errors.contains("nothing to recover"), "\(served.errors)")
        var lost: (dead: Int, Int, Int)?
        for _ in 0..<5 where lost == nil { lost = try self.loseAllThatCount("carts", cluster) }
        let (dead, better, worse) = try #require(lost)
        // Both have started since, and serve what does not wait for the dead one.
        for node in [better, worse] { #expect(try Program.redisCLI(cluster.port(node), "set", "other", "1") == "OK") }
        _ = try cluster.leader(up: [better, worse])

        #expect(try space("recover", "carts", "--from", "\(better)").code == 64)
        let refused = try space("recover", "carts", "--from", "\(worse)", "--accept-loss")
        #expect(refused.code == 1 && refused.errors.contains("Node \(better) has a better copy"), "\(refused.errors)")
        let done = try space("recover", "carts", "--from", "\(better)", "--accept-loss")
        #expect(done.code == 0 && done.output.contains("node \(dead)'s disk is set aside"), "\(done)")
        #expect(try Program.redisCLI(cluster.port(worse), "-n", "16", "get", "a") == "1")
        #expect(try Program.redisCLI(cluster.port(worse), "-n", "16", "set", "c", "1") == "OK")

        try cluster.restart(dead)
        try self.awaitAllCopies(of: "carts", cluster)
        #expect(try Program.redisCLI(cluster.port(dead), "-n", "16", "get", "c") == "1")
        let names = try FileManager.default.contentsOfDirectory(atPath: "\(cluster.path)/\(dead)")
        #expect(names.contains { $0.hasPrefix("lost-") }, "\(names)")
    }

    @Test("what a strategy cannot keep is refused in words")
    func refusals() throws {
        let directory = try TemporaryDirectory()
        for (options, sentence) in [
            (["--strategy", "in-sync", "--nodes", "1"], "two nodes or more"),
            (["--strategy", "primary-backup", "--nodes", "1"], "two nodes or more"),
            (["--strategy", "best"], "consensus"),
        ] {
            let outcome = try Program.run(Program.kintsugi, ["cluster", "start", "--dir", directory.path] + options)
            #expect(outcome.code == 64 && outcome.errors.contains(sentence), "\(outcome.errors)")
        }
    }
}
