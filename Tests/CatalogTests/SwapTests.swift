import Catalog
import Replication
import Testing

@Suite struct SwapTests {
    private let members = (1...3).map { MemberID(node: NodeID($0), incarnation: Incarnation(high: 1, low: UInt64($0))) }
    private let catalog = CatalogMachine(hashKey: HashKey(low: 1, high: 2))

    private func apply(_ command: CatalogCommand) -> [UInt8] {
        var call = Call()
        _ = command.encoded().withUnsafeBytes { self.catalog.apply($0, &call) }
        return call.reply
    }

    @discardableResult
    private func ask(_ command: CatalogCommand) throws -> Space { try CatalogCommand.space(in: self.apply(command)) }

    private func cache(_ name: String, replaces: String? = nil, number: UInt32? = nil, shards: UInt16? = nil)
        -> CatalogCommand
    {
        var wish = SpaceTable.Wish(name: name, kind: .cache, members: self.members)
        wish.strategy = .inSync
        wish.isPlaced = true
        wish.replaces = replaces
        wish.number = number
        wish.shards = shards
        return .create(wish)
    }

    private func upgrade() { _ = self.apply(.raise(to: Feature.spaceSwaps.version)) }

    private func expectRefusal(of command: CatalogCommand) {
        let before = self.catalog.snapshot()
        #expect(throws: CatalogRefusal.self) { try self.ask(command) }
        #expect(self.catalog.snapshot() == before)
    }

    @Test func aSwapPassesOnTheNameAndTheNumberAndMayBeRepeated() throws {
        self.upgrade()
        let first = try self.ask(self.cache("a", shards: 3))
        let live = self.catalog.spaces.parts(of: first)
        let staged = try self.ask(self.cache("new", replaces: "a", shards: 2))
        #expect(staged.isStaged && staged.lastingName == "a" && staged.number != first.number)
        let swapped = try self.ask(.swap(staged: ["new"]))
        #expect(swapped.group == staged.group && swapped.number == first.number && !swapped.isStaged)
        #expect(self.catalog.spaces.spaces.map(\.name) == ["default", "a", "a/2"])
        #expect(live.count == 3)
        for id in live.map(\.group.id) {
            #expect(self.catalog.spaces.hasDropped(id) && self.catalog.records[id] == nil)
        }
        #expect(self.catalog.records[staged.group.id] != nil)
        #expect(try self.ask(.swap(staged: ["new"])) == swapped)
        #expect(try self.ask(self.cache("b")).number == 17, "a staged cache uses up no number")
    }

    @Test func cachesExchangeNumbersOnlyTogether() throws {
        self.upgrade()
        for name in ["a", "b"] { try self.ask(self.cache(name)) }
        try self.ask(self.cache("new-a", replaces: "a", number: 17))
        try self.ask(self.cache("new-b", replaces: "b", number: 16))
        self.expectRefusal(of: .swap(staged: ["new-a"]))
        try self.ask(.swap(staged: ["new-a", "new-b"]))
        #expect(self.catalog.spaces["a"]?.number == 17 && self.catalog.spaces["b"]?.number == 16)
    }

    @Test func onlyAStagedSpaceIsSwappedIn() throws {
        self.upgrade()
        for name in ["a", "b"] { try self.ask(self.cache(name)) }
        for name in ["one", "two", "dropped"] { try self.ask(self.cache(name, replaces: "a")) }
        try self.ask(.drop(name: "dropped"))
        for staged in [[], ["b"], ["dropped"], ["one", "two"], ["one", "one"], ["one", "none"]] {
            self.expectRefusal(of: .swap(staged: staged))
        }
        for name in ["default", "c", "a/2", ""] { self.expectRefusal(of: self.cache("c", replaces: name)) }
    }

    @Test func aSpaceThatIsNewerThanTheStagedOneStaysFromVersion9On() throws {
        self.upgrade()
        for name in ["a", "b"] {
            try self.ask(self.cache("new-\(name)", replaces: name))
            try self.ask(self.cache(name))
        }
        try self.ask(.swap(staged: ["new-a"]))
        _ = self.apply(.raise(to: 9))
        self.expectRefusal(of: .swap(staged: ["new-b"]))
    }

    @Test func aProtectedSpaceIsNeitherDroppedNorReplaced() throws {
        self.upgrade()
        try self.ask(self.cache("a"))
        try self.ask(self.cache("new", replaces: "a"))
        try self.ask(.protect(name: "a", isOn: true))
        self.expectRefusal(of: .drop(name: "a"))
        self.expectRefusal(of: .swap(staged: ["new"]))
        self.expectRefusal(of: .protect(name: "new", isOn: true))
        try self.ask(.protect(name: "a", isOn: false))
        try self.ask(.swap(staged: ["new"]))
    }

    private func database(_ name: String, replaces: String? = nil) -> CatalogCommand {
        var wish = SpaceTable.Wish(name: name, kind: replaces == nil ? .database : .postgres, members: self.members)
        wish.replaces = replaces
        return .create(wish)
    }

    private func freezes(_ name: String, markedBy marks: [String]) throws -> Bool {
        SpaceTable.freezes(try #require(self.catalog.spaces[name]), markedBy: marks, among: self.catalog.spaces.spaces)
    }

    @Test func aConversionRetiresTheDatabaseAndMayBeRepeated() throws {
        _ = self.apply(.raise(to: Feature.conversions.version))
        let old = try self.ask(self.database("a"))
        try self.ask(.protect(name: "a", isOn: true))
        let staged = try self.ask(self.database("new", replaces: "a"))
        self.expectRefusal(of: .convert(staged: "new", keptAs: "default"))
        for _ in 0..<2 {
            let converted = try self.ask(.convert(staged: "new", keptAs: "kept"))
            #expect(converted.name == "a" && converted.group == staged.group && converted.isProtected)
        }
        #expect(self.catalog.spaces["kept"]?.group == old.group)
        #expect(try self.freezes("kept", markedBy: ["new"]))
        let copy = CatalogMachine(hashKey: HashKey(low: 1, high: 2))
        try self.catalog.snapshot().withUnsafeBytes { try copy.restore($0) }
        #expect(copy.spaces == self.catalog.spaces)
    }

    @Test func aMarkIsInForceExactlyWhileItsSpaceCanBeSwappedIn() throws {
        _ = self.apply(.raise(to: Feature.conversions.version))
        try self.ask(self.database("a"))
        try self.ask(self.database("restored"))
        try self.ask(self.database("new", replaces: "a"))
        #expect(try self.freezes("a", markedBy: ["earlier", "new"]))
        #expect(try !self.freezes("a", markedBy: ["earlier"]))
        #expect(try !self.freezes("restored", markedBy: ["new"]))
        try self.ask(.drop(name: "new"))
        #expect(try !self.freezes("a", markedBy: ["new"]))
        self.expectRefusal(of: .convert(staged: "new", keptAs: "kept"))
    }

    @Test func aSnapshotKeepsTheMarks() throws {
        self.upgrade()
        try self.ask(self.cache("a"))
        try self.ask(.protect(name: "a", isOn: true))
        try self.ask(self.cache("new", replaces: "a", number: 20))
        try self.ask(.setQuota(name: "new", bytes: 5))
        for name in ["a", "new", "default"] {
            #expect(try self.ask(.setDiskQuota(name: name, bytes: 7)).diskQuota == 7)
        }
        let copy = CatalogMachine(hashKey: HashKey(low: 1, high: 2))
        try self.catalog.snapshot().withUnsafeBytes { try copy.restore($0) }
        #expect(copy.spaces == self.catalog.spaces)
    }

    @Test func earlierVersionsIgnoreTheCommands() throws {
        _ = self.apply(.raise(to: Feature.spaceSwaps.version - 1))
        try self.ask(self.cache("a"))
        self.expectRefusal(of: self.cache("new", replaces: "a"))
        self.expectRefusal(of: .protect(name: "a", isOn: true))
        self.expectRefusal(of: .setDiskQuota(name: "a", bytes: 7))
    }
}
