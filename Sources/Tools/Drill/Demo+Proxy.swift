import ByteText
import Client
import Glibc
import LocalCluster
import Platform
import Terminal

/// A client that never reconnects or retries loses its node, and does not notice.
extension Demo {
    /// Before the kill, and again after it.
    private static let increments = 200
    /// The proxy holds a request for 30 s at most.
    private static let timeoutMilliseconds = 40_000

    func loseNodeOfPlainClient(_ startProxy: ([LocalNode]) throws -> Int) throws {
        let leader = try self.cluster.awaitLeader()
        let port = try startProxy(self.cluster.nodes)
        let client = try RedisClient(host: "127.0.0.1", port: port, timeoutMilliseconds: Self.timeoutMilliseconds)
        _ = try waitFor("the proxy to find the leader") { Self.isAtLeader(client) ? true : nil }
        try Self.count(from: 1, through: client)

        let earlier = self.cluster.incidents()
        self.workload.setDown(leader, true)
        self.progress("node \(leader) serves a client of the proxy: killed")
        let killedAt = monotonicNow()
        try self.cluster.send(SIGKILL, to: leader)
        try Self.count(from: Self.increments + 1, through: client)
        let milliseconds = Double(monotonicNow() - killedAt) / 1e6

        try self.cluster.restart(leader)
        _ = try self.cluster.awaitClosed(leader, since: earlier)
        self.workload.setDown(leader, false)
        self.say("SIGKILL node \(leader), which serves a plain client through `kintsugi proxy`")
        self.say(
            "its connection stayed open: \(Self.increments) more INCRs took \(fixed(milliseconds, 0)) ms, and each counted once"
        )
    }

    private static func isAtLeader(_ client: RedisClient) -> Bool {
        guard let info = try? client.command("INFO", "replication").text else { return false }
        return info.lines.contains { $0.hasPrefix("role:master") }
    }

    private static func count(from first: Int, through client: RedisClient) throws {
        for expected in first..<first + self.increments {
            let reply = try client.command("INCR", "demo:proxied")
            guard reply == .integer(expected) else {
                throw CommandFailure(code: 1, message: "The proxy's client got \(reply) instead of \(expected).")
            }
        }
    }
}
