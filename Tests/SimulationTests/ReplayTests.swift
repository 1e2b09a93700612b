import Cache
import Formats
import NodeCore
import Replication
import Testing

/// A node whose state takes long to replay after a restart.
@Suite struct ReplayTests {
    private let cluster = CoreCluster(3)

    private func start(_ strategy: Strategy) {
        self.cluster.strategy = strategy
        self.cluster.start(1, 2, 3)
        #expect(self.cluster.run(.seconds(20)) { self.cluster.cores.values.allSatisfy(\.memory.mayLimitSpaces) })
        #expect(self.cluster.run(.seconds(20)) { self.cluster.isReady(1, 2, 3) })
        self.cluster.run(.milliseconds(100))
        // Only a leader that has applied its log can admit writes to a cache that evicts.
        let policy = CommandCoding.encode(.setting, ["maxmemory-policy", "allkeys-lru"].map { Array($0.utf8) })
        self.cluster.submit(.write, 1, policy, 1)
        self.cluster.run(.milliseconds(200))
        let replies = self.cluster.replies[1]
        #expect(replies == ["+OK\r\n"])
    }

    private func write(_ count: Int, at node: UInt32, within limit: Nanoseconds = .seconds(20)) -> Bool {
        let client = ClientID(100 + self.cluster.replies.count)
        for number in 0..<count { self.cluster.submit(node, set: "key", "\(number)", client: client) }
        return self.cluster.run(limit) { self.cluster.replies[client]?.count { $0 == "+OK\r\n" } == count }
    }

    /// From then on they apply one command in each turn, a few thousand a second.
    private func restartSlowly(_ nodes: UInt32...) {
        self.cluster.maxTurnWork = 1
        for node in nodes { self.cluster.stop(node) }
        for node in nodes { self.cluster.start(node) }
    }

    private func isReplaying(_ node: UInt32, behind other: UInt32) -> Bool {
        self.cluster.cores[node]!.appliedIndex(of: .default)! < self.cluster.cores[other]!.appliedIndex(of: .default)!
    }

    @Test(arguments: [Strategy.consensus, .inSync, .primaryBackup], [1, 2] as [UInt32])
    func itLeavesTheLeadToANodeThatIsReady(strategy: Strategy, distance: UInt32) throws {
        self.start(strategy)
        let leader = try #require(self.cluster.leaders().first)
        let slow = (leader - 1 + distance) % 3 + 1
        let ready = 6 - leader - slow
        for _ in 0..<30 { #expect(self.write(1000, at: leader)) }
        self.restartSlowly(slow)
        self.cluster.run(.milliseconds(500))
        self.cluster.stop(leader)
        let isServed = self.write(1, at: ready, within: .seconds(3))
        let isStillReplaying = self.isReplaying(slow, behind: ready)
        #expect(isServed && isStillReplaying)
        #expect(self.cluster.run(.seconds(30)) { !self.isReplaying(slow, behind: ready) })
        self.cluster.run(.seconds(1))
        _ = self.cluster.cores[ready]!.table.transfer(.default, to: NodeID(slow))
        self.cluster.run(.seconds(3))
        let leaders = self.cluster.leaders()
        #expect(leaders == [slow])
    }

    @Test(arguments: [Strategy.consensus, .inSync, .primaryBackup])
    func nodesThatAllReplayDoNotPassTheLeadAround(strategy: Strategy) {
        self.start(strategy)
        for _ in 0..<20 { #expect(self.write(1000, at: 1)) }
        let term = self.cluster.cores[1]!.inspect(.default)!.term
        self.restartSlowly(1, 2, 3)
        self.cluster.run(.seconds(2))
        #expect(self.write(1, at: 1))
        let terms = self.cluster.cores[1]!.inspect(.default)!.term - term
        #expect(terms <= 4)
    }
}
