"""Disks that are full or hang. Each node has a small file system of its own."""

import contextlib
import os
import time

import psycopg
import pytest
from psycopg import errors

from harness.nodes import NODES, eventually
from harness.sickness import Disk

pytestmark = [pytest.mark.long, pytest.mark.skipif(os.geteuid() != 0, reason="mounting needs root")]
ROWS = "insert into log select repeat('x', 1900) from generate_series(1, 1000)"


@pytest.fixture(scope="module")
def disks(folder):
    with contextlib.ExitStack() as stack:
        yield {node: stack.enter_context(Disk(folder / str(node), 420)) for node in NODES}


def accepts(space, sql, node=1):
    try:
        space.run(sql, node)
    except errors.DiskFull:
        return False
    return True


def copy_of(space, node):
    return next(copy for copy in space.info()["postgres"]["copies"] if copy["node"] == node)


def test_a_table_that_fills_all_disks_can_be_read_and_dropped(cluster, disks, shop):
    a, b, _ = shop.roles()
    shop.run("insert into t values (1); create table log (line text)")
    with shop.connect(b) as prepared:
        prepared.execute("insert into t values (%s)", [2], prepare=True)
        for _ in range(300):
            if not accepts(shop, ROWS, b):
                break
        assert all(disk.free > 8 << 20 for disk in disks.values())
        # The first scan sets hint bits, and writes WAL for that.
        timeline = shop.info()["postgres"]["timeline"]
        eventually("the scan", lambda: accepts(shop, "select count(*) from log"))
        assert shop.info()["postgres"]["timeline"] == timeline
        # The disks are kept full, although old WAL goes.
        with contextlib.ExitStack() as stack:
            for disk in disks.values():
                stack.enter_context(disk.filled(leaving=min(disk.free, 16 << 20)))
            eventually("the warning", lambda: "almost full" in cluster.say("space", "show", "shop"))
            with pytest.raises(errors.DiskFull):
                prepared.execute("insert into t values (%s)", [3], prepare=True)
            assert prepared.execute("select count(*) from t").fetchone() == (2,)
            assert not accepts(shop, "update t set id = -id", a)
            with prepared.transaction():
                prepared.execute("table t")
                prepared.execute("drop table log")
            eventually("writes to resume", lambda: accepts(shop, "insert into t values (4)"))
    assert shop.roles()[0] == a


def test_one_statement_that_would_fill_the_disks_is_cancelled(shop):
    shop.run("create table log (line text)")
    shop.run(f"create function fill() returns void language plpgsql as $$ begin loop {ROWS}; end loop; end $$")
    inodes = [(shop.path(node) / "data").stat().st_ino for node in NODES]
    with pytest.raises(errors.DiskFull):
        shop.run("select fill()")
    shop.run("drop function fill; drop table log")
    eventually("writes to resume", lambda: accepts(shop, "insert into t values (1)"))
    shop.roles()
    assert sum((shop.path(node) / "data").stat().st_ino == inode for node, inode in zip(NODES, inodes)) >= 2


def test_a_space_that_does_not_fit_is_refused(disks, shop, refusal):
    with contextlib.ExitStack() as stack:
        for disk in disks.values():
            stack.enter_context(disk.filled(leaving=60 << 20))
        assert "MiB more free disk" in refusal("space", "create", "other", "--kind", "postgres")


def test_a_full_primary_hands_over_and_is_not_cloned(cluster, disks, shop):
    a, b, _ = shop.roles()
    inode = (shop.path(a) / "data").stat().st_ino
    earlier = len(shop.failovers())

    def failovers():
        return [(each["from"], each["cause"]) for each in shop.failovers()[earlier:]]

    with disks[a].filled():
        eventually("the handover", lambda: shop.info().get("leader") not in (a, None))
        shop.run("insert into t select generate_series(1, 50000)", b)
        eventually("the incident", lambda: failovers() == [(a, "disk full")])
    shop.roles()
    assert (shop.path(a) / "data").stat().st_ino == inode


def test_a_login_that_has_no_room_is_not_taken_for_damage(cluster, disks, shop):
    node = shop.roles()[1]
    caches = list(shop.path(node).glob("data/base/*/pg_internal.init"))
    with disks[node].filled():
        # As after a vacuum of the catalog, the next login has to write them again.
        for cache in caches:
            cache.rename(cache.with_suffix(".init.old"))
        time.sleep(10)
    shop.roles()
    assert "corrupt page" not in cluster.say("incidents")


def test_a_primary_whose_disk_hangs_is_replaced(cluster, disks, shop):
    a, b, _ = shop.roles()
    with shop.connect(b) as connection, disks[a].frozen():
        with pytest.raises(psycopg.OperationalError):
            connection.execute("insert into t values (1)")
        shop.run("insert into t values (2)", b)
    eventually("the failover's incident", lambda: [f["from"] for f in shop.failovers()][-1:] == [a])
    shop.roles()


def test_a_clone_takes_the_place_of_a_stale_copy_or_says_what_it_needs(cluster, disks, create):
    space = create("--set", "wal_keep_size=0", "--set", "max_wal_size=8MB", "--set", "min_wal_size=8MB")
    a, b, _ = space.roles()
    space.run("create table log (line text)")
    # The stale copy alone makes room for an empty one, because the node's journal may take all that is left free.
    for _ in range(20):
        space.run(ROWS)
    eventually("the replay", lambda: space.run_directly(b, "select count(*) from log") == [20000])
    cluster.stop(b)
    for _ in range(20):
        space.run(ROWS, a)
    space.run_directly(a, "checkpoint")
    with disks[b].filled(leaving=30 << 20):
        cluster.start(b, waits=False)
        eventually("the node", lambda: "ready node=" in cluster.log(b))
        eventually("the need", lambda: "MiB more free disk" in copy_of(space, b).get("problem", ""))
        eventually("the incident", lambda: "MiB more free disk" in cluster.say("incidents"))
        assert (space.path(b) / "data").exists()
        space.run("truncate log", a)
        eventually("the clone", lambda: "to make room" in cluster.log(b) and len(space.roles()) == 3)
    assert space.run_directly(b, "select count(*) from log") == space.run("select count(*) from log")
