import Formats
import Glibc
import NIOCore
import Replication
import Testing
import Transport

/// Real datagrams, on a loopback address of this test's own.
@Suite(.timeLimit(.minutes(1))) struct HeartbeatTests {
    private let host = "127." + (0..<3).map { _ in "\(Int.random(in: 2...250))" }.joined(separator: ".")

    private func address(_ node: UInt32) throws -> SocketAddress {
        try SocketAddress(ipAddress: self.host, port: 9100 + Int(node))
    }

    private func start(_ node: UInt32, run: UInt64, peer: UInt32) throws -> Heartbeats {
        func member(_ node: UInt32) -> MemberID {
            MemberID(node: NodeID(node), incarnation: Incarnation(high: 1, low: 1))
        }
        let local = LocalPeer(
            cluster: ClusterID(high: 1, low: 2), member: member(node),
            history: RunHistory(RunMark(run: run, token: run)),
            key: [UInt8](repeating: 7, count: 32), listenHost: self.host, listenPort: 9100 + Int(node), redisHost: "",
            redisPort: 0)
        let heartbeats = try Heartbeats(
            local: local, peers: [PeerAddress(member: member(peer), host: self.host, port: 1)],
            interval: .milliseconds(10),
            oldestSync: { 0 }, onStall: {})
        heartbeats.start()
        return heartbeats
    }

    @Test func aRecordedBeatDoesNotCountAfterTheReceiversRestart() throws {
        let tap = socket(AF_INET, Int32(SOCK_DGRAM.rawValue), 0)
        defer { close(tap) }
        try #require(try self.address(9).withSockAddr { bind(tap, $0, socklen_t($1)) } == 0)
        var patience = timeval(tv_sec: 10, tv_usec: 0)
        setsockopt(tap, SOL_SOCKET, SO_RCVTIMEO, &patience, socklen_t(MemoryLayout<timeval>.size))
        func receive(flags: Int32 = 0) -> [UInt8] {
            var buffer = [UInt8](repeating: 0, count: 2048)
            let count = recv(tap, &buffer, buffer.count, flags)
            return Array(buffer.prefix(max(0, count)))
        }

        // Node 2 is never told where node 1 is: it answers where the beats come from.
        let (one, two) = (try self.start(1, run: 1, peer: 2), try self.start(2, run: 1, peer: 1))
        one.reach(NodeID(2), at: try self.address(2))
        for _ in 0..<2000 where two.latest(of: NodeID(1)).isEmpty { usleep(5000) }
        #expect(two.latest(of: NodeID(1)).count == 1)
        one.hear(NodeID(2), from: try self.address(9))
        let recorded = receive()
        for node in [one, two] { node.stop() }
        while !receive(flags: Int32(MSG_DONTWAIT)).isEmpty {}

        let again = try self.start(2, run: 2, peer: 1)
        defer { again.stop() }
        _ = try self.address(2).withSockAddr { sendto(tap, recorded, recorded.count, 0, $0, socklen_t($1)) }
        #expect(!receive().isEmpty, "it is answered with a challenge")
        #expect(again.latest(of: NodeID(1)).isEmpty)
    }
}
