import Testing

/// What no transcript of PostgreSQL can show.
extension ServerTests {
    @Test(arguments: [
        WireClient.bytes(of: "Q", Array("select repeat('x', 100000) from generate_series(1, 1000)\0".utf8)),
        Array("Q\0\0\u{10}\0insert".utf8),
    ]) func aClientThatStallsWithinAMessageGivesWay(_ last: [UInt8]) async throws {
        try await Self.withServer { _, ports in
            let (stalled, other) = try (Self.connect(ports[0]), Self.connect(ports[0]))
            _ = try stalled.query("create table t(v int)")
            _ = try stalled.query("begin; insert into t values (1)")
            stalled.send(last)
            #expect(try other.query("insert into t values (2); select v from t").rows == [["2"]])
            _ = stalled.drain()
        }
    }

    @Test func aRetryLeavesOutWhatAQueryHasCommitted() async throws {
        try await Self.withServer { _, ports in
            let (client, other) = try (Self.connect(ports[0]), Self.connect(ports[0]))
            func execute(_ text: String) {
                client.message("P", [0], Array(text.utf8), [0, 0, 0])
                client.message("B", [UInt8](repeating: 0, count: 8))
                client.message("E", [0, 0, 0, 0, 0])
            }
            _ = try client.query("create table t(v int); set default_transaction_isolation = 'repeatable read'")
            execute("insert into t values (1)")
            _ = try client.query("select 1")
            execute("select count(*) from t")
            execute("select 2")
            while try other.query("select 1 from pg_stat_activity where query = 'select 2'").tags == ["SELECT 0"] {}
            _ = try other.query("insert into t values (2)")
            #expect(try client.run("insert into t values (3)", []).errors == [])
            #expect(try other.query("select v from t order by v").rows == [["1"], ["2"], ["3"]])
        }
    }

    @Test func schemaChangesFireNoTriggers() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            for text in [
                "create type e as enum ('a'); create table t(v int, e e); create table log(v int)",
                "create trigger u after update on t begin insert into log values (1); end",
                "create trigger d after delete on t begin insert into log values (2); end",
                "insert into t values (1, 'a')", "alter table t alter v set default 1",
                "alter table t alter v type text, add at timestamp default now()",
                "alter type e rename value 'a' to 'b'", "truncate t; insert into t default values; delete from t",
            ] {
                #expect(try client.query(text).errors == [], "\(text)")
            }
            #expect(try client.query("select v from log").rows == [["2"]])
        }
    }

    @Test func whatWouldGoWrongIsRefused() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create table p(k int primary key, up int references p on delete cascade, x int[])")
            _ = try client.query("create table c(k int references p on delete cascade, v int)")
            _ = try client.query("insert into p values (1), (2); insert into c values (2, 99)")
            for text in [
                "create table t(a int, b int, check (a / b <= 1)); alter table t alter a type numeric",
                "create table t(a int); create unique index on t((a / 2)); alter table t alter a type float8",
                "create table t(d date check (d > '2020-01-01')); alter table t alter d type timestamp",
                "with d as (delete from p where k = 2) update c set k = 1",
                "with d as (delete from p) delete from c returning *",
                "alter table p alter k type bigint using k + 1000",
                "alter table c add foreign key (v) references p initially deferred not valid",
                "alter table c drop v, add if not exists v int",
                "select k, unnest(x), count(*) from p group by 1, x",
                "select unnest(x) from p group by x",
                "select distinct on (k) k, unnest(x) from p order by k",
            ] {
                #expect(try client.query(text).errors == ["0A000"], "\(text)")
            }
            #expect(try client.query("explain delete from p returning k").errors == [])
            #expect(try client.query("select count(*) from p").rows == [["2"]])
            #expect(try client.query("update p set up = 1; delete from p returning k").tags.last == "DELETE 2")
        }
    }

    @Test func dumpsFindTheExpressionsOfGeneratedColumns() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create table t(a int, n numeric, g int generated always as (a * 2) stored)")
            _ = try client.query("alter table t add h numeric generated always as (n * 3) stored")
            _ = try client.query("alter table t rename a to b")
            let found = try client.query("select trim(adbin) from pg_attrdef order by adnum").rows
            #expect(found == [["(b * 2)"], ["(n * 3)"]])
        }
    }

    @Test func whatIsWrittenForSQLiteKeepsItsMeaning() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create table t(k integer primary key autoincrement, r real)")
            _ = try client.query("insert into t(r) values (123456789.5); update t set r = r + 1")
            #expect(try client.query("select r from t").rows == [["123456790.5"]])
            #expect(try client.query("/* a comment */ commit transaction t").errors == ["42601"])
        }
    }

    @Test func aLocalSettingHoldsForTheRestOfItsQuery() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            #expect(try client.query("set local lock_timeout = '3s'; show lock_timeout").rows == [["3s"]])
            #expect(try client.query("show lock_timeout").rows == [["0"]])
        }
    }
}
