import Glibc
import Replication
import Testing

/// Each of these once gave another answer than PostgreSQL, without an error.
extension ServerTests {
    @Test func nothingOfAPreparedTextIsLeftOut() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            #expect(try client.run("select $1::int; select 2", ["1"]).errors == ["42601"])
            #expect(try client.run("select $1::int;", ["1"]).rows == [["1"]])
        }
    }

    /// While it has changed only rows, a transaction does not ask SQLite whether tables are as they were.
    @Test func aTransactionSeesItsOwnChangesOfTables() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create table t(n int); begin; insert into t values (1)")
            #expect(try client.query("select * from t").rows == [["1"]])
            #expect(try client.query("drop table t; create table t(b bool); insert into t values ('yes')").errors == [])
            #expect(try client.query("select * from t").rows == [["t"]])
            _ = try client.query("savepoint s; alter table t add n int default 2")
            #expect(try client.query("select * from t").rows == [["t", "2"]])
            _ = try client.query("rollback to s")
            #expect(try client.query("select * from t").rows == [["t"]])
        }
    }

    /// A migration that was corrected, and is tried again: by the same session, or by another one.
    @Test(arguments: ["rollback; begin", "rollback to s", "rollback"])
    func aChangeOfTablesThatWasRolledBackLeavesNoTrace(_ back: String) async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create table t(a int); insert into t values (1)")
            _ = try client.query("begin; savepoint s; alter table t add c numeric(5, 1)")
            #expect(try client.query("update t set c = 1.26").errors == [])
            #expect(try client.query("select * from t").rows == [["1", "1.3"]])
            _ = try client.query(back)
            _ = try (back == "rollback" ? Self.connect(ports[0]) : client).query("alter table t add c numeric(8, 4)")
            #expect(try client.query("update t set c = 1.26").errors == [])
            #expect(try client.query("select * from t").rows == [["1", "1.2600"]])
        }
    }

    /// Each time the session has last seen the table as it was before.
    @Test func whatAnotherSessionHasChangedCounts() async throws {
        try await Self.withServer(nodes: 2) { _, ports in
            let (client, other) = (try Self.connect(ports[0]), try Self.connect(ports[1]))
            func copy(_ rows: String) throws -> [String] {
                client.message("Q", Array("copy t from stdin\0".utf8))
                client.message("d", Array(rows.utf8))
                client.message("c")
                return try client.answer().errors
            }
            _ = try client.query("create table t(a int, b numeric(5, 1)); create sequence q")
            _ = try client.query("select * from t")
            _ = try other.query("alter table t alter b type numeric(8, 3)")
            #expect(try copy("1\t1.26\n") == [])
            #expect(try client.query("select * from t").rows == [["1", "1.260"]])
            _ = try other.query("alter table t add unique (a) deferrable")
            #expect(try client.query("insert into t values (1)").errors == ["23505"])
            #expect(try copy("1\t2\n") == ["23505"])
            _ = try client.query("select * from t")
            _ = try other.query("drop sequence q")
            _ = try client.query("create sequence if not exists q")
            #expect(try other.query("select nextval('q')").rows == [["1"]])
        }
    }

    /// PostgreSQL refuses the COMMIT, or the first of them, and does the others.
    @Test func whatWouldLoseTrackOfATableIsRefused() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create table d(a int unique deferrable initially deferred)")
            for change in ["alter table d rename to e", "create temp table d(a int)"] {
                #expect(try client.query("insert into d values (1), (1); \(change)").errors == ["23505"])
            }
            #expect(try client.query("create temp table t(a int); create table t(a int unique)").errors == ["0A000"])
            _ = try client.query("create type m as enum ('x', 'y'); create table l(a m, b int)")
            for user in [
                "create view v as select * from l where a = 'x'", "create unique index on l(b) where a = 'x'",
                "alter table l add check (a <> 'x')", "create temp table l(a text)",
            ] {
                #expect(try client.query("\(user); alter type m rename value 'x' to 'z'").errors == ["0A000"])
            }
        }
    }

    @Test func aTemporaryViewReplacesNoOtherOne() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create view v as select 1")
            #expect(try client.query("create or replace temp view v as select 2; select * from v").rows == [["2"]])
            #expect(try Self.connect(ports[0]).query("select * from v").rows == [["1"]])
        }
    }

    @Test func parametersKeepTheTypesThatWereTold() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create table t(b int)")
            client.message("P", Array("p\0insert into t values ($1)\0".utf8), [0, 0])
            client.message("S")
            _ = try client.answer()
            func run() throws -> [String] {
                client.message("B", Array("\0p\0".utf8), [0, 1, 0, 1], [0, 1, 0, 0, 0, 4, 0, 0, 0, 7], [0, 0])
                client.message("E", [0, 0, 0, 0, 0])
                client.message("S")
                return try client.answer().errors
            }
            _ = try client.query("begin; alter table t alter b type real")
            #expect(try run() == [] && run() == [])
            #expect(try client.query("select b from t").rows == [["7"], ["7"]])
            _ = try client.query("drop table t; create table t(b uuid)")
            #expect(try run() == ["42804"])
            #expect(try client.query("select * from missing").errors == ["25P02"])
            #expect(try client.query("selec").errors == ["42601"])
        }
    }

    @Test(arguments: ["uuid", "int[]", "bytea", "time", "interval", "date", "bool"])
    func aNumberIsNoValueOf(_ type: String) async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create table t(c \(type))")
            #expect(try client.query("insert into t values (7)").errors == ["42804"])
            #expect(try client.query("update t set c = 7").errors == ["42804"])
        }
    }

    /// As after a restart: the node has not looked at the database since the table was made.
    @Test func parametersHaveTheTypesOfATableMadeElsewhere() async throws {
        try await Self.withServer(nodes: 2) { _, ports in
            _ = try Self.connect(ports[0]).query("create table t(n int, w text)")
            let other = try Self.connect(ports[1])
            #expect(try other.run("insert into t values ($1, $2)", ["1", "one"]).tags == ["INSERT 0 1"])
        }
    }

    @Test func aParameterOfAnIgnoredOptionHasItsType() async throws {
        try await Self.withServer { _, ports in
            let (client, query) = (try Self.connect(ports[0]), "select pg_get_constraintdef(0, $1::boolean)")
            #expect(try client.run(query, ["true"]).errors.isEmpty)
            #expect(try client.run(query, ["perhaps"]).errors.count == 1)
        }
    }

    /// 1. A statement's commit is refused, and its client hears so. 2. The next one is cut by a fail-over, and runs again.
    /// 3. The first must not run with it.
    @Test func whatHasFailedDoesNotRunAgain() async throws {
        try await Self.withServer { cluster, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create table t(n int)")
            cluster.answerNext(.refused(.outOfMemory))
            #expect(try client.run("insert into t values ($1)", ["1"]).errors.count == 1)
            cluster.answerNext(.unknown)
            #expect(try client.run("insert into t values ($1)", ["2"]).tags == ["INSERT 0 1"])
            #expect(try client.query("select n from t").rows == [["2"]])
        }
    }

    @Test(arguments: ["begin; insert into t values (1); commit", "insert into t values (1); commit"])
    func whatIsCommittedDoesNotRunAgain(_ first: String) async throws {
        try await Self.withServer { cluster, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create table t(n int)")
            cluster.answerNext(nil, .unknown)
            #expect(try client.query("\(first); insert into t values (2)").errors == ["40001"])
            #expect(try client.query("select n from t").rows == [["1"]])
        }
    }

    @Test func whatRunsAgainIsWhatWasAskedFor() async throws {
        try await Self.withServer { cluster, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create table t(n int)")
            func parse(_ text: String) { client.message("P", [0], Array(text.utf8) + [0], [0, 0]) }
            func run() {
                client.message("B", [0, 0, 0, 0, 0, 0, 0, 0])
                client.message("E", [0, 0, 0, 0, 0])
            }
            parse("insert into t values (1)")
            client.message("S")
            _ = try client.answer()
            cluster.answerNext(.unknown)
            run()
            parse("insert into t values (2)")
            run()
            client.message("S")
            #expect(try client.answer().tags == ["INSERT 0 1", "INSERT 0 1"])
            #expect(try client.query("select n from t order by n").rows == [["1"], ["2"]])
        }
    }

    /// Else a name would mean the table that it hid, all of a sudden.
    @Test func temporaryTablesLastAsLongAsTheirSession() async throws {
        try await Self.withServer(nodes: 2) { cluster, ports in
            let (client, other) = (try Self.connect(ports[0]), try Self.connect(ports[1]))
            _ = try client.query("create table t(n int); insert into t values (1)")
            _ = try client.query("create temp table t(n int); insert into t values (7), (8)")
            _ = try other.query("insert into t values (2)")
            #expect(try client.query("delete from t where n > 7; select n from t").rows == [["7"]])
            cluster.answerNext(.unknown)
            #expect(throws: WireClient.Ended.self) { try client.query("drop table t; create table u(n int)") }
            #expect(try other.query("select n from t order by n").rows == [["1"], ["2"]])
        }
    }

    @Test func aStatementIsDescribedByTheTablesOfNow() async throws {
        try await Self.withServer(nodes: 2) { _, ports in
            let (client, other) = (try Self.connect(ports[0]), try Self.connect(ports[1]))
            _ = try client.query("create table t(v date)")
            _ = try other.query("drop table t; create table t(v int)")
            let answer = try client.run("insert into t values ($1) returning v", ["5"])
            #expect(answer.rows == [["5"]] && answer.types == [23])
        }
    }

    @Test func aPortalRunsOnceAndWhatIsRolledBackIsNotSaid() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create table t(n int); listen news")
            client.message("P", [0], Array("insert into t values (1)".utf8) + [0], [0, 0])
            client.message("B", [0, 0, 0, 0, 0, 0, 0, 0])
            for _ in 0..<2 { client.message("E", [0, 0, 0, 0, 0]) }
            client.message("S")
            #expect(try client.answer().errors == ["55000"])
            let said = "begin; savepoint s; notify news, 'no'; rollback to s; notify news, 'yes'; commit"
            #expect(try client.query(said).notices == [["news", "yes"]])
        }
    }

    @Test func whoAsksForOldStatesWhenItConnectsNeedsNoOtherNode() async throws {
        try await Self.withServer { cluster, ports in
            let client = try WireClient(port: ports[0], options: "-c kintsugi.read=stale")
            _ = try client.answer()
            _ = try Self.connect(ports[0]).query("create table t(n int); insert into t values (1)")
            cluster.cutOff(0)
            usleep(20_000)
            #expect(try client.query("select n from t").rows == [["1"]])
            let age = try #require(try client.query("show kintsugi.staleness").rows.first?[0])
            #expect(Int(age.dropLast(2)) ?? 0 >= 20)
        }
    }

    @Test func noWaitGivesUp() async throws {
        try await Self.withServer { _, ports in
            let (one, other) = (try Self.connect(ports[0]), try Self.connect(ports[0]))
            _ = try one.query("create table t(n int); commit; begin; select * from t for update nowait")
            #expect(try other.query("select * from t for update nowait").errors == ["55P03"])
        }
    }

    /// A number never comes to a text: the series had no end.
    @Test func aSeriesEndsAtAParameter() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            let count = "select count(*) from (select generate_series(1, $1, $2) limit 10) s"
            #expect(try client.run(count, ["5", "2"]).rows == [["3"]])
            #expect(try client.run(count, ["0", "1"]).rows == [["0"]])
        }
    }

    @Test func joinsHaveSharedColumnsOnce() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query(
                """
                create table item(n int, id int primary key); create table word(w text, id int);
                insert into item values (1, 1), (2, 2), (3, 3); insert into word values ('x', 1), ('y', 2), ('z', 9)
                """)
            func rows(_ text: String) throws -> [[String?]] { try client.query(text).rows }
            #expect(
                try rows("select * from item join word using (id) order by id") == [["1", "1", "x"], ["2", "2", "y"]])
            #expect(try rows("select * from item right join word using (id) where id = 9") == [["9", nil, "z"]])
            #expect(
                try rows("select id, n, w from item full join word using (id) where id in (3, 9) order by id")
                    == [["3", "3", nil], ["9", nil, "z"]])
            #expect(try rows("select * from item natural join word order by w desc limit 1") == [["2", "2", "y"]])
            // A change's rows have columns by their names, not by those of what carries them.
            let change =
                "with a as (update item set n = n + 10 returning id, n) select item.id, a.n from item join a using (id)"
            #expect(try rows(change + " order by 1") == [["1", "11"], ["2", "12"], ["3", "13"]])
        }
    }

    @Test func returningKnowsTheTableByItsAlias() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query(
                "create table job(id int primary key, state text); insert into job values (1, 'new'), (2, 'new')")
            let take = """
                update job set state = 'taken' from (select id from job where state = 'new' order by id limit 1 for update) next \
                where job.id = next.id returning job.*
                """
            #expect(try client.query(take).rows == [["1", "taken"]])
            #expect(
                try client.query("update job j set state = 'x' where j.id = 2 returning j.id, j.state").rows == [
                    ["2", "x"]
                ])
            #expect(try client.query("delete from job as j where j.id = 1 returning j.*").rows == [["1", "taken"]])
            #expect(try client.query("insert into job as j values (3, 'a') returning j.id").rows == [["3"]])
        }
    }

    @Test func aKeyIsNumberedOnlyWhereItIsDeclaredSo() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query(
                "create table t(id int primary key, v int); create table d(id int default 7, v int, primary key (id))")
            for text in [
                "insert into t(v) values (1)", "insert into t values (null, 1)", "insert into t(v) select 1",
                "insert into t select null, 1",
            ] {
                #expect(try client.query(text).errors == ["23502"])
            }
            #expect(try client.run("insert into t values ($1, 1)", [nil]).errors == ["23502"])
            #expect(try client.query("insert into d(v) values (1) returning id").rows == [["7"]])
            #expect(try client.query("insert into t values (1)").errors == [])
            #expect(try client.query("insert into t(id, v) values (2)").errors == ["42601"])
        }
    }

    @Test func alteredTypesKeepWhatWasThere() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create table t(a varchar(20), n int); insert into t values ('123456789', 5)")
            #expect(try client.query("alter table t alter a type varchar(5)").errors == ["22001"])
            #expect(try client.query("select a from t").rows == [["123456789"]])
            _ = try client.query(
                "alter table t alter a type text using n::text || 'x', alter n type bigint using length(a)")
            #expect(try client.query("select a, n from t").rows == [["5x", "9"]])
        }
    }

    @Test func aTransactionIsWhatItSaysItIs() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create table t(a int)")
            #expect(try client.query("begin read only; insert into t values (1)").errors == ["25006"])
            #expect(
                try client.query("rollback; begin isolation level repeatable read; show transaction_isolation").rows
                    == [["repeatable read"]])
            #expect(try client.query("set transaction read only; delete from t").errors == ["25006"])
            _ = try client.query("rollback; set default_transaction_read_only = on")
            #expect(try client.query("insert into t values (1)").errors == ["25006"])
            #expect(try client.query("set default_transaction_read_only = off; insert into t values (1)").errors == [])
            #expect(try client.query("show transaction_isolation").rows == [["read committed"]])
        }
    }

    @Test func viewsComputeWhatQueriesDo() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query(
                """
                create table sale(id int primary key, price numeric(10, 2), tags text[]); insert into sale values (1, 2.50, '{a,b}');
                create view v as select id, price * 3 as total, upper(id::text || 'x') as name, json_build_object('id', id) as j from sale
                """)
            #expect(try client.query("select total = 7.5, name, j->>'id' from v").rows == [["t", "1X", "1"]])
            #expect(try client.query("select id, unnest(tags) from sale").rows == [["1", "a"], ["1", "b"]])
            #expect(try client.query("select 1 union all select 1.5 order by 1").rows == [["1"], ["1.5"]])
            #expect(
                try client.query("select id from (values (1), (2)) q(id) order by id using >").rows == [["2"], ["1"]])
        }
    }

    @Test func keysAreAsTheTableSays() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            #expect(try client.query("create table a(id uuid not null, n int, primary key (id))").errors == [])
            #expect(try client.query("create table b(x varchar(5), y date, primary key (x, y))").errors == [])
            #expect(try client.query("insert into b values ('a', null)").errors == ["23502"])
            _ = try client.query("create table c(n int); insert into c values (1); create table d(id int primary key)")
            #expect(try client.query("alter table c add column p int default 9 references d(id)").errors == ["23503"])
            #expect(try client.query("insert into b values ('a', 20240101)").errors == ["42804"])
            // A name of the result that hides a column has that column's NULLs no more than its values.
            _ = try client.query("create table e(id int primary key, a int); insert into e values (1, null), (2, 3)")
            #expect(try client.query("select -a as id from e order by id").rows == [["-3"], [nil]])
        }
    }

    @Test func columnsAreThoseOfNow() async throws {
        try await Self.withServer(nodes: 2) { _, ports in
            let (one, other) = (try Self.connect(ports[0]), try Self.connect(ports[1]))
            _ = try one.query("create table t(id int, secret int, name text); insert into t values (1, 5, 'pw')")
            for text in ["select * from t", "select * from (select * from t) q"] {
                #expect(try one.query(text).rows == [["1", "5", "pw"]])
                #expect(try other.query(text).rows == [["1", "5", "pw"]])
            }
            _ = try one.query("alter table t drop column secret")
            for text in ["select * from t", "select * from (select * from t) q"] {
                for client in [one, other] {
                    let answer = try client.query(text)
                    #expect(answer.rows == [["1", "pw"]] && answer.types == [23, 25])
                }
            }
        }
    }

    @Test func tablesOfOneSession() async throws {
        try await Self.withServer { _, ports in
            let (client, other) = (try Self.connect(ports[0]), try Self.connect(ports[0]))
            _ = try client.query("create table item(id int primary key, n int); insert into item values (1, 1), (2, 2)")
            _ = try client.query(
                "create temp table stage (like item including all); insert into stage values (2, 20), (3, 30)")
            let merge = """
                insert into item select * from stage on conflict (id) do update set n = excluded.n; select n from item order by id
                """
            #expect(try client.query(merge).rows == [["1"], ["20"], ["30"]])
            #expect(try other.query("select * from stage").errors == ["42P01"])
            // It hides a table of the same name, for this session.
            _ = try client.query("create temp table item(x text)")
            #expect(try client.query("select count(*) from item").rows == [["0"]])
            #expect(try other.query("select count(*) from item").rows == [["3"]])
            // What refers to that one is not the temporary one's, and views have their columns once.
            _ = try other.query(
                "create table part(id int references item); insert into part values (1); create view v as select * from item"
            )
            #expect(try client.query("truncate item cascade; drop table item cascade").errors == [])
            #expect(try client.query("create temp table item(x text); select count(*) from part, v").rows == [["3"]])
            #expect(try client.query("select * from v where id = 1").rows == [["1", "1"]])
            #expect(try client.query("discard all; select count(*) from item").rows == [["3"]])
            let dropped =
                "begin; create temp table t on commit drop as select 5 as a; select a + 1 from t; commit; select * from t"
            let answer = try client.query(dropped)
            #expect(answer.rows == [["6"]] && answer.errors == ["42P01"])
            #expect(
                try client.query("begin; create temp table u(a int); rollback; select * from u").errors == ["42P01"])
        }
    }

    @Test func tablesMadeOfQueriesHaveTheirTypes() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query(
                "create table t(d date, n int); insert into t values ('2024-01-30', 1), ('2024-01-31', 2)")
            #expect(try client.query("create table u as select d + 1 as due, n from t").tags == ["SELECT 2"])
            #expect(try client.query("select due + 1 from u order by 1").rows == [["2024-02-01"], ["2024-02-02"]])
            let dates =
                "with recursive r(d) as (select date '2024-02-28' union all select d + 1 from r where d < '2024-03-01') select * from r"
            #expect(try client.query(dates).rows == [["2024-02-28"], ["2024-02-29"], ["2024-03-01"]])
            let path = """
                with recursive r as (select 1 as n, array[1] as path union all select n + 1, path || (n + 1) from r where n < 3) \
                select path from r where n = 3
                """
            #expect(try client.query(path).rows == [["{1,2,3}"]])
        }
    }

    /// asyncpg waits for the answer to Flush, and sends no Sync before it has one.
    @Test func anErrorComesWithoutSync() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            client.message("P", Array("\0select zork\0".utf8), [0, 0])
            client.message("H")
            #expect(try client.answer(until: "E").errors == ["42703"])
            client.message("S")
            #expect(try client.answer().status == "I")
        }
    }

    @Test func whatIsNotKnownIsNotTrue() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create table t(id int, a int); insert into t values (1, 1), (2, null), (3, 3)")
            func ids(_ condition: String) throws -> [[String?]] {
                try client.query("select id from t where \(condition) order by id").rows
            }
            #expect(try ids("a = all (select 3)") == [["3"]])
            #expect(try ids("a >= all (select a from t)") == [])
            #expect(try ids("a >= all (select a from t where a is not null)") == [["3"]])
            #expect(try ids("a > all (select 1 where false)") == [["1"], ["2"], ["3"]])
            #expect(try ids("a > any (select a from t)") == [["3"]])
            #expect(try ids("not (a > any (select a from t))") == [])
            _ = try client.query("alter table t add b int generated always as (a * 2) stored")
            #expect(try ids("b = 6") == [["3"]])
        }
    }

    /// A driver that has prepared a statement reads its rows by the columns that it was told, until it hears this.
    @Test func aPreparedStatementIsNotAnotherOne() async throws {
        try await Self.withServer { _, ports in
            let (client, other) = (try Self.connect(ports[0]), try Self.connect(ports[0]))
            _ = try other.query("create table t(id int, price int, stock int); insert into t values (1, 100, 5)")
            client.message("P", Array("s\0select * from t\0".utf8), [0, 0])
            client.message("S")
            #expect(try client.answer().errors == [])
            func run() throws -> WireClient.Answer {
                client.message("B", Array("\0s\0".utf8), [0, 0, 0, 0, 0, 0])
                client.message("E", [0], [0, 0, 0, 0])
                client.message("S")
                return try client.answer()
            }
            #expect(try run().rows == [["1", "100", "5"]])
            _ = try other.query("alter table t drop column price; alter table t add column cost int default 77")
            #expect(try run().errors == ["0A000"])
        }
    }

    @Test func theCatalogAnswersJoins() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query(
                """
                create table a(id int primary key); create table b(id int primary key, a int, constraint k foreign key (a) references a(id));
                create table c(n int[]); insert into c values ('{10,9}'); create view v as select n from c
                """)
            // Rails reads its schema so.
            let keys = """
                select c.conname from pg_constraint c join pg_class t1 on c.conrelid = t1.oid join pg_class t2 on c.confrelid = t2.oid \
                join pg_attribute a1 on a1.attnum = c.conkey[1] and a1.attrelid = t1.oid \
                join pg_attribute a2 on a2.attnum = c.confkey[1] and a2.attrelid = t2.oid \
                where c.contype = 'f' and t1.relname = 'b' order by c.conname
                """
            #expect(try client.query(keys).rows == [["k"]])
            #expect(try client.query("select max(e) from v, unnest(n) e").rows == [["10"]])
            _ = try client.query("create table d(s varchar(20), n numeric(10, 2))")
            let sizes = """
                select udt_name, character_maximum_length, numeric_precision, numeric_scale from information_schema.columns \
                where table_name = 'd' order by ordinal_position
                """
            #expect(try client.query(sizes).rows == [["varchar", "20", nil, nil], ["numeric", nil, "10", "2"]])
        }
    }

    @Test func anUpdateSeesWhatWasThereBefore() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query(
                "create table t(id int primary key, i int, f float8); insert into t values (1, 5), (2, 5), (3, 5), (4, 7)"
            )
            let sums = "update t set i = (select sum(q.i) from t q where q.id <= t.id) returning i"
            #expect(try client.query("begin; \(sums); rollback").rows == [["5"], ["10"], ["15"], ["22"]])
            let doubled = "update t a set i = 0 where exists (select 1 from t q where q.i = a.i and q.id <> a.id)"
            #expect(try client.query(doubled).tags == ["UPDATE 3"])
            #expect(try client.query("select count(*) from t where coalesce(i, 0)::text = '7'").rows == [["1"]])
            #expect(try client.query("select z from t, lateral (select t.f as z) q limit 1").rows == [[nil]])
        }
    }
}
