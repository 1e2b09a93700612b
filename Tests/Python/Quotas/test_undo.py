"""A transaction or script that meets a limit has no effect, at any node."""

import pytest
import redis

from harness.nodes import HOST, NODES, TIMEOUT, Cluster, eventually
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
        fourfold = cache.pipeline()
        for _ in range(4):
            fourfold.lrange("events", 0, -1)
        with pytest.raises(redis.ResponseError, match="more than 64 MiB"):
            fourfold.delete("events").execute()
        assert cache.pipeline().lrange("events", 0, -1).execute() == [[EVENT] * 17]
        assert cache.eval("return redis.call('lrange', 'events', 0, -1)", 0) == [EVENT] * 17


def test_a_worker_takes_a_long_backlog_with_or_without_a_replica(cluster):
    for cache in clients(cluster, "delayed --copies 1"):
        cache.eval("for i = 1, 34 do redis.call('rpush', 'due', ARGV[1]) end", 0, EVENT)
        jobs = cache.eval("local all = redis.call('lrange', 'due', 0, -1) redis.call('del', 'due') return all", 0)
        assert jobs == [EVENT] * 34
        assert cache.lpop("due") is None


def test_a_long_reply_does_not_get_the_next_pop_refused(cluster):
    cache = clients(cluster, "beside")[0]
    cache.eval("for i = 1, 34 do redis.call('rpush', 'due', ARGV[1]) end", 0, EVENT)
    cache.rpush("other", "job")
    take = "return redis.call('lpop', 'due', 99)"
    cache.script_load(take)
    replies = cache.pipeline(transaction=False).eval(take, 0).lpop("other").execute()
    assert replies == [[EVENT] * 34, b"job"]


def test_the_verdict_names_a_cache_whose_scripts_keep_being_undone(cluster):
    cache = clients(cluster, "stuck")[0]

    def is_reported():
        with pytest.raises(redis.ResponseError, match="wrote nothing"):
            cache.eval("redis.call('setrange', 'long', 4e7, 'x')", 0)
        return "node 1 keeps refusing writes to stuck" in cluster.say("status").lower()

    eventually("the finding", is_reported)


def test_workers_drain_a_queue_that_has_filled_its_cache(cluster):
    cache = clients(cluster, "full --maxmemory 2mb")[0]
    produce = "redis.call('zadd', 'beats', 1, 'producer') return redis.call('rpush', 'waiting', ARGV[1])"
    take = "local job = redis.call('rpoplpush', 'waiting', 'active') redis.call('set', 'lock', 1) return job"
    finish = "redis.call('zadd', 'beats', 1, 'worker') return redis.call('lrem', 'active', 1, ARGV[1])"
    with pytest.raises(redis.OutOfMemoryError):
        for _ in range(100):
            cache.eval(produce, 0, bytes(50_000))
    for _ in range(cache.llen("waiting")):
        assert cache.eval(finish, 0, cache.eval(take, 0)) == 1
    assert cache.eval(produce, 0, "next") == 1
