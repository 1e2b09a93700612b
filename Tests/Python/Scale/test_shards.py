from concurrent.futures import ThreadPoolExecutor
from urllib.request import urlopen

import pytest
import redis

from harness.nodes import HOST, NODES, TIMEOUT, eventually
from harness.testing import PASSWORD, refusal, space

VALUES = {f"key{number}": str(number) for number in range(200)}
LIBRARY = "#!lua name=l\nredis.register_function('f', function(keys) return redis.call('get', keys[1]) end)"
OPTIONS = {"password": PASSWORD, "socket_timeout": TIMEOUT, "decode_responses": True}


def connect(cluster, name, node=1):
    return redis.Redis(HOST, cluster.port(node, "redis"), space(cluster, f"show {name}")["number"], **OPTIONS)


def contents(client):
    keys = list(client.scan_iter(count=1000))
    assert client.dbsize() == len(keys)
    return dict(zip(keys, client.mget(keys), strict=True))


def test_plain_clients_use_shards_that_their_node_lacks(cluster):
    shards = space(cluster, "create plain --shards 3 --copies 1")["shards"]
    assert sorted(shard["nodes"] for shard in shards) == [[1], [2], [3]]
    client, other = connect(cluster, "plain"), connect(cluster, "plain", 2)
    pipeline = client.pipeline(transaction=False)
    for key, value in VALUES.items():
        pipeline.incrby(key, int(value))
    assert pipeline.execute() == list(range(200))
    with pytest.raises(redis.exceptions.ClusterCrossSlotError):
        client.pipeline().incr("key1").incr("key2").execute()
    assert contents(other) == VALUES

    client.config_set("notify-keyspace-events", "El")
    with other.pubsub() as events, ThreadPoolExecutor() as pool:
        events.psubscribe("*:rpush")
        assert events.get_message(timeout=TIMEOUT)["type"] == "psubscribe"
        for key in "abc":
            popped = pool.submit(other.blpop, key, TIMEOUT)
            eventually("the blocked client", lambda: other.info("clients")["blocked_clients"])
            client.rpush(key, "job")
            assert tuple(popped.result()) == (key, "job")
            assert events.get_message(timeout=TIMEOUT)["data"] == key


def test_cluster_clients_go_to_the_leaders_and_shards_outlast_kills(cluster):
    space(cluster, "create direct --shards 3")
    for shard, node in zip(["direct", "direct/2", "direct/3"], NODES, strict=True):
        cluster.ask("transfer", "--group", shard, "--to", str(node))

    def masters(node):
        client = redis.RedisCluster(HOST, cluster.port(node, "cluster"), username="direct", **OPTIONS)
        return [client.get_node_from_key(key).port for key in "bca"]

    ports = [cluster.port(node, "cluster") for node in NODES]
    eventually("three masters", lambda: all(masters(node) == ports for node in NODES))
    client = redis.RedisCluster(HOST, ports[0], username="direct", **OPTIONS)
    client.mset_nonatomic(VALUES)
    assert set(client.scan_iter(count=1000)) == set(VALUES)
    client.function_load(LIBRARY)
    assert [client.fcall("f", 1, key) for key in VALUES] == list(VALUES.values())
    cluster.kill(3)
    assert contents(connect(cluster, "direct")) == VALUES
    cluster.stop(1, 2)
    cluster.start(*NODES)
    assert contents(connect(cluster, "direct", 3)) == VALUES


def test_an_export_changes_the_number_of_shards_and_a_backup_keeps_it(cluster, tmp_path):
    space(cluster, "create before --shards 3 --copies 1")
    client = connect(cluster, "before")
    client.mset(VALUES)
    client.function_load(LIBRARY)
    assert "fixed" in refusal(cluster, "space alter before --shards 5")
    assert "cache of the shard" in refusal(cluster, f"space export before/2 {tmp_path}/file")
    assert "name has" in refusal(cluster, "space create before/2")
    space(cluster, f"export before {tmp_path}/file")
    space(cluster, f"import after {tmp_path}/file --shards 5")
    cluster.ask("backup", "create", f"{tmp_path}/backup")
    space(cluster, "drop after")
    cluster.ask("backup", "restore", f"{tmp_path}/backup", "--space", "after")
    assert len(space(cluster, "show after")["shards"]) == 5
    client = connect(cluster, "after", 2)
    assert contents(client) == VALUES
    assert [client.fcall("f", 1, key) for key in VALUES] == list(VALUES.values())


def test_each_shard_evicts_within_its_part_of_the_quota(cluster):
    space(cluster, "create small --shards 2 --maxmemory 2mb --maxmemory-policy allkeys-lru")
    client = connect(cluster, "small")
    for key in VALUES:
        client.set(key, "x" * 30_000)
    eventually("evictions", lambda: all(10 < shard["keys"] < 40 for shard in space(cluster, "show small")["shards"]))


def test_a_full_shard_is_named(cluster):
    space(cluster, "create tagged --shards 3 --maxmemory 900kb")
    client = connect(cluster, "tagged")
    with pytest.raises(redis.exceptions.OutOfMemoryError):
        for key in VALUES:
            client.set("{c}" + key, "x" * 3000)
    eventually("the warning", lambda: "The shard tagged/2 uses" in cluster.say("status"))
    metrics = f"http://{HOST}:{cluster.port(1, 'redis') + 400}/metrics"
    eventually("its metric", lambda: b'quota_used_bytes{space="tagged/2"' in urlopen(metrics).read())
    space(cluster, "drop tagged")


@pytest.mark.parametrize("name", ["whole", "divided --shards 2"])
def test_a_pipelined_config_get_sees_the_set_before_it(cluster, name):
    space(cluster, f"create {name}")
    pipeline = connect(cluster, name.split()[0]).pipeline(transaction=False)
    pipeline.config_set("maxmemory-samples", 8).config_get("maxmemory-samples")
    assert pipeline.execute() == [True, {"maxmemory-samples": "8"}]


def test_a_partial_export_saves_the_shards_that_are_left(cluster, tmp_path):
    shards = space(cluster, "create broken --shards 3 --copies 1")["shards"]
    connect(cluster, "broken").mset({"b": "first", "c": "second", "a": "third"})
    cluster.kill(shards[0]["leader"])
    eventually("the outage", lambda: space(cluster, "show broken").get("leader") is None)
    space(cluster, f"export broken {tmp_path}/file --partial")
    cluster.start(shards[0]["leader"])
    space(cluster, f"import rest {tmp_path}/file")
    assert contents(connect(cluster, "rest")) == {"c": "second", "a": "third"}
