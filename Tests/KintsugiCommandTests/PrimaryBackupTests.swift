import Foundation
import Testing

/// Spaces whose primary acknowledges what its backups may lack, with real processes.
@Suite(.serialized)
struct PrimaryBackupTests {
    /// Writes numbered keys through each node until it is gone, and prints those that were acknowledged.
    private static let writers = """
        import socket, sys, threading
        acknowledged = [[] for _ in range(9)]
        def write(at):
            try:
                link = socket.create_connection(("127.0.0.1", int(sys.argv[2 + at % 3])), 10)
                replies = link.makefile("rb")
                link.sendall(b"SELECT 16\\r\\n")
                replies.readline()
                number = 0
                while True:
                    keys = [f"{sys.argv[1]}:{at}:{number + i}" for i in range(16)]
                    link.sendall(b"".join(b"SET %s v\\r\\n" % key.encode() for key in keys))
                    for key in keys:
                        reply = replies.readline()
                        if not reply: return
                        if reply == b"+OK\\r\\n": acknowledged[at].append(key)
                    number += 16
                    if at == 0 and number == 64: print("ready", flush=True)
            except OSError: pass
        threads = [threading.Thread(target=write, args=(at,)) for at in range(9)]
        for thread in threads: thread.start()
        for thread in threads: thread.join()
        print("\\n".join(key for keys in acknowledged for key in keys))
        """

    /// All nodes are killed at once, in the midst of writes.
    /// - Returns: what was acknowledged.
    private func crash(_ cluster: TestCluster, round: Int) throws -> Set<String> {
        let writer = Process()
        writer.executableURL = URL(fileURLWithPath: Program.python)
        writer.arguments = ["-c", Self.writers, "\(round)"] + (1...3).map { "\(cluster.port($0))" }
        let output = Pipe()
        writer.standardOutput = output
        try writer.start()
        #expect(output.fileHandleForReading.readData(ofLength: 6) == Data("ready\n".utf8))
        for node in 1...3 { Glibc.kill(try #require(cluster.pids[node]), SIGKILL) }
        let keys = String(decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
        writer.waitUntilExit()
        try cluster.start()
        return Set(keys.split(separator: "\n").map(String.init))
    }

    private func quarantine(_ words: String..., in cluster: TestCluster) throws -> Outcome {
        try Program.run(Program.kintsugi, ["quarantine"] + words + ["--dir", cluster.path, "--json"])
    }

    @Test("what a crash of all nodes costs is listed, and replayed once")
    func losesWhatIsListed() throws {
        let cluster = try TestCluster()
        let made = try Program.kintsugi(
            "space", "create", "clicks", "--strategy", "primary-backup", "--max-lag", "1000,1mb,100ms", "--dir",
            cluster.path)
        #expect(made.code == 0 && made.output.contains("kept for replay"), "\(made)")
        for round in 0..<2 {
            let acknowledged = try self.crash(cluster, round: round)
            #expect(acknowledged.count > 50)
            _ = try cluster.leader(of: "clicks")
            let there = Set(
                try Program.redisCLI(cluster.port(1), "-n", "16", "keys", "\(round):*").split(separator: "\n").map(
                    String.init))
            let lost = acknowledged.subtracting(there)
            let items = try #require(
                try self.quarantine("list", in: cluster).json()["items"] as? [[String: Any]])
            var shown: Set<String> = []
            for item in items where item["replayed"] as? Bool == false {
                let id = try #require(item["id"] as? String)
                let writes = try #require(
                    try self.quarantine("show", id, in: cluster).json()["writes"] as? [[String: Any]])
                #expect(writes.count == item["writes"] as? Int && writes.count <= 1000)
                shown.formUnion(writes.compactMap { ($0["command"] as? [String])?.dropFirst().first })
                #expect(try self.quarantine("replay", id, in: cluster).json()["replayed"] as? Int == writes.count)
                #expect(try self.quarantine("replay", id, in: cluster).code == 1, "once is enough")
            }
            #expect(lost.isSubset(of: shown), "\(lost.subtracting(shown).count) lost and not listed")
        }
        #expect(try self.quarantine("show", "q-99", in: cluster).code == 1)
    }

    /// 1. The backups stand still while a commit goes to the primary's disk. All three are killed.
    /// 2. The backups go on without it. Then the former primary comes back.
    @Test("a transaction that a crash cuts off is shown as rows, and replayed")
    func losesATransaction() throws {
        let cluster = try TestCluster()
        let made = try Program.kintsugi(
            "space", "create", "shop", "--kind", "database", "--strategy", "primary-backup", "--dir", cluster.path)
        try #require(made.code == 0, "\(made)")
        func psql(_ node: Int, _ texts: String...) throws -> Outcome {
            let port = try #require(cluster.serverPorts[node]?["postgres"])
            return try Program.run(
                "psql", ["postgresql://me@127.0.0.1:\(port)/shop", "-Atq"] + texts.flatMap { ["-c", $0] })
        }
        let primary = try cluster.leader(of: "shop")
        let backups = (1...3).filter { $0 != primary }
        #expect(
            try psql(backups[0], "create table t(id int primary key, v text); insert into t values (1, 'old')").code
                == 0)
        let pids = try (backups + [primary]).map { "\(try #require(cluster.pids[$0]))" }
        // On a busy machine, a process's threads go on for a while after the signal.
        let awaitStop = "while grep -qv ') T ' /proc/\(pids[0])/task/*/stat /proc/\(pids[1])/task/*/stat; do :; done"
        _ = try psql(
            primary, "begin", "update t set v = 'new'", "insert into t values (2, 'more')",
            "\\! kill -STOP \(pids[0]) \(pids[1]); \(awaitStop); (sleep 1; kill -KILL \(pids[0]) \(pids[1]); sleep 1; kill -KILL \(pids[2])) &",
            "commit")
        // By hand, as `cluster restart` waits until its node serves, which takes two.
        let second = Process()
        second.executableURL = URL(fileURLWithPath: Program.kintsugi)
        second.arguments = ["serve", "--dir", "\(cluster.path)/\(backups[1])"]
        (second.standardOutput, second.standardError) = (FileHandle.nullDevice, FileHandle.nullDevice)
        try second.start()
        defer {
            Glibc.kill(second.processIdentifier, SIGKILL)
            second.waitUntilExit()
        }
        try cluster.restart(backups[0])
        _ = try cluster.leader(of: "shop", up: backups)
        #expect(try psql(backups[0], "select v from t").output == "old\n")
        try cluster.restart(primary)
        // It tells the catalog a moment after it is back.
        let shown: [[String: Any]] = try awaited("the lost transaction") {
            let writes = try self.quarantine("show", "q-1", in: cluster).json()["writes"] as? [[String: Any]]
            return writes?.isEmpty == false ? writes : nil
        }
        #expect(
            shown.map { $0["command"] as? [String] } == [
                [
                    #"UPDATE "t" SET "v" = 'new' WHERE "id" = 1 AND "v" = 'old';"#,
                    #"INSERT INTO "t" ("id", "v") VALUES (2, 'more');"#,
                ]
            ])
        try Golden.expect("quarantine list", self.quarantine("list", in: cluster))
        try Golden.expect("quarantine show", self.quarantine("show", "q-1", in: cluster))
        try Golden.expect("quarantine replay", self.quarantine("replay", "q-1", "--dry-run", in: cluster))
        #expect(try self.quarantine("replay", "q-1", in: cluster).json()["replayed"] as? Int == 1)
        try Golden.expect("quarantine drop", self.quarantine("drop", "q-1", in: cluster))
        for node in 1...3 { #expect(try psql(node, "select v from t").output == "new\nmore\n") }
    }

    /// Counts on for some seconds through a node of its own; prints for each key how often it was asked and answered.
    private static let counters = """
        import socket, sys, threading, time
        def count(at):
            link = socket.create_connection(("127.0.0.1", int(sys.argv[1 + at % 3])), 10)
            replies = link.makefile("rb")
            link.sendall(b"SELECT 16\\r\\n")
            replies.readline()
            if at == 0: print("ready", flush=True)
            end, asked, answered = time.monotonic() + 6, 0, 0
            while time.monotonic() < end:
                asked += 1
                link.sendall(b"INCR %d\\r\\n" % at)
                answered += replies.readline().startswith(b":")
            # In one piece: others write too.
            print(f"{at} {asked} {answered}\\n", end="", flush=True)
        threads = [threading.Thread(target=count, args=(at,)) for at in range(6)]
        for thread in threads: thread.start()
        for thread in threads: thread.join()
        """

    @Test("the strategy is changed to and fro under load: nothing is lost, nothing done twice")
    func changesItsStrategy() throws {
        let cluster = try TestCluster()
        func space(_ words: String...) throws -> Outcome {
            try Program.run(Program.kintsugi, ["space"] + words + ["--dir", cluster.path])
        }
        #expect(try space("create", "carts", "--strategy", "in-sync").code == 0)
        let writer = Process()
        writer.executableURL = URL(fileURLWithPath: Program.python)
        writer.arguments = ["-c", Self.counters] + (1...3).map { "\(cluster.port($0))" }
        let output = Pipe()
        writer.standardOutput = output
        try writer.start()
        #expect(output.fileHandleForReading.readData(ofLength: 6) == Data("ready\n".utf8))
        for strategy in ["consensus", "primary-backup", "consensus", "in-sync", "primary-backup", "in-sync"] {
            let outcome = try space("alter", "carts", "--strategy", strategy)
            #expect(outcome.code == 0, "\(outcome.errors)")
            #expect(try space("list").output.contains(strategy))
        }
        let lines = String(decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
        writer.waitUntilExit()
        let counts = lines.split(separator: "\n").map { $0.split(separator: " ").compactMap { Int($0) } }
        #expect(counts.count == 6)
        for count in counts {
            #expect(count[1] == count[2] && count[2] > 10, "each was answered: \(count)")
            #expect(try Program.redisCLI(cluster.port(1), "-n", "16", "get", "\(count[0])") == "\(count[2])")
        }
        #expect(try space("alter", "carts", "--strategy", "hope").code == 64)
        let victim = try cluster.leader(of: "carts") % 3 + 1
        try cluster.kill(victim)
        try cluster.awaitSuspicion(of: victim)
        let refused = try space("alter", "carts", "--strategy", "consensus")
        #expect(refused.code == 1 && refused.errors.contains("Node \(victim) is down"), "\(refused.errors)")
    }

    @Test("limits are changed while the space is used; what cannot be is said in a sentence")
    func limits() throws {
        let cluster = try TestCluster()
        func space(_ words: String...) throws -> Outcome {
            try Program.run(Program.kintsugi, ["space"] + words + ["--dir", cluster.path])
        }
        for (words, sentence) in [
            (["--max-lag", "0,1mb,1s"], "must be above 0"), (["--min-copies", "4"], "min-copies"),
            (["--kind", "files"], "is for caches"),
        ] {
            let outcome = try Program.run(
                Program.kintsugi,
                ["space", "create", "clicks", "--strategy", "primary-backup", "--dir", cluster.path] + words)
            #expect(outcome.code == 1 && outcome.errors.contains(sentence), "\(outcome.errors)")
        }
        #expect(try space("create", "clicks", "--strategy", "primary-backup").code == 0)
        #expect(try space("alter", "clicks", "--max-lag", "10,1kb,5ms", "--min-copies", "3").code == 0)
        #expect(try space("alter", "clicks", "--min-copies", "4").code == 1)
        let victim = try cluster.leader(of: "clicks") % 3 + 1
        let survivor = (1...3).first { $0 != victim }!
        #expect(try Program.redisCLI(cluster.port(survivor), "-n", "16", "set", "a", "1") == "OK")
        try cluster.kill(victim)
        try until("writes to be refused") {
            try Program.redisCLI(cluster.port(survivor), "-n", "16", "set", "probe", "1").hasPrefix("NOREPLICAS")
        }
        #expect(try Program.redisCLI(cluster.port(survivor), "-n", "16", "set", "a", "2").hasPrefix("NOREPLICAS"))
        #expect(try Program.redisCLI(cluster.port(survivor), "-n", "16", "get", "a") == "1")
        #expect(try Program.redisCLI(cluster.port(survivor), "set", "a", "2") == "OK", "other spaces go on")
        try cluster.restart(victim)
        // It serves before the primary has had its word that it has the log.
        try until("a write") { try Program.redisCLI(cluster.port(survivor), "-n", "16", "set", "a", "3") == "OK" }
    }
}
