"""Shards behave as one cache, whichever node a client asks and wherever their leaders are."""

from concurrent.futures import ThreadPoolExecutor

import pytest
import redis

from harness.nodes import HOST, NODES, TIMEOUT, eventually
from harness.testing import PASSWORD, space

OPTIONS = {"password": PASSWORD, "socket_timeout": TIMEOUT, "decode_responses": True}
# One in each of three shards.
KEYS = "bca"


def library(version):
    return f"#!lua name=app\nredis.register_function('version', function() return {version} end)"


def plain(cluster, name, node):
    return redis.Redis(HOST, cluster.port(node, "redis"), space(cluster, f"show {name}")["number"], **OPTIONS)


def direct(cluster, name, node):
    return redis.Redis(HOST, cluster.port(node, "cluster"), username=name, **OPTIONS)


def sharded(cluster, name):
    return redis.RedisCluster(HOST, cluster.port(1, "cluster"), username=name, **OPTIONS)


def lead(cluster, name, leaders):
    """Returns when every node names these masters."""
    for shard, node in zip([name, f"{name}/2", f"{name}/3"], leaders, strict=True):
        cluster.ask("transfer", "--group", shard, "--to", str(node))
    ports = [cluster.port(node, "cluster") for node in leaders]

    def masters(node):
        return [slots[2][1] for slots in direct(cluster, name, node).execute_command("CLUSTER", "SLOTS")]

    eventually("the masters", lambda: all(masters(node) == ports for node in NODES))


def test_a_master_serves_the_keys_that_it_has_listed(cluster):
    space(cluster, "create cleaned --shards 3")
    plain(cluster, "cleaned", 1).mset(dict.fromkeys(KEYS, 1))
    lead(cluster, "cleaned", [1, 1, 1])
    lead(cluster, "cleaned", [2, 2, 2])
    for listing in (redis.Redis.scan_iter, redis.Redis.keys):
        client = direct(cluster, "cleaned", 1)
        assert client.dbsize() == 3
        with pytest.raises(redis.exceptions.MovedError):
            client.get("a")
        assert [client.get(key) for key in listing(client)] == ["1"] * 3


def test_dropping_a_space_does_not_widen_the_scans_of_another(cluster):
    space(cluster, "create narrow --shards 3 --copies 1")
    plain(cluster, "narrow", 1).mset(dict.fromkeys(KEYS, 1))
    space(cluster, "create scratch")
    space(cluster, "drop scratch")
    masters = [direct(cluster, "narrow", node) for node in NODES]
    eventually("each key once", lambda: sorted(key for one in masters for key in one.scan_iter()) == sorted(KEYS))


def test_a_scan_reaches_every_key_while_leaders_move_and_with_an_old_map(cluster):
    space(cluster, "create scanned --shards 3")
    keys = {f"key{number}" for number in range(600)}
    plain(cluster, "scanned", 1).mset(dict.fromkeys(keys, 1))
    lead(cluster, "scanned", [1, 1, 2])
    client = sharded(cluster, "scanned")
    walk = client.scan_iter(count=10)
    seen = {next(walk) for _ in range(50)}
    lead(cluster, "scanned", [3, 2, 3])
    assert seen | set(walk) == keys
    assert len(client.get_primaries()) == 2
    assert set(client.scan_iter(count=100)) == set(client.keys(target_nodes=client.PRIMARIES)) == keys

    # The map outlives its cache, and lacks a master of the next.
    space(cluster, "drop scanned")
    space(cluster, "create scanned --shards 3")
    plain(cluster, "scanned", 1).mset(dict.fromkeys(keys, 1))
    for node in (1, 2):
        assert set(direct(cluster, "scanned", node).scan_iter(count=100)) == keys


def test_functions_reach_every_shard_from_any_node_and_may_be_repeated(cluster):
    space(cluster, "create loaded --shards 3")
    lead(cluster, "loaded", NODES)
    client = plain(cluster, "loaded", 1)
    assert direct(cluster, "loaded", 2).function_load(library(1)) == "app"
    assert [client.fcall("version", 1, key) for key in KEYS] == [1, 1, 1]
    with pytest.raises(redis.ResponseError, match="already exists"):
        client.function_load(library(1))
    payload = client.function_dump()
    for node in NODES:
        other = direct(cluster, "loaded", node)
        assert other.function_load(library(1)) and other.function_restore(payload)
        with pytest.raises(redis.ResponseError, match="already exists"):
            other.function_load(library(2))
    assert all(direct(cluster, "loaded", node).function_delete("app") for node in NODES)
    with pytest.raises(redis.ResponseError, match="not found"):
        client.fcall("version", 1, "a")


def test_concurrent_loads_leave_one_version(cluster):
    space(cluster, "create deployed --shards 3 --copies 1")
    clients = [plain(cluster, "deployed", node) for node in NODES]
    with ThreadPoolExecutor() as pool:
        for turn in range(0, 60, 3):
            versions = [library(turn + at) for at in range(3)]
            list(pool.map(lambda client, code: client.function_load(code, replace=True), clients, versions))
            assert len({clients[0].fcall("version", 1, key) for key in KEYS}) == 1


def test_a_setting_is_not_skipped_where_it_seems_the_same(cluster):
    holder = space(cluster, "create set --copies 1")["nodes"][0]
    near, far = plain(cluster, "set", holder), plain(cluster, "set", holder % 3 + 1)
    for _ in range(5):
        far.config_set("maxmemory", 50_000_000)
        near.config_set("maxmemory", 1_000_000)
        far.config_set("maxmemory", 50_000_000)
        assert near.config_get("maxmemory") == {"maxmemory": "50000000"}


def test_each_event_and_subscriber_counts_once_on_the_cluster_port(cluster):
    space(cluster, "create heard --shards 3")
    lead(cluster, "heard", NODES)
    client = plain(cluster, "heard", 1)
    client.config_set("notify-keyspace-events", "E$")
    channel = f"__keyevent@{client.get_connection_kwargs()['db']}__:set"
    listeners = [direct(cluster, "heard", node).pubsub() for node in NODES] + [client.pubsub()]
    for listener in listeners:
        listener.subscribe(channel)
        assert listener.get_message(timeout=TIMEOUT)["type"] == "subscribe"
    assert [direct(cluster, "heard", node).pubsub_numsub(channel)[0][1] for node in NODES] == [2, 1, 1]
    assert client.pubsub_numsub(channel) == [(channel, 4)]
    client.mset(dict.fromkeys(KEYS, 1))
    # Once every node has applied the writes, all their events come before this message.
    for node in NODES:
        plain(cluster, "heard", node).mget(*KEYS)
    client.publish(channel, "end")
    heard = [sorted(iter(lambda one=one: one.get_message(timeout=TIMEOUT)["data"], "end")) for one in listeners]
    assert heard == [["b"], ["c"], ["a"], ["a", "b", "c"]]


def test_every_cache_is_below_the_number_of_databases(cluster):
    number = space(cluster, "create numbered")["number"]
    assert plain(cluster, "default", 1).config_get("databases") == {"databases": str(number + 1)}


def test_fields_expire_through_exports_and_backups(cluster, tmp_path):
    space(cluster, "create fields --shards 3 --copies 1")
    client = plain(cluster, "fields", 1)
    client.hset("a", mapping={"stays": 1, "goes": 2, "brief": 3})
    space(cluster, f"export fields {tmp_path}/plain.rdb")
    assert client.hpexpireat("a", 4_000_000_000_000, "goes") == client.hpexpire("a", 1, "brief") == [1]
    space(cluster, f"export fields {tmp_path}/expiring.rdb")
    assert [(tmp_path / name).read_bytes()[:9] for name in ["plain.rdb", "expiring.rdb"]] == [
        b"REDIS0010",
        b"REDIS0012",
    ]
    space(cluster, f"import imported {tmp_path}/expiring.rdb")
    cluster.ask("backup", "create", f"{tmp_path}/backups")
    space(cluster, "drop fields")
    cluster.ask("backup", "restore", f"{tmp_path}/backups", "--space", "fields")
    for name in ["imported", "fields"]:
        assert plain(cluster, name, 2).hpexpiretime("a", "stays", "goes", "brief") == [-1, 4_000_000_000_000, -2]


def test_duplicates_end_once_all_maps_are_newer(cluster):
    cluster.stop(*NODES)
    cluster.flags = [*cluster.flags, "--cluster-map-age", "1s"]
    cluster.start(*NODES)
    space(cluster, "create aged --shards 3")
    plain(cluster, "aged", 1).mset(dict.fromkeys(KEYS, 1))
    lead(cluster, "aged", [1, 1, 1])
    lead(cluster, "aged", NODES)
    masters = [direct(cluster, "aged", node) for node in NODES]
    eventually("each key once", lambda: sorted(key for one in masters for key in one.scan_iter()) == sorted(KEYS))
