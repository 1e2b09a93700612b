import Catalog
import Replication
import Testing

@Suite struct BalancePlannerTests {
    private func nodes(_ numbers: UInt32...) -> [NodeID] { numbers.map { NodeID($0) } }
    private func group(_ number: Int) -> GroupID { GroupID(space: UInt32(number + 2), shard: 0) }

    /// Nodes 1, 2, … in these zones, and groups that are all on the first three.
    private func planner(_ zones: String, groups: Int) -> CopyPlanner {
        let nodes = zones.split(separator: " ").enumerated().map {
            CopyPlanner.Node(NodeID(UInt32($0.offset + 1)), zone: Zone(String($0.element))!, room: 100)
        }
        let groups = (0..<groups).map {
            CopyPlanner.Group(self.group($0), wanted: self.nodes(1, 2, 3), bytes: 100, leader: NodeID(1))
        }
        return CopyPlanner(nodes: nodes, groups: groups)
    }

    /// Returns the number of moves, or 1,000 if they do not end.
    private func settle(_ planner: inout CopyPlanner) -> Int {
        for count in 0..<1000 {
            guard let move = planner.nextMove() else { return count }
            let at = planner.groups.firstIndex { $0.id == move.group }!
            planner.groups[at].wanted = planner.groups[at].wanted.map { $0 == move.from ? move.to : $0 }.sorted()
        }
        return 1000
    }

    @Test(arguments: [
        ("none none none none none none", 12, 18), ("a b c a b c", 12, 18), ("a b c a b c a b c", 9, 18),
        ("a a a b b b c c c", 9, 18), ("none none none none", 3, 2),
    ])
    func copiesSpreadWithTheFewestMoves(zones: String, groups: Int, fewest: Int) {
        var planner = self.planner(zones, groups: groups)
        let moves = self.settle(&planner)
        let loads = planner.nodes.map { node in planner.groups.count { $0.wanted.contains(node.id) } }
        #expect(moves == fewest)
        #expect(loads.max()! - loads.min()! <= 1)
    }

    @Test func theShardsOfACacheSpreadEvenWhereTheCountsAreEven() {
        var planner = self.planner("a b c a b c", groups: 8)
        for at in 0..<4 { planner.groups[at].parent = self.group(0) }
        for at in 4..<8 { planner.groups[at].wanted = self.nodes(4, 5, 6) }
        #expect(self.settle(&planner) == 12)
        for node in planner.nodes { #expect(planner.groups[..<4].count { $0.wanted.contains(node.id) } == 2) }
    }

    @Test func aMoveNeedsRoomOnTheDisk() {
        var planner = self.planner("a a b c", groups: 1)
        (planner.groups[0].diskBytes, planner.nodes[3].diskRoom) = (10, 9)
        #expect(planner.nextMove() == nil)
        planner.nodes[3].diskRoom = 10
        #expect(planner.nextMove()?.to == NodeID(4))
    }

    @Test func zonesComeBeforeCountsAndRacksAfterZones() {
        var planner = self.planner("a/1 a/1 a/1 a/2 b", groups: 6)
        _ = self.settle(&planner)
        for group in planner.groups { #expect(Array(group.wanted.suffix(2)) == self.nodes(4, 5)) }
    }

    @Test func aMoveNeedsRoomAllMembersAndIdleNodes() {
        let planner = self.planner("a b c a", groups: 4)
        #expect(planner.nextMove()?.to == NodeID(4))
        var (full, absent, busy, held) = (planner, planner, planner, planner)
        full.nodes[3].room = 99
        absent.nodes.remove(at: 2)
        (busy.groups[0].wanted, busy.groups[0].moving) = (self.nodes(2, 3, 4), self.nodes(1, 4))
        for at in held.groups.indices { held.groups[at].isHeld = true }
        for stopped in [full, absent, busy, held] { #expect(stopped.nextMove() == nil) }
    }

    /// Compares with all possible assignments.
    @Test(arguments: 0..<40) func leadersAreAsEvenAsPossibleAndThenStay(seed: UInt64) {
        var random = Random(seed: seed)
        var groups = (0..<8).map { number -> LeaderPlanner.Group in
            let pair = (0..<2).map { _ in NodeID(UInt32(random.below(5))) }
            return LeaderPlanner.Group(self.group(number), leader: pair.min()!, candidates: pair)
        }
        func cost(_ leaders: [NodeID]) -> Int { leaders.map { node in leaders.count { $0 == node } }.reduce(0, +) }
        let costs = (0..<256).map { (bits: Int) in cost(groups.indices.map { groups[$0].candidates[bits >> $0 & 1] }) }
        let plan = LeaderPlanner.plan([groups], after: [:])
        #expect(LeaderPlanner.plan([groups], after: plan) == plan)
        for at in groups.indices { groups[at].leader = plan[groups[at].id] ?? groups[at].leader }
        #expect(cost(groups.map(\.leader)) == costs.min())
        #expect(LeaderPlanner.plan([groups], after: plan).isEmpty)
    }

    @Test(arguments: 0..<40) func setsAreEvenByThemselvesAndTogether(seed: UInt64) {
        var random = Random(seed: seed)
        let all = self.nodes(1, 2, 3, 4)
        var sets = (0..<5).map { set in
            (0..<4 + Int(random.below(4))).map {
                LeaderPlanner.Group(self.group(8 * set + $0), leader: all[Int(random.below(2))], candidates: all)
            }
        }
        // The plans come to rest before any leader follows them.
        var plan: [GroupID: NodeID] = [:]
        for _ in sets { plan = LeaderPlanner.plan(sets, after: plan) }
        #expect(LeaderPlanner.plan(sets, after: plan) == plan)
        sets = sets.map { $0.map { LeaderPlanner.Group($0.id, leader: plan[$0.id] ?? $0.leader, candidates: all) } }
        for groups in sets + [Array(sets.joined())] {
            let loads = all.map { node in groups.count { $0.leader == node } }
            #expect(loads.max()! - loads.min()! <= 1)
        }
        #expect(LeaderPlanner.plan(sets, after: plan).isEmpty)
    }

    @Test(arguments: [(40, 2), (4, 3)]) func aNodeFarFromTheMajorityIsNoCandidate(distance: Int, candidates: Int) {
        var (layout, site) = (Layout(), Layout.Site(zone: .unnamed, maxMemory: 0))
        site.distances = [NodeID(1): UInt16(distance), NodeID(2): UInt16(distance)]
        layout.apply(.report(NodeID(3), site))
        let all = self.nodes(1, 2, 3)
        #expect(LeaderPlanner.nearest(all, to: all, in: layout) == Array(all.prefix(candidates)))
    }
}
