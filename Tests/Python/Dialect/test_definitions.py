"""A dump has each definition as it was written, and PostgreSQL enforces it as the embedded database did."""

import subprocess

import pytest
from dialect.definitions import PROBES, SCHEMA
from dialect.twins import Verdict

from harness.plain_postgres import PROGRAMS

# PostgreSQL's own library writes each of these back without brackets that it needs.
BRACKETED = [
    "(p OR q) IS NOT TRUE",
    "(NOT p) IS NULL",
    "(a IS NOT NULL)::int + (p IS NOT NULL)::int",
    "(p AND q)::int",
    "(p OR q) IN (false)",
    "(at AT TIME ZONE 'Asia/Tokyo')::date",
    "(at + interval '1 day') AT TIME ZONE 'UTC'",
    "(ARRAY[7, 8])[a]",
    "(CASE WHEN p THEN ARRAY[a] END)[1]",
]


def load_dump(addresses):
    postgres, embedded = addresses
    dump = subprocess.check_output([PROGRAMS / "pg_dump", "--no-owner", embedded])
    subprocess.run([PROGRAMS / "psql", "-qX", "-v", "ON_ERROR_STOP=1", postgres], input=dump, check=True)


def obstacles(session):
    return sorted(name for (name,) in session.run("SELECT object FROM kintsugi.obstacles").rows)


def test_a_dump_loads_and_behaves_alike(twins, addresses):
    assert not twins.embedded.run(*SCHEMA).code
    assert obstacles(twins.embedded) == []
    load_dump(addresses)
    for probe, code in PROBES:
        comparison = twins.compare("SELECT 1", probe)
        assert comparison.verdict in (Verdict.SAME, Verdict.BOTH_REFUSE), str(comparison)
        assert comparison.expected.code == comparison.found.code == code, str(comparison)


def test_a_source_keeps_its_meaning(twins, addresses):
    views = [f"CREATE VIEW v{number} AS SELECT a, {value} AS value FROM t" for number, value in enumerate(BRACKETED)]
    views.append(f"CREATE VIEW v{len(views)} AS SELECT a FROM t WHERE at > '2024-01-01 20:00'")
    statements = [
        "SET TIME ZONE 'Asia/Tokyo'",
        """CREATE TABLE t (a int, p bool, q bool, at timestamptz, made timestamp DEFAULT (now() AT TIME ZONE 'utc'),
            CONSTRAINT one CHECK ((a IS NULL)::int + (p IS NULL)::int < 2))""",
        "CREATE UNIQUE INDEX daily ON t (((at AT TIME ZONE 'Asia/Tokyo')::date))",
        "INSERT INTO t VALUES (1, true, false, '2024-01-01 16:00+00'), (2, NULL, false, '2024-01-01 10:00+00')",
        *views,
        "SET TIME ZONE 'UTC'",
    ]
    assert not twins.embedded.run(*statements).code
    assert obstacles(twins.embedded) == []
    load_dump(addresses)
    for number, view in enumerate(views):
        assert twins.compare(f"SELECT * FROM v{number}").verdict == Verdict.SAME, view
    for values, code in [("(3, NULL)", None), ("(NULL, NULL)", "23514"), ("(3, '2024-01-02 01:00+00')", "23505")]:
        comparison = twins.compare("SELECT 1", f"INSERT INTO t (a, at) VALUES {values}")
        assert comparison.expected.code == comparison.found.code == code, str(comparison)


@pytest.mark.parametrize(
    "moment",
    [
        "'2024-01-01 20:00'::timestamptz(0)",
        "CAST('2024-01-01 20:00:00.26' AS timestamptz(1))",
        "timestamptz(3) '2024-01-01 20:00'",
        "('{2024-01-01 20:00}'::timestamptz[])[1]",
    ],
)
def test_a_moment_stays_the_one_that_its_author_meant(twins, addresses, moment):
    table = f"""CREATE TABLE t (at timestamptz, made timestamptz DEFAULT ({moment}),
        late bool GENERATED ALWAYS AS (at > {moment}) STORED)"""
    twins.prepare("SET TIME ZONE 'Asia/Tokyo'", table, f"CREATE VIEW v AS SELECT {moment} AS value")
    probes = ["INSERT INTO t (at) VALUES ('2024-01-01 12:00+00')", "SELECT * FROM t, v"]
    meant = twins.compare(*probes)
    assert meant.verdict == Verdict.SAME, str(meant)
    assert obstacles(twins.embedded) == []
    assert not twins.postgres.run("DROP VIEW v; DROP TABLE t").code
    load_dump(addresses)
    assert twins.postgres.attempt(probes).rows == meant.expected.rows


def test_a_dump_has_the_listed_columns_of_views(twins, addresses):
    statements = [
        "CREATE SCHEMA app",
        "CREATE VIEW app.v (a, b) AS SELECT 1, 2",
        "CREATE MATERIALIZED VIEW m (a) AS SELECT 1, 2 AS b",
    ]
    assert not twins.embedded.run(*statements).code
    assert obstacles(twins.embedded) == []
    load_dump(addresses)
    assert twins.compare("SELECT v.a, v.b, m.a, m.b FROM app.v, m").verdict == Verdict.SAME


def test_a_view_that_groups_by_a_key_loads(twins, addresses):
    statements = [
        "CREATE TABLE a (id int PRIMARY KEY, name text, town text)",
        "INSERT INTO a VALUES (1, 'Ada', 'Rome'), (2, 'Ada', 'Oslo')",
        "CREATE VIEW named AS SELECT name, count(*) FROM a GROUP BY id ORDER BY town",
        "CREATE VIEW starred AS SELECT * FROM (SELECT x.*, count(*) FROM a x, a y GROUP BY x.id) counted",
        "CREATE VIEW nested AS SELECT (SELECT count(*) FROM a b WHERE b.town = a.town) FROM a GROUP BY id",
        "CREATE VIEW rolled AS SELECT name, town, count(*) FROM a GROUP BY id, ROLLUP (town)",
    ]
    assert not twins.embedded.run(*statements).code
    assert obstacles(twins.embedded) == []
    load_dump(addresses)
    assert twins.compare("SELECT * FROM named, starred, nested, rolled").verdict == Verdict.SAME


def test_a_dump_keeps_the_methods_and_orders_of_indexes(twins, addresses):
    indexes = [
        "USING gin (data jsonb_path_ops)",
        "USING gin ((data -> 'tags'))",
        "USING hash (name)",
        "(data)",
        "((data -> 'size'))",
        "(id, name DESC)",
        "(name text_pattern_ops DESC NULLS LAST, lower(name) NULLS FIRST) WHERE id > 0",
    ]
    statements = ["CREATE TABLE t (id int, name text, data jsonb)"]
    statements += [f"CREATE INDEX i{number} ON t {index}" for number, index in enumerate(indexes)]
    twins.prepare(*statements, "ALTER TABLE t RENAME name TO title")
    query = "SELECT indexdef FROM pg_indexes WHERE tablename = 't' ORDER BY 1"
    written = twins.postgres.run(query).rows
    twins.postgres.run("DROP TABLE t")
    load_dump(addresses)
    assert twins.postgres.run(query).rows == written


def test_a_dump_has_no_name_that_is_too_long(twins, addresses):
    tables = ["é" * 31 + letter for letter in "ab"]
    columns = "id serial PRIMARY KEY, n bigserial, a int UNIQUE CHECK (a > 0), b int UNIQUE CHECK (b > 0)"
    for table in tables:
        assert not twins.embedded.run(f"CREATE TABLE {table} ({columns})", f"CREATE INDEX ON {table} (a, b)").code
    assert not twins.embedded.run(f"INSERT INTO {tables[0]} DEFAULT VALUES").code
    load_dump(addresses)
    for table in tables:
        assert twins.compare(f"INSERT INTO {table} DEFAULT VALUES RETURNING *").verdict == Verdict.SAME


def test_a_source_follows_renamed_columns_and_tables(twins, addresses):
    statements = [
        "CREATE TABLE t (a text CHECK (overlay(t.a PLACING 'x' FROM 1) = a), b int)",
        "ALTER TABLE t ADD c bool GENERATED ALWAYS AS (b # 1 > 2) STORED",
        "CREATE UNIQUE INDEX ON t ((b # 1)) WHERE a ~* '^x'",
        'ALTER TABLE t RENAME a TO "A */ b"',
        "ALTER TABLE t RENAME b TO a",
        "ALTER TABLE t RENAME TO u",
    ]
    assert not twins.embedded.run(*statements).code
    load_dump(addresses)
    for values, code in [("('xa', 7)", None), ("('ya', 7)", "23514"), ("('xa', 7), ('xb', 7)", "23505")]:
        comparison = twins.compare(f"INSERT INTO u VALUES {values}", "SELECT * FROM u")
        assert comparison.expected.code == comparison.found.code == code, str(comparison)
        assert comparison.expected.rows == comparison.found.rows


@pytest.mark.parametrize(
    ("statement", "obstacle"),
    [
        ("CREATE TRIGGER note AFTER INSERT ON t BEGIN SELECT 1; END", "trigger note on t"),
        ("CREATE VIRTUAL TABLE words USING fts5(body)", "table words"),
        ("ALTER TABLE t ADD CONSTRAINT short CHECK (typeof(name) = 'text')", "check short of t"),
        ("ALTER TABLE t ALTER name SET DEFAULT hex(randomblob(4))", "default of t.name"),
        ("CREATE INDEX named ON t (id) WHERE name = 5", "index named"),
        ("CREATE VIEW v AS SELECT ifnull(name, '') FROM t", "view v"),
        ("CREATE VIEW v AS SELECT id FROM t; ALTER TABLE t RENAME TO u", "view v"),
        ("CREATE VIEW v AS SELECT * FROM t; ALTER TABLE t ADD more int", "view v"),
        ("CREATE TABLE j (id int PRIMARY KEY, data json); CREATE VIEW v AS SELECT data FROM j GROUP BY id", "view v"),
        ("CREATE TABLE own (id INTEGER PRIMARY KEY, name TEXT) STRICT", "column id of own"),
    ],
)
def test_what_postgres_cannot_take_is_named(twins, statement, obstacle):
    assert not twins.embedded.run("CREATE TABLE t (id int, name text)", statement).code
    assert obstacle in obstacles(twins.embedded)


@pytest.mark.parametrize(
    "columns",
    ["[id] integer primary key, name text", "[id] INTEGER NOT NULL, name text, CONSTRAINT k PRIMARY KEY (id)"],
)
def test_a_key_that_sqlite_numbers_goes_on_counting_in_postgres(twins, addresses, columns):
    statements = [
        "create table counted ([id] integer primary key autoincrement, name text); INSERT INTO counted VALUES (7)",
        f"create table plain ({columns}); INSERT INTO plain VALUES (7)",
    ]
    assert not twins.embedded.run(*statements).code
    assert obstacles(twins.embedded) == ["column id of counted", "column id of plain"]
    advice = ["ALTER id TYPE bigint", "ALTER id ADD GENERATED BY DEFAULT AS IDENTITY (START 8)"]
    assert not twins.embedded.run(*(f"ALTER TABLE plain {change}" for change in advice)).code
    assert not twins.embedded.run("ALTER TABLE counted ALTER id TYPE bigint").code
    assert twins.embedded.run("SELECT id FROM plain UNION ALL SELECT id FROM counted").rows == [("7",), ("7",)]
    assert obstacles(twins.embedded) == []
    load_dump(addresses)
    for table in ("counted", "plain"):
        assert twins.postgres.run(f"INSERT INTO {table} (name) VALUES ('a') RETURNING id").rows == [("8",)]


@pytest.mark.parametrize("kind", ["timestamp(3)", "timestamptz(6)"])
def test_a_dump_has_the_current_time_as_the_default_of_a_column_with_a_precision(twins, addresses, kind):
    assert not twins.embedded.run(f"CREATE TABLE post (made {kind} DEFAULT CURRENT_TIMESTAMP)").code
    assert obstacles(twins.embedded) == []
    load_dump(addresses)
    inserted = twins.postgres.run("INSERT INTO post DEFAULT VALUES RETURNING abs(extract(epoch FROM made - now())) < 1")
    assert inserted.rows == [("t",)]


def test_a_dump_has_the_indexes_of_a_materialized_view(twins, addresses):
    statements = ["CREATE MATERIALIZED VIEW daily AS SELECT 1 AS day", "CREATE UNIQUE INDEX by_day ON daily (day)"]
    assert not twins.embedded.run(*statements).code
    load_dump(addresses)
    assert not twins.postgres.run("REFRESH MATERIALIZED VIEW CONCURRENTLY daily").code
    assert twins.compare("SELECT hasindexes FROM pg_matviews").verdict == Verdict.SAME


@pytest.mark.parametrize(
    "changes",
    [
        ["ALTER TABLE item ADD CHECK (low + high < 99)", "ALTER TABLE item DROP CONSTRAINT item_check1"],
        ["ALTER TABLE item DROP CONSTRAINT item_price_check", "ALTER TABLE item ADD CHECK (price >= 0)"],
        ["ALTER TABLE item RENAME price TO cost", "ALTER TABLE item RENAME maker_id TO brand_id"],
        ["ALTER TABLE item RENAME TO product", "ALTER TABLE product DROP CONSTRAINT item_maker_id_fkey"],
        ["ALTER TABLE item ADD size int CHECK (size > 0) REFERENCES maker", "ALTER TABLE item RENAME size TO bulk"],
    ],
)
@pytest.mark.parametrize("schema", ["public", "shop"])
def test_an_unnamed_constraint_keeps_the_name_that_it_was_given(twins, schema, changes):
    twins.prepare(
        "CREATE SCHEMA shop",
        f"SET search_path = {schema}",
        "CREATE TABLE maker (id int PRIMARY KEY)",
        """CREATE TABLE item (id serial PRIMARY KEY, price int CHECK (price > 0) CHECK (price < 1000),
            maker_id int REFERENCES maker, low int, high int, CHECK (low < high), CHECK (low + 9 > high))""",
        *changes,
    )
    comparison = twins.compare(f"""SELECT conname, pg_get_constraintdef(oid) LIKE '%1000%' FROM pg_constraint
        WHERE contype IN ('c', 'f') AND connamespace = '{schema}'::regnamespace ORDER BY 1""")
    assert comparison.verdict == Verdict.SAME, str(comparison)


@pytest.mark.parametrize("table", ["item", "subscription_renewal_reminder_delivery_attempts", "é" * 31])
@pytest.mark.parametrize("schema", ["public", "shop"])
def test_a_constraint_can_be_dropped_by_the_name_that_postgres_gives_it(twins, schema, table):
    column = "preferred_billing_contact_of_the_parent_organization"
    twins.prepare(
        "CREATE SCHEMA shop",
        f"SET search_path = {schema}",
        "CREATE TABLE maker (id int PRIMARY KEY)",
        f"""CREATE TABLE {table} (low int CHECK (high > 0), CHECK ({column}_a > low), high int CHECK (low < high),
            {column}_a int REFERENCES maker CHECK ({column}_a > 0), {column}_b int REFERENCES maker)""",
        f"ALTER TABLE {table} ADD {column}_c int REFERENCES maker CHECK ({column}_c > low)",
    )
    names = f"""SELECT conname, 3 = ANY (conkey), 5 = ANY (conkey) FROM pg_constraint
        WHERE contype IN ('c', 'f') AND connamespace = '{schema}'::regnamespace"""
    expected = twins.postgres.run(names).rows
    assert sorted(twins.embedded.run(names).rows) == sorted(expected)
    twins.prepare(*(f"ALTER TABLE {table} DROP CONSTRAINT {row[0]}" for row in expected))
    assert twins.embedded.run(names).rows == []


def test_an_unnamed_check_of_a_table_is_reported_as_a_check(twins):
    twins.prepare("CREATE TABLE span (low int, high int, CHECK (low < high))")
    comparison = twins.compare("INSERT INTO span VALUES (5, 1)")
    assert comparison.expected.code == comparison.found.code == "23514", str(comparison)
