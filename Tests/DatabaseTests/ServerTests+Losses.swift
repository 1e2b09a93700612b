import Logging
import NIOCore
import Pages
import Replication
import Testing

@testable import Database
@testable import PostgresServer

/// Under primary-backup a crash may cut off what was committed.
extension ServerTests {
    private struct Shop {
        let cluster: LocalCluster
        let server: PostgresServer
        let clients: [WireClient]

        func run(_ texts: String...) throws {
            for text in texts { #expect(try self.clients[0].query(text).errors == [], "\(text)") }
        }

        func rows(_ text: String, at node: Int = 0) throws -> [String] {
            try self.clients[node].query(text).rows.map { $0.map { $0 ?? "null" }.joined(separator: " ") }
        }

        /// - Returns: what the quarantine has of it.
        func lose(_ body: () throws -> Void) rethrows -> [KeptTransaction] {
            let length = self.cluster.logLength
            try body()
            return self.cluster.cut(after: length).flatMap(KeptTransaction.all)
        }

        func replay(_ lost: [KeptTransaction], isDry: Bool = false) async throws -> Int {
            try await withCheckedThrowingContinuation { continuation in
                self.server.replay(lost, as: "q-1", in: "shop", isDry: isDry) { continuation.resume(with: $0) }
            }
        }
    }

    private static func withShop(_ body: (Shop) async throws -> Void) async throws {
        let cluster = LocalCluster(seed: 1)
        let databases = (0..<2).map { _ in cluster.addNode() }
        let servers = databases.map {
            $0.expectLosses(true)
            return PostgresServer(
                OneDatabase(database: $0), options: .init(host: "127.0.0.1", port: 0), logger: Logger(label: "test"))
        }
        defer {
            for server in servers { server.stop() }
            for database in databases { database.stop() }
        }
        var clients: [WireClient] = []
        for server in servers { clients.append(try Self.connect(try await server.listen().get())) }
        try await body(Shop(cluster: cluster, server: servers[1], clients: clients))
    }

    /// SQLite's counters of changes and of schemas come again, with other pages and other tables.
    @Test func noSessionKeepsWhatWasCutOff() async throws {
        try await Self.withShop { shop in
            try shop.run("create table t(v text)")
            _ = try shop.lose {
                try shop.run("insert into t values ('lost')", "create table u(a int)")
                #expect(try shop.rows("select * from t left join u on true", at: 1) == ["lost null"])
            }
            try shop.run("insert into t values ('there')", "create table u(b text default 'x', c int)")
            for node in 0..<2 {
                #expect(try shop.rows("select * from t left join u on true", at: node) == ["there null null"])
            }
        }
    }

    /// The schedule of `DatabaseState.stamp`.
    @Test func aCommitOnPagesThatWereCutOffChangesNothing() async throws {
        try await Self.withShop { shop in
            try shop.run("create table t(v text)")
            _ = try shop.lose {
                try shop.run("insert into t values ('lost')")
                #expect(try shop.clients[1].query("begin; insert into t values ('on top')").errors == [])
            }
            shop.cluster.handLane(to: 1)
            #expect(try shop.clients[1].query("commit").errors == ["40001"])
            #expect(try shop.clients[1].query("insert into t values ('again')").errors == [])
            for node in 0..<2 { #expect(try shop.rows("select * from t", at: node) == ["again"]) }
        }
    }

    @Test func whatWasCutOffIsShownAndDoneAgainOnce() async throws {
        try await Self.withShop { shop in
            try shop.run(
                "create table account(id serial primary key, name text, balance int, twice int generated always as (2 * balance) stored)",
                "create table note(about int references account on delete cascade, data bytea)",
                "insert into account(name, balance) values ('ada', 100), ('bob', 20), ('eve', 0)",
                "insert into note values (3, ''), (1, ''), (1, '')",
                "alter table account add column share float8 default 0.5",
                "create table scrap(v int)", "insert into scrap values (1), (2)")
            let all = { try ["account", "note", "scrap"].flatMap { try shop.rows("select * from \($0)") } }
            var wanted: [String] = []
            let lost = try shop.lose {
                try shop.run(
                    "begin", "savepoint early", "update account set balance = 0", "rollback to early",
                    "update account set balance = balance - 10 where id = 1", "savepoint late", "delete from note",
                    "rollback to late", "insert into note values (2, '\\x01ff')", "commit",
                    "delete from account where name = 'eve'", "insert into account(name) values ('o''hara')",
                    "delete from scrap", "update note set data = null where about = 1",
                    "update account set share = null where id = 2")
                wanted = try all()
            }
            #expect(lost.map(\.statements.count) == [2, 2, 1, 2, 2, 1])
            #expect(lost[0].statements[1] == #"INSERT INTO "note" ("about", "data") VALUES (2, '\x01ff');"#)
            #expect(
                lost[0].statements[0].hasPrefix(
                    #"UPDATE "account" SET "balance" = 90 WHERE "id" = 1 AND "name" = 'ada' AND "balance" = 100 AND "share" = 0.5;"#
                ))
            let before = try all()
            #expect(before != wanted)
            #expect(try await shop.replay(lost, isDry: true) == 6)
            #expect(try all() == before)
            for _ in 0..<2 {
                #expect(try await shop.replay(lost) == 6)
                #expect(try all() == wanted)
            }
        }
    }

    @Test func aReplayLeavesAloneWhatNoLongerFits() async throws {
        try await Self.withShop { shop in
            try shop.run(
                "create table t(id int primary key, v int, seat int unique deferrable initially deferred)",
                "create table u(t int references t deferrable initially deferred, v text)",
                "insert into t values (1, 0, 1), (2, 0, 2), (3, 0, 3)", "create table p(id int primary key)",
                "create table child(p int references p on delete cascade)", "insert into p values (1)",
                "create table word(v citext)", "insert into word values ('abc')")
            let lost = try shop.lose {
                try shop.run(
                    "update t set v = 1 where id < 3", "insert into t values (4, 1, 4)",
                    "insert into t values (5, 1, 5)",
                    "insert into u values (3, '')", "insert into u values (1, repeat('x', 2000000))",
                    "insert into t values (6, 1, 6)", "delete from p", "update word set v = 'new'",
                    "alter table u add column w int", "insert into t values (7, 1, 7)")
            }
            #expect(lost.map { $0.changes?.count } == [2, 1, 1, 1, nil, 1, 1, 1, nil, 1])
            try shop.run(
                "update t set v = 2 where id = 2", "insert into t values (4, 2, 5)", "delete from t where id = 3",
                "insert into child values (1)", "update word set v = 'ABC'")
            #expect(try await shop.replay(lost) == 1)
            #expect(try shop.rows("select * from t order by id") == ["1 0 1", "2 2 2", "4 2 5", "6 1 6"])
            #expect(try shop.rows("select * from u") == [])
            #expect(try shop.rows("select * from child, word") == ["1 ABC"])
        }
    }

    /// Triggers would do something else the second time, or nothing; and foreign keys hold at a statement's end, not after each row.
    @Test func aReplayMakesTheRowsThatWereLost() async throws {
        try await Self.withShop { shop in
            try shop.run(
                "create table t(id int primary key, v int, parent int references t on update cascade)",
                "create table audit(id int, chance text)", "create view w as select * from t",
                "CREATE TRIGGER a INSTEAD OF UPDATE ON w BEGIN update t set v = new.v where id = old.id; END",
                "CREATE TRIGGER b AFTER UPDATE ON t BEGIN insert into audit values (new.id, hex(randomblob(8))); END")
            let all = { try ["t", "audit"].flatMap { try shop.rows("select * from \($0) order by 1, 2") } }
            var wanted: [String] = []
            let lost = try shop.lose {
                try shop.run(
                    "insert into t values (1, 1, 2), (2, 2, 1), (3, 3, 1), (4, 4, null), (5, 5, 4)",
                    "update t set v = v - 1 where id = 1; update w set v = v + 1 where id = 2",
                    "update t set id = 10 where id = 1", "update t set v = v", "delete from t where id in (4, 5)")
                wanted = try all()
            }
            #expect(try all() == [])
            #expect(try await shop.replay(lost) == 5)
            #expect(try all() == wanted && wanted.count > 10)
        }
    }

    @Test func aReplayTellsNullFromTheDefaultOfAnAddedColumn() async throws {
        try await Self.withShop { shop in
            try shop.run(
                "create table t(id int primary key, v int)", "insert into t select generate_series(1, 4), 0",
                "alter table t add s text default 'new'", "update t set s = null where id = 4")
            let lost = try shop.lose {
                try shop.run(
                    "update t set v = 1 where id = 1", "delete from t where id = 2", "update t set v = 1 where id = 3",
                    "update t set s = default where id = 4")
            }
            try shop.run("update t set s = null where id < 3")
            #expect(try await shop.replay(lost) == 2)
            #expect(try shop.rows("select * from t order by id") == ["1 0 null", "2 0 null", "3 1 new", "4 0 new"])
        }
    }

    @Test func rowsWithAnAddedGeneratedColumnAreReplayed() async throws {
        try await Self.withShop { shop in
            try shop.run(
                "create table t(id serial primary key, v int)", "insert into t(v) values (1), (2)",
                "alter table t add twice int generated always as (2 * v) stored",
                "alter table t add s text default 'new'")
            let lost = try shop.lose {
                try shop.run(
                    "insert into t(v, s) values (3, 'x')", "delete from t where id = 2", "update t set v = v + 1")
            }
            #expect(try await shop.replay(lost) == 3)
            #expect(try shop.rows("select * from t order by id") == ["1 2 4 new", "3 4 8 x"])
        }
    }

    @Test func damagedRowsAreReadOrNotKnown() {
        let change = KeptTransaction.Change(
            table: "t", columns: ["a", "b"], old: [.null, .real(1)], new: [.text("x"), .blob([1])])
        let whole = KeptTransaction(changes: [change, change])
        func read(_ rows: [UInt8]) -> [KeptTransaction] {
            KeptTransaction.all(
                in: DatabaseCommand.encode(.commit, by: .init(node: NodeID(1), instance: 1), tenure: 1, rows: rows))
        }
        #expect(read(whole.bytes + whole.bytes) == [whole, whole])
        for at in whole.bytes.indices {
            #expect(read(Array(whole.bytes[..<at])) == [KeptTransaction()])
            for byte: UInt8 in [0, 1, 3, 255] {
                var bytes = whole.bytes
                bytes[at] = byte
                #expect(!read(bytes).map(\.statements).isEmpty)
            }
        }
    }

    @Test func lostRowsAreShownWithoutControlCharacters() async throws {
        try await Self.withShop { shop in
            try shop.run("create table t(v text)")
            let lost = try shop.lose { try shop.run("insert into t values (E'\\x1b[2J\\n''\u{301}\\\\')") }
            #expect(
                lost.flatMap(\.statements) == ["INSERT INTO \"t\" (\"v\") VALUES (U&'\\001b[2J\\000a''\u{301}\\\\');"])
        }
    }
}
