import ProxyRouting
import Testing

@Suite struct NodeRollTests {
    private typealias Roll = NodeRoll<String>

    private static func roll(_ addresses: String...) -> Roll { Roll(addresses.map { Roll.Entry($0, id: nil) }) }

    @Test func aNodeStaysUntilNoServingNodeListsIt() {
        var roll = Self.roll("a", "b")
        roll.follow([Roll.Listing(by: "a", id: 1, peers: [(2, "b"), (3, "c")])], keeping: ["a", "b"])
        roll.follow([], keeping: ["a", "b"])
        roll.follow([Roll.Listing(by: "a", id: 1, peers: [(2, nil), (3, nil)])], keeping: ["a", "b"])
        #expect(roll.addresses == ["a", "b", "c"])
        roll.follow([Roll.Listing(by: "c", id: 3, peers: [(2, "b"), (4, "d")])], keeping: ["a", "b"])
        #expect(roll.addresses == ["b", "c", "d"])
    }

    @Test func aNodeThatServesAtANewAddressLosesOnlyALearnedOne() {
        var roll = Self.roll("a", "name")
        roll.follow([Roll.Listing(by: "name", id: 2, peers: [(1, "a")])], keeping: ["name"])
        for address in ["old", "new"] {
            roll.follow([Roll.Listing(by: "a", id: 1, peers: [(2, address)])], keeping: ["name"])
        }
        roll.follow([Roll.Listing(by: "new", id: 2, peers: [(1, "a")])], keeping: ["name"])
        #expect(roll.addresses == ["a", "name", "new"])
    }
}
