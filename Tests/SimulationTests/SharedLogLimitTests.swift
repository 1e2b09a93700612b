import Cache
import Catalog
import NodeCore
import Replication
import Testing

/// The logs of twenty spaces, which have one limit.
@Suite struct SharedLogLimitTests {
    private static let limit = 1 << 20
    private static let bound = 2 * limit
    private let spaces = (2...21).map { GroupID(space: $0, shard: 0) }

    private func started() -> CoreCluster {
        let cluster = CoreCluster(3)
        cluster.maxLogBytes = Self.limit
        cluster.checkpointInterval = .seconds(60)
        cluster.start(1, 2, 3)
        #expect(cluster.run(.seconds(20)) { cluster.isReady(1, 2, 3) })
        for space in self.spaces {
            let wish = SpaceTable.Wish(name: "s\(space.rawValue >> 32)", kind: .cache, members: cluster.founders)
            cluster.submit(.write, 1, CatalogCommand.create(wish).encoded(), 100, to: .system)
        }
        #expect(cluster.run(.seconds(5)) { self.spaces.allSatisfy { cluster.leaders($0).count == 1 } })
        return cluster
    }

    /// Rounds of a write of 4 KiB to each space: how many were acknowledged, and the most log that a node had.
    private func write(
        rounds: Int, to spaces: [GroupID], through node: UInt32, _ cluster: CoreCluster
    ) -> (done: Int, most: Int) {
        func done() -> Int {
            Set(spaces).reduce(0) { $0 + (cluster.replies[$1.rawValue] ?? []).count { $0 == "+OK\r\n" } }
        }
        let command = CommandCoding.encode(.set, [Array("k".utf8), [UInt8](repeating: 120, count: 4096)])
        let before = done()
        var most = 0
        for _ in 0..<rounds {
            for space in spaces { cluster.submit(.write, node, command, space.rawValue, to: space) }
            cluster.run(.milliseconds(20))
            for core in cluster.cores.values {
                most = max(most, self.spaces.reduce(0) { $0 + (core.inspect($1)?.logBytes ?? 0) })
            }
        }
        cluster.run(.milliseconds(200))
        return (done() - before, most)
    }

    private func areLevel(_ cluster: CoreCluster) -> Bool {
        self.spaces.allSatisfy { space in
            Set(cluster.cores.values.map { $0.inspect(space)?.applied }).count == 1
                && cluster.cores.values.allSatisfy { $0.inspect(space)?.applied == $0.inspect(space)?.last }
        }
    }

    /// Each space, at each node.
    private func areRead(_ cluster: CoreCluster) -> Bool {
        let before = cluster.replies[9]?.count ?? 0
        for node: UInt32 in 1...3 {
            for space in self.spaces {
                cluster.submit(.read, node, CommandCoding.encode(.get, [Array("k".utf8)]), 9, to: space)
            }
        }
        return cluster.run(.seconds(10)) {
            cluster.replies[9]?.dropFirst(before).count { $0.hasPrefix("$4096") } == 3 * self.spaces.count
        }
    }

    @Test func checkpointsComeInTimeForAll() {
        let (done, most) = self.write(rounds: 60, to: self.spaces, through: 2, self.started())
        #expect(done == 60 * 20)
        #expect(most < Self.limit * 3 / 4)
    }

    @Test func checkpointsThatAreDueTogetherTakeTurns() {
        let cluster = self.started()
        _ = self.write(rounds: 1, to: self.spaces, through: 2, cluster)
        func taken() -> Int {
            cluster.events.count {
                if case .checkpointDone(let id, _) = $0.event { $0.node == 1 && id > .default } else { false }
            }
        }
        var (before, most) = (taken(), 0)
        let areAllTaken = cluster.run(.seconds(65)) {
            (before, most) = (taken(), max(most, taken() - before))
            return before == self.spaces.count
        }
        #expect(areAllTaken && most <= 8)
    }

    @Test func whoFillsTheLogsWaitsFirst() {
        let cluster = self.started()
        cluster.failsSnapshots = [1, 2, 3]
        #expect(self.write(rounds: 10, to: [self.spaces[1]], through: 2, cluster).done == 10, "beyond its floor")
        let hot = Array(repeating: self.spaces[0], count: 5)
        _ = self.write(rounds: 50, to: hot, through: 2, cluster)
        #expect(self.write(rounds: 1, to: hot, through: 2, cluster).done == 0)
        #expect(self.write(rounds: 10, to: [self.spaces[1]], through: 2, cluster).done == 10)
    }

    @Test func aNodeWithoutSnapshotsStaysBehindWithinTheLimit() {
        let cluster = self.started()
        let sick = cluster.leaders(self.spaces[0])[0] % 3 + 1
        cluster.failsSnapshots = [sick]
        let (done, most) = self.write(rounds: 60, to: self.spaces, through: sick % 3 + 1, cluster)
        #expect(done == 60 * 20)
        #expect(most < Self.bound)
        cluster.failsSnapshots = []
        #expect(cluster.run(.seconds(70)) { self.areLevel(cluster) })
    }

    @Test func fullLogsStopNoOtherAndOutliveARestartOfAll() {
        let cluster = self.started()
        cluster.failsSnapshots = [1, 2, 3]
        let (done, most) = self.write(rounds: 60, to: Array(self.spaces.dropLast()), through: 2, cluster)
        #expect(done < 60 * 19 / 2 && most < Self.bound)
        #expect(self.write(rounds: 2, to: [self.spaces.last!], through: 2, cluster).done == 2, "it has its floor")
        // Meanwhile leaders hand over, as their disks take no snapshots.
        cluster.run(.seconds(8))
        #expect(self.areRead(cluster))
        cluster.stop(1, 2, 3)
        cluster.start(1, 2, 3)
        cluster.run(.seconds(8))
        #expect(self.areRead(cluster))
        cluster.failsSnapshots = []
        cluster.run(.seconds(35))
        #expect(self.write(rounds: 10, to: self.spaces, through: 1, cluster).done == 10 * 20)
    }
}
