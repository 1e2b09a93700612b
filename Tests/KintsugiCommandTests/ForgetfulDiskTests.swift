import Foundation
import Glibc
import Testing

/// Disks that lack something they once had: older copies, and deleted files.
@Suite(.serialized)
struct ForgetfulDiskTests {
    /// Started by hand, as `cluster restart` waits until its node serves.
    private final class Node {
        private let process = Process()

        init(_ node: Int, of cluster: TestCluster) throws {
            self.process.executableURL = URL(fileURLWithPath: Program.kintsugi)
            self.process.arguments = ["serve", "--dir", "\(cluster.path)/\(node)"]
            (self.process.standardOutput, self.process.standardError) = (FileHandle.nullDevice, FileHandle.nullDevice)
            try self.process.start()
        }

        deinit {
            kill(self.process.processIdentifier, SIGKILL)
            self.process.waitUntilExit()
        }
    }

    private func shell(_ script: String, in cluster: TestCluster) throws -> String {
        let outcome = try Program.run("sh", ["-ec", "cd \"$0\"; \(script)", cluster.path])
        try #require(outcome.code == 0, "\(outcome)")
        return outcome.output
    }

    /// Copies each disk in turn, the last one with `n` at 3, counts on to 4, and stops with the copies in the disks' places.
    private func rolledBackCluster() throws -> TestCluster {
        let cluster = try TestCluster()
        for node in 1...3 {
            #expect(try Program.redisCLI(cluster.port(node), "incr", "n") == "\(node)")
            try cluster.stop(node)
            _ = try self.shell("cp -a --sparse=always \(node) copy\(node)", in: cluster)
            try cluster.restart(node)
        }
        #expect(try Program.redisCLI(cluster.port(1), "incr", "n") == "4")
        #expect(try Program.kintsugi("cluster", "stop", "--dir", cluster.path).code == 0)
        _ = try self.shell("for n in 1 2 3; do rm -r $n; mv copy$n $n; done", in: cluster)
        return cluster
    }

    @Test("disks of different moments continue from the most advanced log, and record the possible loss")
    func allAreRestored() throws {
        let cluster = try self.rolledBackCluster()
        try cluster.start()
        for node in 1...3 { #expect(try Program.redisCLI(cluster.port(node), "get", "n") == "3") }
        #expect(try self.shell("find . -name 'lost-*'", in: cluster) == "", "no disk is set aside")
        try until("the incident") { try cluster.incidents().contains { $0["cause"] as? String == "rolled back" } }
    }

    @Test("with a voter absent they wait, and `status` names the command that accepts the loss")
    func oneIsAbsent() throws {
        let cluster = try self.rolledBackCluster()
        let nodes = try [1, 2].map { try Node($0, of: cluster) }
        try until("the advice") {
            try Program.kintsugi("status", "--dir", cluster.path).output.contains("kintsugi resume --accept-loss")
        }
        #expect(try Program.redisCLI(cluster.port(2), "get", "n").hasPrefix("LOADING"))
        #expect(try Program.kintsugi("resume", "--dir", cluster.path).code == 64)
        #expect(try self.shell("find . -name 'lost-*'", in: cluster) == "", "no disk is set aside")
        let resumed = try Program.kintsugi("resume", "--accept-loss", "--dir", cluster.path, "--json")
        #expect(resumed.code == 0)
        try Golden.expect("resume", resumed)
        try until("service") { try Program.redisCLI(cluster.port(1), "get", "n") == "2" }
        try cluster.restart(3)
        #expect(try Program.redisCLI(cluster.port(3), "incr", "n") == "3", "what only node 3 had stays given up")
        withExtendedLifetime(nodes) {}
    }

    @Test("a node whose newest segment is gone makes no majority with one that lags")
    func newestSegmentIsGone() throws {
        let cluster = try TestCluster()
        try cluster.stop(2)
        try cluster.restart(2)
        try cluster.kill(3)
        try until("the write") { try Program.redisCLI(cluster.port(1), "set", "k", "precious") == "OK" }
        for node in [1, 2] { try cluster.kill(node) }
        _ = try self.shell("rm $(grep -l precious 2/journal/*.segment)", in: cluster)

        let nodes = try [2, 3].map { try Node($0, of: cluster) }
        for _ in 0..<20 {
            usleep(100_000)
            let reply = try Program.run("redis-cli", ["-p", "\(cluster.port(3))", "exists", "k"])
            try #require(reply.output != "0\n")
        }
        try cluster.restart(1)
        for node in 1...3 {
            try until("the key at node \(node)") { try Program.redisCLI(cluster.port(node), "get", "k") == "precious" }
        }
        withExtendedLifetime(nodes) {}
    }

    @Test("a segment that is deleted under a running node is noticed without a scrub")
    func segmentIsDeletedWhileItRuns() throws {
        let cluster = try TestCluster()
        // The next pass is days away.
        _ = try RotTests.scrub(cluster)
        #expect(try Program.redisCLI(cluster.port(2), "set", "k", "precious") == "OK")
        try until("the write") { try !self.shell("grep -l precious 2/journal/* || true", in: cluster).isEmpty }
        _ = try self.shell("rm $(grep -l precious 2/journal/*.segment)", in: cluster)
        #expect(try RotTests.incident(of: 2, in: cluster)["cause"] as? String == "rot")
        try cluster.kill(2)
        #expect(try Program.kintsugi("journal", "verify", "\(cluster.path)/2").code == 0)
    }

    @Test("folders and small files that are deleted under a running node are made again")
    func foldersAreDeleted() throws {
        let cluster = try TestCluster(environment: ["KINTSUGI_CHECKPOINT_SECONDS": "1"])
        #expect(try Program.redisCLI(cluster.port(2), "set", "k", "precious") == "OK")
        // The node expects `peer.runs` once a check, every 2 s, has seen it. This one's repair shows that one has run.
        _ = try self.shell("rm 2/cluster.seed.b", in: cluster)
        try until("a check") { access(cluster.path + "/2/cluster.seed.b", F_OK) == 0 }
        _ = try self.shell(
            "mkdir gone; mv 2/journal 2/snapshots 2/serve.settings* 2/peer.runs.* gone; rm -r gone", in: cluster)
        try until("new files") {
            _ = try Program.redisCLI(cluster.port(1), "incr", "n")
            let names = try self.shell("ls 2 2/journal 2/snapshots || true", in: cluster)
            return [".segment", ".snapshot", "serve.settings", "peer.runs.a"].allSatisfy { names.contains($0 + "\n") }
        }
        try cluster.kill(1)
        try until("service") { try Program.redisCLI(cluster.port(2), "set", "after", "1") == "OK" }
        #expect(try Program.redisCLI(cluster.port(2), "get", "k") == "precious")
    }

    @Test("deleting the lock file does not let a second process in")
    func lockIsDeleted() throws {
        let cluster = try TestCluster(nodes: 1)
        _ = try self.shell("rm 1/LOCK", in: cluster)
        let ports = ["redis", "peer", "postgres", "s3", "files"].flatMap { ["--\($0)-listen", "127.0.0.1:0"] }
        let second = try Program.run(Program.kintsugi, ["serve", "--dir", cluster.path + "/1"] + ports, seconds: 20)
        #expect(second.code == 73 && second.errors.contains("in use"), "\(second)")
    }
}
