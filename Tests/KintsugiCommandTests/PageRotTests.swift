import AdminAPI
import Foundation
import Glibc
import Testing

/// A database's pages on real disks.
@Suite(.serialized)
struct PageRotTests {
    /// 1,000 rows, a page each, and a small table beside them; all written back.
    private struct Shop {
        static let sum = "SELECT count(*), sum(n) FROM t WHERE text = repeat('x', 3000)"
        static let whole = "1000|500500\n"
        let cluster: TestCluster

        init() throws {
            self.cluster = try TestCluster(
                environment: RotTests.environment.merging(["KINTSUGI_CHECKPOINT_SECONDS": "2"]) { $1 })
            #expect(try self.kintsugi("space", "create", "shop", "--kind", "database").code == 0)
            let table = "CREATE TABLE t AS SELECT n, repeat('x', 3000) AS text FROM generate_series(1, 1000) n"
            #expect(try self.sql(table, at: 1) == "")
            // The first checkpoint can fall between the entries of so large a transaction, and then has no pages.
            try self.checkpoint("CREATE TABLE other (text text)", at: [1, 2, 3])
        }

        func kintsugi(_ words: String...) throws -> Outcome {
            try Program.run(Program.kintsugi, words + ["--dir", self.cluster.path])
        }

        func sql(_ text: String, at node: Int) throws -> String {
            let port = try #require(self.cluster.serverPorts[node]?["postgres"])
            let outcome = try Program.run("psql", ["postgresql://me@127.0.0.1:\(port)/shop", "-Atqc", text])
            return outcome.output + outcome.errors
        }

        func count(_ words: String, at node: Int) throws -> Int {
            try String(contentsOfFile: "\(self.cluster.path)/\(node).log", encoding: .utf8).components(
                separatedBy: words
            ).count - 1
        }

        /// Runs the statement, and waits for a checkpoint that has at least all that was committed before it.
        func checkpoint(_ statement: String, at nodes: [Int]) throws {
            let replicas = try self.cluster.statuses().flatMap(\.groups).filter { $0.group == "shop" }
            let committed = try #require(replicas.map(\.commit).max())
            #expect(try self.sql(statement, at: 1) == "")
            for node in nodes { try until("a checkpoint") { try self.lastCheckpoint(at: node) > committed } }
        }

        private func lastCheckpoint(at node: Int) throws -> UInt64 {
            let lines = try self.cluster.log(of: node).split(separator: "\n")
            let words = lines.last { $0.contains("checkpoint done group=2") }?.split(separator: " ") ?? []
            return words.first { $0.hasPrefix("index=") }.flatMap { UInt64($0.dropFirst("index=".count)) } ?? 0
        }

        func heap(_ node: Int) throws -> String {
            let directory = "\(self.cluster.path)/\(node)/snapshots/"
            return try directory + #require(
                FileManager.default.contentsOfDirectory(atPath: directory).first { $0.hasSuffix(".pages") })
        }

        /// The first checkpoint with pages has written them in their order.
        func rot(page: Int, at node: Int) throws { try RotTests.flip(self.heap(node), at: page * 4096 + 2000) }
    }

    @Test("no client sees them rot, or vanish while their node is down; they go with their space")
    func atOneNode() throws {
        let shop = try Shop()
        try shop.rot(page: 500, at: 2)
        #expect(try shop.sql(Shop.sum, at: 2) == Shop.whole)
        #expect(try RotTests.incident(of: 2, in: shop.cluster)["cause"] as? String == "rot")

        try shop.rot(page: 700, at: 1)
        let found = try RotTests.scrub(shop.cluster)
        #expect([1, 2, 3].map { found[$0]?["repaired"] as? Int } == [1, 1, 0])

        try shop.cluster.kill(3)
        try FileManager.default.removeItem(atPath: shop.heap(3))
        #expect(try Program.kintsugi("journal", "verify", "\(shop.cluster.path)/3").output.contains(".pages"))
        try shop.cluster.restart(3)
        for node in [3, 1] { #expect(try shop.sql(Shop.sum, at: node) == Shop.whole) }

        #expect(try shop.kintsugi("space", "drop", "shop").code == 0)
        try until("all nodes to close the file") {
            try !Program.run(
                "sh", ["-c", "ls -l /proc/[0-9]*/fd 2>/dev/null | grep '\(shop.cluster.path)/.*[.]pages'"]
            ).output
                .contains(".pages")
        }
    }

    /// 1. Node 2 is away while the others write, and their logs go on beyond it. 2. The same page rots at both. 3. Node 2 is back: it
    /// needs a snapshot, and they need it.
    @Test("a page that is bad at two nodes comes from a third that lags")
    func atAMajority() throws {
        let shop = try Shop()
        try shop.cluster.kill(2)
        for _ in 1...3 {
            try shop.checkpoint("INSERT INTO other SELECT repeat('y', 3000) FROM generate_series(1, 500)", at: [1, 3])
        }
        for node in [1, 3] { try shop.rot(page: 500, at: node) }
        for node in [1, 3] { #expect(try shop.sql(Shop.sum, at: node).contains("bad on this node's disk")) }
        for node in [1, 3] {
            #expect(try shop.sql("SELECT count(*) FROM other", at: node) == "1500\n", "all else goes on")
        }
        try shop.cluster.restart(2)
        for node in [2, 1, 3] {
            try until("the page at \(node)") { try shop.sql(Shop.sum, at: node) == Shop.whole }
        }
        #expect(try shop.count("role changed group=2", at: 1) < 40)
    }

    @Test("a page that is bad everywhere costs its table alone, which can be dropped; a new disk gets the rest")
    func atAllNodes() throws {
        let shop = try Shop()
        #expect(try shop.sql("INSERT INTO other VALUES ('kept')", at: 1) == "")
        for node in 1...3 { try shop.rot(page: 500, at: node) }
        #expect(try shop.sql(Shop.sum, at: 1).contains("bad on this node's disk"))

        try shop.cluster.kill(3)
        try FileManager.default.removeItem(atPath: "\(shop.cluster.path)/3/journal")
        try FileManager.default.removeItem(atPath: "\(shop.cluster.path)/3/snapshots")
        try shop.cluster.restart(3)
        try until("the other table at the new disk") { try shop.sql("SELECT * FROM other", at: 3) == "kept\n" }
        #expect(try shop.sql(Shop.sum, at: 3).contains("ERROR"), "the lost page is not made up")

        #expect(try shop.sql("DROP TABLE t", at: 1) == "")
        #expect(try shop.sql("CREATE TABLE t AS SELECT n FROM generate_series(1, 100000) n", at: 2) == "")
        for node in 1...3 { #expect(try shop.sql("SELECT count(*) FROM t, other", at: node) == "100000\n") }
    }

    @Test("`recover` takes each page from a survivor that has it")
    func atSurvivors() throws {
        let shop = try Shop()
        for node in 1...3 { try shop.cluster.kill(node) }
        for node in [1, 2] { try shop.rot(page: 500 + node, at: node) }
        let (path, new) = (shop.cluster.path, shop.cluster.path + "/new")
        func recover(_ nodes: Int...) throws -> Outcome {
            try Program.run(
                Program.kintsugi,
                ["recover", "--dir", new, "--survivors"] + nodes.map { "\(path)/\($0)" })
        }
        #expect(try recover(1).errors.contains("page 502 is bad"))
        #expect(try recover(1, 2).code == 0)
        #expect(try Program.kintsugi("journal", "verify", new).code == 0)
    }
}
