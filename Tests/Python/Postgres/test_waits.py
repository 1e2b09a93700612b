"""Pauses, reboots and slow disks, which are no failures."""

import os
import signal
import time

import pytest

from harness.nodes import NODES, eventually


def pause(cluster, node, seconds):
    cluster.suspend(node)
    time.sleep(seconds)
    os.kill(cluster.pid(node), signal.SIGCONT)


@pytest.mark.parametrize(("setting", "seconds"), [("", 0.7), pytest.param("15s", 5, marks=pytest.mark.long)])
def test_a_pause_of_the_primary_ends_no_session(cluster, shop, setting, seconds):
    shop.alter("--set", f"kintsugi.failover_after={setting}")
    a, b, _ = shop.roles()
    with shop.connect(a) as near, shop.connect(b) as far:
        for number, session in enumerate([near, far]):
            session.execute(f"begin; insert into t values ({number})")
        pause(cluster, a, seconds)
        for session in near, far:
            session.execute("commit")
    assert shop.roles()[0] == a


def test_a_killed_primary_is_not_waited_for(cluster, shop, refusal):
    assert "at most 20s" in refusal("space", "alter", "shop", "--set", "kintsugi.failover_after=1min")
    shop.alter("--set", "kintsugi.failover_after=20s")
    a, b, _ = shop.roles()
    cluster.kill(a)
    shop.run("insert into t values (1)", b, connect_timeout=15)
    cluster.start(a)
    shop.alter("--set", "kintsugi.failover_after=")


@pytest.mark.long
def test_a_copy_that_was_away_fetches_its_wal_from_another_primary(cluster, shop):
    a, b, c = shop.roles()
    inode = (shop.path(c) / "data").stat().st_ino
    cluster.stop(c)
    for _ in range(60):
        shop.run("select pg_logical_emit_message(true, '', repeat('x', 100000)) from generate_series(1, 100)", a)
    cluster.ask("transfer", "--group", "shop", "--to", str(b))
    shop.run_directly(b, "checkpoint")
    cluster.start(c)
    shop.roles()
    assert (shop.path(c) / "data").stat().st_ino == inode
    eventually("the usual limit", lambda: shop.run("show wal_keep_size") == ["512MB"])


@pytest.mark.long
def test_a_rolling_restart_moves_the_primary_to_a_node_that_it_has_passed(cluster, shop):
    shop.roles()
    cluster.ask("transfer", "--group", "shop", "--to", "2")
    for node in reversed(NODES):
        shop.roles()
        cluster.stop(node)
        cluster.start(node)
    assert shop.roles()[0] == 3
