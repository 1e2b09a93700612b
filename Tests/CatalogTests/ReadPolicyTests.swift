import Catalog
import Replication
import Testing

@Suite struct ReadPolicyTests {
    private let catalog = CatalogMachine(hashKey: HashKey(low: 1, high: 2))

    private func apply(_ command: CatalogCommand) -> [UInt8] {
        var call = Call()
        _ = command.encoded().withUnsafeBytes { self.catalog.apply($0, &call) }
        return call.reply
    }

    private func choose(_ reads: ReadMode) throws -> ReadPolicy {
        var change = SpaceTable.Change(name: "default")
        change.reads = reads
        return try CatalogCommand.space(in: self.apply(.alter(change))).reads
    }

    @Test func earlierVersionsRefuseTheChoice() {
        _ = self.apply(.raise(to: Feature.readLeases.version - 1))
        let before = self.catalog.snapshot()
        #expect(throws: CatalogRefusal.self) { try self.choose(.lease) }
        #expect(self.catalog.snapshot() == before)
    }

    @Test func aSnapshotRemembersThatThereWereLeases() throws {
        _ = self.apply(.raise(to: Feature.readLeases.version))
        #expect(try !self.choose(.quorum).hasHadLeases)
        for mode in [ReadMode.lease, .quorum] {
            let policy = try self.choose(mode)
            #expect(policy.mode == mode && policy.hasHadLeases)
            let copy = CatalogMachine(hashKey: HashKey(low: 1, high: 2))
            try self.catalog.snapshot().withUnsafeBytes { try copy.restore($0) }
            #expect(copy.spaces["default"]?.reads == policy)
        }
    }
}
