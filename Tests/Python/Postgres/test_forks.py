"""Standbys whose WAL ends within a record, that replay slowly, or that keep crashing."""

import contextlib
import os
import re
import signal
import subprocess
import time

import pytest

from harness.nodes import NODES, eventually
from harness.sickness import SEGMENT_BYTES, lose_wal, replayer, starved

POSITION = "select (pg_current_wal_insert_lsn() - '0/0')::bigint"


def segment(space, position):
    number = position // SEGMENT_BYTES
    return "{:08X}{:08X}{:08X}".format(
        space.info()["postgres"]["timeline"], *divmod(number, (1 << 32) // SEGMENT_BYTES)
    )


def inode(space, node):
    return (space.path(node) / "data").stat().st_ino


def tear_record(cluster, shop, segments, surplus):
    """Kills the primary when its standbys have only a record's beginning. Returns the segment that they wait for."""
    a, b, c = shop.roles()
    # That of its promotion could otherwise end in the WAL that is erased.
    shop.run_directly(a, "checkpoint")
    with shop.without_wal(a, b, c):
        (start,) = shop.run_directly(a, POSITION)
        names = [segment(shop, start + n * SEGMENT_BYTES) for n in range(segments + 1)]
        shop.run_directly(
            a, f"select pg_logical_emit_message(true, '', repeat('x', {segments * SEGMENT_BYTES + 9000}))"
        )
        # As if the primary had written and sent only so much.
        for name, length in zip(names, [SEGMENT_BYTES] * segments + [surplus], strict=True):
            for node in (b, c) if length else ():
                path = shop.path(node) / "data/pg_wal" / name
                path.touch()
                path.chmod(0o666)
                with path.open("r+b") as file:
                    file.write((shop.path(a) / "data/pg_wal" / name).read_bytes()[:length].ljust(SEGMENT_BYTES, b"\0"))
        cluster.kill(a)
    return names[-1]


# PostgreSQL takes longer to read the last one than it pauses between attempts, so by itself it never waits.
@pytest.mark.parametrize(("segments", "surplus"), [(1, 0), (2, 0), (1, 8192), (24, 8192)])
def test_all_copies_follow_a_fork_in_a_record_that_crosses_segments(cluster, shop, segments, surplus):
    a, b, c = shop.roles()
    shop.run("insert into t values (1)")
    inodes = [inode(shop, node) for node in NODES]
    servers = [shop.postmaster(node) for node in (b, c)]
    awaited = tear_record(cluster, shop, segments, surplus)
    subprocess.run(["flock", shop.path(a), "true"], check=True)
    lose_wal(shop.path(a), awaited, surplus)
    try:
        shop.run("insert into t values (2)", b)
    finally:
        cluster.start(a)
    shop.roles()
    for node in NODES:
        eventually("the rows", lambda node=node: shop.run_directly(node, "table t") == [1, 2])
    assert [inode(shop, node) for node in NODES] == inodes
    assert [shop.postmaster(node) for node in (b, c)] == servers


@pytest.mark.long
def test_a_standby_that_reads_a_torn_record_slowly_is_not_restarted(cluster, shop):
    a, b, c = shop.roles()
    servers = [shop.postmaster(node) for node in (b, c)]
    promotions = cluster.log(b).count("promoting PostgreSQL")
    try:
        with starved(replayer(shop.path(c))):
            tear_record(cluster, shop, 24, 8192)
            # Of two standbys with equal WAL, the first is promoted, whichever node wins the group's election.
            eventually("the failover", lambda: cluster.log(b).count("promoting PostgreSQL") > promotions)
            # A replay that does nothing is given up after 3 s.
            time.sleep(8)
        eventually("the dropped record", lambda: "dropping a torn" in cluster.log(c))
        shop.run("insert into t values (1)", b)
    finally:
        cluster.start(a)
    shop.roles()
    assert [shop.postmaster(node) for node in (b, c)] == servers


@pytest.mark.long
@pytest.mark.parametrize("segments", [1, 2])
@pytest.mark.parametrize("keeps_empty_segment", [True, False])
def test_a_node_is_killed_while_it_drops_a_torn_record(cluster, shop, segments, keeps_empty_segment):
    def is_empty_segment(path):
        with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
            page = file.read(8192)
            return any(page[:40]) and not any(page[40:])

    def is_killed_in_time():
        a, b, c = shop.roles()
        inodes = [inode(shop, node) for node in (b, c)]
        shop.run("truncate t; insert into t values (1)")
        awaited = tear_record(cluster, shop, segments, 0)
        paths = {node: shop.path(node) / "data/pg_wal" / awaited for node in (b, c)}
        victims, deadline = [], time.monotonic() + 10
        while not victims and time.monotonic() < deadline:
            time.sleep(0.001)
            victims = [node for node, path in paths.items() if is_empty_segment(path)]
        cluster.kill(*victims)
        left = [paths[node] for node in victims if is_empty_segment(paths[node])]
        if left and not keeps_empty_segment:
            left[0].unlink()
        subprocess.run(["flock", shop.path(a), "true"], check=True)
        lose_wal(shop.path(a), awaited, 0)
        cluster.start(*victims, a)
        primary = shop.roles()[0]
        # The new timeline grows past that segment.
        shop.run_directly(primary, f"select pg_logical_emit_message(true, '', repeat('x', {3 * SEGMENT_BYTES}))")
        shop.run("insert into t values (2)")
        for node in NODES:
            eventually("the rows", lambda node=node: shop.run_directly(node, "table t") == [1, 2])
        assert [inode(shop, node) for node in (b, c)] == inodes
        return left

    assert any(is_killed_in_time() for _ in range(10))


@pytest.mark.parametrize("is_planned", [True, pytest.param(False, marks=pytest.mark.long)])
def test_a_failover_does_not_wait_for_another_standbys_replay(cluster, shop, is_planned):
    primary, slow, successor = shop.roles()
    shop.run("insert into t values (1)")
    eventually("the replay", lambda: shop.run_directly(slow, "table t"))
    server = shop.postmaster(slow)
    # A paused replay still shows signs of life, as a slow one does.
    shop.run_directly(slow, "select pg_wal_replay_pause()")
    shop.run("insert into t values (2)")
    if is_planned:
        cluster.ask("transfer", "--group", "shop", "--to", str(successor))
        eventually("the handover", lambda: shop.info()["leader"] == successor)
    else:
        timeline = shop.info()["postgres"]["timeline"]
        shop.run("select pg_logical_emit_message(true, '', repeat('x', 200000))")
        eventually("the lag", lambda: shop.info()["postgres"]["copies"][slow - 1].get("replay_lag_bytes", 0) > 190000)
        eventually("the replay", lambda: shop.info()["postgres"]["copies"][successor - 1].get("replay_lag_bytes") == 0)
        os.kill(shop.postmaster(primary), signal.SIGQUIT)
        eventually(
            "the failover", lambda: (info := shop.info())["postgres"]["timeline"] > timeline and info.get("leader")
        )
    shop.run("insert into t values (3)")
    assert shop.postmaster(slow) == server
    shop.run_directly(slow, "select pg_wal_replay_resume()")
    eventually("the rows", lambda: shop.run_directly(slow, "table t") == [1, 2, 3])


def test_a_standby_that_is_far_behind_is_named_and_passed_over(cluster, shop, refusal):
    primary, slow, current = shop.roles()
    log = shop.path(primary) / "postgres.log"
    shop.run_directly(slow, "select pg_wal_replay_pause()")
    for _ in range(18):
        shop.run_directly(primary, "select pg_logical_emit_message(true, '', ''), pg_switch_wal()")
    eventually("the warning", lambda: "MiB behind" in str(shop.info()["postgres"]["copies"][slow - 1]))
    # The same sample can find the other standby as far behind.
    eventually("the replay", lambda: shop.info()["postgres"]["copies"][current - 1].get("replay_lag_bytes") == 0)
    # After ten seconds without progress it is no longer a standby at all.
    assert re.search("yet to replay|no current standby", refusal("transfer", "--group", "shop", "--to", str(slow)))
    offset = log.stat().st_size
    assert cluster.ask("transfer", "--group", "shop")["to"] == current
    assert b"checkpoint starting" in log.read_bytes()[offset:].partition(b"shutdown request")[0]
    shop.run_directly(slow, "select pg_wal_replay_resume()")


def test_a_standby_that_keeps_crashing_at_one_position_is_cloned(shop):
    a, b, _ = shop.roles()
    unwritable = shop.path(b) / "data/pg_wal" / segment(shop, shop.run_directly(a, POSITION)[0] + SEGMENT_BYTES)
    unwritable.unlink(missing_ok=True)
    unwritable.symlink_to("/dev/full")
    shop.run_directly(a, "select pg_switch_wal()")
    shop.run("insert into t values (1)")
    eventually("the clone", lambda: not unwritable.is_symlink())
    shop.roles()
    eventually("the row", lambda: shop.run_directly(b, "table t") == [1])
