import Foundation
import Testing

/// Primary-backup's account of the writes that it loses when its primary is cut off.
@Suite(
    .serialized,
    .enabled(if: NetworkCluster.isPossible, "network namespaces may not be made here: run as root, with ip and nft"))
struct QuarantineTests {
    private static let large = String(repeating: "precious", count: 500)

    /// Node 1 leads the space and the system group.
    private func cluster(kind: String) throws -> NetworkCluster {
        let cluster = try NetworkCluster(options: ["--checkpoint-seconds", "2"])
        let made = try cluster.kintsugi(
            at: 1, "space", "create", "shop", "--kind", kind, "--strategy", "primary-backup")
        try #require(made.code == 0, "\(made)")
        for group in ["system", "shop"] { try cluster.lead(group, at: 1) }
        return cluster
    }

    /// Node 1's network fails with the first large packet that it sends.
    private func armFailure(of cluster: NetworkCluster) throws {
        let rules = """
            table inet t { set off { type ipv4_addr; flags dynamic; }; chain o { type filter hook output priority 0; \
            oif eth0 meta length > 1300 add @off { ip saddr }; oif eth0 ip saddr @off drop; }; }
            """
        try #require(try cluster.run(at: 1, ["nft", rules]).code == 0)
    }

    private func holders(in cluster: NetworkCluster) throws -> [Int]? {
        let items = try cluster.kintsugi(at: 2, "quarantine", "list", "--json").json()["items"] as? [[String: Any]]
        return items?.first?["nodes"] as? [Int]
    }

    private func files(at node: Int, in cluster: NetworkCluster) -> [String] {
        let directory = cluster.data(node) + "/quarantine/"
        let names = (try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []
        return names.filter { $0.hasSuffix(".tail") }.map { directory + $0 }
    }

    @Test("a write is listed although its primary catches up by snapshot; its file is copied, scrubbed and repaired")
    func listedCopiedAndScrubbed() throws {
        let cluster = try self.cluster(kind: "cache")
        try cluster.awaitReply("OK", 1, "-n", "16", "set", "a", "1")
        try cluster.awaitReply("1", 2, "-n", "16", "get", "a")
        try self.armFailure(of: cluster)
        #expect(try cluster.ask(1, "-n", "16", "set", "b", Self.large) == "OK")
        func checkpoints() throws -> Int { try cluster.log(2).components(separatedBy: "checkpoint done group=2").count }
        let before = try checkpoints()
        try until("the log to go on beyond the former primary's") {
            _ = try cluster.ask(2, "-n", "16", "set", "n", String(repeating: "x", count: 100_000))
            return try checkpoints() >= before + 3
        }
        try cluster.heal(1)
        try until("copies at all nodes") { try self.holders(in: cluster) == [1, 2, 3] }
        #expect(try cluster.ask(2, "-n", "16", "get", "b") == "")

        let file = try #require(self.files(at: 2, in: cluster).first)
        let good = FileManager.default.contents(atPath: file)
        try RotTests.flip(file, at: 1000)
        let scrub = try cluster.kintsugi(at: 2, "scrub", "--now", "--node", "2", "--json").json()
        #expect((scrub["nodes"] as? [[String: Any]])?.first?["damaged"] as? Int == 1)
        try until("the repair") { FileManager.default.contents(atPath: file) == good }
        try FileManager.default.removeItem(atPath: file)
        try until("the deleted file to return") { FileManager.default.contents(atPath: file) == good }

        cluster.stop(1)
        try until("the replay") { try cluster.kintsugi(at: 2, "quarantine", "replay", "q-1").code == 0 }
        #expect(try cluster.ask(3, "-n", "16", "get", "b") == Self.large)
    }

    /// Node 1 acknowledges a row that no other node gets. Once its network has failed, the same session runs the statement.
    /// The network heals when the next primary serves. Returns when all nodes have the lost row in their quarantine.
    private func loseRow(in cluster: NetworkCluster, then statement: String?) throws -> Outcome {
        let table = try cluster.psql([1], "shop", "create table orders(id serial primary key, what text, note text)")
        try #require(table.code == 0, "\(table)")
        for node in [2, 3] {
            try until("the table") { try cluster.psql([node], "shop", "select from orders").code == 0 }
        }
        try self.armFailure(of: cluster)
        func wait(for command: String) -> String { "timeout 30 sh -c 'until \(command); do sleep 0.02; done'" }
        let hasFailed = "nft list set inet t off | grep -q elements"
        let isReplaced = "\(cluster.enter(2)) psql -h \(NetworkCluster.address(2)) -p 7200 shop me -c \"table orders\""
        let outcome = try cluster.psql(
            [1], "shop", "insert into orders(what, note) values ('first', '\(Self.large)')",
            "\\! \(wait(for: hasFailed)); (\(wait(for: isReplaced)) > /dev/null 2>&1; nft flush ruleset) &",
            statement ?? "\\echo")
        try until("the lost write") { try self.holders(in: cluster) == [1, 2, 3] }
        return outcome
    }

    /// The command asks node 1 first, whose database has not been used since its state was rolled back.
    @Test("a former primary replays its lost transaction at the first attempt")
    func replayAtFormerPrimary() throws {
        let cluster = try self.cluster(kind: "database")
        _ = try self.loseRow(in: cluster, then: nil)
        let replay = try cluster.kintsugi(at: 1, "quarantine", "replay", "q-1")
        #expect(replay.code == 0, "\(replay)")
        #expect(try cluster.psql([2], "shop", "select what from orders").output == "first\n")
    }

    @Test("a transaction that went through the next primary is not replayed")
    func retriedTransaction() throws {
        let cluster = try self.cluster(kind: "database")
        let outcome = try self.loseRow(in: cluster, then: "insert into orders(what) values ('second')")
        let replay = try cluster.kintsugi(at: 2, "quarantine", "replay", "q-1")
        #expect(replay.code == 0, "\(replay)")
        let count = try cluster.psql([2], "shop", "select count(*) from orders where what = 'second'")
        #expect(count.output == "1\n" || outcome.code != 0 && count.output == "0\n", "\(outcome) \(count)")
    }
}
