import Foundation
import Testing

/// A program written against a release keeps working: commands, flags and JSON fields stay. Output that needs a fault first
/// (`quarantine`, `resume`) or takes long (`demo`, `drill`) is compared in the tests of those commands.
@Suite(.serialized)
struct GoldenTests {
    /// Each has the files `commands-RELEASE.txt` and `json-RELEASE.txt`, which never change.
    private static let releases = ["b23c1a7", "5138d96", "41717ba", "0.8.0", "0.9.0", "0.10.0"]

    @Test(arguments: releases)
    func everyCommandAndFlagOfAReleaseIsStillThere(release: String) throws {
        var present: Set<String> = []
        func visit(_ command: [String: Any], under parent: String) {
            let path = parent + (command["commandName"] as? String ?? "")
            present.insert(path)
            var positionals = 0
            for argument in command["arguments"] as? [[String: Any]] ?? [] {
                let kind = argument["kind"] as? String
                if kind == "positional" {
                    positionals += 1
                    present.insert("\(path) ARGUMENT\(positionals)")
                }
                for name in argument["names"] as? [[String: String]] ?? [] {
                    let dashes = name["kind"] == "long" ? "--" : "-"
                    present.insert("\(path) \(dashes)\(name["name"] ?? "")\(kind == "option" ? " VALUE" : "")")
                }
            }
            for child in command["subcommands"] as? [[String: Any]] ?? [] { visit(child, under: path + " ") }
        }
        visit(try #require(Program.kintsugi("--experimental-dump-help").json()["command"] as? [String: Any]), under: "")
        #expect(try Golden.lines(of: "commands-\(release).txt").filter { !present.contains($0) } == [])
    }

    /// The other tests hold the program to `json.txt`. This one holds that file to the releases.
    @Test(arguments: releases)
    func everyFieldOfAReleaseIsStillRecorded(release: String) throws {
        let present = try Golden.shapes(in: "json.txt")
        let changed = try Golden.shapes(in: "json-\(release).txt").filter { path, types in
            present[path]?.isSubset(of: Golden.accepted(by: types)) != true
        }
        #expect(changed.keys.sorted() == [])
    }

    /// Runs a command against the cluster, and compares its output under the name of its first words.
    @discardableResult
    private func run(_ name: String, _ arguments: String..., in cluster: TestCluster) throws -> [String: Any] {
        try self.run(name, arguments + ["--dir", cluster.path])
    }

    @discardableResult
    private func run(_ name: String, _ arguments: [String]) throws -> [String: Any] {
        let words = name.split(separator: " ").map(String.init)
        let outcome = try Program.run(Program.kintsugi, words + arguments + ["--json"])
        try #require(outcome.code == 0, "\(name): \(outcome)")
        try Golden.expect(name, outcome)
        return try outcome.json()
    }

    private func ask(_ name: String, _ arguments: String..., in cluster: TestCluster) throws {
        let words = name.split(separator: " ").map(String.init)
        let outcome = try Program.run("redis-cli", ["-h", "127.0.0.1", "-p", "\(cluster.port(1))"] + words + arguments)
        try Golden.expect(name, outcome)
    }

    @Test func spacesAndFiles() throws {
        let cluster = try TestCluster()
        let scratch = try TemporaryDirectory()
        try self.run("space create", "carts", in: cluster)
        try self.run("space create", "shop", "--kind", "database", in: cluster)
        try self.run("space create", "photos", "--kind", "files", in: cluster)
        try self.run("space alter", "carts", "--strategy", "in-sync", in: cluster)
        try self.run("space alter", "shop", "--min-copies", "2", in: cluster)
        try self.ask("KINTSUGI SPACE ALTER", "shop", "MIN-COPIES", "2", in: cluster)
        try self.run("space list", in: cluster)
        try self.ask("KINTSUGI SPACE LIST", in: cluster)
        try self.ask("KINTSUGI SPACE COPY", "carts", in: cluster)
        #expect(try Program.redisCLI(cluster.port(1), "-n", "16", "set", "a", "1") == "OK")
        try self.run("space export", "carts", scratch.path + "/cache", in: cluster)
        try self.run("space import", "copy", scratch.path + "/cache", in: cluster)
        try self.run("space drop", "copy", in: cluster)
        try self.ask("KINTSUGI SPACE CREATE", "other", "KIND", "files", in: cluster)
        try self.ask("KINTSUGI SPACE DROP", "other", in: cluster)

        let postgres = "postgresql://me@127.0.0.1:\(try #require(cluster.serverPorts[1]?["postgres"]))/shop"
        #expect(try Program.run("psql", [postgres, "-c", "create table t(id int)"]).code == 0)
        try self.run("database export", "shop", scratch.path + "/database", in: cluster)
        try self.run("database import", "shop2", scratch.path + "/database", in: cluster)

        let key = try self.run("files env", in: cluster)
        let s3 = try #require(cluster.serverPorts[1]?["s3"])
        #expect(try Program.s3(key, s3, "/photos/a", "--request", "PUT", "--data", "contents").output == "")
        let made = try self.run("files key create", "photos", in: cluster)
        try self.run("files key list", in: cluster)
        try self.run("files key drop", try #require(made["access_key"] as? String), in: cluster)
        try self.run("files snapshot", "photos", "monday", in: cluster)
        try Golden.expect(
            "files snapshot (list)", Program.kintsugi("files", "snapshot", "photos", "--dir", cluster.path, "--json"))
        try self.run("files snapshot", "photos", "monday", "--drop", in: cluster)
        try self.run("files df", in: cluster)
        try self.ask("KINTSUGI FILES CHECK", "photos", in: cluster)
        try self.run("files check", "photos", in: cluster)
        try self.run("files repair", "photos", in: cluster)
        try self.run("files check", "photos", in: cluster)
    }

    @Test func nodesAndFaults() throws {
        let cluster = try TestCluster()
        let scratch = try TemporaryDirectory()
        let leader = try cluster.leader()
        try self.run("cluster start", in: cluster)
        try self.run("status", in: cluster)
        try self.ask("KINTSUGI STATUS", in: cluster)
        try self.run("scrub", in: cluster)
        try self.ask("KINTSUGI SCRUB", in: cluster)
        try self.ask("KINTSUGI SCRUB", "NOW", in: cluster)
        try self.run("scrub", "--now", in: cluster)
        try self.ask("KINTSUGI SCRUB", in: cluster)
        try self.ask("KINTSUGI TRANSFER", "default", "\(leader)", in: cluster)
        try self.run("transfer", "--to", "3", in: cluster)
        try self.ask("KINTSUGI TRANSFER", "system", in: cluster)
        try self.run("bench", ["--connect", "127.0.0.1:\(cluster.port(1))", "--requests", "100", "--warm-up", "0"])

        try self.run("cluster kill", "--node", "3", in: cluster)
        _ = try cluster.leader(up: [1, 2])
        try self.run("status", in: cluster)
        try self.run("scrub", in: cluster)
        try until("the incident") { try !cluster.incidents().isEmpty }
        try self.run("incidents", in: cluster)
        try self.run("cluster restart", "--node", "3", in: cluster)
        try until("its end") { try cluster.incidents().contains { $0["state"] as? String == "closed" } }
        try self.run("incidents", in: cluster)
        try self.ask("KINTSUGI INCIDENTS", in: cluster)

        _ = try cluster.leader()
        try self.run("node list", in: cluster)
        try self.ask("KINTSUGI NODE LIST", in: cluster)
        try self.run("node drain", "2", "--dry-run", in: cluster)
        try self.run("node remove", "2", "--dry-run", in: cluster)
        try self.run("node replace", "2", "--with", "3", "--dry-run", in: cluster)
        try self.ask("KINTSUGI NODE REMOVE", "2", "DRY-RUN", in: cluster)
        try Golden.expect("(error)", Program.kintsugi("space", "drop", "none", "--dir", cluster.path, "--json"))
        // One of the cluster's own ports, at an address where nothing listens.
        try self.run("node add", "4=127.0.0.4:\(cluster.port(1))", "--spare", in: cluster)

        try self.run("cluster stop", in: cluster)
        let node = cluster.path + "/1"
        try self.run("config show", ["--dir", node])
        try self.run("journal inspect", [node])
        try self.run("journal verify", [node])
        try self.run("doctor", [node])
        try self.run("recover", ["--dir", scratch.path + "/new", "--survivors", node])
        try self.run("simulate", ["--seed", "1", "--ticks", "10"])
    }

    @Test func backups() throws {
        let cluster = try TestCluster(nodes: 1)
        let scratch = try TemporaryDirectory()
        let target = scratch.path + "/backups"
        try self.run("space create", "carts", in: cluster)
        try self.run("backup status", in: cluster)
        let backup = try self.run("backup create", target, in: cluster)
        try self.run("backup status", in: cluster)
        try self.run("backup list", target, in: cluster)
        try self.run("backup verify", target, in: cluster)
        try self.run("backup restore", target, "--space", "carts", "--replace", in: cluster)
        try self.run("backup prune", target, "--keep", "1", in: cluster)
        try self.run("backup remove", target, "--id", try #require(backup["id"] as? String), in: cluster)
        try self.run("backup unschedule", in: cluster)
    }

    @Test func usersAndSecrets() throws {
        let cluster = try TestCluster(nodes: 1)
        try self.run("connect", "default", in: cluster)
        try self.run("user add", "app", "--space", "default", "--can", "read", in: cluster)
        try self.run("user grant", "app", "--space", "default", "--can", "write", in: cluster)
        try self.run("user passwd", "app", in: cluster)
        try self.run("user list", in: cluster)
        try self.run("user remove", "app", in: cluster)
        try self.run("key rotate", in: cluster)
        try self.run("ca create", in: cluster)
        try self.run("ca show", in: cluster)
        try self.run("ca rotate", in: cluster)
        try self.run("audit", in: cluster)
    }

    @Test func malformedRequestsAreAnsweredWithTheirUsage() throws {
        let cluster = try TestCluster(nodes: 1)
        let expected = [
            "RESUME": #"{"resumes":false}"#, "NOTHING": "ERR usage: KINTSUGI STATUS | ",
            "STATUS NOW": "ERR usage: KINTSUGI STATUS | ",
            "SCRUB LATER": "ERR usage: KINTSUGI STATUS | ", "TRANSFER": "ERR usage: KINTSUGI STATUS | ",
            "TRANSFER none": "ERR no group is called 'none'", "TRANSFER default x": "ERR no node has the number 'x'",
            "TRANSFER default 9": "ERR no node has the number '9'", "SPACE": "ERR usage: KINTSUGI SPACE LIST | ",
            "SPACE CREATE a COPIES 0": "ERR usage: KINTSUGI SPACE", "SPACE CREATE a KIND": "ERR usage: KINTSUGI SPACE",
            "SPACE CREATE a COPIES 256": "ERR usage: KINTSUGI SPACE", "SPACE ALTER a": "ERR usage: KINTSUGI SPACE",
            "SPACE ALTER a KIND files": "ERR usage: KINTSUGI SPACE", "SPACE COPY a": "ERR there is no space 'a'",
            "SPACE CREATE a MAX-LAG 1,2": "ERR usage: KINTSUGI SPACE", "NODE LIST FORCE": "ERR usage: KINTSUGI NODE",
            "NODE REMOVE x": "ERR there is no node 0", "NODE REMOVE 1 SPARE": "ERR usage: KINTSUGI NODE",
            "NODE ADD 4": "ERR '4' is not N=HOST:PORT", "QUARANTINE SHOW 1": "ERR usage: KINTSUGI QUARANTINE",
            "QUARANTINE SHOW q-1": "ERR there is no q-1", "FILES KEY CREATE a all": "ERR usage: KINTSUGI FILES",
            "files check a": "ERR there is no space of files 'a'",
        ]
        for (request, start) in expected {
            let words =
                ["-h", "127.0.0.1", "-p", "\(cluster.port(1))", "KINTSUGI"] + request.components(separatedBy: " ")
            let reply = try Program.run("redis-cli", words).output
            #expect(reply.hasPrefix(start), "\(request): \(reply)")
        }
    }
}
