import PostgresLanguage
import Testing

@Suite struct TranslationTests {
    private static let schema: Schema = {
        var schema = Schema(database: "shop", user: "ada")
        schema.tables["account"] = Schema.Table(columns: [
            .init(name: "id", type: .int4, isNotNull: true, keyPlace: 1), .init(name: "name", type: .text),
            .init(name: "open", type: .bool), .init(name: "at", type: .timestamptz),
            .init(name: "sum", type: PostgresType(.numeric, length: 10, scale: 2), defaultValue: "7"),
        ])
        return schema
    }()

    private static func sql(_ text: String) throws -> String {
        try #require(try PostgresLanguage.translate(text, self.schema)).sql.joined(separator: "; ")
    }

    @Test(arguments: [
        ("select 1", "SELECT 1 AS \"?column?\""),
        (
            "select name from account where id = '5'",
            "SELECT \"account\".\"name\" AS \"name\" FROM \"account\" WHERE (\"account\".\"id\" = 5)"
        ),
        ("select true::text", "SELECT (CASE 1 WHEN 1 THEN 'true' WHEN 0 THEN 'false' END) AS \"text\""),
        (
            "select a.* from account a order by a.id desc limit 3",
            "SELECT \"a\".\"id\" AS \"id\", \"a\".\"name\" AS \"name\", \"a\".\"open\" AS \"open\", \"a\".\"at\" AS \"at\", \"a\".\"sum\" AS \"sum\" FROM \"account\" AS \"a\" ORDER BY \"a\".\"id\" DESC LIMIT 3"
        ),
        ("select 1 order by 1", "SELECT 1 AS \"?column?\" ORDER BY 1 NULLS LAST"),
        (
            "select name ilike 'a%' from account",
            "SELECT (lower(\"account\".\"name\") LIKE lower('a%') ESCAPE '\\') AS \"?column?\" FROM \"account\""
        ),
        ("select 7 / 2", "SELECT (7 / 2) AS \"?column?\""),
        ("select 1 / 0", "SELECT (1 / pg_divisor(0)) AS \"?column?\""),
        (
            "insert into account values (default, 'x', 'yes')",
            "INSERT INTO \"account\" (\"id\", \"name\", \"open\") VALUES (NULL, 'x', 1)"
        ),
        (
            "insert into account (sum) values (default), ('1.255')",
            "INSERT INTO \"account\" (\"sum\") VALUES (7), (1.26)"
        ),
        (
            "insert into account (at) values ('2024-02-29 12:00+02')",
            "INSERT INTO \"account\" (\"at\") VALUES ('2024-02-29 10:00:00')"
        ),
        (
            "insert into account (id, name) values ($1, $2) on conflict (id) do update set name = excluded.name returning id",
            "INSERT INTO \"account\" (\"id\", \"name\") VALUES (?1, ?2) ON CONFLICT (\"id\") DO UPDATE SET \"name\" = \"excluded\".\"name\" RETURNING \"account\".\"id\" AS \"id\""
        ),
        (
            "update account set name = 'x' where id = any('{1,2}')",
            "UPDATE \"account\" SET \"name\" = 'x' WHERE (\"account\".\"id\" IN (SELECT value FROM json_each(coalesce(pg_elements('{1,2}', 'int4'), '[null]'))))"
        ),
        (
            "delete from account using account b where account.id = b.id",
            "DELETE FROM \"account\" WHERE \"account\"._rowid_ IN (SELECT \"account\"._rowid_ FROM \"account\", \"account\" AS \"b\" WHERE (\"account\".\"id\" = \"b\".\"id\"))"
        ),
        (
            "create table t(id bigserial primary key, v varchar(5) not null default 'a')",
            "CREATE TABLE \"t\" (\"id\" INTEGER CONSTRAINT \"int8\" PRIMARY KEY AUTOINCREMENT CONSTRAINT \"numbered serial\" NOT NULL, \"v\" varchar(5) NOT NULL DEFAULT ('a') CONSTRAINT \"type character varying(5)\" CHECK (\"v\" IS NULL OR length(\"v\") <= 5))"
        ),
        ("truncate account", "DELETE FROM \"account\""),
        (
            "create table t(v text unique)",
            "CREATE TABLE \"t\" (\"v\" text); CREATE UNIQUE INDEX \"t_v_key\" /* UNIQUE */ ON \"t\" (\"v\")"
        ),
        (
            "select distinct on (name) id from account order by name, id desc",
            "WITH q(c0, same, place) AS (SELECT \"account\".\"id\" AS \"id\", row_number() OVER (PARTITION BY \"account\".\"name\" ORDER BY \"account\".\"name\" NULLS LAST, \"account\".\"id\" DESC), row_number() OVER (ORDER BY \"account\".\"name\" NULLS LAST, \"account\".\"id\" DESC) FROM \"account\") SELECT c0 AS \"id\" FROM q WHERE same = 1 ORDER BY place"
        ),
    ]) func texts(_ text: String, _ expected: String) throws {
        #expect(try Self.sql(text) == expected)
    }

    @Test func typesAreKnownBeforeItRuns() throws {
        let statement = try #require(
            try PostgresLanguage.translate(
                "select id, count(*) n, sum / 2, $2::int8 from account where at > $1 and name = $3 group by id",
                Self.schema))
        #expect(statement.columns?.map(\.name) == ["id", "n", "?column?", "int8"])
        #expect(statement.columns?.map(\.type?.kind) == [.int4, .int8, .numeric, .int8])
        #expect(statement.parameters.mapValues(\.kind) == [1: .timestamptz, 2: .int8, 3: .text])
    }

    @Test(arguments: [#"drop table if exists "app.t""#, #"select * from "Items""#])
    func namesThatSQLiteWouldConfuse(_ text: String) {
        var schema = Self.schema
        for name in ["app.", "app.t", "Items", "items"] { schema.tables[name] = schema.tables["account"] }
        schema.temporary["items"] = .keep
        schema.complete()
        #expect { try PostgresLanguage.translate(text, schema) } throws: { ($0 as? LanguageError)?.code == "0A000" }
    }

    @Test(arguments: [
        ("select 'abc'::int", "22P02"),
        ("select '3000000000'::int4", "22003"), ("select '2023-02-29'::date", "22008"),
        ("create role x", "0A000"), ("insert into account (nix) values (1)", "42703"),
        ("create table t(x int) partition by range (x)", "0A000"),
        ("select group_concat(name order by id) from account", "42883"),
    ]) func refusals(_ text: String, _ code: String) throws {
        #expect { try PostgresLanguage.translate(text, Self.schema) } throws: { ($0 as? LanguageError)?.code == code }
    }

    @Test(arguments: [
        "create table t(a int, unique nulls not distinct (a))", "create table t(_rowid_ int)",
        "select * from (select name, upper(name) \"Name\" from account) x",
        "select generate_subscripts(array[1], 2)", "select * from generate_subscripts(array[1], 1, true)",
        "create unique index on account (name) nulls not distinct",
        "create table t(a int, b int, foreign key (a, b) references t (a, b) match full, unique (a, b))",
        "create table t(a int references account on delete set null (a))", "create table t(a text collate \"de_DE\")",
        "select name from account order by name collate \"en_US\"",

        "select 1 from account join account b using (id) as j", "select 1 from other.public.account",
        "insert into account(name[1]) values ('a')", "copy account from stdin where id > 1", "create temp sequence s",
        "create database d template other", "create database d encoding 'LATIN1'",
        "declare c binary cursor for select 1",
        "explain analyze delete from account", "set x.y from current", "set transaction snapshot '1'",
        "select now() filter (where true)",
        "select abs(1.5) filter (where true)",
        "select * from generate_series(distinct 1, 2)",
        "select count(*) over (order by at range '1 day' preceding) from account",
        "select floor(random() * 2), count(*) from account group by 1", "select nextval('s') # 1",
        "select 1 as \"\u{e9}\", 2 as \"e\u{301}\"",
    ]) func whatWouldBeIgnoredIsRefused(_ text: String) throws {
        #expect { try PostgresLanguage.translate(text, Self.schema) } throws: {
            ($0 as? LanguageError)?.code == "0A000"
        }
    }

    @Test(arguments: [
        "create unlogged table t(a int references account match full, b text compression pglz collate \"C\") with (fillfactor = 100)",
        "create index concurrently on only account using btree (name text_pattern_ops desc nulls last) include (id)",
        "select * from shop.public.account for no key update of account", "vacuum (analyze) account (id)",
        "create database d template template0 encoding 'UTF8' lc_collate 'C' owner ada",
        "explain (analyze, costs off) select 1",
        "select sum(id order by name) from account", "grant select on account to ada with grant option",
    ]) func whatChangesNothingIsAccepted(_ text: String) throws {
        let statement = try #require(try PostgresLanguage.translate(text, Self.schema))
        #expect(!statement.tag.isEmpty)
    }

    /// Each operand is translated once, although most functions look at its type first. The translator asks whether it is cancelled
    /// every few hundred steps.
    @Test(arguments: [
        "concat_ws(',', ", "abs(", "round(", "array_remove('{}', ", "format(", "gcd(1, ", "typeof(1) + (",
    ])
    func nestingTakesFewSteps(_ call: String) throws {
        let text = "select " + String(repeating: call, count: 14) + "x" + String(repeating: ")", count: 14)
        let statement = try PostgresLanguage.translate(text + " from elsewhere", Self.schema) { true }
        #expect(statement?.tag == "SELECT")
    }

    @Test(arguments: ["/* ' */", "$a$ ' $a$,", "date'\\',", "-- \r"]) func nothingHidesALongChain(_ start: String)
        throws
    {
        let text = "select \(start) 1" + String(repeating: "+1", count: 2000)
        #expect { try PostgresLanguage.translate(text, Self.schema) } throws: {
            ($0 as? LanguageError)?.message == "the statement is nested too deeply"
        }
    }

    @Test(arguments: [
        "select 1" + String(repeating: " isnull", count: 11_000),
        "select 1 from a" + String(repeating: " cross join a", count: 11_000),
        "select " + String(repeating: "(", count: 15) + "1"
            + String(repeating: String(repeating: "+1", count: 800) + ")", count: 15),
    ]) func chainsOfWordsAndInBracketsCountToo(_ text: String) throws {
        #expect { try PostgresLanguage.translate(text, Self.schema) } throws: {
            ($0 as? LanguageError)?.message == "the statement is nested too deeply"
        }
    }

    @Test func whatPostgreSQLDoesNotParseIsLeftToSQLite() throws {
        let statement = try #require(try PostgresLanguage.translate("insert or replace into t values (1)", Self.schema))
        guard case .native(let error) = statement.action else {
            Issue.record("\(statement.action)")
            return
        }
        #expect(error.code == "42601" && error.position == 8)
    }

    @Test func deepNestingIsRefused() throws {
        let text = "select 1" + String(repeating: "+1", count: 2000)
        #expect { try PostgresLanguage.translate(text, Self.schema) } throws: {
            ($0 as? LanguageError)?.code == "54001"
        }
    }

    @Test func aTextIsSplit() throws {
        #expect(try PostgresLanguage.split("select ';' ; select 2;").count == 2)
        // Nothing of a text is left out, whatever words it has.
        #expect(try PostgresLanguage.split("selct 1; select 2; pragma x = 1;").count == 3)
        #expect(try PostgresLanguage.split("pragma x") == ["pragma x"])
    }

    @Test(arguments: [
        ("2000-01-01", "2000-01-01 00:00:00"), ("1969-12-31 23:59:59.5", "1969-12-31 23:59:59.5"),
        ("2024-02-29T12:30:00Z", "2024-02-29 12:30:00"), ("0001-01-01 00:00", "0001-01-01 00:00:00"),
        ("2024-01-01 00:00-05:30", "2024-01-01 05:30:00"), ("2024-01-01 +02", "2023-12-31 22:00:00"),
    ]) func moments(_ text: String, _ expected: String) throws {
        #expect(try #require(Moment(text, in: .utc)).timestamp == expected)
    }

    @Test func calendar() throws {
        let moment = try #require(Moment("2024-01-31 10:00"))
        #expect(moment.adding(try #require(Interval("1 month")))?.timestamp == "2024-02-29 10:00:00")
        #expect(moment.adding(try #require(Interval("1 day 02:00")), times: -1)?.timestamp == "2024-01-30 08:00:00")
        #expect(moment.truncated(to: "week")?.date == "2024-01-29")
        #expect(moment.field("dow") == 3 && moment.field("doy") == 31 && moment.field("epoch") == 1_706_695_200)
        for text in ["1 year 2 mons 3 days 04:05:06.7", "-1 days", "00:00:00"] {
            #expect(Interval(text)?.description == text)
        }
    }
}
