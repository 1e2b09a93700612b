import Catalog
import Formats
import NodeCore
import Replication
import Simulation
import Testing

/// Nodes 1 and 2 are restored from snapshots of their running disks. Node 3 has what came after those.
struct TwoHistoriesTests {
    private let cluster = CoreCluster(3)
    private var late: MemberID { self.cluster.founders[2] }

    /// Leaves all nodes stopped.
    private func fork(transfers: Int, checkpoints: Bool) {
        let cluster = self.cluster
        if checkpoints { cluster.checkpointInterval = .milliseconds(100) }
        cluster.start(1, 2, 3)
        #expect(cluster.run(.seconds(10)) { cluster.isReady(1, 2, 3) })
        cluster.run(.seconds(1))
        let snapshots = cluster.disks
        for _ in 0..<transfers {
            for group in [GroupID.system, .default] { _ = cluster.cores[1]!.table.transfer(group, to: nil) }
            cluster.run(.milliseconds(100))
        }
        self.write("abandoned", times: 10)
        cluster.run(.seconds(2))
        cluster.stop(1, 2, 3)
        for node: UInt32 in [1, 2] { cluster.disks[node] = snapshots[node] }
    }

    private func write(_ key: String, times: Int) {
        let cluster = self.cluster
        let before = cluster.replies[1, default: []].count
        for _ in 0..<times {
            cluster.submit(1, set: key, key, client: 1)
            cluster.run(.milliseconds(20))
        }
        #expect(cluster.run(.seconds(5)) { cluster.replies[1]?.count == before + times })
        #expect(cluster.replies[1]?.last == "+OK\r\n")
    }

    private func serveRestored(writes: Int) {
        self.cluster.start(1, 2)
        #expect(self.cluster.run(.seconds(10)) { self.cluster.isReady(1, 2) })
        self.write("served", times: writes)
    }

    private func expectServedHistory() {
        let cluster = self.cluster
        #expect(cluster.run(.seconds(10)) { cluster.member(3) != self.late && cluster.isReady(1, 2, 3) })
        #expect(cluster.run(.seconds(20)) { cluster.cores[1]!.ledger.closed.contains { $0.cause == .rolledBack } })
        #expect([1, 2, 3].map { cluster.disks[$0]!.lost } == [[], [], [self.late]])
        #expect([1, 2, 3].allSatisfy { cluster.value($0, "served").contains("served") })
        let incidents = String(decoding: cluster.cores[1]!.incidentsJSON(), as: UTF8.self)
        #expect(incidents.contains("lost-\(self.late.incarnation)") && !incidents.contains("disk lost"), "\(incidents)")
    }

    /// Whichever has the later term or the longer log, and whether or not the logs still have the fork.
    @Test(arguments: [(0, 2, false), (0, 60, true), (1, 60, true), (12, 2, false), (12, 2, true), (12, 60, true)])
    func theServedHistoryIsKept(transfers: Int, writes: Int, checkpoints: Bool) {
        self.fork(transfers: transfers, checkpoints: checkpoints)
        self.serveRestored(writes: writes)
        self.cluster.start(3)
        self.expectServedHistory()
    }

    @Test func withoutAMajorityNoDiskIsSetAside() {
        let cluster = self.cluster
        self.fork(transfers: 6, checkpoints: true)
        self.serveRestored(writes: 2)
        cluster.stop(2)
        cluster.start(3)
        cluster.run(.seconds(10))
        #expect([1, 3].allSatisfy { cluster.disks[$0]!.lost.isEmpty } && !cluster.isReady(3))
        cluster.start(2)
        self.expectServedHistory()
    }

    /// Node 3 meets the others before they have a history of their own. After its start, its replica has no commit index.
    @Test func aLeaderDoesNotReplaceWhatAnEarlierRunHadAgreed() throws {
        let cluster = self.cluster
        self.fork(transfers: 0, checkpoints: false)
        let entries = try #require(cluster.disks[3]!.groups[.default]).entries
        cluster.onTheWay = { node, message in
            if node == 3, case .replica(let said) = message, case .preVote = said.body { return nil }
            return message
        }
        cluster.start(1, 2, 3)
        cluster.run(.seconds(10)) {
            guard cluster.member(3) == self.late else { return true }
            return cluster.disks[3]!.groups[.default]?.entries != entries
        }
        #expect(cluster.disks[3]!.lost == [self.late], "its log has changed before it was set aside")
    }

    /// Its unreplicated entries are replaced, as ever.
    @Test func aSoundNodeThatReturnsLateStays() {
        let cluster = self.cluster
        cluster.checkpointInterval = .milliseconds(100)
        cluster.start(1, 2, 3)
        #expect(cluster.run(.seconds(10)) { cluster.isReady(1, 2, 3) })
        _ = cluster.cores[3]!.table.transfer(.default, to: NodeID(3))
        #expect(cluster.run(.seconds(5)) { cluster.leaders() == [3] })
        cluster.run(.seconds(2))
        cluster.reach = [[1, 2]]
        cluster.submit(3, set: "unacknowledged", "x", client: 2)
        cluster.run(.seconds(2))
        cluster.stop(1, 2, 3)
        cluster.reach = [[1, 2, 3]]
        self.serveRestored(writes: 30)
        cluster.start(3)
        #expect(cluster.run(.seconds(10)) { cluster.isReady(3) && cluster.value(3, "served").contains("served") })
        #expect(cluster.member(3) == self.late)
    }

    /// Node 5 has never stopped, so its run is proven. It remembers a run that node 1's restored disk lacks.
    @Test func anEmptyDiskLearnsNothingFromANodeThatWasCutOff() {
        let cluster = CoreCluster(5)
        cluster.start(1, 2, 3, 4, 5)
        #expect(cluster.run(.seconds(10)) { cluster.isReady(1, 2, 3, 4, 5) })
        cluster.run(.seconds(2))
        let snapshots = cluster.disks
        cluster.stop(1)
        cluster.start(1)
        cluster.run(.seconds(4))
        cluster.reach = [[1, 2, 3], [4, 5]]
        cluster.stop(1, 2, 3, 4)
        for node: UInt32 in [1, 2, 3] { cluster.disks[node] = snapshots[node] }
        cluster.wipe(4)
        cluster.start(1, 2, 3, 4)
        #expect(cluster.run(.seconds(10)) { cluster.isReady(1, 2, 3) })
        cluster.submit(1, set: "served", "served", client: 1)
        cluster.run(.seconds(4))

        cluster.reach = [[1, 2, 3, 4, 5]]
        cluster.run(.seconds(2))
        #expect(cluster.run(.seconds(20)) { cluster.isReady(1, 2, 3, 4, 5) })
        #expect([1, 2, 3].allSatisfy { cluster.disks[$0]!.lost.isEmpty })
        #expect(cluster.disks[5]!.lost == [cluster.founders[4]])
        #expect(cluster.value(1, "served").contains("served"))
    }

    /// Two disks return late, and the first is already empty when the second starts.
    @Test(arguments: Strategy.allCases) func anEmptyDiskCarriesNothingBetweenHistories(strategy: Strategy) throws {
        let token = "0+strategy=\(strategy.name)+nodes=5+workload=writes+faults=late-disk+ticks=600"
        #expect(try World.run(SimulationOptions(token: token)).hasPassedTrial)
    }

    @Test(arguments: Strategy.allCases, [3, 5]) func lateDisksAreSetAside(strategy: Strategy, nodes: Int) throws {
        for seed in Sweep(0..<14) {
            let words = "strategy=\(strategy.name)+nodes=\(nodes)+workload=writes+faults=late-disk+ticks=600"
            let options = try SimulationOptions(token: "\(seed)+\(words)")
            #expect(try World.run(options).hasPassedTrial, "\(options.token) has restored no disk")
        }
    }
}
