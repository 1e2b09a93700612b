"""Definitions from release 0.9.0 keep running through a rolling upgrade, are renewed after it, and can be dumped."""

import os
import subprocess

import pytest
from dialect.definitions import PROBES, SCHEMA
from dialect.twins import Answer, Session
from upgrade.rolling import binary_of

from harness.nodes import HOST, NODES, Cluster, eventually
from harness.plain_postgres import PROGRAMS, plain_postgres
from harness.testing import BINARY, PORT

ROWS = """INSERT INTO sale (id, slug, made, data) VALUES
    (100, 'ada', '2024-07-01 02:00+00', '{"role": ["admin"]}'), (101, 'bob', '2024-07-01 15:00+00', '{"role": "admin"}')"""
ADMINS = """SELECT slug FROM sale WHERE data @> '{"role": "admin"}'"""
# Release 0.9.0 finds "admin" in both rows.
DERIVED = [
    """CREATE TABLE member (id int PRIMARY KEY, data jsonb, ip inet, home inet UNIQUE,
        stored bool GENERATED ALWAYS AS (data @> '{"role": "admin"}') STORED)""",
    """ALTER TABLE member ADD added bool GENERATED ALWAYS AS (data @> '{"role": "admin"}') STORED""",
    "CREATE INDEX by_data ON member USING gin (data)",
    "CREATE INDEX by_role ON member USING gin ((data -> 'role'))",
    *(f"CREATE INDEX ON member ({column})" for column in ("ip", "stored", "added")),
    """INSERT INTO member VALUES (1, '{"role": ["admin"]}', '10.0.0.1/32'), (2, '{"role": "admin"}', '10.0.0.2')""",
    """CREATE MATERIALIZED VIEW admins AS SELECT id FROM member WHERE data @> '{"role": "admin"}'""",
]
# The sources of these no longer give what they run: one has lost its brackets, and the other's table has grown.
UNTRUE = [
    "CREATE VIEW allowed AS SELECT id FROM member WHERE (stored OR added) IS NOT TRUE",
    """CREATE VIEW starred AS SELECT * FROM member WHERE data @> '{"role": "admin"}'""",
    "ALTER TABLE member ADD more int",
]
# A new node writes these while the others are old.
MIXED = [
    "CREATE TABLE visit (ip inet UNIQUE CHECK (ip <> '0.0.0.0'), data jsonb CHECK (data @> '{}'))",
    "CREATE VIEW visits AS SELECT DISTINCT ip FROM visit",
]


def session(cluster, node):
    return Session(f"host={HOST} port={cluster.port(node, 'postgres')} dbname=shop user=app")


def daily(cluster):
    return session(cluster, 1).run("SET TIME ZONE 'America/New_York'", "SELECT day, rate FROM daily ORDER BY 1").rows


@pytest.mark.long
def test_definitions_survive_an_upgrade(tmp_path):
    with Cluster(binary_of(os.environ.get("RELEASE_9", "66e21a5c")), tmp_path, PORT) as cluster:
        cluster.start(*NODES)
        cluster.ask("space", "create", "shop", "--kind", "database")
        assert not session(cluster, 1).run(*SCHEMA, ROWS, *DERIVED, *UNTRUE).code
        assert daily(cluster) == [("2024-07-01", "1.5")]

        cluster.binary = BINARY
        cluster.stop(1)
        cluster.start(1)
        assert session(cluster, 1).run(*MIXED, ADMINS).rows == [("bob",)]
        upsert = """INSERT INTO sale (slug, data) VALUES ('bob', '{"role": "admin"}')
            ON CONFLICT (slug) WHERE data @> '{"role": "admin"}' DO NOTHING RETURNING id"""
        assert session(cluster, 1).run(upsert) == Answer(types=[23])
        old = session(cluster, 2).run("INSERT INTO visit VALUES ('10.0.0.1', '{}')", "SELECT * FROM visits")
        assert old.rows == [("10.0.0.1",)]

        for node in (2, 3):
            cluster.stop(node)
            cluster.start(node)
        eventually("the renewed view", lambda: daily(cluster) == [("2024-06-30", "1.50"), ("2024-07-01", "1.50")])
        embedded = session(cluster, 1)
        assert embedded.run(ADMINS).rows == [("bob",)]
        for source in ("member WHERE stored", "member WHERE added", "starred", "admins"):
            assert embedded.run("REFRESH MATERIALIZED VIEW admins", f"SELECT id FROM {source}").rows == [("2",)], source
        for column in ("ip", "home"):
            plan = embedded.run(f"EXPLAIN SELECT id FROM member WHERE {column} = '10.0.0.1'").rows
            assert "SEARCH member USING INDEX" in str(plan), column
        for index in ("by_data", "by_role"):
            assert "USING gin" in str(embedded.run(f"SELECT pg_get_indexdef('{index}'::regclass)").rows), index
        assert embedded.run("PRAGMA integrity_check").rows == [("ok",)]
        assert embedded.run("SELECT object FROM kintsugi.obstacles").rows == [("view allowed",), ("view starred",)]
        assert not embedded.run("DROP VIEW allowed, starred").code
        assert embedded.run("SELECT * FROM kintsugi.obstacles").rows == []

        with plain_postgres(PORT + 952) as port:
            address = f"host={HOST} port={port} user=postgres"
            source = f"host={HOST} port={cluster.port(1, 'postgres')} dbname=shop"
            dump = subprocess.check_output([PROGRAMS / "pg_dump", "--no-owner", source])
            subprocess.run([PROGRAMS / "psql", "-qX", "-v", "ON_ERROR_STOP=1", address], input=dump, check=True)
            for side in (embedded, Session(address)):
                assert [side.attempt(["SELECT 1", probe]).code for probe, _ in PROBES] == [code for _, code in PROBES]


@pytest.mark.long
def test_unnamed_checks_keep_the_names_that_they_had(tmp_path):
    names = "SELECT conname, conkey FROM pg_constraint WHERE contype = 'c' ORDER BY 1"
    with Cluster(binary_of(os.environ.get("RELEASE_9", "66e21a5c")), tmp_path, PORT) as cluster:
        cluster.founders = [1]
        cluster.start(1)
        cluster.ask("space", "create", "shop", "--kind", "database")
        table = "CREATE TABLE price (list int, sale int CHECK (sale < list), cost int, CHECK (cost < sale))"
        before = session(cluster, 1).run(table, names).rows
        assert [name for name, _ in before] == ["price_check", "price_sale_check"]
        cluster.stop(1)
        cluster.binary = BINARY
        cluster.start(1)
        assert session(cluster, 1).run(names).rows == before
        assert session(cluster, 1).run("ALTER TABLE price ADD note text", names).rows == before
