"""Shards and caches whose nodes are down, for a while or for good."""

import contextlib

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from harness.nodes import HOST, NODES, TIMEOUT, Cluster, eventually
from harness.testing import BINARY, PORT, refusal, space

LIBRARY = "#!lua name=app\nredis.register_function('one', function() return 1 end)"
# One in each of three shards.
KEYS = "bca"


@pytest.fixture
def cluster(tmp_path):
    with Cluster(BINARY, tmp_path, PORT, ["--checkpoint-seconds", "1"]) as cluster:
        cluster.request_timeout = "5s"
        yield cluster


def connect(cluster, node, number):
    options = {"socket_timeout": TIMEOUT, "retry": Retry(NoBackoff(), 0), "decode_responses": True}
    return redis.Redis(HOST, cluster.port(node, "redis"), number, **options)


def succeeds(action):
    try:
        return action()
    except redis.RedisError:
        return None


def test_a_shard_that_missed_a_change_is_shown_and_catches_up(cluster):
    cluster.start(*NODES)
    created = space(cluster, "create s --shards 3 --copies 1")
    live, _, dead = (shard["nodes"][0] for shard in created["shards"])
    client = connect(cluster, live, created["number"])
    client.mset(dict.fromkeys(KEYS, 1))
    cluster.kill(dead)
    with pytest.raises(redis.ResponseError, match=r"UNKNOWN.*s/3"):
        client.function_load(LIBRARY)
    assert space(cluster, "show s")["shards_behind"] == ["s/3"]
    assert "shard s/3 is behind" in cluster.say("status")
    cluster.start(dead)
    eventually("the shard to catch up", lambda: succeeds(lambda: client.fcall("one", 1, "a")))
    eventually("status to say so", lambda: "shards_behind" not in space(cluster, "show s"))


@pytest.mark.parametrize("is_disk_needed", [True, pytest.param(False, marks=pytest.mark.long)])
def test_a_shard_without_a_copy_starts_empty_and_the_copy_is_set_aside(cluster, is_disk_needed):
    cluster.start(*NODES)
    created = space(cluster, "create s --shards 3 --copies 1 --maxmemory 30mb")
    dead, live, other = (shard["nodes"][0] for shard in created["shards"])
    if is_disk_needed:
        second = space(cluster, "create second --shards 3 --copies 1")["number"]
        connect(cluster, live, second).mset(dict.fromkeys(KEYS, "kept"))
    client = connect(cluster, live, created["number"])
    client.mset(dict.fromkeys(KEYS, "precious"))
    client.function_load(LIBRARY)
    listener = connect(cluster, other, created["number"]).pubsub(ignore_subscribe_messages=True)
    listener.subscribe("news")
    eventually("the subscription", lambda: client.publish("news", "first") == 1)

    def is_kept_in(pattern):
        with contextlib.suppress(FileNotFoundError):
            return any(file.is_file() and b"precious" in file.read_bytes() for file in cluster.data(dead).glob(pattern))

    eventually("a checkpoint", lambda: is_kept_in("snapshots/*.snapshot"))
    cluster.kill(dead)
    eventually("the outage", lambda: space(cluster, "show s").get("leader") is None)

    recover = f"space recover s --from {live} --accept-loss"
    assert "pass --stopped" in refusal(cluster, recover)
    assert "starts empty" in cluster.say(*recover.split(), "--stopped")
    assert eventually("the shard", lambda: succeeds(lambda: client.mget(*KEYS))) == [None, "precious", "precious"]
    assert client.set("b", "new")
    eventually("its functions", lambda: succeeds(lambda: client.fcall("one", 1, "b")))
    assert space(cluster, "show s")["maxmemory"] == 30 << 20
    eventually("its subscriber", lambda: client.publish("news", "again") == 1, 30)
    assert any(incident["cause"] == "rolled back" for incident in cluster.ask("incidents")["incidents"])

    cluster.start(dead)
    pattern = "quarantine/lost-*" if is_disk_needed else "lost-*/**/*"
    eventually("the copy to be set aside", lambda: is_kept_in(pattern))
    assert eventually("its node", lambda: succeeds(lambda: connect(cluster, dead, created["number"]).get("b"))) == "new"
    if is_disk_needed:
        kept = eventually("the other cache", lambda: succeeds(lambda: connect(cluster, live, second).mget(*KEYS)))
        assert kept == ["kept"] * 3
    cluster.kill(*NODES)
    cluster.start(*NODES)
    assert eventually("a restart", lambda: succeeds(lambda: client.get("b"))) == "new"


@pytest.mark.long
@pytest.mark.parametrize("kind", ["postgres", "files"])
def test_a_recovery_keeps_a_disk_with_contents_outside_the_log(cluster, kind):
    cluster.start(*NODES)
    shards = space(cluster, "create s --shards 3 --copies 1")["shards"]
    dead = space(cluster, f"create other --kind {kind} --copies 1")["nodes"][0]
    eventually("its placement", lambda: space(cluster, "show other")["settled"])
    (shard,) = (each["name"] for each in shards if each["nodes"] == [dead])
    cluster.kill(dead)
    eventually("the outage", lambda: not all(each.get("leader") for each in space(cluster, "show s")["shards"]))
    outcome = cluster.ask("space", "recover", shard, "--from", str(dead % 3 + 1), "--accept-loss", "--stopped")
    assert (outcome["aside"], outcome.get("copy_aside")) == ([], [dead])


@pytest.mark.parametrize("master", ["leader", pytest.param("sticky", marks=pytest.mark.long)])
def test_sentinels_name_a_master_while_default_is_down(cluster, master):
    cluster.listeners = ["sentinel"]
    cluster.flags = ["--sentinel-master", master]
    cluster.start(*NODES)
    number = space(cluster, "create sessions")["number"]
    space(cluster, "alter default --copies 1 --force")
    cluster.kill(*space(cluster, "show default")["nodes"])
    addresses = [(HOST, cluster.port(node, "sentinel")) for node in cluster.running]
    sentinel = redis.Sentinel(addresses, socket_timeout=TIMEOUT)
    eventually("default to be down", lambda: space(cluster, "show default").get("leader") is None)
    # A sentinel that depends on `default` gives up after three seconds.
    assert not succeeds(lambda: connect(cluster, cluster.running[0], 0).get("key"))
    client = sentinel.master_for("mymaster", db=number)
    eventually("a master", lambda: succeeds(lambda: client.incr("visits")), 30)
    assert client.role()[0] == b"master"


def test_every_node_can_report_that_it_takes_writes(cluster):
    cluster.flags = ["--redis-role", "master"]
    cluster.start(*NODES)
    for client in (connect(cluster, node, 0) for node in NODES):
        assert [client.info("replication")["role"], client.role()[0]] == ["master", "master"]
