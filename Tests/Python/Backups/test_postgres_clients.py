"""What backups and restores must not do to the clients of stock PostgreSQL."""

import json
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from archiving import StockRows, archived, moment

from harness.nodes import ENVIRONMENT, TIMEOUT, eventually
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


def test_readers_do_not_queue_behind_migrations_during_a_backup(kintsugi, tmp_path):
    words = [BINARY, "backup", "create", tmp_path, "--space", "first", "--max-rate", "4mb", "--json", *kintsugi.flags]
    copying = "select from pg_stat_progress_copy"
    locks = "select granted from pg_locks where relation = %s::regclass"
    with connect(kintsugi, "first") as migrator, connect(kintsugi, "first") as reader, ThreadPoolExecutor() as pool:
        migrator.execute("create unlogged table filler as select repeat('x', 1000) from generate_series(1, 60000)")
        migrator.execute("create table others ()")
        with subprocess.Popen(words, env=ENVIRONMENT, stdout=subprocess.PIPE) as backup:
            # The first gives way as the backup's pin, and the second as its copy of another moment.
            for table in ("items", "others"):
                eventually("the dump", lambda: reader.execute(copying).fetchall())
                migration = pool.submit(migrator.execute, f"alter table {table} add column added int")
                eventually("the migration's wait", lambda t=table: (False,) in reader.execute(locks, [t]).fetchall())
                reader.execute(f"table {table}")
                migration.result()
            saved = json.loads(backup.communicate(timeout=2 * TIMEOUT)[0])
        migrator.execute("drop table filler")
    assert backup.returncode == 0
    kintsugi("backup", "restore", tmp_path, "--id", saved["id"], "--space", "first", "--as", "migrated")
    with connect(kintsugi, "migrated") as restored:
        assert restored.execute("select count(*) from filler").fetchone() == (60000,)
        restored.execute("select items.added, others.added from items, others")


@pytest.mark.long
def test_a_backup_that_has_given_way_outwaits_a_long_migration(kintsugi, tmp_path):
    words = [BINARY, "backup", "create", tmp_path, "--space", "first", "--max-rate", "8mb", *kintsugi.flags]
    waiting = "select from pg_locks where not granted"
    with connect(kintsugi, "first") as migrator, connect(kintsugi, "first") as reader, ThreadPoolExecutor() as pool:
        migrator.execute("create unlogged table bulk as select repeat('x', 1000) from generate_series(1, 80000)")
        with subprocess.Popen(words, env=ENVIRONMENT) as backup:
            eventually("the dump", lambda: reader.execute("select from pg_stat_progress_copy").fetchall())
            # This outlasts the backup's pause, and then pg_dump's wait for a lock.
            migration = pool.submit(migrator.execute, "lock table items; select pg_sleep(35)")
            eventually("the migration's wait", lambda: reader.execute(waiting).fetchall())
            reader.execute("table items")
            migration.result()
        migrator.execute("drop table bulk")
    assert backup.returncode == 0


def test_a_restore_names_the_grants_that_it_brings_back(kintsugi, tmp_path):
    with connect(kintsugi, "second") as session:
        session.execute("""create role hr; create role bob in role hr; create table pay (); create table gone ();
            grant select, insert on pay, gone to hr; create function raise() returns int return 1""")
        kintsugi("backup", "create", tmp_path, "--space", "second")
        session.execute("""revoke hr from bob; revoke select on pay from hr; drop table gone;
            revoke execute on function raise from public""")
    restore = ["backup", "restore", tmp_path, "--space", "second", "--replace"]
    (warning,) = kintsugi(*restore)["warnings"]
    assert warning.endswith("since: EXECUTE on public.raise() to PUBLIC; SELECT on public.pay to hr; hr to bob")
    assert not kintsugi(*restore)["warnings"]


def test_a_whole_restore_does_not_give_back_the_right_to_create_roles(tmp_path):
    with one_node(tmp_path / "k", PORT + 20) as kintsugi:
        kintsugi("space", "create", "shop", "--kind", "postgres", "--allow-roles")
        kintsugi("backup", "create", tmp_path / "vault")
        kintsugi("space", "alter", "shop", "--no-allow-roles")
        restored = kintsugi("backup", "restore", tmp_path / "vault", "--replace")
        assert any("--no-allow-roles" in warning for warning in restored["warnings"])
        assert kintsugi("space", "list")["spaces"][-1]["postgres"]["allows_roles"] is False


def allows_roles(kintsugi, name):
    [space] = [space for space in kintsugi("space", "list")["spaces"] if space["name"] == name]
    with StockRows(kintsugi, name).connect(PORT + 21) as session:
        (can,) = session.execute("select rolcreaterole from pg_roles where rolname = 'kintsugi_owner'").fetchone()
    assert can == space["postgres"]["allows_roles"]
    return can


def create_with_dangerous_roles(kintsugi, name):
    kintsugi("space", "create", name, "--kind", "postgres", "--allow-roles")
    if kintsugi("space", "list")["spaces"][-1]["postgres"]["version"] >= 16:
        pytest.skip("the right to create roles is dangerous only on PostgreSQL 15")


@pytest.mark.long
@pytest.mark.parametrize("source", ["backup", "archive"])
def test_a_dropped_space_comes_back_without_the_right_to_create_roles(tmp_path, key, source):
    target = (tmp_path / "vault", *key)
    with one_node(tmp_path / "k", PORT + 20) as kintsugi:
        create_with_dangerous_roles(kintsugi, "shop")
        if source == "backup":
            kintsugi("backup", "create", *target)
            chosen = ()
        else:
            kintsugi("backup", "schedule", *target, "--continuous")
            archived(kintsugi, "shop")
            chosen = ("--space", "shop", "--at", moment())
        kintsugi("space", "alter", "shop", "--no-allow-roles")
        kintsugi("space", "drop", "shop")
        restored = kintsugi("backup", "restore", *target, *chosen)
        assert not allows_roles(kintsugi, "shop")
        assert any("`kintsugi space alter shop --allow-roles`" in warning for warning in restored["warnings"])
        kintsugi("space", "alter", "shop", "--allow-roles")
        assert allows_roles(kintsugi, "shop")


@pytest.mark.long
def test_only_a_new_cluster_gets_the_right_to_create_roles_from_a_backup(tmp_path):
    with one_node(tmp_path / "old", PORT + 20) as old:
        for name in ("shop", "blog"):
            create_with_dangerous_roles(old, name)
        old("backup", "create", tmp_path / "vault")
    restore = ("backup", "restore", tmp_path / "vault", "--space")
    with one_node(tmp_path / "new", PORT + 20) as new:
        for name in ("shop", "blog"):
            (warning,) = new(*restore, name)["warnings"]
            assert f"`kintsugi space alter {name} --no-allow-roles`" in warning
            assert allows_roles(new, name)
        # The space that a copy replaces has a say too.
        new("space", "create", "wiki", "--kind", "postgres")
        new(*restore, "shop", "--as", "wiki", "--replace")
        assert not allows_roles(new, "wiki")
        # With a space of its own, the cluster is no longer new.
        new("space", "drop", "blog")
        new(*restore, "blog")
        assert not allows_roles(new, "blog")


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
