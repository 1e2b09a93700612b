import Archiving
import Formats
import NodeCore
import Replication
import Testing

/// For how long an idle leader tells the archive that its space has had no write.
struct ArchiveFeedTests {
    private let cluster = CoreCluster(3)

    private func vouchedTime(at node: UInt32) throws -> WallTime {
        let question = StreamQuestion(StreamID(.default), after: nil)
        let answers = ArchiveFeed(self.cluster.cores[node]!).answers(to: [question], ofLeader: true)
        return try #require(answers.first?.stretch).until
    }

    @Test func aPrimaryVouchesOnlyUntilItLastHeardFromTheCatalog() throws {
        let cluster = self.cluster
        cluster.strategy = .inSync
        cluster.start(1, 2, 3)
        #expect(cluster.run(.seconds(10)) { cluster.isReady(1, 2, 3) })
        for core in cluster.cores.values { core.archive = ArchiveDemand(keepsSince: cluster.wall(1)) }
        cluster.run(.seconds(3))
        let primary = try #require(cluster.leaders().first)
        let lastNews = cluster.wall(primary)
        #expect(try self.vouchedTime(at: primary).nanoseconds + .milliseconds(600) > lastNews.nanoseconds)

        // The primary still reaches every node, but would not hear of a successor.
        cluster.onTheWay = { _, message in
            if case .replica(let inner) = message, inner.group == .system { return nil }
            return message
        }
        for _ in 0..<20 {
            cluster.run(.milliseconds(100))
            #expect(try self.vouchedTime(at: primary) <= lastNews)
        }
    }
}
