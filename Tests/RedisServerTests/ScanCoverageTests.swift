import NodeCore
import Replication
import Testing

@testable import RedisServer

@Suite struct ScanCoverageTests {
    /// Node 1 sees these leaders in these terms.
    @Test(
        arguments: [
            ([2, 3], [1, 2], false), ([1, 2], [1, 2], true), ([2, 3], [1, 3], true), ([2], [7], true),
            ([2], [1 << 32 | 2], false),
        ] as [([UInt32], [Term], Bool)])
    func aShardIsLeftOutOnlyIfThisNodeNeverLedIt(leaders: [UInt32], terms: [Term], isCovered: Bool) {
        var coverage = ScanCoverage()
        for (leader, term) in zip(leaders, terms) {
            var topology = Topology(leader: leader)
            topology.term = term
            coverage.observe(.default, topology)
        }
        #expect(coverage.covers(.default) == isCovered)
    }

    @Test func aSentinelNamesTheClustersLeaderWhileDefaultHasNone() {
        var choice = SentinelChoice()
        let masters = [0, 1, 10].map { (second: UInt64) in
            let now = Instant(nanoseconds: second * 1_000_000_000)
            choice.observe(Topology(leader: nil), orElse: Topology(leader: 2), now: now) { _ in false }
            return choice.master
        }
        #expect(masters == [nil, NodeID(2), NodeID(2)])
    }
}
