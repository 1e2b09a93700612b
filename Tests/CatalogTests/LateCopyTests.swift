import Catalog
import Replication
import Testing

/// A proxy's request to create or delete a bucket may wake in a frozen node long after another node has carried it out.
struct LateCopyTests {
    private let catalog = CatalogMachine(hashKey: HashKey(low: 1, high: 2))

    init() { self.apply(.raise(to: Feature.proxyTickets.version)) }

    private func wish(_ name: String) -> SpaceTable.Wish {
        let member = MemberID(node: NodeID(1), incarnation: Incarnation(high: 1, low: 1))
        var wish = SpaceTable.Wish(name: name, kind: .files, members: [member])
        wish.copies = 1
        return wish
    }

    private func apply(_ command: CatalogCommand) {
        var call = Call()
        _ = command.encoded().withUnsafeBytes { self.catalog.apply($0, &call) }
    }

    @Test func aCreationPassesOtherCreationsButNoDrop() throws {
        let create = CatalogCommand.createOnce(self.wish("photos"), firstGroup: self.catalog.spaces.nextGroup)
        self.apply(.create(self.wish("films")))
        self.apply(create)
        self.apply(.dropGroup(try #require(self.catalog.spaces["photos"]).group.id))
        self.apply(create)
        #expect(self.catalog.spaces["photos"] == nil)
    }

    @Test func aDropSparesANewSpaceOfTheSameName() throws {
        self.apply(.create(self.wish("photos")))
        let drop = CatalogCommand.dropGroup(try #require(self.catalog.spaces["photos"]).group.id)
        self.apply(drop)
        #expect(self.catalog.spaces["photos"] == nil)
        self.apply(.create(self.wish("photos")))
        self.apply(drop)
        #expect(self.catalog.spaces["photos"] != nil)
    }
}
