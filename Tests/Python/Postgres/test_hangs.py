"""Servers that hang, and servers that only look so. Most of the time goes into timeouts."""

import contextlib
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest

from harness.nodes import eventually
from harness.sickness import replayer, stopped

pytestmark = pytest.mark.long
# Longer than a node takes to find a hang.
PATIENCE_SECONDS = 14
CLONE_SILENCE_SECONDS = 60


def incidents(cluster, node):
    return [i for i in cluster.ask("incidents")["incidents"] if (i["node"], i["cause"]) == (node, "postgres failed")]


def test_a_primary_that_takes_no_login_is_replaced(cluster, shop):
    a, b, _ = shop.roles()
    with stopped(shop.postmaster(a)):
        shop.run("insert into t values (1)", b)
        assert shop.roles()[0] != a
    eventually("the incident", lambda: [i["state"] for i in incidents(cluster, a)][-1:] == ["closed"])
    assert (shop.failovers()[-1]["from"], shop.failovers()[-1]["writes_lost"]) == (a, 0)
    assert shop.failovers()[-1]["delay_ms"][str(b)] > 3000


def test_the_only_copy_is_restarted_if_it_hangs(create):
    space = create("--copies", "1")
    (a,) = space.roles()
    with stopped(space.postmaster(a)):
        space.run("insert into t values (1)")


def test_a_standby_whose_replay_hangs_is_restarted_and_not_cloned(cluster, shop):
    b = shop.roles()[1]
    server, inode = shop.postmaster(b), (shop.path(b) / "data").stat().st_ino
    with stopped(replayer(shop.path(b))):
        shop.run("insert into t values (1)")
        eventually("the restart", lambda: not Path(f"/proc/{server}").exists())
        shop.roles()
    assert incidents(cluster, b)
    assert (shop.path(b) / "data").stat().st_ino == inode


def test_a_standby_whose_replay_hangs_stays_a_witness(cluster, shop):
    a, b, c = shop.roles()
    with stopped(replayer(shop.path(b))), shop.without_wal(a, c):
        shop.run("insert into t values (1)")
        cluster.kill(a)
        assert shop.run("table t", c) == [1]
    cluster.start(a)


def checkpointer(space, node):
    return space.run_directly(node, "select pid from pg_stat_activity where backend_type = 'checkpointer'")[0]


def test_a_transfer_waits_for_a_slow_checkpoint_while_the_primary_serves(cluster, shop):
    a, b, _ = shop.roles()
    with ThreadPoolExecutor() as pool, shop.connect(a) as session:
        with stopped(checkpointer(shop, a)):
            transfer = pool.submit(cluster.ask, "transfer", "--group", "shop", "--to", str(b))
            time.sleep(PATIENCE_SECONDS)
            session.execute("insert into t values (1)")
        assert transfer.result()["to"] == b


def test_a_clone_is_repeated_if_its_files_stop_arriving_but_not_if_they_are_slow(cluster, shop, monkeypatch):
    a, b, _ = shop.roles()
    shop.run("create table wide with (fillfactor = 10) as select repeat('x', 500) from generate_series(1, 12000)")
    senders = "select pid from pg_stat_progress_basebackup where backup_streamed > 0"
    cluster.stop(b)
    monkeypatch.setattr(cluster, "flags", [*cluster.flags, "--rebuild-rate=1mb"])
    cluster.start(b)
    shop.roles()
    with ThreadPoolExecutor() as pool:
        pool.submit(cluster.ask, "space", "rebuild", "shop", "--node", str(b))
        (sender,) = eventually("the clone", lambda: shop.run_directly(a, senders))
        time.sleep(CLONE_SILENCE_SECONDS + 10)
        assert shop.run_directly(a, senders) == [sender]
        with stopped(sender):
            shop.run("drop table wide")
            eventually("the clone's end", lambda: "pg_basebackup made no progress" in cluster.log(b))
            eventually("another clone", lambda: shop.info()["postgres"].get("rebuilding") is None)
            shop.roles()


def test_a_primary_at_max_connections_keeps_its_role(shop):
    a = shop.roles()[0]
    timeline = shop.info()["postgres"]["timeline"]
    with contextlib.ExitStack() as sessions:
        # Also those that are reserved for the nodes.
        with pytest.raises(psycopg.OperationalError, match="too many clients"):
            for _ in range(300):
                direct = psycopg.connect(host=str(shop.path(a) / "run"), user="kintsugi_admin", dbname="postgres")
                sessions.enter_context(direct)
        time.sleep(PATIENCE_SECONDS)
        assert (shop.info()["leader"], shop.info()["postgres"]["timeline"]) == (a, timeline)


def test_a_primary_that_waits_for_its_standbys_keeps_its_role(shop):
    a, b, c = shop.roles()
    timeline = shop.info()["postgres"]["timeline"]
    with shop.without_wal(a, b, c):
        time.sleep(PATIENCE_SECONDS)
    assert (shop.roles()[0], shop.info()["postgres"]["timeline"]) == (a, timeline)
