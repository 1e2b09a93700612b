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
            coverage.observe(.default, topology, now: Instant(nanoseconds: 0))
        }
        #expect(coverage.covers(.default) == isCovered)
    }

    @Test(arguments: [nil, Nanoseconds.seconds(60)])
    func aShardIsKeptForTheAgeOfMapsAfterItHasASuccessor(age: Nanoseconds?) {
        var coverage = ScanCoverage()
        coverage.mapAge = age
        let history: [(second: UInt64, leader: UInt32?)] = [(0, 1), (100, nil), (200, 2), (265, 2), (266, 2)]
        let covers = history.map { second, leader in
            var topology = Topology(leader: leader)
            topology.term = Term(leader ?? 0)
            coverage.observe(.default, topology, now: Instant(nanoseconds: second * 1_000_000_000))
            return coverage.covers(.default)
        }
        #expect(covers == [true, true, true, true, age == nil])
    }

    @Test func onlyANameThatMayHaveBeenUsedMakesAnHeir() {
        var names = CacheNames()
        func heirs(_ caches: [String: UInt32]) -> [UInt64] {
            let sharded = caches.map { (name: $0.key, group: GroupID(space: $0.value, shard: 0)) }
            return names.observe(groups: [.default] + sharded.map(\.group), names: Array(caches.keys), sharded: sharded)
                .map { $0.rawValue >> 32 }
        }
        #expect(heirs(["a": 2, "b": 3]) == [])
        #expect(heirs(["a": 2, "staged": 4]) == [])
        #expect(heirs(["a": 4]) == [4])
        #expect(heirs(["a": 4, "b": 5]) == [5])
        #expect(heirs(["a": 4, "c": 7]) == [7], "the name of 6 is unknown")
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
