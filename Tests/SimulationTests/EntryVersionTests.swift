import Formats
import NodeCore
import Replication
import Testing

struct EntryVersionTests {
    /// Of the node's entries with commands. In each, the version follows the limit and two zero words.
    private func versions(_ cluster: CoreCluster, _ node: UInt32) -> [UInt16] {
        cluster.disks[node]!.groups[.default]!.entries.filter { $0.kind == .commands }.map {
            $0.payload.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: 16, as: UInt16.self) }
        }
    }

    @Test func aLeaderThatHasAppliedNothingSinceItsStartKeepsTheVersionOfItsLog() throws {
        let cluster = CoreCluster(3)
        let newest = WireCodec.highestVersion
        cluster.start(1, 2, 3)
        try #require(cluster.run(.seconds(10)) { cluster.isReady(1, 2, 3) })
        cluster.run(.seconds(1))
        cluster.submit(1, set: "k", "before", client: 1)
        cluster.run(.seconds(1))
        try #require(self.versions(cluster, 2) == [newest])

        cluster.stop(2, 3)
        cluster.run(.seconds(5))
        // Node 2 gets node 1's vote and its write, but learns of no commit.
        cluster.onTheWay = { node, message in
            guard node == 1, case .replica(let inner) = message else { return message }
            switch inner.body {
            case .preVoteReply, .voteReply: return message
            default: return nil
            }
        }
        cluster.start(2)
        try #require(cluster.run(.seconds(10)) { cluster.leaders() == [2] })
        cluster.submit(1, set: "k", "after", client: 1)
        try #require(cluster.run(.seconds(5)) { self.versions(cluster, 2).count > 1 })

        try #require(cluster.cores[2]!.agreedVersion < newest)
        #expect(self.versions(cluster, 2) == [newest, newest])
    }
}
