import Database
import Logging
import NIOCore
import PostgresServer
import Replication
import Testing

/// Clients of nodes with one database, over the wire.
@Suite struct ServerTests {
    static func withServer(
        nodes: Int = 1, options: PostgresServer.Options = .init(host: "127.0.0.1", port: 0),
        _ body: (LocalCluster, [Int]) async throws -> Void
    ) async throws {
        let cluster = LocalCluster(seed: 1)
        let databases = (0..<nodes).map { _ in cluster.addNode() }
        let servers = databases.map {
            PostgresServer(
                OneDatabase(database: $0), options: options, logger: Logger(label: "test"))
        }
        defer {
            for server in servers { server.stop() }
            for database in databases { database.stop() }
        }
        var ports: [Int] = []
        for server in servers { ports.append(try await server.listen().get()) }
        try await body(cluster, ports)
    }

    static func connect(_ port: Int) throws -> WireClient {
        let client = try WireClient(port: port)
        #expect(try client.answer().status == "I")
        return client
    }

    @Test func aFirstSession() async throws {
        try await Self.withServer(nodes: 2) { _, ports in
            let client = try Self.connect(ports[0])
            #expect(
                try client.query(
                    "create table account(id serial primary key, name text unique, balance int check (balance >= 0))"
                ).tags == ["CREATE TABLE"])
            let inserted = try client.query(
                "insert into account(name, balance) values ('ada', 100), ('bob', 20) returning id")
            #expect(inserted.rows == [["1"], ["2"]] && inserted.tags == ["INSERT 0 2"] && inserted.types == [23])
            #expect(try client.query("begin").status == "T")
            #expect(
                try client.query("update account set balance = balance - 10 where name = 'ada'").tags == ["UPDATE 1"])
            let other = try Self.connect(ports[1])
            #expect(try other.query("select balance from account order by id").rows == [["100"], ["20"]])
            #expect(try client.query("commit").status == "I")
            #expect(try other.query("select balance from account order by id").rows == [["90"], ["20"]])
            #expect(try other.query("update account set balance = balance - 100").errors == ["23514"])
            #expect(try other.query("insert into account(name) values ('ada')").errors == ["23505"])
            #expect(try other.query("select nix from account; select 1").errors == ["42703"])
            #expect(try other.query("update account set balance = balance + 1 where id = 2").tags == ["UPDATE 1"])
            #expect(try client.query("select sum(balance), count(*) from account").rows == [["111", "2"]])
        }
    }

    /// pgbench's tables and script. Each transaction has a command of its own here, where many clients share one. No row grows,
    /// as after a while of it: the first that does splits its page.
    @Test func aTransferTakesLittleOfTheLog() async throws {
        try await Self.withServer { cluster, ports in
            let client = try Self.connect(ports[0])
            var random = Random(seed: 1)
            for (table, rows) in [("accounts", 20_000), ("tellers", 100), ("branches", 10)] {
                let made = try client.query(
                    """
                    create table \(table)(id int primary key, branch int, balance int, filler char(84));
                    insert into \(table) select i, 1, 1000000, \(rows > 100 ? "''" : "null") from generate_series(0, \(rows - 1)) i
                    """)
                #expect(made.errors == [])
            }
            _ = try client.query("create table history(t int, b int, a int, delta int, at timestamp, filler char(22))")
            let before = cluster.logBytes
            for _ in 0..<1000 {
                let (a, t, b, delta) = (
                    random.below(20_000), random.below(100), random.below(10), Int(random.below(10_000)) - 5000
                )
                let changes = [("accounts", a), ("tellers", t), ("branches", b)].map {
                    "update \($0) set balance = balance + \(delta) where id = \($1);"
                }
                let answer = try client.query(
                    changes.joined() + "insert into history values (\(t), \(b), \(a), \(delta), now())")
                try #require(answer.errors == [])
            }
            #expect((cluster.logBytes - before) / 1000 <= 400)
        }
    }

    @Test func aHiddenTableIsNotMistakenForTheTemporaryOne() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            #expect(
                try client.query("create table t(a int); create temp table t(a int); insert into t values (1)").errors
                    == [])
            #expect(try client.query("insert into public.t values (8)").errors == ["0A000"])
            #expect(try client.query("drop table t; insert into public.t values (8); select * from t").rows == [["8"]])
        }
    }

    @Test func parametersAndPieces() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create table t(id int primary key, at timestamptz, ok boolean, v numeric(8,2))")
            let inserted = try client.run(
                "insert into t values ($1, $2, $3, $4) returning *", ["7", "2024-01-02 03:04:05+01", "t", "1.5"])
            #expect(inserted.rows == [["7", "2024-01-02 02:04:05+00", "t", "1.50"]])
            #expect(inserted.types == [23, 1184, 16, 1700])
            #expect(inserted.tags == ["INSERT 0 1"])
            #expect(try client.run("select * from t where id = $1", ["x"]).errors == ["22P02"])
            #expect(try client.run("select * from t where id = $1", []).errors == ["08P01"])
            let piece = try client.run("select generate_series(1, 10)", [], limit: 3)
            #expect(piece.rows.count == 3 && piece.kinds == "12TDDDsZ")
            #expect(try client.run("select 5 where $1", ["f"]).tags == ["SELECT 0"])
        }
    }

    /// `COPY kintsugi.pages`: bytes that are no database are refused, also where they begin like one.
    @Test func wholeDatabases() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            func copyIn(_ bytes: some Collection<UInt8>) throws -> WireClient.Answer {
                client.message("Q", Array("copy kintsugi.pages from stdin".utf8) + [0])
                #expect(try client.answer(until: "G").kinds == "G")
                let bytes = Array(bytes)
                for start in stride(from: 0, to: bytes.count, by: 1000) {
                    client.message("d", Array(bytes[start..<min(start + 1000, bytes.count)]))
                }
                client.message("c")
                return try client.answer()
            }
            let other = try Self.connect(ports[0])
            other.message("Q", Array("copy kintsugi.pages from stdin".utf8) + [0])
            #expect(try other.answer(until: "G").kinds == "G")
            #expect(try client.query("copy kintsugi.pages from stdin").errors == ["53300"])
            other.message("f", [0])
            #expect(try other.answer().errors == ["57014"])
            #expect(try copyIn([]).errors == ["22P04"])
            #expect(try copyIn(Array(repeating: 7, count: 8192)).errors == ["22P04"])
            var nonsense = (0..<3 * 4096).map { UInt8(truncatingIfNeeded: $0 &* 2_654_435_761 >> 7) }
            nonsense.replaceSubrange(0..<24, with: Array("SQLite format 3\0".utf8) + [16, 0, 1, 1, 0, 64, 32, 32])
            nonsense.replaceSubrange(28..<32, with: [0, 0, 0, 3])
            nonsense.replaceSubrange(56..<60, with: [0, 0, 0, 1])
            #expect(try copyIn(nonsense.dropLast()).errors == ["22P04"])
            #expect(try copyIn(nonsense).errors == ["22P04"])
            #expect(try client.query("select 1").rows == [["1"]])
        }
    }

    /// More than a connection lets wait: its thread takes it all, and asks for more. Messages of eight bytes, so that none is cut
    /// where the loop stops reading.
    @Test func muchComesIn() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create table t(v int)")
            client.message("Q", Array("copy t from stdin".utf8) + [0])
            #expect(try client.answer(until: "G").kinds == "G")
            let row: [UInt8] = Array("d".utf8) + [0, 0, 0, 7] + Array("77\n".utf8)
            let rows = Array(repeatElement(row, count: 100_000).joined())
            client.send(rows)
            client.message("c")
            #expect(try client.answer().tags == ["COPY 100000"])
        }
    }

    /// A client that has forgotten its transaction ends once others want to write.
    @Test func nobodyKeepsAllOthersFromWriting() async throws {
        try await Self.withServer { _, ports in
            let (idle, other) = try (Self.connect(ports[0]), Self.connect(ports[0]))
            _ = try idle.query("create table t(v int)")
            _ = try idle.query("begin; insert into t values (1)")
            let written = try other.query("insert into t values (2)")
            #expect(written.tags == ["INSERT 0 1"], "\(written)")
            #expect(try idle.answer(until: "E").errors == ["25P03"])
            #expect(try other.query("select v from t").rows == [["2"]])
            _ = try other.query("set idle_in_transaction_session_timeout = 100; begin; select 1")
            #expect(try other.answer(until: "E").errors == ["25P03"])
        }
    }

    @Test func transactionsAfterErrors() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create table t(v int)")
            _ = try client.query("begin; insert into t values (1); savepoint a; insert into t values (2)")
            #expect(try client.query("select 1/0").errors == ["22012"])
            let failed = try client.query("select 1")
            #expect(failed.errors == ["25P02"] && failed.status == "E")
            #expect(try client.query("rollback to a").status == "T")
            #expect(try client.query("commit").tags == ["COMMIT"])
            #expect(try client.query("select v from t").rows == [["1"]])
            // One text is one transaction.
            #expect(try client.query("insert into t values (3); insert into t values ('x')").errors == ["22P02"])
            #expect(try client.query("select v from t").rows == [["1"]])
        }
    }

    /// Answers get lost on the way, as when leaders die: no client sees an error, and all is done once.
    @Test func statementsByThemselvesGoThroughFaults() async throws {
        try await Self.withServer(nodes: 2) { cluster, ports in
            let clients = [try Self.connect(ports[0]), try Self.connect(ports[1])]
            _ = try clients[0].query("create table t(id serial primary key, v int)")
            cluster.setFaults(15)
            for turn in 0..<40 {
                let client = clients[turn % 2]
                let answer =
                    turn % 3 == 0
                    ? try client.run("insert into t(v) values ($1)", ["\(turn)"])
                    : try client.query("insert into t(v) values (\(turn))")
                // That nothing was written may be said: then it is not there.
                if answer.errors == ["57P03"] {
                    _ = try clients[turn % 2].query("insert into t(v) values (\(turn))")
                } else {
                    #expect(answer.errors == [] && answer.tags == ["INSERT 0 1"])
                }
            }
            cluster.setFaults(0)
            #expect(try clients[0].query("select count(*), count(distinct v) from t").rows == [["40", "40"]])
        }
    }

    @Test func badInput() async throws {
        try await Self.withServer { _, ports in
            let unknown = try WireClient(port: ports[0], database: "nix")
            #expect(try unknown.answer(until: "E").errors == ["3D000"])
            let client = try Self.connect(ports[0])
            #expect(try client.query("select 1" + String(repeating: "+1", count: 100_000)).errors == ["54001"])
            #expect(try client.query("attach 'x' as y").errors.count == 1)
            #expect(try client.query("pragma writable_schema = 1").errors.count == 1)
            #expect(try client.query("set statement_timeout = 50").errors == [])
            #expect(
                try client.query(
                    "with recursive r(n) as (select 1 union all select n + 1 from r) select count(*) from r"
                )
                .errors == ["57014"])
            client.message("?")
            #expect(try client.answer(until: "E").errors == ["08P01"])
        }
    }

    @Test func copyBothWays() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create table t(a int, b text)")
            client.message("Q", Array("copy t from stdin".utf8) + [0])
            _ = try client.answer(until: "G")
            client.message("d", Array("1\tx\\ty\n2\t".utf8))
            client.message("d", Array("\\N\n".utf8))
            client.message("c")
            #expect(try client.answer().tags == ["COPY 2"])
            #expect(try client.query("select * from t").rows == [["1", "x\ty"], ["2", nil]])
            #expect(try client.query("copy t to stdout with (format csv)").tags == ["COPY 2"])
        }
    }

    /// Also those that only the translator writes: a trap in one would end the node.
    @Test func functionsAnswerWhateverTheyAreGiven() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            let names = try client.query("select distinct name from pragma_function_list order by 1").rows.compactMap {
                $0[0]
            }
            .filter { $0.allSatisfy { $0.isLetter || $0 == "_" } && !["pg_sleep", "load_extension"].contains($0) }
            #expect(names.contains("pg_collect") && names.count > 150)
            let values = [
                "null", "0", "-1", "9223372036854775807", "-9223372036854775808", "1e308", "''", "'a'", "'{1,a,NULL}'",
                "'{'",
                "'1 day'", "'999999999 hours 999999999 hours 999999999 years'", "'9999-12-31 23:59'", "'0001-01-01'",
                "'[1,{\"a\":2}]'",
                "'$.a'", "'int4'", "'D-ad'", "'\\x00'::bytea",
            ]
            var (place, answered) = (0, 0)
            for name in names {
                let calls = (0..<24).map { turn in
                    let arguments = (0..<(turn % 6)).map { _ in
                        place = (place &* 31 &+ 17) % 65_521
                        return values[place % values.count]
                    }
                    return "\(name)(\(arguments.joined(separator: ", ")))"
                }
                for call in calls {
                    let answer = try #require(try? client.query("select \(call)"), "\(call) ended the connection")
                    if answer.errors.isEmpty { answered += 1 }
                }
            }
            #expect(answered > 500)
        }
    }

    @Test func tablesAreAltered() async throws {
        try await Self.withServer(nodes: 2) { _, ports in
            let client = try Self.connect(ports[0])
            func run(_ text: String) throws -> [String] { try client.query(text).errors }
            #expect(
                try run("create table o(id int primary key); create table t(a int unique, b varchar(5), r int)") == [])
            #expect(try run("insert into t values (1, 'x', null), (2, 'y', 7)") == [])
            #expect(
                try run("alter table t add column n timestamptz not null default now(), add column k int default 5")
                    == [])
            // What older rows show stays when the default goes.
            #expect(try run("alter table t alter column k drop default; insert into t(a) values (3)") == [])
            #expect(try client.query("select a, k from t order by a").rows == [["1", "5"], ["2", "5"], ["3", nil]])
            #expect(try run("alter table t alter column r set not null") == ["23502"])
            #expect(try run("alter table t add constraint f foreign key (r) references o") == ["23503"])
            #expect(try run("alter table t add constraint c check (a < 3)") == ["23514"])
            #expect(
                try run("insert into o values (7); alter table t add constraint f foreign key (r) references o") == [])
            #expect(try run("update t set r = 8") == ["23503"])
            #expect(try run("alter table t alter column a type text") == [])
            #expect(try run("alter table t drop constraint t_a_key, drop constraint f, alter column b type text") == [])
            let other = try Self.connect(ports[1])
            #expect(try other.query("insert into t(a, b, r) values ('z', 'a long one', 9)").errors == [])
            #expect(try other.query("select conname from pg_constraint where conrelid = 't'::regclass").rows == [])
            #expect(try other.query("pragma integrity_check").rows == [["ok"]])
            #expect(try run("alter table t drop column r; drop table t") == [])
        }
    }

    @Test func aCursorGivesItsRowsInPieces() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            #expect(try client.query("declare c cursor for select 1").errors == ["25P01"])
            _ = try client.query("begin")
            #expect(try client.query("declare c cursor for select * from generate_series(1, 5)").errors == [])
            #expect(try client.query("fetch 2 from c").rows == [["1"], ["2"]])
            #expect(try client.query("move 1 in c").tags == ["MOVE 1"])
            #expect(try client.query("fetch all from c").rows == [["4"], ["5"]])
            _ = try client.query("commit")
            #expect(try client.query("fetch all from c").errors == ["34000"])
        }
    }

    @Test(arguments: [
        "pg_class", "pg_attribute", "pg_index", "pg_constraint", "pg_type", "pg_database", "pg_roles",
        "information_schema.columns", "information_schema.table_constraints", "information_schema.key_column_usage",
    ])
    func catalog(_ relation: String) async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create table t(a int primary key, b text unique, c int references t)")
            let answer = try client.query("select * from \(relation)")
            #expect(answer.errors == [] && !answer.rows.isEmpty)
        }
    }
}
