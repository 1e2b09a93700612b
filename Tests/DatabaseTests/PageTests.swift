import Database
import Glibc
import PageStore
import Pages
import Replication
import Testing

/// Random SQL on one writer: every replica has the same pages after each entry, and losing the lead leaves no trace.
@Suite struct PageTests {
    private static let schema = """
        CREATE TABLE a(id INTEGER PRIMARY KEY AUTOINCREMENT, x TEXT, y REAL, z BLOB, w INT AS (length(x)) STORED);
        CREATE INDEX ax ON a(x); CREATE TABLE nokey(p, q); CREATE TABLE wr(k TEXT PRIMARY KEY, v) WITHOUT ROWID;
        CREATE VIRTUAL TABLE ft USING fts5(body, title); CREATE TABLE log(t, what);
        CREATE TRIGGER tr AFTER INSERT ON a BEGIN INSERT INTO log VALUES (julianday('now'), random()); END;
        CREATE TRIGGER td AFTER DELETE ON a BEGIN
          INSERT INTO log VALUES (random(), old.id);
          INSERT INTO ft(body, title) VALUES (old.x || ' gone', hex(randomblob(9)));
        END;
        CREATE TABLE child(id INTEGER PRIMARY KEY, aid REFERENCES a(id) ON DELETE CASCADE, n INT UNIQUE);
        CREATE VIRTUAL TABLE rt USING rtree(id, x0, x1);
        """

    private static func statement(_ random: inout Random) -> String {
        let k = Int.random(in: 0..<200, using: &random)
        let r = Int.random(in: 0..<1000, using: &random)
        return switch Int.random(in: 0..<23, using: &random) {
        case 0, 1, 2:
            "INSERT INTO a(x, y, z) VALUES (hex(randomblob(\(k))), random() / 1e9, zeroblob(\(r % 9 == 0 ? 20000 : k)))"
        case 3: "UPDATE a SET x = x || hex(randomblob(\(k / 4))) WHERE id % \(5 + k) = \(r % (5 + k))"
        case 4: "DELETE FROM a WHERE id % \(20 + k) = \(r % (20 + k))"
        case 5, 6: "INSERT INTO nokey VALUES (random(), randomblob(\(k)))"
        case 7: "DELETE FROM nokey WHERE rowid IN (SELECT rowid FROM nokey ORDER BY random() LIMIT \(k / 8))"
        case 8: "INSERT OR REPLACE INTO wr VALUES (hex(randomblob(1)), datetime('now') || random())"
        case 9, 10: "INSERT INTO ft(body, title) VALUES ('w\(r) y\(k) common', 't\(k)')"
        case 11: "DELETE FROM ft WHERE rowid = \(k)"
        case 12: "INSERT INTO child(n) VALUES (\(r % 400)), (\(r % 300)), (\(r % 200))"  // Often fails: unique.
        case 13: "INSERT OR REPLACE INTO rt VALUES (\(k), \(k), \(k + r % 50))"
        case 14: "INSERT INTO nokey SELECT randomblob(300), x FROM a LIMIT \(k * 5)"
        case 15: "CREATE TABLE IF NOT EXISTS t\(r % 9) AS SELECT * FROM a LIMIT \(k)"
        case 16: "DROP TABLE IF EXISTS t\(r % 9)"
        case 17: "ALTER TABLE t\(r % 9) ADD COLUMN c\(k) DEFAULT \(k)"
        case 18: r % 4 == 0 ? "VACUUM" : "UPDATE child SET n = n + 1 WHERE id % \(3 + k % 9) = 0"
        case 19: "INSERT INTO ft(ft) VALUES ('optimize')"
        case 20: r % 5 == 0 ? "DELETE FROM nokey; DELETE FROM log" : "SELECT 1"
        case 21: "REINDEX"
        default: "UPDATE wr SET v = random()"
        }
    }

    /// One transaction, committed or rolled back. Nothing of it is seen where it fails.
    private static func transaction(_ connection: SQLiteConnection, _ draft: inout Draft, _ random: inout Random) {
        connection.file.show(draft.pages, isWritable: true)
        let text = Self.statement(&random)
        if text == "VACUUM" {
            guard (try? connection.vacuum()) != nil else { return }
        } else {
            do {
                try connection.run("BEGIN IMMEDIATE; SAVEPOINT s")
                try connection.run(text)
                let more = Self.statement(&random)
                if more != "VACUUM" { try? connection.run(more) }
                if Int.random(in: 0..<6, using: &random) == 0 { try connection.run("ROLLBACK TO s") }
                guard Int.random(in: 0..<8, using: &random) > 0 else { throw SQLiteError(code: 0, message: "") }
                try connection.run("COMMIT")
            } catch {
                try? connection.run("ROLLBACK")
                return
            }
        }
        draft.add(connection.file.written)
    }

    private static func areEqual(_ one: PageTable, _ other: PageTable) throws -> Bool {
        try one.count == other.count
            && (1..<one.count + 1).allSatisfy { try memcmp(one.page($0).bytes, other.page($0).bytes, Page.size) == 0 }
    }

    /// The writer's node and a second one write their pages back, each at its own times, and come to rest on them some entries
    /// later. A third has all in memory.
    @Test(arguments: [1, 2, 3] as [UInt64]) func replicasHaveTheSamePages(seed: UInt64) throws {
        var random = Random(seed: seed)
        var committed = PageTable(cache: PageCache(bytes: 30 * Page.size))
        var unread = PageTable(cache: PageCache(bytes: 0))
        var replica = PageTable()
        let disks = [MemoryDisk(), MemoryDisk()]
        var pending: [StoredPages?] = [nil, nil]
        var reader: (pages: PageTable, expected: PageTable)?
        func writeBack(_ table: inout PageTable, on disk: Int, at index: LogIndex) throws {
            guard Int.random(in: 0..<4, using: &random) == 0 else { return }
            guard let pages = pending[disk].take() else {
                return pending[disk] = try disks[disk].write(table, at: index)
            }
            table.rest(on: pages)
            disks[disk].remove(below: pages.index)
        }
        var draft = Draft()
        var connection = try SQLiteConnection(PageFile())
        connection.file.show(draft.pages, isWritable: true)
        try connection.run("BEGIN IMMEDIATE;" + Self.schema + "COMMIT")
        draft.add(connection.file.written)
        for step in 0..<150 {
            for _ in 0..<Int.random(in: 1...3, using: &random) { Self.transaction(connection, &draft, &random) }
            if step > 0, Int.random(in: 0..<20, using: &random) == 0 {
                // The lane is lost, with one entry or two that nobody has.
                if Bool.random(using: &random) {
                    _ = draft.seal()
                    Self.transaction(connection, &draft, &random)
                }
                draft = Draft(on: committed)
                connection = try SQLiteConnection(PageFile())
                continue
            }
            let seal = draft.seal()
            // The next transactions run before the entry is committed.
            if Bool.random(using: &random) { Self.transaction(connection, &draft, &random) }
            var entries: [[UInt8]] = []
            entries.append(
                seal.encode(size: 50_000) {
                    entries.append($0)
                    return true
                }!)
            let index = LogIndex(step + 1)
            for entry in entries {
                let differing = try entry.withUnsafeBytes {
                    try PageChanges.apply($0, to: &committed, index: index)
                        + PageChanges.apply($0, to: &unread, index: index)
                        + PageChanges.apply($0, to: &replica, index: index)
                }
                #expect(differing == [], "seed \(seed) step \(step)")
            }
            try writeBack(&committed, on: 0, at: index)
            try writeBack(&unread, on: 1, at: index)
            draft.adopt(committed)
            if draft.isEmpty {
                try #require(try Self.areEqual(draft.pages, committed), "seed \(seed) step \(step): the writer differs")
            }
            let areEqual = try [committed, unread].allSatisfy { try Self.areEqual($0, replica) }
            try #require(
                areEqual,
                "seed \(seed) step \(step): the replicas differ")
            if step == 30 { reader = (committed, replica) }
        }
        #expect(reader?.pages.stored != nil && committed.differing == nil && unread.differing == nil)
        #expect(try Self.areEqual(reader!.pages, reader!.expected), "a reader keeps its pages while all of them change")
        connection = try SQLiteConnection(PageFile())
        connection.file.show(unread, isWritable: false)
        let check = try #require(try connection.prepare("PRAGMA integrity_check"))
        #expect(try check.step())
        #expect(check[column: 0] == .text("ok"), "seed \(seed)")
        #expect(committed.count > 20)
    }

    @Test func aReaderKeepsItsVersion() throws {
        var draft = Draft()
        let writer = try SQLiteConnection(PageFile())
        writer.file.show(draft.pages, isWritable: true)
        try writer.run("CREATE TABLE t(v); INSERT INTO t VALUES (1)")
        draft.add(writer.file.written)
        let reader = try SQLiteConnection(PageFile())
        reader.file.show(draft.pages, isWritable: false)
        let query = try #require(try reader.prepare("SELECT v FROM t"))
        #expect(try query.step())
        writer.file.show(draft.pages, isWritable: true)
        try writer.run("UPDATE t SET v = 2")
        draft.add(writer.file.written)
        #expect(query[column: 0] == .integer(1))
        query.reset()
        #expect(try query.step())
        #expect(query[column: 0] == .integer(1))
        query.reset()
        reader.file.show(draft.pages, isWritable: false)
        #expect(try query.step())
        #expect(query[column: 0] == .integer(2))
        #expect(throws: SQLiteError.self) { try reader.run("UPDATE t SET v = 3") }
    }
}
