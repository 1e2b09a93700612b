"""What a Redis client of `kintsugi proxy` takes along to another node, and when it is closed instead."""

import pytest
import redis
from redis.crc import key_slot

from harness.nodes import HOST, TIMEOUT, eventually
from harness.proxy import Proxy, strike
from harness.sickness import stopped
from harness.testing import BINARY, PASSWORD, PROXY_PORT, space


def ask(client, *words):
    client.connection.send_command(*words)
    return client.connection.read_response(push_request=True)


def node_of(client):
    """The node that has the client's link. That is its Redis port less the cluster's base."""
    return int(client.client_info()["laddr"].split(":")[1]) % 100


def leader(cluster, name):
    spaces = {each["name"]: each for each in cluster.ask("space", "list")["spaces"]}
    return spaces[name]["leader"]


def settle(cluster, client, name):
    """Returns the cache's leader, once the client has followed it."""
    return eventually("the leader's node", lambda: (node := node_of(client)) == leader(cluster, name) and node)


def direct(cluster, node, database=0):
    return redis.Redis(HOST, cluster.port(node, "redis"), database, PASSWORD)


@pytest.mark.parametrize(("protocol", "options"), [(2, ""), (3, "--shards 3")])
def test_a_subscriber_gets_what_was_published_while_its_node_was_frozen(cluster, proxy, protocol, options):
    database = space(cluster, f"create news{protocol} {options}")["number"]
    client = proxy.client(db=database, protocol=protocol)
    node = node_of(client)
    for command, name in [("SUBSCRIBE", "news"), ("PSUBSCRIBE", "n*"), ("SSUBSCRIBE", "shard"), ("SUBSCRIBE", "old")]:
        assert ask(client, command, name)[1] == name.encode()
    assert ask(client, "UNSUBSCRIBE", "old")[2] == 2

    publisher = direct(cluster, node % 3 + 1, database)
    # The proxy is frozen too, so that it cannot move before the messages are published.
    with stopped(cluster.pid(node)):
        with proxy.suspended():
            publisher.publish("old", "unwanted")
            publisher.publish("news", "one")
            publisher.spublish("shard", "two")
        heard = [client.connection.read_response(push_request=True) for _ in range(3)]
    assert sorted(heard) == [
        [b"message", b"news", b"one"],
        [b"pmessage", b"n*", b"news", b"one"],
        [b"smessage", b"shard", b"two"],
    ]
    eventually("the node to be up", cluster.is_up)
    publisher.spublish("shard", "three")
    assert client.connection.read_response(push_request=True) == [b"smessage", b"shard", b"three"]


def test_a_subscriber_whose_messages_are_gone_is_disconnected(cluster, proxy):
    client = proxy.client()
    node = settle(cluster, client, "default")
    ask(client, "SUBSCRIBE", "large")

    def overflow():
        for _ in range(3):
            direct(cluster, node % 3 + 1).publish("large", bytes(4 << 20))

    with proxy.suspended():
        strike(cluster, "kill", node, overflow)
        # A node that is behind has not dropped the first message yet, and could still deliver all three.
        for each in cluster.running:
            direct(cluster, each).get("anything")
    with pytest.raises(redis.ConnectionError):
        client.connection.read_response(push_request=True)


def test_a_tracking_client_is_told_to_flush_and_is_tracked_again(cluster, proxy):
    client = proxy.client(protocol=3)
    node = node_of(client)
    ask(client, "CLIENT", "TRACKING", "ON")
    ask(client, "GET", "tracked")
    invalidations = []
    client.connection._parser.set_invalidation_push_handler(invalidations.append)

    def change():
        client.get("tracked")
        return proxy.client().set("tracked", "changed")

    def go_on():
        client.get("tracked")
        assert {tuple(each) for each in invalidations} == {(b"invalidate", None)}
        # A further move would tell the client to flush instead.
        eventually("the invalidation", lambda: change() and [b"invalidate", [b"tracked"]] in invalidations)

    strike(cluster, "kill", node, go_on)


def test_a_change_of_strategy_closes_nobody(cluster, proxy):
    client = proxy.client(db=space(cluster, "create changing")["number"])
    for count, strategy in enumerate(["primary-backup", "consensus"]):
        assert client.incr("counter") == 2 * count + 1
        space(cluster, f"alter changing --strategy {strategy}")
        strike(cluster, "stop", node_of(client), lambda: client.incr("counter"))


def test_database_0_is_the_files_cache_until_that_is_replaced(cluster, tmp_path):
    number = space(cluster, "create shop")["number"]
    cluster.say("connect", "shop", "--proxy", "--output", str(tmp_path / "shop.conf"))
    with Proxy(BINARY, tmp_path / "shop.conf", PROXY_PORT, PASSWORD) as proxy:
        client = proxy.client()
        client.set("where", "shop")
        client.select(0)
        assert client.get("where") == direct(cluster, 1, number).get("where") == b"shop"
        assert direct(cluster, 1).get("where") is None

        with proxy.suspended():
            cluster.ask("space", "drop", "shop", "--yes")
            space(cluster, "create shop")
        with pytest.raises(redis.RedisError):
            client.set("where", "the new one")
        assert eventually("the new cache", lambda: proxy.client().dbsize() == 0, TIMEOUT)


def test_a_recovery_of_the_cache_closes_its_clients(cluster, proxy):
    created = space(cluster, "create pair --copies 2")
    client = proxy.client(db=created["number"])
    client.set("key", "value")
    lost = leader(cluster, "pair")
    (survivor,) = set(created["wanted"]) - {lost}

    def recover():
        cluster.ask("space", "recover", "pair", "--from", str(survivor), "--accept-loss", "--stopped")
        with pytest.raises(redis.RedisError):
            client.get("key")

    strike(cluster, "kill", lost, recover)


def test_a_restore_closes_the_caches_clients(cluster, proxy, tmp_path):
    database = space(cluster, "create restored")["number"]
    client = proxy.client(db=database)
    assert client.incr("counter") == 1
    cluster.say("backup", "create", str(tmp_path / "backups"))
    assert client.incr("counter") == 2
    cluster.say("backup", "restore", str(tmp_path / "backups"), "--space", "restored", "--replace")
    with pytest.raises(redis.RedisError):
        client.incr("counter")
    assert proxy.client(db=database).get("counter") == b"1"


def test_a_restore_ends_the_connections_of_waiting_workers_without_an_error(cluster, proxy, tmp_path):
    database = space(cluster, "create queue")["number"]
    cluster.say("backup", "create", str(tmp_path / "backups"), "--space", "queue")
    at_node, through_proxy = direct(cluster, 1, database), proxy.client(db=database)
    workers = [at_node.connection_pool.get_connection(), through_proxy.connection]
    for worker in workers:
        worker.send_command("BRPOP", "jobs", 0)
    cluster.say("backup", "restore", str(tmp_path / "backups"), "--space", "queue", "--replace")
    for worker in workers:
        with pytest.raises(redis.ConnectionError, match=r"closed by server|reset"):
            worker.read_response()


@pytest.mark.long
def test_primary_backup_closes_nobody_if_no_write_is_lost(cluster, proxy):
    database = space(cluster, "create lossy --strategy primary-backup")["number"]
    client = proxy.client(db=database)

    def count_safely():
        """All backups have the write when it returns."""
        count = client.incr("counter")
        assert client.wait(len(cluster.running) - 1, 0) == len(cluster.running) - 1
        return count

    assert count_safely() == 1
    cluster.ask("transfer", "--group", "lossy")
    assert count_safely() == 2
    strike(cluster, "stop", settle(cluster, client, "lossy"), lambda: client.incr("counter"))
    primary = settle(cluster, client, "lossy")
    assert count_safely() == 4
    strike(cluster, "kill", primary, lambda: client.incr("counter"))
    assert client.incr("counter") == 6


@pytest.mark.long
def test_a_client_leaves_a_node_that_has_no_copy_of_shards_with_different_primaries(cluster, proxy):
    created = space(cluster, "create spread --strategy primary-backup --copies 2 --shards 6")
    node = leader(cluster, "spread")
    elsewhere = [shard for shard in created["shards"] if node not in shard["wanted"]]
    for shard, primary in zip(elsewhere, elsewhere[0]["wanted"], strict=True):
        cluster.ask("transfer", "--group", shard["name"], "--to", str(primary))
    client = proxy.client(db=created["number"])
    assert settle(cluster, client, "spread") == node
    keys = [f"key:{number}" for number in range(100)]
    client.mset(dict.fromkeys(keys, "value"))

    def read_all():
        assert client.mget(keys) == [b"value"] * len(keys)

    read_all()
    strike(cluster, "stop", node, read_all)


def test_a_worker_at_a_node_without_a_copy_loses_no_job_in_handovers(cluster, proxy):
    created = space(cluster, "create queues --strategy primary-backup --copies 2 --shards 3")
    client = proxy.client(db=created["number"])
    node = settle(cluster, client, "queues")
    shard = next(shard for shard in created["shards"] if node not in shard["wanted"])
    first, last = shard["slots"]
    queue = next(name for name in map(str, range(100)) if first <= key_slot(name.encode()) <= last)
    producer = direct(cluster, node, created["number"])
    for job, primary in enumerate(shard["wanted"] * 3):
        client.connection.send_command("BLPOP", queue, 0)
        cluster.ask("transfer", "--group", shard["name"], "--to", str(primary))
        producer.rpush(queue, job)
        assert client.connection.read_response() == [queue.encode(), b"%d" % job]
        assert client.llen(queue) == 0


@pytest.mark.long
def test_a_lost_write_closes_only_those_who_may_have_seen_it(cluster, proxy):
    created = space(cluster, "create locks --strategy primary-backup --copies 2")
    idle, witness = proxy.client(db=created["number"]), proxy.client(db=created["number"])
    settle(cluster, idle, "locks")
    primary = settle(cluster, witness, "locks")
    (backup,) = set(created["wanted"]) - {primary}
    witness.set("lock", "free")
    assert idle.get("lock") == b"free"
    # The backup then has all that the idle client has seen on its disk.
    witness.set("other", "value")
    assert witness.wait(1, 0) == 1

    cluster.suspend(backup)
    assert witness.set("lock", "taken")
    cluster.kill(backup, primary)
    cluster.start(backup)
    assert direct(cluster, backup, created["number"]).get("lock") == b"free"
    with pytest.raises(redis.RedisError):
        witness.get("lock")
    assert idle.get("lock") == b"free"
    cluster.start(primary)
