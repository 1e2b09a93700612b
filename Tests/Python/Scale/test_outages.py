"""A cache with one shard down, while the others are healthy."""

import socket
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from harness.nodes import HOST, TIMEOUT, eventually
from harness.testing import PASSWORD, refusal, space


@pytest.fixture(scope="module")
def flags():
    # Requests to the dead shard have to run out of time.
    return ["--request-timeout", "5s"]


@pytest.fixture
def client(cluster, tmp_path):
    """At a live node. The key `c` is in the dead shard, and `file` is an export with older values."""
    created = space(cluster, "create s --shards 3 --copies 1 --maxmemory 30mb")
    live, dead = (shard["nodes"][0] for shard in created["shards"][:2])
    client = redis.Redis(
        HOST, cluster.port(live, "redis"), created["number"], PASSWORD, TIMEOUT, retry=Retry(NoBackoff(), 0)
    )
    client.mset({"a": "old", "b": "old", "c": "old"})
    space(cluster, f"export s {tmp_path}/file")
    client.mset({"a": "new", "b": "new", "c": "new"})
    cluster.kill(dead)
    eventually("the outage", lambda: space(cluster, "show s").get("leader") is None)
    client.live, client.dead = live, dead
    yield client
    if client.dead:
        cluster.start(dead)
    space(cluster, "drop s")


def test_its_failure_does_not_spread_along_the_connection(cluster, client):
    # A client library might hide it by connecting again.
    address = (HOST, cluster.port(client.live, "redis"))
    with socket.create_connection(address, TIMEOUT) as connection, connection.makefile("r") as replies:

        def ask(command):
            connection.sendall(f"{command}\r\n".encode())
            return replies.readline().strip()

        assert [ask(f"AUTH {PASSWORD}"), ask(f"SELECT {client.get_connection_kwargs()['db']}")] == ["+OK"] * 2
        failed, next_reply = ask("STRLEN c"), ask("STRLEN b")
        assert "NOQUORUM" in failed and next_reply == ":3"


def test_an_import_deletes_nothing_until_it_is_back(cluster, client, tmp_path):
    with ThreadPoolExecutor() as pool:
        imported = pool.submit(space, cluster, f"import s {tmp_path}/file --replace")
        with pytest.raises(redis.RedisError):
            client.get("c")
        client.connection_pool.disconnect()
        meanwhile = client.mget("a", "b")
        cluster.start(client.dead)
        client.dead = None
        assert meanwhile == [b"new", b"new"]
        imported.result()
    assert client.mget("a", "b", "c") == [b"old"] * 3


def test_the_quota_stays_as_it_is(cluster, client):
    assert "'s/2' has no leader" in refusal(cluster, "space alter s --maxmemory 60mb")
    assert client.config_get("maxmemory") == {"maxmemory": str(30 << 20)}


def test_commands_name_it(cluster, client, tmp_path):
    assert "(shard s/2). --partial" in refusal(cluster, f"space export s {tmp_path}/other")
    assert "export --partial" in refusal(cluster, f"space recover s/2 --from {client.live} --accept-loss")
    assert "without a leader: s/2" in refusal(cluster, f"space recover s --from {client.live} --accept-loss")
    assert cluster.ask("cluster", "balance")["leaderless"] == ["s/2"]
    direct = redis.Redis(HOST, cluster.port(client.live, "cluster"), username="s", password=PASSWORD)
    eventually("its slots to fail", lambda: direct.execute_command("CLUSTER INFO")["cluster_slots_fail"] == "5461")
    assert direct.execute_command("CLUSTER INFO")["cluster_state"] == "ok"
