import Foundation
import Testing

@testable import KintsugiCommand

extension TestCluster {
    fileprivate func port(_ name: String, _ node: Int) throws -> Int { try #require(self.serverPorts[node]?[name]) }

    fileprivate func named(by node: Int) throws -> Int? {
        let reply = try Program.redisCLI(self.port("sentinel", node), "sentinel", "get-master-addr-by-name", "mymaster")
        return self.ports.first { reply == "127.0.0.1\n\($0.value)" }?.key
    }

    fileprivate func masters() throws -> [Int] {
        try (1...3).filter { try Program.redisCLI(self.port($0), "role").hasPrefix("master") }
    }
}

/// The Sentinel and Cluster ports of real nodes. `make clients` tries real client libraries.
@Suite(.serialized)
struct DiscoveryTests {
    @Test func bothPortsLeadPastADeadNode() throws {
        let cluster = try TestCluster()
        try until("one master, whom all name") {
            let masters = try cluster.masters()
            return try (1...3).allSatisfy { try [cluster.named(by: $0) ?? 0] == masters }
        }
        #expect(try Program.kintsugi("space", "create", "jobs", "--dir", cluster.path).code == 0)
        func set(at node: Int, _ flag: String) throws -> String {
            try Program.redisCLI(
                cluster.port("cluster", node), flag, "--user", "jobs", "--pass", "any", "set", "foo", "1")
        }
        try until("a redirect to the space's leader") {
            let leader = try cluster.leader(of: "jobs")
            return try set(at: leader % 3 + 1, "--raw") == "MOVED 12182 127.0.0.1:\(cluster.port("cluster", leader))"
        }
        let dead = try cluster.leader()
        try cluster.kill(dead)
        for node in 1...3 where node != dead {
            try until("another master") { try cluster.named(by: node) ?? dead != dead }
            try until("a write") { try set(at: node, "-c") == "OK" }
            try until("its value") { try Program.redisCLI(cluster.port(node), "-n", "16", "get", "foo") == "1" }
        }
    }

    @Test func withStickyMastersEveryNodeIsOneAndInfoNamesTheLeader() throws {
        let cluster = try TestCluster(environment: ["KINTSUGI_SENTINEL_MASTER": "sticky"])
        try until("three masters") { try cluster.masters() == [1, 2, 3] }
        for node in 1...3 {
            #expect(try Program.redisCLI(cluster.port(node), "hello").contains("role\nmaster"))
            try until("INFO") {
                let info = try Program.redisCLI(cluster.port(node), "info", "replication", "kintsugi")
                return try info.contains("role:master") && info.contains("leader:\(cluster.leader())")
            }
        }
    }

    @Test func bothPortsRequireTLSIfTheRedisPortDoes() throws {
        let cluster = try TestCluster(nodes: 1, options: ["--tls"])
        for name in ["sentinel", "cluster"] {
            let port = try cluster.port(name, 1)
            #expect(try Program.redisCLI(port, "ping").contains("wants TLS"))
            #expect(try Program.redisCLI(port, "--tls", "--cacert", cluster.path + "/tls/ca.pem", "ping") == "PONG")
        }
    }

    @Test(arguments: ["sentinel", "cluster"])
    func aPortBeyondLoopbackNeedsAPassword(name: String) throws {
        let directory = try TemporaryDirectory()
        let outcome = try Program.kintsugi(
            "serve", "--node", "1", "--dir", directory.path, "--\(name)-listen", "0.0.0.0:7999")
        #expect(outcome.code == 78 && outcome.errors.contains("\(name).listen is 0.0.0.0"))
    }

    @Test func announcedAddressesAreUsable() {
        var hosts = AnnouncedHosts(redisListen: "10.0.0.1", peer: "node1")
        let listeners = ["0.0.0.0", "::", "10.0.0.1", "10.9.0.1", "*"]
        #expect(listeners.map(hosts.host) == ["node1", "node1", "10.0.0.1", "10.9.0.1", "localhost"])
        hosts.advertised = "outside"
        #expect(listeners.map(hosts.host) == ["outside", "outside", "outside", "10.9.0.1", "localhost"])
        #expect(
            ["a:1", "none", "a:0", "a"].map { Setting.clusterListen.complaint(about: $0) == nil } == [
                true, true, false, false,
            ])
        #expect(["my-1", "", "a b"].map { Setting.sentinelName.complaint(about: $0) == nil } == [true, false, false])
    }
}
