"""A dump has each definition as it was written, and PostgreSQL enforces it as the embedded database did."""

import subprocess

import pytest
from dialect.definitions import PROBES, SCHEMA
from dialect.twins import Verdict

from harness.plain_postgres import PROGRAMS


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
        ("CREATE TABLE own (id INTEGER PRIMARY KEY, name TEXT) STRICT", "column id of own"),
    ],
)
def test_what_postgres_cannot_take_is_named(twins, statement, obstacle):
    assert not twins.embedded.run("CREATE TABLE t (id int, name text)", statement).code
    assert obstacle in obstacles(twins.embedded)
