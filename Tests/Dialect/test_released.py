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
        assert not session(cluster, 1).run(*SCHEMA, ROWS).code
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
        assert embedded.run("PRAGMA integrity_check").rows == [("ok",)]
        assert embedded.run("SELECT * FROM kintsugi.obstacles").rows == []

        with plain_postgres(PORT + 952) as port:
            address = f"host={HOST} port={port} user=postgres"
            source = f"host={HOST} port={cluster.port(1, 'postgres')} dbname=shop"
            dump = subprocess.check_output([PROGRAMS / "pg_dump", "--no-owner", source])
            subprocess.run([PROGRAMS / "psql", "-qX", "-v", "ON_ERROR_STOP=1", address], input=dump, check=True)
            for side in (embedded, Session(address)):
                assert [side.attempt(["SELECT 1", probe]).code for probe, _ in PROBES] == [code for _, code in PROBES]
