import Testing

@testable import BackupFormat

/// A stream like a bucket's: 40 records, each followed by contents in a piece of their own.
@Suite struct SelectiveReadingTests {
    private static let size = 10_000

    private let store = MemoryStore()

    /// Returns the bytes that were loaded to read all records, and the contents of two.
    private func read(hasCopy: Bool = true, damage: (inout [UInt8]) -> Void = { _ in }) throws -> Int {
        let repository = Repository(self.store, seal: Seal(key: nil))
        let manifest = try repository.save { writer in
            for number in UInt8(0)..<40 {
                try writer.write(record: [number])
                try writer.cut()
                try writer.write(noise(Self.size, seed: UInt64(number) + 1)[...], inPiecesOf: Self.size)
            }
            if hasCopy { try writer.repeatRecords() }
        }
        damage(&self.store.objects[.packs]![try #require(manifest.packs.keys.first)]!)
        let before = self.store.bytesRead
        let reader = try SpaceReader(manifest.spaces[0], in: repository) { _ in }
        reader.isSelective = true
        var records = RepeatedRecords(of: reader)
        for number in UInt8(0)..<40 {
            #expect(try records.next() == [number])
            if [7, 8].contains(number) {
                #expect(try reader.read(Self.size) == noise(Self.size, seed: UInt64(number) + 1))
            } else {
                try reader.skip(to: reader.position + Self.size)
            }
        }
        return self.store.bytesRead - before
    }

    @Test func littleMoreThanWhatIsWantedIsLoaded() throws { #expect(try self.read() < 5 * Self.size) }

    @Test func soItIsInAStreamOfAnEarlierRelease() throws { #expect(try self.read(hasCopy: false) < 6 * Self.size) }

    @Test func aDamagedCopyOfTheRecordsCostsNothing() throws {
        #expect(try self.read { $0[40 * (Self.size + 5)] ^= 1 } < 6 * Self.size)
    }
}
