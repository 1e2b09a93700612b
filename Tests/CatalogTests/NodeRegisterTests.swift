import Catalog
import Replication
import Testing

@Suite struct NodeRegisterTests {
    private static func member(_ node: UInt32, _ disk: UInt64 = 1) -> MemberID {
        MemberID(node: NodeID(node), incarnation: Incarnation(high: disk, low: UInt64(node)))
    }

    /// Why it was refused.
    private static func reply(
        _ machine: CatalogMachine, _ change: NodeRegister.Change, madeOf version: UInt64
    ) -> String? {
        Self.reply(machine, to: .changeNodes(change, madeOf: version))
    }

    @discardableResult
    private static func reply(_ machine: CatalogMachine, to command: CatalogCommand) -> String? {
        var call = Call()
        _ = command.encoded().withUnsafeBytes { machine.apply($0, &call) }
        return CatalogCommand.refusal(in: call.reply)?.description
    }

    private static func catalog(_ nodes: UInt32...) -> CatalogMachine {
        CatalogMachine(hashKey: HashKey(low: 1, high: 2), strategy: .consensus, founders: nodes.map { Self.member($0) })
    }

    @Test func aNodeComesAndGoes() {
        let catalog = Self.catalog(1, 2, 3)
        #expect(!catalog.register.wants(NodeID(1)) && !catalog.register.isLeaving(NodeID(9)), "nobody has asked yet")
        #expect(Self.reply(catalog, .add(Self.member(4), address: "h:4"), madeOf: 0) == nil)
        #expect(catalog.register.wants(NodeID(4)) && catalog.register.wants(NodeID(1)))
        #expect(Self.reply(catalog, .add(Self.member(4, 2), address: "h:5"), madeOf: 1)?.contains("already") == true)
        #expect(Self.reply(catalog, .forget(Self.member(4)), madeOf: 1) != nil, "it is not to go")
        #expect(Self.reply(catalog, .remove(NodeID(4)), madeOf: 1) == nil)
        #expect(catalog.register.isLeaving(NodeID(4)) && !catalog.register.wants(NodeID(4)))
        #expect(Self.reply(catalog, .forget(Self.member(4)), madeOf: 2) == nil)
        #expect(catalog.register.nodes.map(\.node.rawValue) == [1, 2, 3] && catalog.retired == [Self.member(4)])
    }

    @Test(arguments: [8, 9] as [UInt16]) func noSpaceIsFoundedOnDisksThatHaveLeft(version: UInt16) {
        let catalog = Self.catalog(1, 2, 3)
        Self.reply(catalog, to: .raise(to: version))
        func creates(_ name: String, third: MemberID) -> Bool {
            let members = [Self.member(1), Self.member(2), third]
            Self.reply(catalog, to: .create(SpaceTable.Wish(name: name, kind: .cache, members: members)))
            return catalog.spaces[name] != nil
        }
        let isOld = version == 8
        #expect(Self.reply(catalog, .remove(NodeID(3)), madeOf: 0) == nil)
        #expect(Self.reply(catalog, .forget(Self.member(3)), madeOf: 1) == nil)
        #expect(creates("removed", third: Self.member(3)) == isOld)
        #expect(Self.reply(catalog, .add(Self.member(3, 2), address: "h:3"), madeOf: 2) == nil)
        #expect(creates("succeeded", third: Self.member(3)) == isOld)
        #expect(creates("current", third: Self.member(3, 2)))
        Self.reply(catalog, to: .retire(Self.member(1)))
        #expect(creates("one-given-up", third: Self.member(3, 2)))
        Self.reply(catalog, to: .retire(Self.member(2)))
        #expect(creates("no-majority", third: Self.member(3, 2)) == isOld)
    }

    /// Each of the two would leave enough nodes; both together would not.
    @Test func ofTwoCommandsAtOnceOneIsRefused() {
        let catalog = Self.catalog(1, 2, 3)
        #expect(Self.reply(catalog, .remove(NodeID(2)), madeOf: 0) == nil)
        #expect(Self.reply(catalog, .remove(NodeID(3)), madeOf: 0)?.contains("meanwhile") == true)
        #expect(Self.reply(catalog, .remove(NodeID(3)), madeOf: 1) == nil)
        #expect(Self.reply(catalog, .remove(NodeID(1)), madeOf: 2)?.contains("last one") == true)
    }

    @Test func aSpareWaitsAndTakesAPlace() {
        let catalog = Self.catalog(1, 2, 3)
        #expect(Self.reply(catalog, .add(Self.member(4), address: "h:4", as: .spare), madeOf: 0) == nil)
        #expect(catalog.register.isAside(NodeID(4)) && !catalog.register.wants(NodeID(4)))
        #expect(Self.reply(catalog, .replace(NodeID(2), by: NodeID(2)), madeOf: 1)?.contains("own place") == true)
        #expect(Self.reply(catalog, .replace(NodeID(2), by: NodeID(4)), madeOf: 1) == nil)
        #expect(catalog.register.wants(NodeID(4)) && catalog.register.successor(of: NodeID(2)) == NodeID(4))
        // The spare was no good after all: whose place it was to take stays.
        #expect(Self.reply(catalog, .remove(NodeID(4)), madeOf: 2) == nil)
        #expect(catalog.register.wants(NodeID(2)) && catalog.register.isLeaving(NodeID(4)))
    }

    @Test func aDrainedNodeStaysAndVotesAgain() {
        let catalog = Self.catalog(1, 2)
        #expect(Self.reply(catalog, .drain(NodeID(2), true), madeOf: 0) == nil)
        #expect(catalog.register.isAside(NodeID(2)) && !catalog.register.isLeaving(NodeID(2)))
        #expect(Self.reply(catalog, .drain(NodeID(1), true), madeOf: 1)?.contains("last one") == true)
        #expect(Self.reply(catalog, .remove(NodeID(1)), madeOf: 1)?.contains("last one") == true)
        #expect(Self.reply(catalog, .drain(NodeID(2), false), madeOf: 1) == nil)
        #expect(catalog.register.wants(NodeID(2)))
    }

    @Test func itIsInTheSnapshotOnceItWasChanged() throws {
        let catalog = Self.catalog(1, 2, 3)
        let atBirth = catalog.snapshot()
        #expect(atBirth == CatalogMachine(hashKey: HashKey(low: 1, high: 2)).snapshot(), "as an older version has it")
        #expect(Self.reply(catalog, .add(Self.member(4), address: "h:4"), madeOf: 0) == nil)
        #expect(Self.reply(catalog, .add(Self.member(5), address: "h:5", as: .spare), madeOf: 1) == nil)
        #expect(Self.reply(catalog, .drain(NodeID(1), true), madeOf: 2) == nil)
        #expect(Self.reply(catalog, .replace(NodeID(2), by: NodeID(5)), madeOf: 3) == nil)
        #expect(Self.reply(catalog, .move(NodeID(3), address: "i:3"), madeOf: 4) == nil)
        let restored = Self.catalog(1, 2, 3)
        try catalog.snapshot().withUnsafeBytes { try restored.restore($0) }
        #expect(restored.register == catalog.register && restored.digest == catalog.digest)
    }

    @Test func eachPartHasAWordForItsFile() {
        for part: NodeRegister.Part in [.member, .spare, .drained, .leaving(to: nil), .leaving(to: NodeID(7))] {
            #expect(NodeRegister.Part(text: part.text) == part)
        }
        #expect(NodeRegister.Part(text: "leaving-to-x") == nil)
    }

    @Test func hostileBytesChangeNothing() {
        let good = CatalogCommand.changeNodes(.add(Self.member(4), address: "h:4"), madeOf: 0).encoded()
        for length in 1..<good.count {
            let catalog = Self.catalog(1, 2, 3)
            var call = Call()
            _ = Array(good[..<length]).withUnsafeBytes { catalog.apply($0, &call) }
            #expect(catalog.register.version == 0 && CatalogCommand.refusal(in: call.reply) != nil)
        }
        let register = NodeRegister(founders: [Self.member(1)]).encoded()
        #expect(NodeRegister(encoded: register) != nil)
        for length in 0..<register.count { #expect(NodeRegister(encoded: Array(register[..<length])) == nil) }
    }
}
