import Foundation
import Glibc
import Testing

/// What real networks do, with real processes and the kernel's own TCP.
@Suite(
    .serialized,
    .enabled(if: NetworkCluster.isPossible, "network namespaces may not be made here: run as root, with ip and nft"))
struct NetworkTests {
    /// Its heartbeats get out all the while. A value larger than the packets that pass.
    @Test(
        "a leader that gets no answers is replaced, and the others' clients go on",
        arguments: [
            ("what comes to it is lost", "i { type filter hook input priority 0; iif eth0 drop; }"),
            ("its TCP is lost", "i { type filter hook input priority 0; iif eth0 meta l4proto tcp drop; }"),
            ("its large packets are lost", "o { type filter hook output priority 0; meta length > 600 drop; }"),
        ])
    func leaderWithoutAnswers(_ what: String, _ rule: String) throws {
        let cluster = try NetworkCluster()
        let leader = try cluster.leader()
        try cluster.rule(leader, rule)
        let value = String(repeating: "x", count: 3000)
        for node in NetworkCluster.nodes where node != leader {
            let reply = try cluster.ask(node, "set", "k\(node)", value)
            #expect(reply == "OK", "\(what): node \(node)")
        }
        try cluster.heal(leader)
        try cluster.awaitReply(value, leader, "get", "k\(leader % 3 + 1)")
    }

    @Test("where TCP alone gets through a frozen leader is replaced, and the log says what is closed")
    func datagramsLost() throws {
        let cluster = try NetworkCluster(before: "i { type filter hook input priority 0; meta l4proto udp drop; }")
        let leader = try cluster.leader()
        let other = leader % 3 + 1
        try until("the warning") { try cluster.log(other).contains("no datagrams (UDP) arrive") }
        #expect(try cluster.leader() == leader)
        cluster.signal(leader, SIGSTOP)
        #expect(try cluster.ask(other, "set", "k", "v") == "OK")
        cluster.signal(leader, SIGCONT)
    }

    @Test("after a cut a node serves at once, and what was given up meanwhile overwrites nothing")
    func cut() throws {
        let cluster = try NetworkCluster()
        let leader = try cluster.leader()
        let (node, other) = (leader % 3 + 1, (leader + 1) % 3 + 1)
        #expect(try cluster.ask(other, "set", "k", "first") == "OK")
        try cluster.rule(node, "i { type filter hook input priority 0; iif eth0 drop; }")
        try cluster.rule(node, "o { type filter hook output priority 0; oif eth0 drop; }")
        let reply = try cluster.ask(node, "set", "k", "OLD")
        // Which of them depends on whether the node noticed the cut before the request came.
        #expect(["UNKNOWN", "NOQUORUM", "LOADING NOQUORUM"].contains(where: reply.hasPrefix), "\(reply)")
        #expect(try cluster.ask(other, "set", "k", "NEW") == "OK")
        try cluster.heal(node)
        try cluster.awaitReply("NEW", node, "get", "k")
        #expect(try cluster.ask(node, "set", "l", "v") == "OK")
        #expect(try cluster.ask(other, "get", "k") == "NEW")
    }
}
