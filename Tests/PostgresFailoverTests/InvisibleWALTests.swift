import PostgresFailover
import PostgresSimulation
import Replication
import Testing

@Suite struct InvisibleWALTests {
    var log = WALReaderTests()

    /// Returns its end.
    mutating func append(manager: UInt8, bytes: Int = 100) -> LSN {
        self.log.append(manager: manager, [UInt8](repeating: 7, count: bytes))
        return self.log.end
    }

    func stretch(for awaited: ClosedRange<LSN>) -> InvisibleWAL {
        var reader = self.log.reader(limit: awaited.upperBound)
        var stretch = InvisibleWAL(at: WALReaderTests.start)
        stretch.advance(to: awaited) { reader.readVisibility() }
        return stretch
    }

    /// A commit, a sequence, a message, and an extension's record.
    @Test(arguments: [1, 15, 21, 200] as [UInt8]) mutating func aReplyNeedsTheLastVisibleRecord(manager: UInt8) {
        let ends = [10, manager, 11, 10, manager, 11].map { self.append(manager: $0) }
        let stretch = self.stretch(for: ends[2]...ends[5])
        #expect(ends.map(stretch.needed) == [0, 1, 1, 1, 4, 5].map { ends[$0] })
    }

    @Test mutating func aCommitCountsOnceAllOfItIsFlushed() {
        let end = self.append(manager: 1, bytes: 10_000)
        let half = WALReaderTests.start + WALReader.pageBytes
        #expect(self.stretch(for: half...half).needed(for: half) == WALReaderTests.start)
        #expect(self.stretch(for: half...end).needed(for: end) == end)
    }

    @Test mutating func noDamagedByteHidesACommit() {
        let end = self.append(manager: 1)
        for index in self.log.wal.indices {
            self.log.wal[index] ^= 2
            #expect(self.stretch(for: end...end).needed(for: end) == end, "\(index)")
            self.log.wal[index] ^= 2
        }
    }

    @Test(arguments: Strategy.allCases) func repliesPassOpenTransactionsAndNothingIsLost(strategy: Strategy) throws {
        var world = FailoverWorld(seed: FailoverWorld.firstSeedWithOpenTransactions, strategy: strategy)
        try world.run()
        #expect(world.earlyReleases > 0 && world.terms > 1)
    }
}
