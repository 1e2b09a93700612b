import Testing

extension ServerTests {
    @Test func sequencesNumberWhatClientsAskFor() async throws {
        try await Self.withServer(nodes: 2) { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create sequence s start 5 increment by 10 maxvalue 25")
            #expect(try client.query("select nextval('s'), nextval('public.s'::regclass)").rows == [["5", "15"]])
            #expect(try client.query("select currval('s'), lastval()").rows == [["15", "15"]])
            let other = try Self.connect(ports[1])
            #expect(try other.query("select nextval('s')").rows == [["25"]])
            #expect(try client.query("select nextval('s')").errors == ["2200H"])
            #expect(try other.query("select currval('t')").errors == ["55000"])
            #expect(try client.query("select nextval('none')").errors == ["42P01"])

            // The key is SQLite's own number, the other column's a sequence.
            _ = try client.query("create table t(id serial primary key, n serial, v text)")
            #expect(
                try client.query("insert into t(v) values ('a'), ('b') returning id, n").rows == [
                    ["1", "1"], ["2", "2"],
                ])
            _ = try client.query("create table u(id serial primary key); insert into u values (default)")
            #expect(try client.query("select currval('t_id_seq'), currval('u_id_seq')").rows == [["2", "1"]])
            let upsert = """
                insert into u values (7); insert into t(id, v) values (2, 'B') on conflict (id) do update set v = excluded.v;
                select currval('t_id_seq'), currval('u_id_seq')
                """
            #expect(try client.query(upsert).rows == [["2", "7"]])
            let reset = "select setval(pg_get_serial_sequence('t', 'id'), max(id) + 40) from t"
            #expect(try client.query(reset).rows == [["42"]])
            #expect(try client.query("insert into t(v) values ('c') returning id, n").rows == [["43", "4"]])
            #expect(try client.query("begin; insert into t(v) values ('d'); rollback").errors == [])
            #expect(try client.query("insert into t(v) values ('d') returning n").rows == [["6"]])
            #expect(
                try client.query("truncate t restart identity; insert into t(v) values ('e') returning id, n").rows
                    == [["1", "1"]])
            _ = try client.query("alter sequence s restart; drop table t")
            #expect(try client.query("select nextval('s')").rows == [["5"]])
            #expect(
                try client.query("select relname from pg_class where relkind = 'S' order by 1").rows
                    == [["s"], ["u_id_seq"]])
        }
    }

    @Test func subqueriesSeeWhatIsBesideThem() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query(
                """
                create table dept(id int primary key, name text);
                create table emp(id int primary key, dept int, pay double precision, name text);
                insert into dept values (1, 'x'), (2, 'y'), (3, 'z');
                insert into emp values (1, 1, 0.30000000000000004, 'a'), (2, 1, 0.1, 'b'), (3, 2, 7, 'c')
                """)
            let best = "select name as who, pay from emp where dept = d.id order by pay desc limit 1"
            #expect(
                try client.query("select d.name, e.* from dept d, lateral (\(best)) e order by 1").rows
                    == [["x", "a", "0.30000000000000004"], ["y", "c", "7"]])
            let left = "select d.id, who from dept d left join lateral (\(best)) as e(who, pay) on true order by 1"
            #expect(try client.query(left).rows == [["1", "a"], ["2", "c"], ["3", nil]])
        }
    }

    @Test func changesInWithRunFirst() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query(
                """
                create table job(id serial primary key, state text default 'new', cost double precision);
                create table done(id int, cost double precision); insert into job(cost) values (0.1), (2.5), (null)
                """)
            // As queues take their next item.
            let take = """
                with next as (select id from job where state = 'new' order by id limit 1 for update skip locked),
                taken as (update job set state = 'taken' from next where job.id = next.id returning job.id, state)
                select * from taken
                """
            #expect(try client.query(take).rows == [["1", "taken"]])
            #expect(try client.query(take).rows == [["2", "taken"]])
            let move = """
                with moved as (delete from job where state = 'taken' returning id, cost)
                insert into done select * from moved returning id, cost
                """
            #expect(try client.query(move).rows == [["1", "0.1"], ["2", "2.5"]])
            #expect(try client.query("select count(*) from job").rows == [["1"]])
        }
    }

    @Test func numericIsExact() async throws {
        try await ServerTests.withServer { _, ports in
            let client = try ServerTests.connect(ports[0])
            _ = try client.query(
                "create table m(p numeric(10,2), i int); insert into m select 0.1, 3 from generate_series(1, 1000)")
            #expect(
                try client.query("select sum(p) = 100, sum(p * i), avg(p), sum(p) / 3 from m where p * 3 = 0.3").rows
                    == [["t", "300.00", "0.10000000000000000000", "33.3333333333333333"]])
            #expect(
                try client.query("select floor(0.29 * 100), 1.1 * 3, 5.5 % 2, round(1.005, 2), 2.5::int, 10 / 4").rows
                    == [["29", "3.3", "1.5", "1.01", "3", "2"]])
            #expect(
                try client.query("select sum(v) over (order by v rows 1 preceding) from (values (0.1), (0.2)) t(v)")
                    .rows == [["0.1"], ["0.3"]])
            #expect(try client.query("select 99999999999999.9 + 0.05").rows == [["99999999999999.95"]])
            #expect(try client.query("select 1 / 0.0").errors == ["22012"])
        }
    }

    @Test func minusBeforeMinus() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            #expect(
                try client.query("select - (-21), - - 5, 1 - -2, - cast(- 4 as integer)").rows == [
                    ["21", "5", "3", "4"]
                ])
        }
    }

    @Test func triggersAreSQLites() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create table t(v text); create table log(what text)")
            let made = try client.query(
                """
                create trigger noted after insert on t begin insert into log values ('new ' || new.v);
                update log set what = what || '!'; end; insert into t values ('a'); select what from log
                """)
            #expect(made.errors == [] && made.rows == [["new a!"]])
            #expect(try client.query("drop trigger noted").errors == [])
        }
    }

    /// As `pg_dump` of PostgreSQL 15 writes it.
    @Test func aDumpGoesInAndOut() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            let statements = """
                SET check_function_bodies = false; SET xmloption = content; SET default_tablespace = '';
                SELECT pg_catalog.set_config('search_path', '', false);
                CREATE TABLE public.customer (id integer NOT NULL, email character varying(80) NOT NULL,
                    created timestamp with time zone DEFAULT now() NOT NULL, balance numeric(12,2) DEFAULT 0,
                    CONSTRAINT customer_balance_check CHECK ((balance >= (0)::numeric)));
                ALTER TABLE public.customer OWNER TO postgres;
                CREATE VIEW public.rich AS SELECT c.email FROM public.customer c WHERE (c.balance > (10)::numeric);
                ALTER TABLE public.rich OWNER TO postgres;
                CREATE SEQUENCE public.customer_id_seq AS integer START WITH 1 INCREMENT BY 1 NO MINVALUE NO MAXVALUE CACHE 1;
                ALTER SEQUENCE public.customer_id_seq OWNED BY public.customer.id;
                ALTER TABLE ONLY public.customer ALTER COLUMN id SET DEFAULT nextval('public.customer_id_seq'::regclass);
                INSERT INTO public.customer (id, email, balance) VALUES (7, 'a@x.org', 12.50);
                SELECT pg_catalog.setval('public.customer_id_seq', 7, true);
                ALTER TABLE ONLY public.customer ADD CONSTRAINT customer_pkey PRIMARY KEY (id);
                ALTER TABLE ONLY public.customer ADD CONSTRAINT customer_email_key UNIQUE (email);
                COMMENT ON TABLE public.customer IS 'them'; GRANT SELECT ON public.customer TO PUBLIC
                """
            #expect(try client.query(statements).errors == [])
            #expect(
                try client.query("insert into customer(email) values ('b@x.org') returning id, balance").rows
                    == [["8", "0.00"]])
            #expect(try client.query("select email from rich").rows == [["a@x.org"]])
            // What `pg_dump` asks for: whose number a sequence is, and which default needs it.
            let owners = """
                select c.relname, t.relname, d.refobjsubid, d.deptype from pg_class c join pg_depend d on d.objid = c.oid
                and d.classid = 'pg_class'::regclass join pg_class t on t.oid = d.refobjid where c.relkind = 'S'
                """
            #expect(try client.query(owners).rows == [["customer_id_seq", "customer", "1", "a"]])
            #expect(
                try client.query("select adbin from pg_attrdef order by adnum").rows
                    == [["nextval('public.customer_id_seq'::regclass)"], ["now()"], ["0"]])
            #expect(try client.query("revoke all on customer from public").errors == ["0A000"])
        }
    }

    /// NULL sorts last, also where it comes from the join and not from the column.
    @Test func outerJoinsSortTheirNulls() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query(
                "create table a(id int primary key); create table b(a int not null); insert into a values (1), (2); insert into b values (2)"
            )
            #expect(
                try client.query("select a.id from a left join b on b.a = a.id order by b.a, a.id").rows == [
                    ["2"], ["1"],
                ])
            #expect(
                try client.query("select a.id from b right join a on b.a = a.id order by b.a desc").rows == [
                    ["1"], ["2"],
                ])
        }
    }

    @Test(arguments: ["", "(format text)", "(format json)", "(format xml, verbose)", "(format yaml)"])
    func plansComeInEachForm(_ options: String) async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create table a(id int primary key, v int)")
            let answer = try client.query("explain \(options) select * from a x, a y where x.id = y.v")
            #expect(answer.errors == [] && answer.types == [options.contains("json") ? 114 : 25])
            #expect(answer.rows.contains { $0[0]?.contains("PRIMARY KEY") ?? false })
        }
    }

    /// One sees who is there, and ends a statement or a client.
    @Test func clientsSeeAndEndEachOther() async throws {
        try await Self.withServer { _, ports in
            let (client, other) = (try Self.connect(ports[0]), try Self.connect(ports[0]))
            _ = try client.query("create table t(a int)")
            _ = try client.query("begin; insert into t values (1)")
            let pid = try #require(try client.query("select pg_backend_pid()").rows.first?.first ?? nil)
            #expect(
                try other.query("select state, query from pg_stat_activity where pid = \(pid)").rows
                    == [["idle in transaction", "select pg_backend_pid()"]])
            client.message("Q", Array("select pg_sleep(60)\0".utf8))
            let patience = ContinuousClock.now + .seconds(20)
            while ContinuousClock.now < patience,
                try other.query("select 1 from pg_stat_activity where query like '%sleep(60)' and state = 'active'")
                    .rows
                    .isEmpty
            {}
            #expect(try other.query("select pg_cancel_backend(\(pid))").rows == [["t"]])
            #expect(try client.answer().errors == ["57014"])
            #expect(try other.query("select pg_terminate_backend(\(pid))").rows == [["t"]])
            // The right to write is free again.
            #expect(try other.query("insert into t values (2)").tags == ["INSERT 0 1"])
            #expect(try other.query("select * from t").rows == [["2"]])
            #expect(try other.query("select pg_terminate_backend(1000000)").rows == [["f"]])
        }
    }

    /// What a dump says of a view makes the same view again.
    @Test(arguments: [
        ("create view v as select a from t", "a"), ("create view v(x) as select a from t", "x"),
        ("create view v\nas\n  select 'x as y' as a from t", "a"),
    ])
    func viewsAreToldWhole(_ definition: String, _ column: String) async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create table t(a text); insert into t values ('b'); \(definition)")
            let before = try client.query("select \(column) from v").rows
            let text = try #require(try client.query("select pg_get_viewdef('v'::regclass)").rows.first?.first ?? nil)
            #expect(try client.query("drop view v; create view v as \(text)").errors == [])
            #expect(try client.query("select \(column) from v").rows == before && before.count == 1)
        }
    }

    /// What only SQLite's grammar takes has the tags that clients read.
    @Test func fullTextIsSearched() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create virtual table f using fts5(body)")
            _ = try client.query("insert into f values ('hello world')")
            let found = try client.query("select * from f where f match 'hello'")
            #expect(found.rows == [["hello world"]] && found.tags == ["SELECT 1"])
        }
    }

    /// It was told the types when it prepared the statement, and reads rows by them.
    @Test func aPreparedStatementKeepsItsTypes() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create table t(x text[]); insert into t values ('{a}')")
            client.message("P", Array("s\0select x from t\0".utf8) + [0, 0])
            client.message("S")
            #expect(try client.answer().errors == [])
            _ = try client.query("drop table t; create table t(x int[]); insert into t values ('{1}')")
            client.message("B", [0] + Array("s\0".utf8) + [0, 0, 0, 0, 0, 0])
            client.message("D", [UInt8(ascii: "P"), 0])
            client.message("E", [0, 0, 0, 0, 0])
            client.message("S")
            let answer = try client.answer()
            #expect(answer.errors == ["0A000"])
        }
    }
}
