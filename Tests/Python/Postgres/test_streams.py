"""Logical decoding."""

import contextlib
import itertools
import os
import signal
import subprocess
import time

import psycopg
import pytest

from harness.nodes import NODES, eventually
from harness.postgres import Space
from harness.sickness import replayer, stopped
from harness.streams import Consumer
from harness.testing import run


@pytest.fixture(scope="module")
def shared_space(cluster):
    return Space(cluster, "shop", "--logical-decoding", "--strategy", "primary-backup")


@pytest.fixture
def consumer(shop, tmp_path):
    with Consumer(shop.program("pg_recvlogical"), shop.url(*NODES), "feed", tmp_path / "changes") as consumer:
        yield consumer
    shop.roles()
    consumer.attempt("--drop-slot")


def hears(consumer, number):
    consumer.follow()
    return number in consumer.inserted("t")


def ask(space, command, **login):
    """What a replication connection answers."""
    words = [space.program("psql"), "-XAtc", command, space.url(1, **login) + "?replication=database"]
    return subprocess.run(words, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False).stdout


def test_only_logical_replication_is_offered_and_only_to_an_admin(shop, user):
    assert "shop" in ask(shop, "IDENTIFY_SYSTEM", **user("streamer", "admin"))
    assert "needs the right admin" in ask(shop, "IDENTIFY_SYSTEM", **user("writer", "write"))
    with pytest.raises(psycopg.OperationalError, match="physical"):
        shop.connect(replication="true")
    shop.run("create table forced (); alter table forced enable row level security, force row level security")
    for command, answer in [
        ("copy forced to stdout", "row-level security"),
        ("BASE_BACKUP", "only logical"),
        ("START_REPLICATION 0/1000000", "only logical"),
        ("CREATE_REPLICATION_SLOT s PHYSICAL", "only logical"),
        ("CREATE_REPLICATION_SLOT s LOGICAL auto_explain", "plugin must be"),
        ("DROP_REPLICATION_SLOT kintsugi_node_1", "reserved"),
        ("set role none; select pg_create_physical_replication_slot('s')", "permission denied"),
        ("set role none; select pg_create_logical_replication_slot('s', 'auto_explain')", "permission denied"),
    ]:
        assert answer in ask(shop, command), command


def test_a_consumer_hears_no_change_that_is_lost_and_learns_of_a_lost_slot(cluster, shop, consumer):
    primary, b, c = shop.roles()
    assert consumer.create().returncode == 0
    shop.run("insert into t values (1)")
    eventually("the change", lambda: hears(consumer, 1))
    with shop.without_wal(primary, b, c):
        # Under this strategy the writer does not wait for the standbys.
        shop.run("insert into t values (2)", primary)
        time.sleep(0.5)
        cluster.kill(primary)
    assert shop.run("table t", b) == [1]
    assert consumer.inserted("t") == {1}
    cluster.start(primary)

    for words in [["--start", "--no-loop", "-f", os.devnull], ["--create-slot", "--if-not-exists"]]:
        assert '"feed" was lost' in consumer.attempt(*words).stderr
    eventually("the list to say so", lambda: shop.info()["postgres"].get("lost_slots") == ["feed"])
    assert "slot feed of shop is lost" in str(
        run("status", "--connect", cluster.address(b, "redis"), "--password-file", cluster.folder / "password")
    )
    assert consumer.attempt("--drop-slot").returncode == 0
    assert consumer.create().returncode == 0
    shop.run("insert into t values (3)")
    eventually("the next change", lambda: hears(consumer, 3))


def test_a_handover_warns_of_the_slots_that_it_loses(cluster, shop, consumer):
    assert consumer.create().returncode == 0
    eventually("the report", lambda: any(copy.get("slots") for copy in shop.info()["postgres"]["copies"]))
    cluster.ask("transfer", "--group", "shop")
    eventually("the warning", lambda: any("slots=feed" in cluster.log(node) for node in NODES))


def test_an_abandoned_slot_is_dropped_before_it_fills_the_disk(shop, consumer):
    shop.alter("--set", "max_slot_wal_keep_size=8MB")
    assert consumer.create().returncode == 0
    for _ in range(10):
        shop.run("select pg_logical_emit_message(true, 'filler', repeat('x', 1000000))")
    eventually("the loss", lambda: shop.info()["postgres"].get("lost_slots") == ["feed"])
    assert shop.run("select slot_name from pg_replication_slots where slot_type = 'logical'") == []
    assert "was lost" in consumer.create("--if-not-exists").stderr
    shop.alter("--set", "max_slot_wal_keep_size=")


@pytest.mark.long
def test_a_restore_tells_the_consumer_that_its_slot_is_lost(cluster, create, tmp_path):
    space = create("--logical-decoding", "--copies=1")
    consumer = Consumer(space.program("pg_recvlogical"), space.url(*NODES), "feed", tmp_path / "changes")
    assert consumer.create().returncode == 0
    cluster.ask("backup", "create", str(tmp_path / "backup"), "--space", "other")
    later = Consumer(space.program("pg_recvlogical"), space.url(*NODES), "later", tmp_path / "changes")
    assert later.create().returncode == 0
    assert consumer.attempt("--drop-slot").returncode == 0
    eventually("the report", lambda: space.info()["postgres"]["copies"][0].get("slots") == ["later"])
    cluster.ask("backup", "restore", str(tmp_path / "backup"), "--space", "other", "--replace")
    for each in (consumer, later):
        assert "was lost" in each.create("--if-not-exists").stderr


@pytest.mark.long
def test_decoding_is_turned_on_and_off_with_a_slot_in_place(create, tmp_path):
    space = create()
    with Consumer(space.program("pg_recvlogical"), space.url(*NODES), "feed", tmp_path / "changes") as consumer:
        assert "--logical-decoding" in consumer.create().stderr
        space.alter("--logical-decoding")
        assert consumer.create().returncode == 0
        space.run("insert into t values (1)")
        eventually("the change", lambda: hears(consumer, 1))
        space.alter("--no-logical-decoding")
    assert [space.run_directly(node, "show wal_level") for node in space.roles()] == [["replica"]] * 3


@contextlib.contextmanager
def just_rejoined(shop, standby):
    """As after a change of the primary: the standby follows again, and its node has yet to hear of its slots."""
    surveyors = "select pid from pg_stat_activity where query ~ '^SELECT slot_name'"
    (surveyor,) = eventually("the node's session", lambda: shop.run_directly(standby, surveyors))
    with contextlib.ExitStack() as stack:
        with stopped(replayer(shop.path(standby))):
            os.kill(shop.run_directly(standby, "select pid from pg_stat_wal_receiver")[0], signal.SIGTERM)
            eventually("the absence", lambda: shop.info()["postgres"]["copies"][standby - 1]["state"] != "standby")
            # The node surveys the slots every second.
            time.sleep(2)
            stack.enter_context(stopped(surveyor))
        shop.roles()
        yield


@pytest.mark.long
@pytest.mark.parametrize("is_planned", [False, True])
def test_a_failover_prefers_the_copy_with_the_slot(cluster, shop, consumer, is_planned):
    if shop.version < 18:
        pytest.skip("needs the pg_recvlogical of PostgreSQL 18: see POSTGRES_BIN")
    primary, without, holder = shop.roles()
    numbers = itertools.count(1)

    def is_synced():
        consumer.follow()
        shop.run(f"insert into t values ({next(numbers)})")
        shop.run_directly(primary, "select pg_log_standby_snapshot()")
        time.sleep(0.3)
        return {copy["node"] for copy in shop.info()["postgres"]["copies"] if copy.get("slots")} == {primary, holder}

    def are_level():
        return len({shop.run_directly(node, "select pg_last_wal_receive_lsn()")[0] for node in (without, holder)}) == 1

    (worker,) = eventually(
        "the worker", lambda: shop.run_directly(without, "select pid from pg_stat_activity where backend_type ~ 'slot'")
    )
    with stopped(worker):
        assert consumer.create("--enable-failover").returncode == 0
        eventually("the slot on one standby", is_synced)
        eventually("equal WAL", are_level)
        if is_planned:
            with just_rejoined(shop, holder):
                cluster.stop(primary)
        else:
            cluster.kill(primary)
    shop.run("select", holder)
    cluster.start(primary)
    assert shop.roles()[0] == holder


@pytest.mark.long
def test_a_failover_slot_is_followed_through_twenty_failovers(cluster, shop, consumer):
    if shop.version < 18:
        pytest.skip("needs the pg_recvlogical of PostgreSQL 18: see POSTGRES_BIN")
    assert consumer.create("--enable-failover").returncode == 0
    numbers = itertools.count(1)

    def is_synced():
        consumer.follow()
        shop.run(f"insert into t values ({next(numbers)})")
        # A copied slot is ready when the original has passed such a record, which comes every 15 s otherwise.
        shop.run_directly(primary, "select pg_log_standby_snapshot()")
        time.sleep(0.3)
        return all(copy.get("slots") == ["feed"] for copy in shop.info()["postgres"]["copies"])

    for _ in range(20):
        primary, b, c = shop.roles()
        eventually("the slot on all copies", is_synced)
        shop.run(f"insert into t values ({next(numbers)})")
        with shop.without_wal(primary, b, c):
            shop.run(f"insert into t values ({next(numbers)})", primary)
            cluster.kill(primary)
        last = next(numbers)
        shop.run(f"insert into t values ({last})", b)
        eventually("the new primary's change", lambda last=last: hears(consumer, last))
        cluster.start(primary)
    kept = set(shop.run("table t"))
    print(f"{len(kept)} changes kept, {last - len(kept)} lost in failovers")
    assert consumer.inserted("t") == kept
