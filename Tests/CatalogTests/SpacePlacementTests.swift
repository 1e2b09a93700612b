import Catalog
import Replication
import Testing

@Suite struct SpacePlacementTests {
    private func members(_ numbers: UInt32...) -> [MemberID] {
        numbers.map { MemberID(node: NodeID($0), incarnation: Incarnation(high: 1, low: UInt64($0))) }
    }

    private func nodes(_ numbers: UInt32...) -> [NodeID] { numbers.map { NodeID($0) } }

    /// - Parameter down: the others are there, each with as many copies as its number.
    private func wish(
        copies: Int = 3, down: UInt32 = 0, full: UInt32 = 0, after changes: NodeRegister.Change...
    ) throws -> SpacePlacement.Change? {
        var register = NodeRegister(founders: self.members(1, 2, 3, 4, 5))
        for change in changes { try register.apply(change, madeOf: register.version) }
        let candidates = register.nodes.filter { $0.part == .member }.map {
            let number = $0.node.rawValue
            return SpacePlacement.Candidate($0.node, isUp: number != down, load: Int(number), hasRoom: number != full)
        }
        return SpacePlacement(founders: self.members(3, 4, 5)).wish(copies: copies, among: candidates, by: register)
    }

    @Test func copiesMoveOnlyWhenAskedOrNeeded() throws {
        #expect(try self.wish() == nil)
        #expect(try self.wish(down: 4) == nil)
        #expect(try self.wish(after: .remove(NodeID(4))) == .want(self.nodes(1, 3, 5), resting: []))
        #expect(try self.wish(down: 1, after: .remove(NodeID(4))) == .want(self.nodes(2, 3, 5), resting: []))
        #expect(try self.wish(full: 4) == nil)
        #expect(try self.wish(full: 1, after: .remove(NodeID(4))) == .want(self.nodes(2, 3, 5), resting: []))
        #expect(try self.wish(after: .replace(NodeID(4), by: NodeID(2))) == .want(self.nodes(2, 3, 5), resting: []))
        #expect(try self.wish(copies: 2, down: 3) == .want(self.nodes(4, 5), resting: []))
        #expect(
            try self.wish(copies: 5, after: .drain(NodeID(4), true))
                == .want(self.nodes(1, 2, 3, 5), resting: self.nodes(4)))
    }

    @Test func aCopyGoesOnlyByMembersOfThePresentVersion() {
        var placement = SpacePlacement(founders: self.members(1, 2))
        _ = placement.apply(.want(self.nodes(1), resting: []), madeOf: 1)
        var members = Membership(voters: self.members(1))
        members.registerVersion = 1
        _ = placement.apply(.settle(members, LogPosition(term: 1, index: 5)), madeOf: 2)
        #expect(placement.holders == self.nodes(1, 2))
        members.registerVersion = 2
        _ = placement.apply(.settle(members, LogPosition(term: 1, index: 6)), madeOf: 2)
        #expect(placement.holders == self.nodes(1) && placement.floor == LogPosition(term: 1, index: 6))
        // Wanted again, it is a holder by no word of before.
        _ = placement.apply(.want(self.nodes(1, 2), resting: []), madeOf: 3)
        _ = placement.apply(.take(NodeID(2)), madeOf: 1)
        #expect(!placement.admits(NodeID(2)))
        _ = placement.apply(.take(NodeID(2)), madeOf: 4)
        #expect(placement.admits(NodeID(2)))
    }

    @Test func newSpacesAreSpreadEvenlyAndSurviveASnapshot() throws {
        let key = HashKey(ClusterID(high: 1, low: 2))
        let catalog = CatalogMachine(hashKey: key)
        var call = Call()
        for number in 0..<10 {
            var wish = SpaceTable.Wish(name: "s\(number)", kind: .cache, members: self.members(1, 2, 3, 4, 5))
            (wish.isPlaced, wish.copies) = (true, 3)
            _ = CatalogCommand.create(wish).encoded().withUnsafeBytes { catalog.apply($0, &call) }
        }
        #expect(Array(catalog.spaces.load.values) == [6, 6, 6, 6, 6])
        let restored = CatalogMachine(hashKey: key)
        try catalog.snapshot().withUnsafeBytes { try restored.restore($0) }
        #expect(restored.spaces == catalog.spaces)
    }
}
