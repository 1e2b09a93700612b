import Catalog
import Replication
import Testing

@Suite struct SpaceTableTests {
    private let members = (1...3).map { MemberID(node: NodeID($0), incarnation: Incarnation(high: 1, low: UInt64($0))) }

    private func ask(_ command: CatalogCommand, _ catalog: CatalogMachine) -> Result<Space, CatalogRefusal> {
        var call = Call()
        _ = command.encoded().withUnsafeBytes { catalog.apply($0, &call) }
        return Result { () throws(CatalogRefusal) in try CatalogCommand.space(in: call.reply) }
    }

    private func create(_ name: String, _ catalog: CatalogMachine, _ kind: SpaceKind = .cache) -> Result<
        Space, CatalogRefusal
    > {
        self.ask(.create(SpaceTable.Wish(name: name, kind: kind, members: self.members)), catalog)
    }

    private func catalog() -> CatalogMachine { CatalogMachine(hashKey: HashKey(low: 1, high: 2)) }

    @Test("numbers and groups are never given out again")
    func numbers() throws {
        let catalog = self.catalog()
        let first = try self.create("a", catalog).get()
        #expect(
            first.number == 16 && first.group.id == GroupID(space: 2, shard: 0) && first.group.members == self.members)
        #expect(try self.create("b", catalog, .database).get().number == nil)
        #expect(try self.ask(.drop(name: "a"), catalog).get() == first)
        #expect(catalog.spaces.hasDropped(first.group.id))
        #expect(!catalog.spaces.hasDropped(GroupID(space: 4, shard: 0)), "one that is yet to come")
        let again = try self.create("a", catalog).get()
        #expect(again.number == 17 && again.group.id == GroupID(space: 4, shard: 0))
    }

    @Test(
        "a name that is taken or none, one space too many, and what stays are refused in one sentence",
        arguments: [
            ("default", SpaceKind.cache), ("", .cache), ("A", .cache), ("a b", .cache), ("a_b", .files), ("ab", .files),
        ])
    func refusals(name: String, kind: SpaceKind) {
        let catalog = self.catalog()
        guard case .failure(let refusal) = self.create(name, catalog, kind) else {
            Issue.record("'\(name)' was taken")
            return
        }
        #expect(!refusal.description.isEmpty && catalog.spaces == SpaceTable())
        #expect(throws: CatalogRefusal.self) { try self.ask(.drop(name: name), catalog).get() }
    }

    @Test func shardsAreCreatedChangedAndDroppedTogether() throws {
        let catalog = self.catalog()
        var call = Call()
        _ = CatalogCommand.raise(to: 7).encoded().withUnsafeBytes { catalog.apply($0, &call) }
        var wish = SpaceTable.Wish(name: "s", kind: .cache, members: self.members)
        (wish.isPlaced, wish.copies) = (true, 1)
        for count in [UInt16(0), 65] {
            wish.shards = count
            #expect(throws: CatalogRefusal.self) { try self.ask(.create(wish), catalog).get() }
        }
        wish.shards = 3
        let cache = try self.ask(.create(wish), catalog).get()
        let shards = catalog.spaces.parts(of: cache)
        #expect(shards.map(\.shard?.slots) == [0..<5461, 5461..<10922, 10922..<16384])
        #expect(shards.map(\.number) == [16, nil, nil] && shards.flatMap(\.group.members) == self.members)
        _ = try self.ask(.alter(SpaceTable.Change(name: "s", copies: 2)), catalog).get()
        #expect(catalog.spaces.parts(of: cache).map(\.copies) == [2, 2, 2])
        #expect(throws: CatalogRefusal.self) { try self.ask(.drop(name: "s/2"), catalog).get() }
        _ = try self.ask(.drop(name: "s"), catalog).get()
        #expect(shards.allSatisfy { catalog.spaces.hasDropped($0.group.id) })
    }

    @Test func aThousandSpacesAndNoMore() throws {
        let catalog = self.catalog()
        for number in 1..<SpaceTable.maxSpaces { _ = try self.create("s\(number)", catalog).get() }
        #expect(throws: CatalogRefusal.self) { try self.create("more", catalog).get() }
    }

    @Test("a checkpoint has the spaces, in blocks of any size; one from before there were any reads too")
    func checkpoint() throws {
        let catalog = self.catalog()
        let before = catalog.snapshot()
        _ = try self.create("a", catalog).get()
        _ = try self.create("files", catalog, .files).get()
        catalog.beginCheckpoint()
        _ = try self.create("later", catalog).get()
        let restored = self.catalog()
        while true {
            let block = catalog.nextBlock(maxBytes: 7)
            try block.bytes.withUnsafeBytes { try restored.restore($0, isLast: block.isLast) }
            if block.isLast { break }
        }
        #expect(restored.spaces.spaces.map(\.name) == ["default", "a", "files"])
        let old = self.catalog()
        try before.withUnsafeBytes { try old.restore($0, isLast: true) }
        #expect(old.spaces == SpaceTable())
    }

    @Test("bytes that are no command about spaces are answered, and change nothing")
    func hostile() {
        let catalog = self.catalog()
        let good = CatalogCommand.create(SpaceTable.Wish(name: "a", kind: .cache, members: self.members)).encoded()
        var random = Random(seed: 1)
        for length in 0..<good.count {
            var bytes = Array(good[..<length])
            if length > 1 { bytes[1 + Int(random.below(UInt64(length - 1)))] ^= 1 << UInt8(random.below(8)) }
            var call = Call()
            _ = bytes.withUnsafeBytes { catalog.apply($0, &call) }
            #expect(catalog.spaces == SpaceTable(), "\(length) bytes")
        }
    }
}
