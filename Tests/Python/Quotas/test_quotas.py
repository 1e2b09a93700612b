"""Quotas and eviction, with real nodes and clients."""

import os
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from urllib.request import urlopen

import psycopg
import pytest
import redis
from botocore.exceptions import ClientError

from harness.nodes import HOST, NODES, TIMEOUT, Cluster, eventually
from harness.spaces import STRATEGIES, Bucket, Database
from harness.testing import BINARY, PORT, space

INSERT = "insert into t (body) values (repeat('x', 10000))"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(BINARY, tmp_path_factory.mktemp("quotas"), PORT, ["--max-memory", "16mb"]) as cluster:
        cluster.start(*NODES)
        yield cluster


def connect(cluster, node, number):
    # Listing the spaces brings the node's catalog up to date.
    cluster.run("space", "list", "--connect", cluster.address(node, "redis"))
    return redis.Redis(HOST, cluster.port(node, "redis"), number, socket_timeout=TIMEOUT)


def fill(write, error):
    """Writes until that is refused, and returns the number of writes before."""
    for count in range(1000):
        try:
            write(count)
        except error:
            return count
    pytest.fail("nothing was refused")


def put(bucket, key):
    bucket.client(1).put_object(Bucket=bucket.name, Key=str(key), Body=os.urandom(40_000))


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("create bad --maxmemory-policy lru", "allkeys-lru"),
        ("alter default --maxmemory much", "500mb"),
        ("create bad --kind files --maxmemory-policy allkeys-lru", "only caches"),
    ],
)
def test_bad_flags_are_refused(cluster, capfd, words, message):
    with pytest.raises(subprocess.CalledProcessError) as failure:
        space(cluster, words)
    assert message in (capfd.readouterr().err + failure.value.output).lower()


@pytest.mark.parametrize("strategy", STRATEGIES)
def test_evictions_show_at_nodes_with_and_without_a_copy(cluster, strategy):
    flags = f"--strategy {strategy} --copies 2 --maxmemory 200kb --maxmemory-policy allkeys-lfu"
    created = space(cluster, f"create {strategy} {flags}")
    assert (created["maxmemory"], created["maxmemory_policy"]) == (204800, "allkeys-lfu")
    clients = [connect(cluster, node, created["number"]) for node in NODES]
    with pytest.raises(redis.ResponseError, match="one of the following"):
        clients[0].config_set("maxmemory-policy", "lru")
    clients[0].config_set("notify-keyspace-events", "Ee", "lfu-log-factor", 0)
    listeners = [client.pubsub() for client in clients]
    for client, listener in zip(clients, listeners, strict=True):
        listener.subscribe(f"__keyevent@{created['number']}__:evicted")
        assert listener.get_message(timeout=TIMEOUT)["type"] == "subscribe"
        client.config_resetstat()
        client.delete("hot")
        client.set("hot", 1)
        eventually("hints", lambda at=client: at.get("hot") and all(c.object("freq", "hot") > 5 for c in clients))

    for key in range(60):
        clients[key % 3].set(key, b"x" * 8000)
    assert len({listener.get_message(timeout=TIMEOUT)["data"] for listener in listeners}) == 1
    eventually("counts", lambda: all(c.info("stats")["evicted_keys"] == 61 - c.dbsize() for c in clients))
    eventually("sizes", lambda: all(150_000 < c.info("memory")["used_memory"] <= 204800 for c in clients))
    for client in clients:
        with pytest.raises(redis.OutOfMemoryError):
            client.set("huge", b"x" * 204_000)

    space(cluster, f"alter {strategy} --maxmemory 50kb")
    eventually("the lower quota", lambda: clients[0].dbsize() < 8)
    space(cluster, f"alter {strategy} --maxmemory 1kb --maxmemory-policy noeviction")
    for client in clients:
        with pytest.raises(redis.OutOfMemoryError):
            client.set("k", "v")
        assert client.delete("k") == 0


def test_removing_other_keys_does_not_abort_a_watch(cluster):
    client = connect(cluster, 1, space(cluster, "create watched")["number"])
    keys = dict.fromkeys(range(2000), 1)
    client.mset(keys)
    with client.pipeline() as transaction:
        transaction.watch("absent")
        client.delete(*keys)
        transaction.multi()
        assert transaction.incr("absent").execute() == [1]


def test_a_full_database_takes_deletions_among_refused_insertions(cluster):
    space(cluster, "create shop --kind database --maxmemory 300kb")
    database, is_over = Database(cluster, "shop"), threading.Event()

    def insist():
        with database.connect(1) as session:
            while not is_over.is_set():
                with pytest.raises(psycopg.errors.OutOfMemory):
                    session.execute(INSERT)

    with database.connect(1) as sql, ThreadPoolExecutor() as pool:
        sql.execute("create table t (id serial primary key, body text)")
        assert 20 <= fill(lambda _: sql.execute(INSERT), psycopg.errors.OutOfMemory) <= 30
        space(cluster, "alter shop --maxmemory 80kb")
        others = [pool.submit(insist) for _ in range(3)]
        try:
            for row in range(1, 11):
                assert sql.execute("delete from t where id = %s", [row]).rowcount == 1
        finally:
            is_over.set()
        for other in others:
            other.result()
        sql.execute("delete from t")
        sql.execute(INSERT)
    eventually("freed pages", lambda: space(cluster, "alter shop --maxmemory 80kb")["maxmemory_used"] < 80_000)


def test_a_full_bucket_takes_deletions(cluster):
    space(cluster, "create media --kind files --maxmemory 100kb")
    bucket = Bucket(cluster, "media")
    assert fill(lambda key: put(bucket, key), ClientError) == 2
    bucket.client(1).delete_object(Bucket="media", Key="0")
    put(bucket, 2)
    with pytest.raises(ClientError, match="InsufficientStorage"):
        put(bucket, 3)
    space(cluster, "alter media --maxmemory 0")
    put(bucket, 3)


@pytest.mark.parametrize("policy", ["noeviction", "volatile-lru"])
def test_status_and_metrics_show_a_full_quota(cluster, policy):
    cache = connect(cluster, 1, space(cluster, f"create brim --maxmemory 200000 --maxmemory-policy {policy}")["number"])
    fill(lambda key: cache.set(key, b"x" * 2000), redis.OutOfMemoryError)

    def status():
        command = [BINARY, "status", "--connect", cluster.address(1, "redis")]
        return subprocess.run(command, check=False, capture_output=True, text=True, timeout=TIMEOUT).stdout

    def metrics():
        with urlopen(f"http://{HOST}:{cluster.port(1, 'redis') + 400}/metrics", timeout=TIMEOUT) as response:
            return dict(line.rsplit(" ", 1) for line in response.read().decode().splitlines())

    labels = f'{{space="brim",policy="{policy}"}}'
    eventually("a warning", lambda: "brim uses" in status())
    eventually("the usage", lambda: int(metrics().get("kintsugi_quota_used_bytes" + labels, 0)) >= 190_000)
    assert int(metrics()["kintsugi_quota_pinned_bytes" + labels]) >= 190_000
    assert metrics()["kintsugi_quota_bytes" + labels] == "200000"
    cache.flushall()
    eventually("the warning to end", lambda: "brim" in (text := status()) and "brim uses" not in text)
    space(cluster, "drop brim")


def test_a_full_queue_stops_no_other_space(cluster):
    queue = connect(cluster, 1, space(cluster, "create runaway")["number"])
    assert fill(lambda _: queue.rpush("jobs", *[b"x" * 4000] * 50), redis.OutOfMemoryError) > 50
    assert connect(cluster, 2, 0).set("k", b"x" * 100_000)
    space(cluster, "create photos --kind files")
    put(Bucket(cluster, "photos"), 0)
    space(cluster, "create orders --kind database")
    with Database(cluster, "orders").connect(1) as sql:
        sql.execute("create table t (body text)")
        # More than the memory that is left: checkpoints move it to the disk.
        for _ in range(30):
            sql.execute("insert into t values (%s)", ["x" * 100_000])
