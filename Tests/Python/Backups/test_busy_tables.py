"""A backup of an application that keeps emptying and filling tables which it also reads."""

import os
import signal
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import psycopg
import pytest

from harness.nodes import ENVIRONMENT, HOST, NODES, TIMEOUT, eventually
from harness.testing import BINARY, PORT, one_node, three_nodes

pytestmark = pytest.mark.long

# At the backup's rate, a copy of `filler` takes 15 s. `pg_dump` reads the tables in the order of their names.
SCHEMA = """
    create table filler as select repeat('x', 1000) from generate_series(1, 60000);
    create table rounds as select 0 as round;
    create table "Latest ""é"" news" (
        id serial, gone int, round int, twice int generated always as (2 * round) stored, body text);
    alter table "Latest ""é"" news" drop column gone;
    create table parts (round int) partition by list (round);
    create table parts_all partition of parts default;
    create table swapped (round int);
    create materialized view summary as table rounds;
    select lo_from_bytea(4711, 'large')"""
REFILL = """
    update rounds set round = round + 1;
    truncate "Latest ""é"" news" restart identity;
    insert into "Latest ""é"" news" (round, body) select round, repeat('y', 500) from rounds, generate_series(1, 1000);
    truncate parts;
    insert into parts table rounds;
    drop table swapped;
    create unlogged table swapped as table rounds;
    refresh materialized view summary"""
READ = """select (select count(*) from "Latest ""é"" news"), (table parts), (table swapped), (table summary)"""


def connect(port):
    return psycopg.connect(host=HOST, port=port + 200, dbname="shop", autocommit=True)


def create(kintsugi, port):
    kintsugi("space", "create", "shop", "--kind", "postgres")
    with connect(port) as session:
        session.execute(SCHEMA)
        session.execute(REFILL)


@contextmanager
def application(port, may_lose_sessions=False):
    """It fails if a statement waits for a lock for half as long as a copy takes."""
    is_over = threading.Event()

    def repeat(statement):
        while not is_over.wait(0.1):
            try:
                with connect(port) as session:
                    session.execute("set lock_timeout = '7s'")
                    while not is_over.wait(0.1):
                        session.execute(statement)
            except psycopg.OperationalError as error:
                if isinstance(error, psycopg.errors.LockNotAvailable) or not may_lose_sessions:
                    raise

    with ThreadPoolExecutor() as pool:
        clients = [pool.submit(repeat, statement) for statement in (REFILL, READ)]
        try:
            yield
        finally:
            is_over.set()
        for client in clients:
            client.result()


@contextmanager
def backup(kintsugi, target):
    words = [BINARY, "backup", "create", target, "--space", "shop", "--max-rate", "4mb", "--json", *kintsugi.flags]
    with subprocess.Popen(words, env=ENVIRONMENT, stdout=subprocess.PIPE) as process:
        try:
            yield
            output, _ = process.communicate(timeout=2 * TIMEOUT)
            assert process.returncode == 0, output
        finally:
            process.kill()


def assert_is_of_one_snapshot(folder):
    with one_node(folder / "new", PORT + 20) as new:
        new("backup", "restore", folder / "vault", "--space", "shop")
        with connect(PORT + 21) as session:
            (last,) = session.execute("table rounds").fetchone()
            assert session.execute(READ).fetchone() == (1000, last, last, last)
            news = session.execute('select distinct round, twice, body from "Latest ""é"" news"')
            assert news.fetchall() == [(last, 2 * last, "y" * 500)]
            assert session.execute("select count(*), lo_get(4711) from filler").fetchone() == (60000, b"large")


def test_the_application_is_not_blocked_and_gets_its_backup(tmp_path):
    with one_node(tmp_path / "k", PORT) as kintsugi:
        create(kintsugi, PORT + 1)
        with application(PORT + 1), backup(kintsugi, tmp_path / "vault"):
            pass
    assert_is_of_one_snapshot(tmp_path)


def test_a_failover_during_the_copy_changes_nothing_of_that(tmp_path):
    locks = """select from pg_locks where relation = 'filler'::regclass
        and pid not in (select pid from pg_locks where relation = 'parts_all'::regclass)"""
    with three_nodes(tmp_path / "k") as (cluster, kintsugi):
        create(kintsugi, PORT + 1)
        primary = kintsugi("space", "list")["spaces"][-1]["leader"]
        port = PORT + next(node for node in NODES if node != primary)
        with application(port, may_lose_sessions=True), backup(kintsugi, tmp_path / "vault"):
            with connect(port) as session:
                eventually("a dump that has unlocked the busy tables", lambda: session.execute(locks).fetchall())
            cluster.kill(primary)
    assert_is_of_one_snapshot(tmp_path)


def test_a_pinned_dump_that_fails_within_a_table_is_repeated_at_once(tmp_path):
    copying = "select pid from pg_stat_progress_copy"
    with one_node(tmp_path / "k", PORT) as kintsugi:
        create(kintsugi, PORT + 1)
        with backup(kintsugi, tmp_path / "vault"), connect(PORT + 1) as session:
            (backend,) = eventually("the copy", lambda: session.execute(copying).fetchone())
            # By then it has come to `filler`, whose `COPY` the signal cancels.
            time.sleep(2)
            os.kill(backend, signal.SIGINT)
