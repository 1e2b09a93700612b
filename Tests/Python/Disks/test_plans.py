"""Placement, plans, `survives` and databases, on four nodes with small disks."""

import contextlib
import os
from concurrent.futures import ThreadPoolExecutor, wait

import psycopg
import pytest
import redis

from harness.nodes import HOST, Cluster, eventually
from harness.postgres import Space as Postgres
from harness.sickness import Disk
from harness.spaces import Bucket
from harness.testing import BINARY, PASSWORD, PORT, margin, refusal, space

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="mounts file systems")

NODES = (1, 2, 3, 4)
DISK_MEGABYTES = 400
# An eighth of the disk is the margin, and databases leave three quarters of that.
MARGIN = (DISK_MEGABYTES << 20) // 8
ROW = "insert into t values (repeat('x', 200000))"
LARGE_ROW = "insert into t values (repeat('x', 600000))"


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    return tmp_path_factory.mktemp("plans")


@pytest.fixture(scope="module")
def disks(folder):
    with contextlib.ExitStack() as stack:
        yield {node: stack.enter_context(Disk(folder / str(node), DISK_MEGABYTES)) for node in NODES}


@pytest.fixture(scope="module")
def running(folder, disks):
    with Cluster(BINARY, folder, PORT, ["--journal-segment-bytes", "1mb", "--checkpoint-bytes", "2mb"]) as cluster:
        cluster.founders = NODES
        cluster.require_password(PASSWORD)
        cluster.start(*NODES)
        cluster.ask("cluster", "balance", "off")
        yield cluster


@pytest.fixture
def cluster(running):
    # An earlier test's filler counts until the nodes have measured their disks again.
    eventually("the nodes to have room", lambda: report_free(running, NODES, above=2 * MARGIN))
    eventually("the nodes to be well", lambda: survives(running, "default") == 1)
    yield running
    for listed in running.ask("space", "list")["spaces"][1:]:
        space(running, f"drop {listed['name']}")


def survives(cluster, name):
    return space(cluster, f"show {name}")["survives"]


def report_free(cluster, nodes, above=0, below=DISK_MEGABYTES << 20):
    """Whether all these nodes answer, and have measured so many free bytes."""
    reports = cluster.ask("top")["nodes"]
    free = {each["id"]: each["resources"]["disk_free_bytes"] for each in reports if each.get("resources")}
    return all(node in free and above < free[node] < below for node in nodes)


def cache(cluster, created):
    return redis.Redis(HOST, cluster.port(2, "redis"), created["number"], password=PASSWORD)


def connect(cluster, name):
    port = cluster.port(2, "postgres")
    return psycopg.connect(host=HOST, port=port, dbname=name, user="harness", password=PASSWORD, autocommit=True)


def accepts(connection, sql):
    try:
        connection.execute(sql)
    except psycopg.errors.DiskFull:
        return False
    return True


def rows_until_refused(connection, most):
    return next(count for count in range(most) if not accepts(connection, ROW))


def test_a_full_disk_counts_for_nothing_and_gets_no_new_copy(cluster, disks):
    def has_failed():
        # The journal has some room of its own.
        cache(cluster, {"number": 0}).set("blob", os.urandom(1 << 20))
        return survives(cluster, "default") == 0

    with disks[1].filled():
        eventually("one failure less", has_failed)
        created = space(cluster, "create jobs")
        assert created["nodes"] == [2, 3, 4]
        assert cache(cluster, created).set("first", 1)
        # Its own three copies are well, but the cluster's majority is all that is left.
        assert survives(cluster, "jobs") == 0


def test_a_plan_sums_its_copies_and_refuses_unless_it_is_forced(cluster, disks):
    with disks[4].filled(leaving=MARGIN // 2):
        eventually("node 4 to be known as short", lambda: goes_around_node_4(cluster))
        pages = space(cluster, "create pages --shards 4")
        assert pages["nodes"] == [1, 2, 3]
    for key in range(100):
        cache(cluster, pages).set(key, os.urandom(50_000))
    eventually("the size", lambda: space(cluster, "show pages")["bytes"] > 5_000_000)
    # Enough for any one shard.
    with disks[4].filled(leaving=margin(cluster, 4) + 3_000_000):
        eventually("the figures", lambda: "they need 10." in cluster.say("node", "drain", "1", "--dry-run"))
        assert "the disk of node 4 has no room" in refusal(cluster, "node drain 1").lower()
        assert "--force" in refusal(cluster, "space alter pages --copies 4")
        assert space(cluster, "alter pages --copies 4 --force")["nodes"] == list(NODES)


def goes_around_node_4(cluster):
    """The second shard would be on it otherwise."""
    nodes = space(cluster, "create probe --shards 2")["nodes"]
    space(cluster, "drop probe")
    return nodes == [1, 2, 3]


def test_a_database_leaves_the_margin_and_deleting_makes_room(cluster, disks):
    space(cluster, "create shop --kind database")
    with contextlib.ExitStack() as stack:
        shop = stack.enter_context(connect(cluster, "shop"))
        shop.execute("create table t (line text)")
        for disk in disks.values():
            stack.enter_context(disk.filled(leaving=MARGIN * 3 // 4 + (12 << 20)))
        rows = rows_until_refused(shop, 1000)
        assert rows > 0 and all(disk.free > MARGIN // 4 for disk in disks.values())
        assert shop.execute("select count(*) from t").fetchone() == (rows,)
        assert cache(cluster, {"number": 0}).set("beside", 1)
        shop.execute("delete from t")
        assert all(accepts(shop, ROW) for _ in range(rows // 2))
        shop.execute("drop table t")


def test_a_rewrite_does_not_take_the_margin(cluster, disks):
    space(cluster, "create shop --kind database")
    with contextlib.ExitStack() as stack:
        shop = stack.enter_context(connect(cluster, "shop"))
        shop.execute("create table t (line text)")
        assert all(accepts(shop, ROW) for _ in range(40))
        for disk in disks.values():
            stack.enter_context(disk.filled(leaving=MARGIN // 2))
        eventually("the margin to be known", lambda: report_free(cluster, NODES, below=MARGIN))
        eventually("the verdict", lambda: "has only" in cluster.say("status"))
        eventually("the refusal", lambda: not accepts(shop, "update t set line = repeat(md5(random()::text), 6250)"))
        assert shop.execute("select count(*) from t").fetchone() == (40,)
        assert accepts(shop, "delete from t")


def test_a_node_reports_the_room_that_it_judges_writes_by(cluster, disks):
    # With one copy, no message is between the measurement and the judgement.
    (node,) = space(cluster, "create shop --kind database --copies 1")["nodes"]
    with connect(cluster, "shop") as shop:
        shop.execute("create table t (line text)")
        for _ in range(3):
            with disks[node].filled(leaving=MARGIN // 4):
                eventually("the shortage", lambda: report_free(cluster, [node], below=MARGIN))
                assert not accepts(shop, ROW)
                assert f"the disk of node {node} has only" in cluster.say("status").lower()
            eventually("room", lambda: report_free(cluster, [node], above=MARGIN))
            assert accepts(shop, ROW)


def test_a_plan_counts_the_chunks_of_a_bucket(cluster, disks):
    space(cluster, "create photos --kind files --copies 3")
    s3 = Bucket(cluster, "photos").client(2)
    for key in range(4):
        s3.put_object(Bucket="photos", Key=str(key), Body=os.urandom(1 << 20))
    with disks[4].filled(leaving=MARGIN // 2):
        eventually("the figures", lambda: "they need 1.0 MB" in cluster.say("node", "drain", "1", "--dry-run"))
        assert "the disk of node 4 has no room" in refusal(cluster, "space alter photos --copies 4").lower()


def test_a_change_of_strategy_waits_for_a_copy_that_is_behind(cluster, disks):
    carts = space(cluster, "create carts --strategy in-sync")
    follower = next(node for node in carts["nodes"] if node not in (1, space(cluster, "show carts")["leader"]))
    with ThreadPoolExecutor() as pool:
        with disks[follower].frozen():
            # It is acknowledged once the frozen copy no longer counts.
            assert redis.Redis(HOST, cluster.port(1, "redis"), carts["number"], password=PASSWORD).set("cart", 1)
            change = pool.submit(space, cluster, "alter carts --strategy consensus")
            wait([change], timeout=1)
        assert change.result()["strategy"] == "consensus"


def test_max_disk_limits_an_embedded_database(cluster):
    assert "a cache has maxmemory" in refusal(cluster, "space alter default --max-disk 1mb")
    assert space(cluster, "create shop --kind database --max-disk 1mb")["max_disk"] == 1 << 20
    with connect(cluster, "shop") as shop:
        shop.execute("create table t (line text)")
        assert all(accepts(shop, ROW) for _ in range(3))
        eventually("the verdict", lambda: not accepts(shop, LARGE_ROW) and "shop has no room" in cluster.say("status"))
        assert rows_until_refused(shop, 10) == 2
        assert 1_000_000 < space(cluster, "show shop")["disk_bytes"] <= 1 << 20
        assert "max-disk 1048576" in cluster.say("space", "list")
        shop.execute("delete from t")
        assert rows_until_refused(shop, 10) == 5
        assert "max_disk" not in space(cluster, "alter shop --max-disk 0")
        eventually("the write", lambda: accepts(shop, ROW))


def test_max_disk_limits_stock_postgresql(cluster):
    stock = Postgres(cluster, "stock", "--copies", "1")
    limit = stock.info()["disk_bytes"] + (2 << 20)
    assert space(cluster, f"alter stock --max-disk {limit}")["max_disk"] == limit
    with stock.connect() as connection:
        connection.execute("create table log as select generate_series(1, 100000) n")
        eventually("the refusal", lambda: not accepts(connection, "insert into log values (0)"))
        assert connection.execute("select max(n) from log").fetchone() == (100000,)
        connection.execute("truncate log")
        eventually("the write", lambda: accepts(connection, "insert into log values (0)"))
