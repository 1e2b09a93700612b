"""Damaged WAL, and standbys that take no connections."""

import contextlib
import fcntl
import os
import signal
import subprocess
import time
import urllib.request
from pathlib import Path

import pytest

from harness.nodes import HOST, NODES, eventually
from harness.sickness import lose_wal, replayer, stopped

long = pytest.mark.long


def wal_end(space, primary):
    """No checkpoint is under way afterwards. A server that has lost its last checkpoint's record does not start."""
    space.run_directly(primary, "checkpoint")
    with space.connect() as connection:
        return connection.execute("select * from pg_walfile_name_offset(pg_current_wal_flush_lsn())").fetchone()


def cut_power(cluster, space):
    servers = [os.pidfd_open(space.postmaster(node)) for node in NODES]
    for node in NODES:
        os.kill(cluster.pid(node), signal.SIGSTOP)
    for node in NODES:
        cluster.kill(node)

    def has_ended(server):
        try:
            return Path(f"/proc/self/fdinfo/{server}").read_text().split("Pid:")[1].split()[0] == "-1"
        except OSError:
            return True

    eventually("the servers to end", lambda: all(has_ended(server) for server in servers))
    for server in servers:
        os.close(server)


def start(cluster, *nodes):
    """Does not wait for their copies."""
    cluster.start(*nodes, waits=False)
    eventually("the nodes", lambda: all("ready node=" in cluster.log(node) for node in nodes))


@contextlib.contextmanager
def locked(directory):
    descriptor = os.open(directory, os.O_RDONLY)
    fcntl.flock(descriptor, fcntl.LOCK_EX)
    yield
    os.close(descriptor)


def metric(cluster, node, name):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    lines = opener.open(f"http://{HOST}:{cluster.base_port + 400 + node}/metrics").read().decode().splitlines()
    return [float(line.split()[-1]) for line in lines if line.startswith(f"kintsugi_{name}")]


def open_many_savepoints(space, roles):
    """Until the connection closes, a standby that starts takes no connections."""
    connection = space.connect(roles[0])
    connection.execute("begin;" + "".join(f"savepoint s; insert into t values ({n});" for n in range(1, 100)))
    space.run_directly(roles[0], "checkpoint")
    space.run("insert into t values (0)")
    for node in roles[1:]:
        eventually("the replay", lambda node=node: space.run_directly(node, "table t"))
        space.run_directly(node, "checkpoint")
    return connection


@long
def test_copies_that_take_no_connections_serve_after_a_power_cut_within_a_long_record(cluster, shop):
    roles = shop.roles()
    with contextlib.closing(open_many_savepoints(shop, roles)), shop.without_wal(*roles):
        (end,) = shop.run_directly(roles[0], "select pg_logical_emit_message(true, '', repeat('x', 100000000))")
        (segment,) = shop.run_directly(roles[0], f"select pg_walfile_name('{end}'::pg_lsn - 5000000)")
        cut_power(cluster, shop)
    # The standbys have as much of it as the primary.
    lose_wal(shop.path(roles[0]), segment, 8192)
    for node in roles[1:]:
        subprocess.run(["cp", "-a", shop.path(roles[0]) / "data/pg_wal", shop.path(node) / "data"], check=True)
    cluster.start(*NODES)
    assert shop.run("table t") == [0]


def test_a_primary_that_lost_its_tail_does_not_overwrite_slower_standbys(cluster, shop):
    a, b, c = shop.roles()
    end = wal_end(shop, a)
    shop.run("insert into t select generate_series(1, 200000)")
    # Both standbys have it.
    for node in (b, c):
        eventually("the replay", lambda node=node: shop.run_directly(node, "select 1 from t where id = 1"))
    cut_power(cluster, shop)
    lose_wal(shop.path(a), *end)
    inode = (shop.path(a) / "data").stat().st_ino
    # The standbys' servers cannot start while their directories are locked.
    with locked(shop.path(b)), locked(shop.path(c)):
        start(cluster, *NODES)
        time.sleep(4)
    shop.roles()
    assert shop.run("select count(*) from t") == [200000]
    assert shop.roles()[0] != a
    assert (shop.path(a) / "data").stat().st_ino != inode, "its pages may be ahead of its WAL"
    assert shop.info()["postgres"]["wal_bytes_lost"] == 0


@long
def test_the_space_waits_for_the_only_copy_that_has_the_commits(cluster, shop):
    a, b, c = shop.roles()
    end = wal_end(shop, a)
    with shop.without_wal(a, c):
        for _ in range(3):
            shop.run("insert into t select coalesce(max(id), 0) + 1 from t")
            # The primary records once a second what its quorum has.
            time.sleep(1.5)
        cut_power(cluster, shop)
    lose_wal(shop.path(a), *end)
    start(cluster, a, c)
    eventually("the advice", lambda: f"lacks acknowledged commits: start node {b}" in cluster.say("space", "list"))
    cluster.start(b)
    assert shop.run("table t order by 1") == [1, 2, 3]


@long
def test_a_loss_beyond_the_fault_model_is_reported_and_kept(cluster, create):
    space = create()
    a, b, c = space.roles()
    with space.connect(a) as connection, space.without_wal(a, c):
        end = wal_end(space, a)
        # Its node records nothing more while the server does not answer it.
        query = "select pid from pg_stat_activity where query = 'EXECUTE probe'"
        with stopped(space.run_directly(a, query)[0]):
            connection.execute("insert into t values (1)")
            cut_power(cluster, space)
    lose_wal(space.path(a), *end)
    start(cluster, a, c)
    assert space.run("table t", a) == []
    cluster.start(b)
    eventually("the loss", lambda: space.info()["postgres"]["wal_bytes_lost"])
    eventually("the incident", lambda: any(i["cause"] == "rolled back" for i in cluster.ask("incidents")["incidents"]))
    assert [kept["node"] for kept in cluster.ask("quarantine", "list")["wal"] if kept["space"] == "other"] == [b]
    eventually("the alert's metric", lambda: metric(cluster, a, "unknown_losses") != [0])


def test_wal_that_nobody_heard_of_is_kept_and_is_no_loss(cluster, shop):
    a, b, c = shop.roles()
    timeline = shop.info()["postgres"]["timeline"]
    with shop.without_wal(a, b, c):
        shop.run_directly(a, "insert into t values (1)")
        cluster.kill(a)
    assert shop.run("table t", b) == []
    cluster.start(a)
    shop.roles()
    kept = shop.path(a) / "quarantine" / f"{timeline:08X}"
    waldump = Path(f"/proc/{shop.postmaster(b)}/exe").resolve().with_name("pg_waldump")
    assert b"COMMIT" in subprocess.check_output([waldump, "--path", kept, *(kept / "range").read_text().split()])
    assert shop.info()["postgres"]["wal_bytes_lost"] == 0


@long
def test_lost_commits_show_in_the_metrics_that_the_alert_watches(cluster, create):
    space = create("--strategy", "primary-backup")
    a, b, c = space.roles()
    (lost,), (unknown,) = metric(cluster, b, "writes_lost_total"), metric(cluster, b, "unknown_losses")
    with space.without_wal(a, b, c):
        for number in (1, 2):
            space.run(f"insert into t values ({number})", a)
        cluster.kill(a)
    eventually("a loss of unknown size", lambda: metric(cluster, b, "unknown_losses") == [unknown + 1])
    cluster.start(a)
    eventually("the count", lambda: metric(cluster, b, "writes_lost_total") == [lost + 2])
    assert max(metric(cluster, b, "postgres_wal_lost_bytes")) > 0


def test_standbys_without_connections_stream_and_take_over(cluster, shop):
    a, b, c = roles = shop.roles()
    with open_many_savepoints(shop, roles) as importer:
        for node in (b, c):
            cluster.stop(node)
            cluster.start(node)
            assert "cloning" not in cluster.log(node)
            with pytest.raises(Exception, match="not yet accepting connections"):
                shop.run_directly(node, "select")
        shop.run("insert into t values (100)")
        cluster.kill(a)
        importer.close()
    assert shop.run("table t order by 1", b) == [0, 100]
    cluster.start(a)


@long
def test_two_standbys_without_connections_serve_after_a_power_cut(cluster, shop):
    a, b, c = roles = shop.roles()
    importer = open_many_savepoints(shop, roles)
    cut_power(cluster, shop)
    importer.close()
    start(cluster, b, c)
    assert shop.run("table t", b) == [0]
    cluster.start(a)


@long
def test_wal_stays_for_a_connected_standby(cluster, create):
    space = create("--set", "wal_keep_size=0", "--set", "max_wal_size=8MB", "--set", "min_wal_size=8MB")
    a, _, c = space.roles()
    inode = (space.path(c) / "data").stat().st_ino
    with space.without_wal(a, c):
        for number in range(6):
            space.run(f"insert into t values ({number})")
            space.run_directly(a, "select pg_switch_wal()")
            space.run_directly(a, "checkpoint")
    eventually("the rows", lambda: len(space.run_directly(c, "table t")) == 6)
    assert (space.path(c) / "data").stat().st_ino == inode


def test_a_standbys_lag_is_shown(cluster, shop):
    a, b, _ = shop.roles()

    def lag():
        copy = next(copy for copy in shop.info()["postgres"]["copies"] if copy["node"] == b)
        return copy.get("flush_lag_bytes"), copy.get("replay_lag_bytes")

    with stopped(replayer(shop.path(b))):
        shop.run("insert into t select generate_series(1, 10000)")
        eventually("the lag", lambda: lag()[0] == 0 and (lag()[1] or 0) > 500_000)
        eventually("the metric", lambda: max(metric(cluster, a, "postgres_replay_lag_bytes")) > 500_000)
        assert "replay lag" in cluster.say("space", "show", "shop")
    eventually("the replay", lambda: lag() == (0, 0))
