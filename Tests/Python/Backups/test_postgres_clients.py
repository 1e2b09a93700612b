"""What backups and restores must not do to the clients of stock PostgreSQL."""

import subprocess
import time

import psycopg
import pytest
from archiving import StockRows, archived, moment

from harness.nodes import ENVIRONMENT, eventually
from harness.testing import BINARY, PORT, one_node

REDIS = PORT + 1


@pytest.fixture(scope="module")
def kintsugi(tmp_path_factory):
    with one_node(tmp_path_factory.mktemp("clients") / "k", PORT) as kintsugi:
        StockRows.create(kintsugi, "first")
        StockRows.create(kintsugi, "second", "--allow-roles")
        yield kintsugi


def connect(kintsugi, name):
    return StockRows(kintsugi, name).connect(REDIS)


def test_a_migration_does_not_wait_for_the_backup_of_another_space(kintsugi, tmp_path):
    words = [BINARY, "backup", "create", tmp_path, "--max-rate", "256kb", *kintsugi.flags]
    locks = "select count(*) from pg_locks where relation = 'items'::regclass"
    with connect(kintsugi, "first") as first, connect(kintsugi, "second") as second:
        # A small dump fits into the buffers on its way, and so ends before its turn.
        for session in first, second:
            session.execute("create unlogged table filler as select repeat('x', 1000) from generate_series(1, 50000)")
        with subprocess.Popen(words, env=ENVIRONMENT, stderr=subprocess.DEVNULL) as backup:
            try:
                eventually("the backup's lock", lambda: second.execute(locks).fetchone()[0])
                # Until the hold is over, and the copying has begun.
                time.sleep(2)
                second.execute("set lock_timeout = '40s'; alter table items add column note text")
                assert backup.poll() is None
            finally:
                backup.kill()
        for session in first, second:
            session.execute("drop table filler")


def test_a_restore_does_not_give_back_the_right_to_create_roles(kintsugi, tmp_path, key):
    target = (tmp_path / "vault", *key)
    kintsugi("backup", "schedule", *target, "--continuous")
    archived(kintsugi, "second")
    before = moment()
    kintsugi("space", "alter", "second", "--no-allow-roles")
    archived(kintsugi, "second")
    restored = kintsugi("backup", "restore", *target, "--space", "second", "--at", before, "--replace")
    assert any("--no-allow-roles" in warning for warning in restored["warnings"])
    with connect(kintsugi, "second") as session, pytest.raises(psycopg.errors.InsufficientPrivilege):
        session.execute("create role intruder")
    copied = kintsugi("backup", "restore", *target, "--space", "second", "--at", before, "--as", "second-old")
    assert any("--no-allow-roles" in warning for warning in copied["warnings"])
    with connect(kintsugi, "second-old") as session, pytest.raises(psycopg.errors.InsufficientPrivilege):
        session.execute("create role intruder")
    kintsugi("space", "drop", "second-old")


def test_the_moment_of_a_base_is_not_taken_for_a_common_one(kintsugi, tmp_path, key):
    target = (tmp_path / "vault", *key)
    kintsugi("backup", "schedule", *target, "--continuous")
    archived(kintsugi, "first", "second", "default")
    eventually("a base", lambda: (kintsugi.status()["last_good"] or {}).get("target") == str(target[0]))
    chosen = ("--id", kintsugi.status()["last_good"]["id"], "--space", "second", "--space", "default")
    restored = kintsugi("backup", "restore", *target, *chosen, "--replace")
    assert any("another moment" in warning for warning in restored["warnings"])
