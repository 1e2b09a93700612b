import Replication
import Testing

/// Disks that were copied in turn while their nodes ran. No node can tell their restoration from a power cut.
@Suite struct LiveSnapshotTests {
    @Test(arguments: [Strategy.consensus, .inSync, .primaryBackup], UInt64(1)...6)
    func nodesThatStartTogetherKeepTheNewestCopy(strategy: Strategy, seed: UInt64) {
        let cluster = CoreCluster(3, seed: seed)
        cluster.strategy = strategy
        cluster.start(1, 2, 3)
        #expect(cluster.run(.seconds(10)) { cluster.isReady(1, 2, 3) })
        var copies = cluster.disks
        for turn in UInt64(1)...3 {
            let node = UInt32((seed + turn) % 3 + 1)
            cluster.submit(node, set: "k", "\(turn)", client: turn)
            cluster.run(.seconds(2))
            #expect(cluster.replies[turn] == ["+OK\r\n"])
            copies[node] = cluster.disks[node]
        }
        cluster.stop(1, 2, 3)
        cluster.disks = copies
        cluster.start(1, 2, 3)
        #expect(cluster.run(.seconds(10)) { cluster.isReady(1, 2, 3) })
        cluster.submit(1, get: "k", client: 4)
        cluster.run(.seconds(2))
        #expect(cluster.replies[4] == ["$1\r\n3\r\n"])
    }
}
