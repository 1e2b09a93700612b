import Cache
import NodeCore
import Replication
import Testing

@testable import RedisServer

extension Topology {
    /// Three nodes, as node 1 sees them.
    init(leader: UInt32?, down: UInt32? = nil, drained: UInt32? = nil, isCutOff: Bool = false) {
        let nodes = (UInt32(1)...3).map { id in
            var node = Node(NodeID(id))
            (node.isAvailable, node.isDrained) = (id != down, id == drained)
            return node
        }
        self.init(me: NodeID(1), nodes: nodes, leader: leader.map { NodeID($0) })
        self.isCutOff = isCutOff
    }
}

/// Each history has one topology for every 500 ms. In the results, 0 is nobody.
@Suite struct MasterChoiceTests {
    private func sentinel(_ history: Topology..., isSticky: Bool = true) -> [UInt32] {
        var choice = SentinelChoice()
        return zip(UInt64(0)..., history).map { step, topology in
            choice.observe(topology, now: Instant(nanoseconds: step * 500_000_000)) { _ in isSticky }
            return choice.master?.rawValue ?? 0
        }
    }

    /// The master and the target of redirects.
    private func shard(_ history: Topology..., without portless: UInt32 = 0) -> [[UInt32]] {
        var choice = ShardChoice()
        return zip(UInt64(0)..., history).map { step, topology in
            choice.observe(topology, now: Instant(nanoseconds: step * 500_000_000)) { $0.rawValue != portless }
            return [choice.master?.rawValue ?? 0, choice.redirect?.rawValue ?? 0]
        }
    }

    private let one = Topology(leader: 1)
    private let two = Topology(leader: 2)
    private let three = Topology(leader: 3)
    private let none = Topology(leader: nil)

    @Test func aSentinelKeepsItsMasterThroughATransfer() {
        #expect(sentinel(none, two, none, three, one) == [0, 2, 2, 2, 2])
        #expect(sentinel(two, none, three, isSticky: false) == [2, 0, 3])
    }

    @Test func aSentinelLeavesAFailedOrDrainedNodeAndDoesNotReturn() {
        #expect(sentinel(two, Topology(leader: 2, down: 2), Topology(leader: 3, down: 2), two) == [2, 0, 3, 3])
        #expect(sentinel(two, Topology(leader: 2, drained: 2), Topology(leader: 3, drained: 2)) == [2, 2, 3])
    }

    @Test func aSentinelWithoutALeaderNamesNobodyAfterThreeSeconds() {
        #expect(sentinel(one, none, none, none, none, none, none, none, two) == [1, 1, 1, 1, 1, 1, 1, 0, 2])
        #expect(sentinel(one, Topology(leader: 1, isCutOff: true)) == [1, 0])
    }

    @Test func slotsMoveAfterASecondAndNobodyIsRedirectedMeanwhile() {
        #expect(shard(two, three, three, three) == [[2, 2], [2, 0], [2, 0], [3, 3]])
        #expect(shard(two, three, one, one, one) == [[2, 2], [2, 0], [2, 0], [2, 0], [1, 0]])
    }

    @Test func theSuccessorOfADeadMasterIsNamedAtOnce() {
        #expect(shard(two, Topology(leader: 2, down: 2), Topology(leader: 3, down: 2)) == [[2, 2], [1, 0], [3, 3]])
        #expect(shard(two, Topology(leader: 3, down: 2)) == [[2, 2], [3, 3]])
    }

    @Test func noClientIsSentWhereItCannotBeServed() {
        #expect(shard(two, without: 2) == [[1, 0]])
        #expect(shard(two, Topology(leader: 2, isCutOff: true)) == [[2, 2], [0, 0]])
    }

    @Test func slotsAreThoseOfRedis() {
        let slots = ["123456789", "foo", "a{foo}b{c}", "}{foo}", ""].map { HashSlot.of(Array($0.utf8)) }
        #expect(slots == [0x31c3, 12182, 12182, 12182, 0])
        #expect(["foo{}{bar}", "foo{{bar}}zap", "{bar"].map { HashSlot.of(Array($0.utf8)) } == [8363, 4015, 4015])
    }
}
