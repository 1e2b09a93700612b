"""Statements find a constraint by the name that PostgreSQL gives it, or that an earlier release gave it."""

import pytest
from dialect.twins import Session

from harness.nodes import HOST, NODES, Cluster, eventually
from harness.testing import BINARY, PORT

MAKER = "CREATE TABLE maker (id int PRIMARY KEY)"
COLUMNS = "(x int REFERENCES maker CHECK (x > 0), y int, CHECK (x < y), CHECK (x + 9 > y))"
REPLACEMENT = [f"CREATE TABLE t {COLUMNS}", "ALTER TABLE t RENAME TO t_old", f"CREATE TABLE t {COLUMNS}"]
NAMES = """SELECT relname, conname FROM pg_constraint JOIN pg_class c ON c.oid = conrelid
    WHERE contype IN ('c', 'f') AND relname NOT LIKE 'pg%' ORDER BY 1, 2"""

LONG_TABLE = "subscription_renewal_reminder_delivery_attempts"
LONG_COLUMN = "preferred_billing_contact"
LONG_STEM = f"{LONG_TABLE}_{LONG_COLUMN}"
# Only SQLite's grammar has AUTOINCREMENT. Its tables are stored without constraint names, as those of release 0.9.0 are.
ROW_NUMBER = "id INTEGER PRIMARY KEY AUTOINCREMENT"
UNNAMED = f"""CREATE TABLE {LONG_TABLE} ({ROW_NUMBER},
    {LONG_COLUMN} int CHECK ({LONG_COLUMN} > 0) REFERENCES maker DEFERRABLE)"""
ORPHAN = f"INSERT INTO {LONG_TABLE} ({LONG_COLUMN}) VALUES (7)"

COLLISIONS = {
    "replaced": REPLACEMENT,
    "added": [*REPLACEMENT, "ALTER TABLE t ADD CHECK (x > 1)", "ALTER TABLE t ADD FOREIGN KEY (x) REFERENCES maker"],
    "freed": [*REPLACEMENT, "DROP TABLE t_old", "ALTER TABLE t DROP CONSTRAINT t_x_check1, ADD CHECK (x > 1)"],
    "underscores": [
        "CREATE TABLE a_b (c int REFERENCES maker CHECK (c > 0))",
        "CREATE TABLE a (b_c int REFERENCES maker CHECK (b_c > 0))",
    ],
    "other kinds": [
        """CREATE TABLE u (a int CONSTRAINT t_x_fkey CHECK (a > 0), b int CONSTRAINT t_x_check UNIQUE,
            c int CONSTRAINT t_check PRIMARY KEY)""",
        "CREATE INDEX t_check1 ON u (a)",
        f"CREATE TABLE t {COLUMNS}",
    ],
    "cut off": [f"CREATE TABLE {'é' * 30}{end} {COLUMNS}" for end in "abc"],
    "quotes": [f'CREATE TABLE "t""" {COLUMNS}', 'ALTER TABLE "t""" RENAME TO u', f'CREATE TABLE "t""" {COLUMNS}'],
    "two digits": [f"CREATE TABLE {table} (x int {'CHECK (x > 0) ' * 6})" for table in ("t" * 60, "t" * 61)],
    "other schema": [
        "CREATE SCHEMA attic",
        "CREATE TABLE attic.t_x (a int CONSTRAINT t_x_check CHECK (a > 0))",
        f"CREATE TABLE t {COLUMNS}",
    ],
}


@pytest.mark.parametrize("case", COLLISIONS)
@pytest.mark.parametrize("schema", ["public", "shop"])
def test_a_generated_name_is_unique_in_its_schema(twins, schema, case):
    twins.prepare("CREATE SCHEMA shop", f"SET search_path = {schema}", MAKER, *COLLISIONS[case])
    assert sorted(twins.embedded.run(NAMES).rows) == sorted(twins.postgres.run(NAMES).rows)


def test_temporary_tables_have_names_of_their_own(twins):
    twins.prepare(
        "CREATE TABLE a_b (c int CHECK (c > 0))",
        "CREATE TEMPORARY TABLE a (b_c int CHECK (b_c > 0), b_d int CHECK (b_d > 0), e_f int CHECK (e_f > 0))",
        "CREATE TEMPORARY TABLE a_e (f int CHECK (f > 0))",
        "ALTER TABLE a_b ADD d int CHECK (d > 0)",
    )
    assert sorted(twins.embedded.run(NAMES).rows) == sorted(twins.postgres.run(NAMES).rows)


@pytest.mark.parametrize(("old", "new"), [(("a_b", "c"), ("a", "b_c")), (("a", "b_c"), ("a_b", "c"))])
def test_a_constraint_that_was_stored_without_a_name_counts_too(twins, old, new):
    table = 'CREATE TABLE {0} ({2}, "{1}" int REFERENCES maker CHECK ("{1}" > 0))'
    assert not twins.embedded.run(MAKER, table.format(*old, ROW_NUMBER), table.format(*new, "id int")).code
    names = [name for owner, name in twins.embedded.run(NAMES).rows if owner == new[0]]
    assert names == ["a_b_c_check1", "a_b_c_fkey1"]


@pytest.mark.parametrize("form", ["full", "shown"])
def test_set_constraints_finds_a_foreign_key_with_a_long_name(twins, form):
    embedded = twins.embedded
    assert not embedded.run(MAKER, UNNAMED).code
    [(shown,)] = embedded.run("SELECT conname FROM pg_constraint WHERE contype = 'f'").rows
    name = shown if form == "shown" else f"{LONG_STEM}_fkey"
    deferred = [f"SET CONSTRAINTS {name} DEFERRED", ORPHAN]
    assert embedded.run(ORPHAN).code == "23503"
    assert not embedded.attempt(deferred).code
    assert embedded.attempt([*deferred, f"SET CONSTRAINTS {name} IMMEDIATE"]).code == "23503"
    assert embedded.attempt(["SELECT 1", f"SET CONSTRAINTS {LONG_STEM[:62]} DEFERRED"]).code == "42704"


@pytest.mark.parametrize("schema", ["public", "shop"])
def test_set_constraints_finds_a_unique_key_with_a_long_name(twins, schema):
    embedded = twins.embedded
    table = f"CREATE TABLE {LONG_TABLE} ({LONG_COLUMN} int UNIQUE DEFERRABLE)"
    assert not embedded.run("CREATE SCHEMA shop", f"SET search_path = {schema}", table).code
    [(shown,)] = embedded.run("SELECT conname FROM pg_constraint WHERE contype = 'u'").rows
    duplicates = f"INSERT INTO {LONG_TABLE} VALUES (1), (1)"
    assert embedded.run(duplicates).code == "23505"
    for name in (shown, f"{LONG_STEM}_key"):
        assert not embedded.attempt([f"SET CONSTRAINTS {name} DEFERRED", duplicates]).code


def test_names_hold_after_a_failover(tmp_path):
    def session(node):
        return Session(f"host={HOST} port={cluster.port(node, 'postgres')} dbname=shop user=app")

    with Cluster(BINARY, tmp_path, PORT) as cluster:
        cluster.start(*NODES)
        cluster.ask("space", "create", "shop", "--kind", "database")
        assert not session(1).run(MAKER, UNNAMED, *REPLACEMENT[:2]).code
        leader = next(space["leader"] for space in cluster.ask("space", "list")["spaces"] if space["name"] == "shop")
        cluster.kill(leader)
        survivor = next(node for node in NODES if node != leader)
        eventually("a new leader", lambda: not session(survivor).run("DELETE FROM maker").code)
        assert not session(survivor).run(REPLACEMENT[2], "ALTER TABLE t DROP CONSTRAINT t_x_fkey1").code
        assert not session(survivor).attempt([f"SET CONSTRAINTS {LONG_STEM}_fkey DEFERRED", ORPHAN]).code
