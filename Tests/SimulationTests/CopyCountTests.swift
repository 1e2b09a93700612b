import Cache
import Catalog
import Formats
import NodeCore
import Replication
import Testing

/// Which copies count, and how many must, while nodes come, go and catch up.
@Suite struct CopyCountTests {
    private let cluster = CoreCluster(3)

    private func start(_ strategy: Strategy) {
        self.cluster.strategy = strategy
        self.cluster.reach = [Set(1...9)]
        self.cluster.start(1, 2, 3)
        #expect(self.cluster.run(.seconds(10)) { self.cluster.isReady(1, 2, 3) })
        self.cluster.run(.seconds(1))
    }

    private func write(at node: UInt32, client: ClientID) -> String? {
        self.cluster.submit(node, set: "k", "v", client: client)
        self.cluster.run(.seconds(2)) { self.cluster.replies[client] != nil }
        return self.cluster.replies[client]?.first
    }

    private func need(_ copies: UInt8, at node: UInt32) {
        let command = CatalogCommand.alter(SpaceTable.Change(name: "default", minCopies: copies))
        self.cluster.submit(.write, node, command.encoded(), 100, to: .system)
        #expect(self.cluster.run(.seconds(2)) { self.cluster.replies[100] != nil })
    }

    /// A follower misses a write and returns. It gets nothing of `default` until `onTheWay` is reset.
    private func leaveOneBehind() -> (leader: UInt32, other: UInt32) {
        let leader = self.cluster.leaders()[0]
        let late = leader % 3 + 1
        self.cluster.stop(late)
        self.cluster.run(.seconds(1))
        #expect(self.write(at: leader, client: 1) == "+OK\r\n")
        self.cluster.onTheWay = { from, message in
            if from == late, case .replica(let said) = message, said.group == .default { return nil }
            return message
        }
        self.cluster.start(late)
        self.cluster.run(.seconds(1))
        return (leader, late % 3 + 1)
    }

    private func minCopies() -> Int? {
        self.cluster.run(.seconds(3))
        return self.cluster.cores[1]!.table.copies(of: .default)?.needed
    }

    @Test(arguments: [Strategy.inSync, .primaryBackup]) func writesStopWhileTheSetIsTooSmall(strategy: Strategy) {
        self.start(strategy)
        let (leader, other) = self.leaveOneBehind()
        self.need(3, at: leader)
        #expect(self.write(at: other, client: 2) == nil)
        #expect(self.write(at: leader, client: 3) == "refused: \(Refusal.tooFewCopies)")
        self.cluster.submit(other, get: "k", client: 4)
        #expect(self.cluster.run(.seconds(1)) { self.cluster.replies[4] == ["$1\r\nv\r\n"] })

        self.cluster.onTheWay = { $1 }
        self.cluster.run(.seconds(6))
        #expect(self.write(at: other, client: 5) == "+OK\r\n")
    }

    @Test func aLowerMinCopiesLetsANewPrimaryServe() {
        self.start(.inSync)
        let primary = self.cluster.leaders()[0]
        self.need(3, at: primary)
        self.cluster.stop(primary)
        self.cluster.run(.seconds(2))
        self.need(2, at: primary % 3 + 1)
        self.cluster.run(.seconds(1))
        #expect(self.write(at: primary % 3 + 1, client: 1) == "+OK\r\n")
    }

    @Test func aCopyThatIsOutOfSyncIsNotCurrent() {
        self.start(.inSync)
        let (leader, other) = self.leaveOneBehind()
        let expected = [leader, other].sorted().map { NodeID($0) }
        for core in self.cluster.cores.values { #expect(core.bulk.currentCopies(of: core.spaces[0]) == expected) }
    }

    @Test func aDrainWaitsForAVoterThatIsBehind() {
        self.start(.consensus)
        let (leader, other) = self.leaveOneBehind()
        #expect(self.cluster.change(.drain(NodeID(other), true), by: leader) == nil)
        self.cluster.run(.seconds(1))
        #expect(self.write(at: leader, client: 2) == "+OK\r\n")
        self.cluster.onTheWay = { $1 }
        #expect(self.cluster.run(.seconds(5)) { self.cluster.voters(leader).count == 2 })
    }

    @Test func aSpareThatIsBehindGetsNoVoteThatCommitsWouldNeed() {
        self.start(.consensus)
        self.cluster.join(4, by: 1, as: .spare)
        self.cluster.run(.seconds(2))
        let leader = self.cluster.leaders()[0]
        self.cluster.onTheWay = { from, message in
            if from == 4, case .replica(let said) = message, said.group == .default { return nil }
            return message
        }
        for _ in 0..<14 {
            self.cluster.submit(leader, set: "k", String(repeating: "x", count: 200_000), client: 1)
            self.cluster.run(.milliseconds(20))
        }
        self.cluster.stop(leader % 3 + 1)
        self.cluster.run(.seconds(1))
        #expect(self.cluster.change(.drain(NodeID(4), false), by: leader) == nil)
        self.cluster.run(.seconds(1))
        #expect(self.write(at: leader, client: 2) == "+OK\r\n")
        self.cluster.onTheWay = { $1 }
        #expect(self.cluster.run(.seconds(5)) { self.cluster.voters(leader).count == 4 })
    }

    @Test(arguments: [Strategy.inSync, .primaryBackup]) func aPrimaryThatWaitsForACopyGetsOne(strategy: Strategy) {
        self.start(.consensus)
        var wish = SpaceTable.Wish(name: "pair", kind: .cache, members: Array(self.cluster.founders[..<2]))
        (wish.isPlaced, wish.minCopies, wish.strategy) = (true, 2, strategy)
        self.cluster.submit(.write, 3, CatalogCommand.create(wish).encoded(), 100, to: .system)
        self.cluster.run(.seconds(1))
        let pair = self.cluster.cores[3]!.spaces.last!.group.id
        let primary = self.cluster.leaders(pair)[0]
        self.cluster.stop(primary)
        self.cluster.run(.seconds(1))
        #expect(self.cluster.change(.remove(NodeID(primary)), by: 3) == nil)
        self.cluster.run(.seconds(5))
        self.cluster.submit(.write, 3, CommandCoding.encode(.set, [[1], [2]]), 1, to: pair)
        #expect(self.cluster.run(.seconds(2)) { self.cluster.replies[1] == ["+OK\r\n"] })
    }

    @Test func theDefaultMinCopiesFollowsTheNodes() {
        self.start(.inSync)
        self.cluster.join(4, by: 1)
        self.cluster.join(5, by: 1, as: .spare)
        #expect(self.minCopies() == 2)
        let steps: [(NodeRegister.Change, Int)] = [
            (.drain(NodeID(5), false), 3), (.drain(NodeID(5), true), 3), (.remove(NodeID(5)), 2),
        ]
        for (change, expected) in steps {
            #expect(self.cluster.change(change, by: 1) == nil)
            #expect(self.minCopies() == expected, "\(change)")
        }
    }

    @Test func aChosenMinCopiesReturnsWithTheNodes() {
        self.start(.inSync)
        self.need(3, at: 1)
        #expect(self.cluster.change(.remove(NodeID(3)), by: 1) == nil)
        #expect(self.minCopies() == 2)
        self.cluster.join(4, by: 1)
        #expect(self.minCopies() == 3)
    }
}
