"""A transaction or script that meets a limit has no effect, at any node."""

import pytest
import redis

from harness.nodes import HOST, NODES, TIMEOUT, Cluster
from harness.testing import BINARY, PORT, space

EVENT = b"x" * 1_000_000


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(BINARY, tmp_path_factory.mktemp("undo"), PORT) as cluster:
        cluster.start(*NODES)
        yield cluster


def clients(cluster, words):
    """Creates a cache, and returns a client of it at each node."""
    number = space(cluster, f"create {words}")["number"]
    for node in NODES:
        # Listing the spaces brings the node's catalog up to date.
        cluster.run("space", "list", "--connect", cluster.address(node, "redis"))
    return [redis.Redis(HOST, cluster.port(node, "redis"), number, socket_timeout=TIMEOUT) for node in NODES]


@pytest.mark.parametrize("policy", ["noeviction", "allkeys-lru"])
def test_a_script_cannot_pass_the_quota_with_elements(cluster, policy):
    caches = clients(cluster, f"{policy} --maxmemory 2mb --maxmemory-policy {policy}")
    caches[0].rpush("jobs", "first")
    with pytest.raises(redis.OutOfMemoryError, match="wrote nothing"):
        caches[0].eval("for i = 1, 12 do redis.pcall('rpush', 'jobs', ARGV[1]) end", 0, EVENT)
    assert [cache.lrange("jobs", 0, -1) for cache in caches] == [[b"first"]] * 3


def test_a_long_backlog_stays_and_can_be_read_with_or_without_a_replica(cluster):
    caches = clients(cluster, "events --copies 1")
    caches[0].eval("for i = 1, 17 do redis.call('rpush', 'events', ARGV[1]) end", 0, EVENT)
    for cache in caches:
        with pytest.raises(redis.ResponseError, match="more than 16 MiB"):
            cache.pipeline().lrange("events", 0, -1).delete("events").execute()
        assert cache.pipeline().lrange("events", 0, -1).execute() == [[EVENT] * 17]
        assert cache.eval("return redis.call('lrange', 'events', 0, -1)", 0) == [EVENT] * 17
