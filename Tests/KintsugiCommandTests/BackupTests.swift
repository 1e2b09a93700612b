import Foundation
import Testing

/// `kintsugi space export` and `import`, with real processes.
@Suite(.serialized)
struct BackupTests {
    private func space(_ arguments: String..., in cluster: TestCluster) throws -> Outcome {
        try Program.run(Program.kintsugi, ["space"] + arguments + ["--dir", cluster.path, "--json"])
    }

    @Test("a backup beside writers is of one instant, and comes back whole while a node dies")
    func oneInstant() throws {
        let cluster = try TestCluster()
        let (stop, file) = (cluster.path + "/stop", cluster.path + "/backup")
        // Each transaction counts up, and writes one key more.
        let load = Program.inBackground(
            Program.python, ["-c", Program.countingLoad, stop] + [1, 2].map { "\(cluster.port($0))" })
        func count() throws -> Int { Int(try Program.redisCLI(cluster.port(1), "GET", "count")) ?? 0 }
        try Program.awaitKeys(300, cluster.port(1))
        var instants: [Int] = []
        for round in 1...3 {
            let before = try count()
            let outcome = try self.space("export", "default", "\(file).\(round)", in: cluster)
            let keys = try #require(try outcome.json()["keys"] as? Int, "\(outcome)")
            // What was acknowledged before is in it.
            #expect(keys > before, "\(keys) of \(before)")
            instants.append(keys)
        }
        _ = FileManager.default.createFile(atPath: stop, contents: nil)
        _ = load()
        #expect(try self.space("import", "default", "\(file).1", in: cluster).output.contains("has keys"))
        let victim = Program.inBackground("/bin/sh", ["-c", "sleep 0.1; kill -9 \(try #require(cluster.pids[1]))"])
        for round in 1...3 {
            let outcome = try self.space("import", "copy\(round)", "\(file).\(round)", in: cluster)
            #expect(outcome.code == 0, "\(outcome)")
            let number = "\(15 + round)"
            let keys = try Program.redisCLI(cluster.port(2), "-n", number, "DBSIZE")
            let counted = try Program.redisCLI(cluster.port(3), "-n", number, "GET", "count")
            #expect(keys == "\(instants[round - 1])" && counted == "\(instants[round - 1] - 1)", "\(keys) \(counted)")
        }
        _ = victim()
    }

    @Test("an import goes on whichever request its node dies over, also where that takes effect later")
    func lostReplies() throws {
        let cluster = try TestCluster()
        let file = cluster.path + "/backup"
        #expect(try Program.redisCLI(cluster.port(1), "SET", "a", "b") == "OK")
        #expect(try self.space("export", "default", file, in: cluster).code == 0)
        // Stands before node 1, and ends a connection at the first of each of these requests. The first CREATE arrives all the
        // same, just before the second.
        let script = """
            import redis, socket, subprocess, sys, threading
            program, file, port = sys.argv[1:]
            door, fatal = socket.create_server(("127.0.0.1", 0)), [b"CREATE", b"DBSIZE"]
            def carry(source, sink):
                with source, sink:
                    while data := source.recv(1 << 16):
                        if fatal and fatal[0] in data:
                            fatal.pop(0)
                            return source.shutdown(socket.SHUT_RDWR)
                        if b"CREATE" in data: redis.Redis(port=int(port)).execute_command("KINTSUGI SPACE CREATE copy")
                        sink.sendall(data)
            def serve():
                while True:
                    ends = door.accept()[0], socket.create_connection(("127.0.0.1", int(port)))
                    for source, sink in ends, ends[::-1]:
                        threading.Thread(target=carry, args=(source.dup(), sink.dup()), daemon=True).start()
            threading.Thread(target=serve, daemon=True).start()
            subprocess.run([program, "space", "import", "copy", file, "--connect", "%s:%d" % door.getsockname()], check=True)
            assert not fatal
            """
        let outcome = try Program.run(Program.python, ["-c", script, Program.kintsugi, file, "\(cluster.port(1))"])
        #expect(outcome.code == 0, "\(outcome)")
        #expect(try Program.redisCLI(cluster.port(2), "-n", "16", "GET", "a") == "b")
    }

    @Test("what Redis's own tools take, and what is refused")
    func filesOfRedis() throws {
        let secret = try TemporaryDirectory()
        try "secret\n".write(toFile: secret.path + "/password", atomically: true, encoding: .utf8)
        let cluster = try TestCluster(environment: ["KINTSUGI_PASSWORD_FILE": secret.path + "/password"])
        let file = cluster.path + "/dump.rdb"
        func redis(_ arguments: String...) throws -> Outcome {
            try Program.run(
                "redis-cli", ["-p", "\(cluster.port(3))", "-a", "secret", "--no-auth-warning"] + arguments)
        }
        #expect(try redis("-n", "5", "SET", "a", "b").output == "OK\n")
        #expect(try redis("--rdb", file).code == 0)
        let checked = try Program.run("redis-check-rdb", [file])
        #expect(checked.output.contains("1 keys read"), "\(checked)")
        #expect(try redis("BGSAVE").output.contains("space export"))
        #expect(try redis("FLUSHALL").output == "OK\n")
        #expect(try self.space("import", "default", file, in: cluster).code == 0)
        #expect(try redis("-n", "5", "GET", "a").output == "b\n")
        // Nothing is made, or removed, for a file that is damaged.
        var bytes = try Data(contentsOf: URL(fileURLWithPath: file))
        bytes[bytes.count / 2] ^= 1
        try bytes.write(to: URL(fileURLWithPath: file))
        #expect(try self.space("import", "other", file, in: cluster).output.contains("damaged"))
        #expect(try self.space("import", "default", file, "--replace", in: cluster).code == 1)
        #expect(try redis("-n", "5", "GET", "a").output == "b\n")
        #expect(!(try self.space("list", in: cluster).output.contains("other")))
        #expect(try self.space("export", "default", file, in: cluster).output.contains("already exists"))
        #expect(try self.space("export", "default", "/nowhere/file", in: cluster).code == 1)
        let left = try FileManager.default.subpathsOfDirectory(atPath: cluster.path).filter { $0.hasSuffix(".part") }
        #expect(left.isEmpty, "\(left)")
    }
}
