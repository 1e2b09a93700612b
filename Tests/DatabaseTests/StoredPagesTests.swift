import Database
import Formats
import PageStore
import Pages
import Replication
import Testing

/// What checkpoints write, what a peer is asked for, and what rot does.
@Suite struct StoredPagesTests {
    /// A writer, and a replica on a disk.
    private struct Fixture {
        let disk = MemoryDisk()
        var table = PageTable(cache: PageCache(bytes: 0))
        private var draft = Draft()
        private var index: LogIndex = 0
        private let connection: SQLiteConnection

        /// A page for each of 300 rows.
        init() throws {
            self.connection = try SQLiteConnection(PageFile())
            try self.run(
                """
                CREATE TABLE t(n, filler);
                WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < 300) INSERT INTO t SELECT 2, randomblob(3000) FROM c
                """)
            try self.checkpoint()
        }

        mutating func run(_ text: String) throws {
            self.connection.file.show(self.draft.pages, isWritable: true)
            if text == "VACUUM" { try self.connection.vacuum() } else { try self.connection.run(text) }
            self.draft.add(self.connection.file.written)
            self.index += 1
            let changes = self.draft.seal().encode(size: .max) { _ in true }!
            _ = try changes.withUnsafeBytes { try PageChanges.apply($0, to: &self.table, index: self.index) }
        }

        mutating func checkpoint() throws {
            self.index += 1
            self.table.rest(on: try self.disk.write(self.table, at: self.index))
            self.disk.remove(below: self.index)
        }
    }

    /// - Returns: bytes that were asked of the peer.
    private static func gather(_ pages: StoredPages, isOwn: Bool, on shelf: PageShelf, from peer: StoredPages) throws
        -> Int
    {
        let gathering = try PageGathering(pages.list, at: pages.index, after: 100, isOwn: isOwn, on: shelf)
        var asked = 0
        while let offset = gathering.wanted {
            let bytes = try #require(peer.bytes(at: offset - 100, atMost: Page.size))
            try gathering.take(bytes, at: offset)
            asked += bytes.count
        }
        try gathering.finish()
        return asked
    }

    @Test func aChangeReadsNothingAndItsCheckpointWritesLittle() throws {
        var fixture = try Fixture()
        #expect(fixture.table.changedBytes < 2 * Page.size)
        let before = fixture.disk.heap.pagesWritten
        for round in 0..<300 { try fixture.run("UPDATE t SET n = \(3 + round % 100) WHERE rowid % 100 = 7") }
        #expect(fixture.disk.heap.pagesRead == 0)
        #expect(fixture.table.changedBytes < 2 * Page.size + 3 * 700, "ranges are merged")
        try fixture.checkpoint()
        #expect(fixture.disk.heap.pagesWritten - before == 4, "the first page, and those of three rows")
    }

    @Test func roomIsUsedAgainAndGivenBack() throws {
        var fixture = try Fixture()
        for round in 3..<10 {
            try fixture.run("UPDATE t SET n = \(round)")
            try fixture.checkpoint()
        }
        #expect(fixture.disk.heap.slotCount <= 2 * Int(fixture.table.count) && fixture.disk.heap.pagesReleased == 0)
        try fixture.run("DELETE FROM t")
        try fixture.run("VACUUM")
        try fixture.checkpoint()
        #expect(fixture.disk.heap.pagesReleased > fixture.disk.heap.slotCount - 40)
    }

    @Test func aPeerSendsWhatIsNotThere() throws {
        var fixture = try Fixture()
        let learner = MemoryDisk()
        let first = fixture.table.stored!
        #expect(try Self.gather(first, isOwn: false, on: learner.shelf, from: first) == first.count * Page.size)
        try fixture.run("UPDATE t SET n = 3 WHERE rowid % 100 = 7")
        try fixture.checkpoint()
        let second = fixture.table.stored!
        #expect(try Self.gather(second, isOwn: false, on: learner.shelf, from: second) == 4 * Page.size)
        let copy = try learner.restart().shelf(of: .default).pages(of: second.list, at: second.index)
        #expect(copy.bytes(at: 0, atMost: .max) == second.bytes(at: 0, atMost: .max))
    }

    @Test(arguments: [false, true])
    func aTransferThatBrokeOffGoesOnWithALaterSnapshot(afterLostWrites: Bool) throws {
        var fixture = try Fixture()
        let learner = MemoryDisk()
        let first = fixture.table.stored!
        do {
            let gathering = try PageGathering(first.list, at: first.index, after: 0, isOwn: false, on: learner.shelf)
            try gathering.take(try #require(first.bytes(at: 0, atMost: 200 * Page.size)), at: 0)
            if afterLostWrites {
                learner.heap.failsSync = true
                #expect(throws: MalformedBytes.self) { try PageWriteBack(on: learner.shelf).finish(at: 1) }
                learner.heap.failsSync = false
            }
        }
        learner.remove(below: 1)
        try fixture.run("UPDATE t SET n = 3 WHERE rowid = 7")
        try fixture.checkpoint()
        let second = fixture.table.stored!
        let asked = try Self.gather(second, isOwn: false, on: learner.shelf, from: second) / Page.size
        #expect(asked == (afterLostWrites ? second.count : second.count - 200 + 2), "and the first page, and the row's")
        let copy = try learner.restart().shelf(of: .default).pages(of: second.list, at: second.index)
        #expect(copy.bytes(at: 0, atMost: .max) == second.bytes(at: 0, atMost: .max))
    }

    @Test func aSlotBeyondAnyHeapIsNotBelieved() throws {
        let fixture = try Fixture()
        let pages = fixture.table.stored!
        var file = Array(fixture.disk.files[PageList.slotsName(.default, pages.index)]!.dropLast(4))
        file[15] = 0xf0
        file.append(littleEndian: CRC32C.of(file[...]))
        #expect(pages.list.slots(in: file) == nil)
    }

    @Test func rotIsFoundAtAReadAndMendedWhereItLies() throws {
        var fixture = try Fixture()
        let pages = fixture.table.stored!
        let peer = MemoryDisk()
        _ = try Self.gather(pages, isOwn: false, on: peer.shelf, from: pages)
        let copy = try peer.shelf.pages(of: pages.list, at: pages.index)
        for slot in [100, 120] { fixture.disk.heap.bytes[slot * Page.size + 2000] ^= 1 }
        try fixture.run("UPDATE t SET n = 3")
        #expect(!fixture.table.isDamaged)
        #expect(throws: PageTable.Failure.rotten) { try fixture.table.page(101) }
        #expect(fixture.table.isDamaged)
        #expect(
            try Self.gather(pages, isOwn: true, on: fixture.disk.shelf, from: copy) == 2 * Page.size,
            "and its neighbour")
        #expect(!fixture.table.isDamaged)
        try fixture.checkpoint()
    }

    @Test func noCheckpointIsMadeOfABadPage() throws {
        var fixture = try Fixture()
        fixture.disk.heap.bytes[100 * Page.size + 2000] ^= 1
        try fixture.run("UPDATE t SET n = 3")
        #expect(throws: PageFailure.self) { try fixture.checkpoint() }
        #expect(fixture.table.isDamaged)
    }

    @Test func pagesAreFoundAgainWithoutTheirSlots() throws {
        var fixture = try Fixture()
        try fixture.run("UPDATE t SET n = 3 WHERE rowid % 2 = 0")
        try fixture.checkpoint()
        let pages = fixture.table.stored!
        fixture.disk.files[PageList.slotsName(.default, pages.index)]![50] ^= 1
        let shelf = try fixture.disk.restart().shelf(of: .default)
        #expect(throws: PageFailure.self) { try shelf.pages(of: pages.list, at: pages.index) }
        #expect(try Self.gather(pages, isOwn: true, on: shelf, from: pages) == 0)
        #expect(
            try shelf.pages(of: pages.list, at: pages.index).bytes(at: 0, atMost: .max)
                == pages.bytes(at: 0, atMost: .max))
    }

    /// 1. A learner's pages are written, and so are a checkpoint's. 2. The checkpoint's sync is told that writes were lost. 3. The
    /// learner's is told nothing.
    @Test func aFailedSyncFailsAllWhoHadWritten() throws {
        var fixture = try Fixture()
        let pages = fixture.table.stored!
        let gathering = try PageGathering(pages.list, at: 99, after: 0, isOwn: false, on: fixture.disk.shelf)
        fixture.disk.heap.failsSync = true
        #expect(throws: MalformedBytes.self) { try fixture.checkpoint() }
        fixture.disk.heap.failsSync = false
        #expect(throws: PageFailure.self) { try gathering.finish() }
    }

    @Test func aPageThatDiffersIsNeverRead() throws {
        var fixture = try Fixture()
        var changes: [UInt8] = []
        let page = Page()
        page.bytes.storeBytes(of: 1, as: UInt8.self)
        PageChanges.append(50, from: .zeros, to: page, to: &changes)
        #expect(try changes.withUnsafeBytes { try PageChanges.apply($0, to: &fixture.table, index: 99) } == [])
        #expect(throws: PageTable.Failure.differs) { try fixture.table.page(50) }
        #expect(fixture.table.differing == 50)
    }
}
