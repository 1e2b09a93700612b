import Foundation
import Testing

/// `kintsugi space`, with real processes.
@Suite(.serialized)
struct SpaceCommandTests {
    private func space(_ arguments: String..., in cluster: TestCluster) throws -> Outcome {
        try Program.run(Program.kintsugi, ["space"] + arguments + ["--dir", cluster.path, "--json"])
    }

    @Test("spaces are made, listed and dropped; what is refused is said in a sentence")
    func createListDrop() throws {
        let cluster = try TestCluster()
        let made = try self.space("create", "sessions", in: cluster)
        let space = try #require((made.json()["spaces"] as? [[String: Any]])?.first)
        #expect(space["name"] as? String == "sessions" && space["number"] as? Int == 16 && space["copies"] as? Int == 3)
        #expect(space["survives"] as? Int == 1 && space["leader"] is Int)
        #expect(try self.space("create", "sessions", in: cluster).code == 1)
        #expect(try self.space("create", "Sessions!", in: cluster).code == 1)
        for node in 1...3 { try cluster.kill(node) }
        try cluster.start()
        let names = try (self.space("list", in: cluster).json()["spaces"] as? [[String: Any]])?.compactMap {
            $0["name"] as? String
        }
        #expect(names == ["default", "sessions"])
        #expect(try self.space("drop", "sessions", in: cluster).code == 0)
        #expect(try self.space("drop", "sessions", in: cluster).code == 1)
        #expect(try self.space("drop", "default", in: cluster).code == 1)
    }

    /// Clients take "there is none" for an answer, and give up.
    @Test("a node that cannot read the catalog yet does not say that a space is not there")
    func startsAlone() throws {
        let cluster = try TestCluster()
        #expect(try self.space("create", "sessions", in: cluster).code == 0)
        #expect(try self.space("create", "shop", "--kind", "database", in: cluster).code == 0)
        let postgres = try #require(cluster.serverPorts[2]?["postgres"])
        for node in 1...3 { try cluster.kill(node) }
        let restarted = Program.inBackground(
            Program.kintsugi, ["cluster", "restart", "--node", "2", "--dir", cluster.path, "--json"])
        func select(_ space: Int) throws -> String { try Program.redisCLI(cluster.port(2), "select", "\(space)") }
        let said: String = try awaited("an answer") {
            let reply = try select(16)
            return reply.isEmpty ? nil : reply
        }
        #expect(said.contains("NOQUORUM") && !said.contains("out of range"), "\(said)")
        func connect() throws -> Outcome {
            try Program.run("psql", ["-h", "127.0.0.1", "-p", "\(postgres)", "-U", "me", "-Atc", "SELECT 1", "shop"])
        }
        let database = try connect().errors
        #expect(database.contains("no majority") && !database.contains("does not exist"), "\(database)")
        for node in [1, 3] { try cluster.restart(node) }
        _ = restarted()
        _ = try cluster.leader()
        #expect(try select(16) == "OK")
        #expect(try connect().output == "1\n")
        #expect(try select(17).contains("out of range"))
    }
}
