import Archiving
import Replication
import Testing

@Suite struct ArchiveCodingTests {
    private let stretch = Stretch.start().followed(at: 1, 2)

    /// It comes back as it was, a part of it is refused, and no change of its bytes traps.
    private func check<Value: ArchiveCodable & Equatable>(_ value: Value, use: (Value) -> Void = { _ in }) throws {
        let bytes = value.encoded
        #expect(try Value(encoded: bytes) == value)
        #expect(bytes.indices.allSatisfy { (try? Value(encoded: Array(bytes[..<$0]))) == nil })
        #expect((try? Value(encoded: bytes + [0])) == nil)
        var random = Random(seed: 52)
        for _ in 0..<1000 {
            var changed = bytes
            for _ in 0...random.below(random.chance(1, in: 10) ? UInt64(bytes.count) : 3) {
                changed[Int(random.below(UInt64(bytes.count)))] =
                    random.chance(1, in: 2) ? .max : UInt8(random.below(256))
            }
            if let value = try? Value(encoded: changed) { use(value) }
        }
    }

    @Test func batches() throws {
        var shard = Source.space()
        shard.slots = 100..<200
        var uploader = Uploader(following: [.catalog, shard])
        var stretch = self.stretch
        stretch.tables = [TableName(file: 7, name: "orders")]
        uploader.take(stretch, at: second(2))
        let batch = uploader.store(at: 2)
        try self.check(try #require(batch)) { batch in
            for stretch in batch.stretches { _ = try? stretch.entries(key: key) }
            guard let index = batch.index else { return }
            let bases = index.chains.map {
                Base(of: $0.source.stream, chain: $0.since, time: second(0), position: $0.tip)
            }
            _ = SpacePeriods.all(in: index, bases: bases)
        }
    }

    @Test func basesRequestsAndAnswers() throws {
        try self.check(Base(of: cache, chain: second(1), time: second(2), position: self.stretch.to))
        try self.check(SourceList([.catalog, .space()], dropped: [cache]))
        try self.check([StreamAnswer.stretch(self.stretch), .lacking(cache)])
        try self.check(LoanPiece([1, 2, 3], isPages: true))
        let requests: [ArchiveRequest] = [
            .founding, .sources(followed: [cache]), .borrow(cache.group, holding: 9), .read(loan: 3),
            .stretches([StreamQuestion(cache, after: self.stretch.to)], ofLeader: true), .query(cache.group, [1]),
            .contents(cache.group, ContentsID(name: 1, length: 2, check: .zero)),
        ]
        try self.check(requests)
    }

    @Test func noChangedEntryPassesForTheOriginal() throws {
        #expect(try self.stretch.entries(key: key).map(\.time) == [second(1), second(2)])
        for at in self.stretch.body.indices {
            var changed = self.stretch
            changed.body[at] ^= 1
            #expect((try? changed.entries(key: key)) == nil)
        }
    }
}
