"""Statements find a constraint by the name that PostgreSQL gives it, or that an earlier release gave it."""

import pytest

MAKER = "CREATE TABLE maker (id int PRIMARY KEY)"
COLUMNS = "(x int REFERENCES maker CHECK (x > 0), y int, CHECK (x < y), CHECK (x + 9 > y))"
REPLACEMENT = [f"CREATE TABLE t {COLUMNS}", "ALTER TABLE t RENAME TO t_old", f"CREATE TABLE t {COLUMNS}"]
NAMES = """SELECT relname, conname FROM pg_constraint JOIN pg_class c ON c.oid = conrelid
    WHERE contype IN ('c', 'f') AND relname NOT LIKE 'pg%' ORDER BY 1, 2"""

# Only SQLite's grammar has AUTOINCREMENT. Its tables are stored without constraint names, as those of release 0.9.0 are.
ROW_NUMBER = "id INTEGER PRIMARY KEY AUTOINCREMENT"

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
