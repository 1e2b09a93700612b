import Formats
import Replication
import Testing

@testable import NodeCore

/// Connections that hold messages back while heartbeats arrive: when leadership moves, and when it must not.
@Suite struct StalledLinkTests {
    /// TCP's first retransmission timeout. It doubles with each further loss.
    private static let resendAfter = Nanoseconds.milliseconds(200)
    private static let forever = Nanoseconds.seconds(1000)

    private let cluster = CoreCluster(3)
    private let leader: UInt32
    private var follower: UInt32 { self.leader % 3 + 1 }

    init() throws {
        let cluster = self.cluster
        cluster.start(1, 2, 3)
        try #require(cluster.run(.seconds(20)) { cluster.isReady(1, 2, 3) && cluster.leaders().count == 1 })
        cluster.run(.seconds(1))
        self.leader = cluster.leaders()[0]
    }

    /// The sum over both groups, so that it counts elections and transfers.
    private var terms: Term {
        let ofGroups = [GroupID.system, .default].map { group in
            self.cluster.cores.values.map { $0.inspect(group)!.term }.max()!
        }
        return ofGroups.reduce(0, +)
    }

    /// Each node gets a write every 50 ms.
    private func write(for length: Nanoseconds, bytes: Int = 1) {
        for _ in 0..<length / .milliseconds(50) {
            for node in 1...3 as ClosedRange<UInt32> {
                self.cluster.submit(node, set: "k", String(repeating: "x", count: bytes), client: ClientID(node))
            }
            self.cluster.run(.milliseconds(50))
        }
    }

    @Test func aLeaderThatGetsNoAnswersIsReplacedIn400Milliseconds() {
        self.cluster.delay = { [leader] _, to, _ in to == leader ? Self.forever : 0 }
        self.cluster.submit(self.leader, set: "k", "stalls", client: 1)
        self.cluster.submit(self.follower, set: "k", "v", client: 2)
        #expect(self.cluster.run(.milliseconds(400)) { self.cluster.replies[2] == ["+OK\r\n"] })
    }

    @Test func aPacketLostTwiceOnAQuietLinkMovesNoLeader() {
        let before = self.terms
        var delays = [3 * Self.resendAfter + .milliseconds(20)]
        self.cluster.delay = { [leader, follower] from, to, _ in
            from == leader && to == follower ? delays.popLast() ?? 0 : 0
        }
        self.write(for: .seconds(2))
        #expect(delays.isEmpty)
        #expect(self.terms == before)
    }

    /// The first loss is the slowest, and is forgotten after 30 s. Then both links lose a request and its answer.
    @Test func lossyLinksKeepTheirPatience() {
        let before = self.terms
        func stallLeader(for length: Nanoseconds) {
            var pending = Set([1, 2, 3]).subtracting([Int(self.leader)])
            self.cluster.delay = { [leader] from, to, _ in
                from == leader && pending.remove(Int(to)) != nil ? length : 0
            }
            self.write(for: .seconds(1))
        }
        stallLeader(for: Self.resendAfter + .milliseconds(20))
        for _ in 0..<29 { stallLeader(for: Self.resendAfter) }
        self.write(for: .seconds(2))
        stallLeader(for: 2 * Self.resendAfter + .milliseconds(20))
        #expect(self.terms == before)
    }

    /// - Parameter pads: release 0.8.0 sends no padding.
    private func loseLargePackets(of node: UInt32, pads: Bool = true) {
        self.cluster.delay = { from, _, message in
            if case .report = message, !pads { return 0 }
            return from == node && CoreCluster.size(of: message) > 600 ? Self.forever : 0
        }
    }

    /// Tells both ends that their link is busy, as the transport does during a large write.
    private func runWithBusyLink(for length: Nanoseconds) {
        for _ in 0..<length / .milliseconds(50) {
            self.cluster.run(.milliseconds(50))
            for (node, peer) in [(self.leader, self.follower), (self.follower, self.leader)] {
                self.cluster.cores[node]!.peerWatch.isBusy(NodeID(peer), for: .milliseconds(50))
            }
        }
    }

    @Test func aBusyLinkDoesNotKeepALeaderThatLosesLargePackets() {
        self.loseLargePackets(of: self.leader)
        self.cluster.submit(self.follower, set: "k", String(repeating: "x", count: 1000), client: 1)
        self.runWithBusyLink(for: .milliseconds(250))
        self.cluster.resetStalledConnections()
        self.runWithBusyLink(for: .seconds(1))
        #expect(self.cluster.replies[1] == ["+OK\r\n"])
    }

    @Test func aNodeThatLosesLargePacketsCannotLeadAgainUntilTheyArrive() {
        func leadsAgain() -> Bool {
            (0..<12).contains { _ in
                for core in self.cluster.cores.values { _ = core.table.transfer(.default, to: NodeID(self.leader)) }
                self.cluster.resetStalledConnections()
                return self.cluster.run(.milliseconds(500)) { self.cluster.leaders() == [self.leader] }
            }
        }
        self.loseLargePackets(of: self.leader)
        self.cluster.submit(self.follower, set: "k", String(repeating: "x", count: 1000), client: 1)
        #expect(self.cluster.run(.seconds(2)) { self.cluster.replies[1] == ["+OK\r\n"] })
        self.cluster.run(.milliseconds(500))
        #expect(!leadsAgain())
        self.cluster.delay = { _, _, _ in 0 }
        #expect(leadsAgain())
    }

    /// How often a leader changes in 20 s in which the follower's large packets are lost.
    private func movesAroundFollower(pads: Bool, eachTime step: () -> Void = {}) -> Term {
        self.loseLargePackets(of: self.follower, pads: pads)
        let before = self.terms
        for _ in 0..<80 {
            self.write(for: .milliseconds(250), bytes: 1000)
            self.cluster.resetStalledConnections()
            step()
        }
        return self.terms - before
    }

    @Test(arguments: [true, false]) func leadershipSettlesWhileAFollowerLosesLargePackets(pads: Bool) {
        #expect(self.movesAroundFollower(pads: pads) <= 2, "each group moves once at most")
        #expect(self.cluster.leaders().count == 1)
    }

    @Test func leadershipAlternatesIfStallsAreForgotten() {
        let moves = self.movesAroundFollower(pads: false) {
            for core in self.cluster.cores.values {
                for at in core.roster.peers.indices { core.roster.peers[at].stalledAt = nil }
            }
        }
        #expect(moves > 2)
    }
}
