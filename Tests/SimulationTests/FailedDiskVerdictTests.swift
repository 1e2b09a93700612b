import Catalog
import Formats
import NodeCore
import Replication
import Testing

/// Every node knows whether the disks that are left can serve a space, whatever its own role.
@Suite struct FailedDiskVerdictTests {
    private let cluster = CoreCluster(5)

    private func nodesWithoutService() -> Int {
        self.cluster.run(.seconds(3))
        return self.cluster.cores.values.count { !$0.outages.unservedSpaces.isEmpty }
    }

    @Test(arguments: [Strategy.consensus, .inSync, .primaryBackup]) func failedDisksAndAbsentNodesAddUp(
        strategy: Strategy
    ) throws {
        self.cluster.strategy = strategy
        self.cluster.start(1, 2, 3, 4, 5)
        self.cluster.run(.seconds(5))
        let leader = try #require(self.cluster.leaders().first)
        let followers = self.cluster.cores.keys.filter { $0 != leader }.sorted()
        // A journal can still have room on a disk without free space.
        for core in self.cluster.cores.values {
            core.disks.room = DiskRoom(free: 0, total: 1 << 30, wantedMargin: 0)
            core.disks.checkedFreeSpace(isExhausted: true)
        }
        self.cluster.stop(followers[0])
        self.cluster.cores[followers[1]]!.journalFailed(.inputOutput, canPromise: false)
        #expect(self.nodesWithoutService() == 0)
        self.cluster.cores[followers[2]]!.journalFailed(.inputOutput, canPromise: false)
        #expect(self.nodesWithoutService() == 4)
        self.cluster.cores[followers[2]]!.journalRecovered()
        #expect(self.nodesWithoutService() == 0)
    }
}
