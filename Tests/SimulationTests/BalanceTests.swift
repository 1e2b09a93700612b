import Catalog
import Replication
import Simulation
import Testing

@testable import NodeCore

@Suite struct BalanceTests {
    private let cluster = CoreCluster(3)

    /// With `default` and five placed caches.
    private func start() throws {
        self.cluster.balance = BalanceRules(patience: .seconds(1))
        self.cluster.start(1, 2, 3)
        try #require(
            self.cluster.run(.seconds(5)) { self.cluster.isReady(1, 2, 3) && self.core.control.balancer.mayBalance })
        for number in 1...5 {
            var wish = SpaceTable.Wish(name: "s\(number)", kind: .cache, members: self.cluster.founders)
            wish.isPlaced = true
            self.submit(.create(wish))
        }
        self.cluster.run(.seconds(3))
    }

    private var core: NodeCore { self.cluster.cores[1]! }
    private var leads: [Int] { self.core.roles.map(\.leads) }

    private func submit(_ command: CatalogCommand) { self.cluster.submit(.write, 1, command.encoded(), 1, to: .system) }

    private func restartSecond() {
        self.cluster.stop(2)
        self.cluster.run(.seconds(1))
        self.cluster.start(2)
    }

    @Test func leadershipReturnsAfterARestartAndThenRests() throws {
        try self.start()
        #expect(self.leads == [2, 2, 2])
        self.restartSecond()
        self.cluster.run(.seconds(1))
        #expect(self.leads[1] == 0)
        self.cluster.run(.seconds(3))
        #expect(self.leads == [2, 2, 2])
        let ends = self.core.groupStatus.map(\.last)
        self.cluster.run(.seconds(10))
        #expect(self.core.groupStatus.map(\.last) == ends)
    }

    @Test func newShardsBeginWithLeadersOnAllNodes() throws {
        try self.start()
        self.submit(.layout(.setMode(.off)))
        self.cluster.reach = [[1, 2, 3, 4]]
        self.cluster.join(4, by: 1)
        self.cluster.run(.seconds(4))
        var wish = SpaceTable.Wish(name: "sharded", kind: .cache, members: self.core.nodes)
        (wish.isPlaced, wish.copies, wish.shards) = (true, 3, 8)
        self.submit(.create(wish))
        self.cluster.run(.seconds(2))
        let leaders = self.core.spaces.filter { $0.shard != nil }.compactMap { self.core.table.status(of: $0).leader }
        #expect(leaders.count == 8 && Set(leaders).count == 4)
    }

    @Test func anOperatorsTransferHoldsWhileThatNodeLeads() throws {
        try self.start()
        for space in self.core.spaces {
            self.submit(try #require(self.core.control.balancer.hold(space.group.id, at: NodeID(2))))
            _ = self.core.table.transfer(space.group.id, to: NodeID(2))
        }
        self.cluster.run(.seconds(5))
        #expect(self.leads == [0, 6, 0])
        self.restartSecond()
        #expect(self.cluster.run(.seconds(10)) { self.leads == [2, 2, 2] })
    }

    @Test func aNodeWithAWrongClockIsGivenNothing() throws {
        self.cluster.clockOffset[2] = 60_000_000_000
        try self.start()
        self.cluster.run(.seconds(8))
        #expect(self.leads == [3, 0, 3] && self.core.control.balancer.pendingBalance.isSettled)
    }

    @Test func copiesMoveToANewNodeOnlyInTheModeOn() throws {
        try self.start()
        self.submit(.layout(.setMode(.leaders)))
        self.cluster.reach = [[1, 2, 3, 4]]
        self.cluster.join(4, by: 1)
        self.cluster.run(.seconds(4))
        #expect(self.core.roles.map(\.votes) == [6, 6, 6, 1])
        self.submit(.layout(.setMode(.on)))
        self.cluster.run(.seconds(4))
        #expect(self.core.roles.map(\.votes) == [5, 5, 5, 4])
    }

    @Test func aLeaderAndItsSuccessorNeverBothVote() throws {
        self.cluster.zones = [1: "a", 2: "b", 3: "c", 4: "c"]
        try self.start()
        self.submit(.layout(.setMode(.off)))
        self.cluster.reach = [[1, 2, 3, 4]]
        self.cluster.join(4, by: 1)
        self.cluster.run(.seconds(4))
        let space = try #require(
            self.core.spaces.dropFirst().first { self.core.table.status(of: $0).leader == NodeID(3) })
        let (group, wanted) = (try #require(self.core.table.groups[space.group.id]), [NodeID(1), NodeID(2), NodeID(4)])
        let before = group.replica.lastIndex
        self.submit(.place([PlacementChange(group.id, madeOf: space.placement!.version, .want(wanted, resting: []))]))
        try #require(self.cluster.run(.seconds(5)) { group.replica.membership.voters.map(\.node) == wanted })
        #expect((before...group.replica.lastIndex).allSatisfy { group.replica.membership(at: $0).voters.count == 3 })
    }

    @Test func aBusySpellIsNotTakenForDistance() {
        var survey = Survey(now: Instant(nanoseconds: 0))
        let distances = (UInt64(0)...20).map { minute -> UInt16? in
            survey.add(
                .milliseconds(minute == 0 ? 1 : 40), to: NodeID(2), now: Instant(nanoseconds: .seconds(60 * minute)))
            return survey.distance(to: NodeID(2), reported: 0)
        }
        #expect(distances.firstIndex { $0 != 0 } == 20)
    }

    @Test func theWaitDoublesWithEachRelapse() {
        var probation = Probation()
        let seconds = (UInt64(0)..<220).filter {
            probation.passes(NodeID(2), now: Instant(nanoseconds: .seconds($0)), patience: .seconds(30))
        }
        #expect(seconds == [30, 91, 212])
    }

    @Test(arguments: Strategy.allCases, ["default", "nodes"])
    func balancingEndsWhateverInterruptsIt(strategy: Strategy, faults: String) throws {
        var moves = 0
        // The faults of one run can leave no moment for a move, so the next seed is tried.
        for seed in (1...3).reversed() where moves == 0 || Sweep.isWhole {
            let token = "\(seed)+nodes=5+workload=zoned+strategy=\(strategy.name)+faults=\(faults)"
            let report = try World.run(SimulationOptions(token: token))
            moves += report.copiesBalanced + report.leadersBalanced
        }
        #expect(moves > 0, "balancing goes on among the faults")
    }

    @Test(arguments: Strategy.allCases, ["sharded", "moving"])
    func shardsAndDatabasesMoveAmongFaults(strategy: Strategy, workload: String) throws {
        var deleted = 0
        // The faults of one run can leave no moment for a move, so the next seed is tried.
        for seed in (1...3).reversed() where deleted == 0 || Sweep.isWhole {
            let faults = seed == 2 ? "nodes" : "default"
            let token = "\(seed)+nodes=5+workload=\(workload)+strategy=\(strategy.name)+faults=\(faults)"
            deleted += try World.run(SimulationOptions(token: token)).copiesDeleted
        }
        #expect(deleted > 0)
    }

    /// A copy opens while its leader is suspected; a copy goes while an incident waits for its leader.
    @Test(arguments: [
        "271+nodes=5+strategy=primary-backup+workload=sharded+faults=rot", "283+nodes=4+workload=moving+faults=rot",
    ])
    func aCopyComesOrGoesDuringAFailover(token: String) throws {
        #expect(try reaches(from: token) { $0.copiesDeleted > 0 })
    }
}
