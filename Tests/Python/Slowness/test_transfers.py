"""Transfers that are large for their link, or for their rate."""

import ctypes
import os
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import redis

from harness.network import CLONE_NEWNET, run
from harness.nodes import HOST, NODES, Cluster, eventually
from harness.testing import BINARY, PORT, s3_client, space


def test_a_rebuild_keeps_its_rate_and_shows_the_time_left(tmp_path):
    with Cluster(BINARY, tmp_path, PORT, ["--rebuild-rate", "300kb", "--checkpoint-bytes", "1mb"]) as cluster:
        cluster.start(*NODES)
        cluster.stop(3)
        cache = redis.Redis(HOST, cluster.port(1, "redis"), socket_timeout=60)
        value = os.urandom(100 << 10)
        for number in range(200):
            cache.set(number % 45, value)
        began = time.monotonic()
        cluster.start(3, waits=False)

        def catch_up():
            return cluster.ask("status")["nodes"][2].get("catch_up", {})

        eventually("an estimate", lambda: catch_up().get("seconds_left"))
        eventually("its end", lambda: not catch_up() and cluster.is_up())
        assert redis.Redis(HOST, cluster.port(3, "redis"), socket_timeout=60).get(44) == value
        assert time.monotonic() - began > 10


def test_the_rate_does_not_hold_up_a_copy_that_writes_wait_for(tmp_path):
    with Cluster(BINARY, tmp_path, PORT, ["--rebuild-rate", "100kb", "--checkpoint-bytes", "1mb"]) as cluster:
        cluster.start(*NODES)
        cluster.stop(3)
        cache = redis.Redis(HOST, cluster.port(1, "redis"), socket_timeout=60)
        for number in range(200):
            cache.set(number, os.urandom(100 << 10))
        cluster.start(3, waits=False)
        eventually("the rebuild", lambda: "catch_up" in cluster.ask("status")["nodes"][2])
        cluster.kill(2)
        assert cache.execute_command("SET", "key", 1)


@pytest.mark.long
def test_a_new_bucket_wakes_no_other(tmp_path):
    def wakeups():
        tasks = Path(f"/proc/{cluster.pid(1)}/task").glob("*/io")
        return sum(int(task.read_text().split("syscw:")[1].split()[0]) for task in tasks)

    def cost(numbers):
        before = wakeups()
        for number in numbers:
            s3.create_bucket(Bucket=f"bucket-{number}")
            s3.put_object(Bucket=f"bucket-{number}", Key="logo", Body=bytes(100_000))
        return wakeups() - before

    with Cluster(BINARY, tmp_path, PORT) as cluster:
        cluster.start(*NODES)
        s3 = s3_client(cluster.port(1, "s3"), cluster.ask("files", "env"))
        costs = [cost(range(first, first + 10)) for first in range(0, 100, 10)]
        assert min(costs[-3:]) < 2 * costs[0]


@pytest.fixture
def own_loopback():
    """This thread and its children have a network of their own."""
    libc = ctypes.CDLL(None)
    with Path("/proc/thread-self/ns/net").open() as usual:
        if libc.unshare(CLONE_NEWNET):
            pytest.skip("a network namespace needs root")
        try:
            run("ip", "link", "set", "lo", "up", "mtu", 1500)
            yield
        finally:
            assert libc.setns(usual.fileno(), CLONE_NEWNET) == 0


@pytest.mark.long
@pytest.mark.usefixtures("own_loopback")
def test_downloads_wait_for_chunks_that_are_on_their_way(tmp_path):
    with Cluster(BINARY, tmp_path, PORT) as cluster:
        cluster.start(*NODES)
        space(cluster, "create photos --kind files --copies 2")
        s3 = s3_client(cluster.port(1, "s3"), cluster.ask("files", "env"))
        photo, names = os.urandom(4 << 20), [f"photo-{number}" for number in range(10)]
        for name in names:
            s3.put_object(Bucket="photos", Key=name, Body=photo)
        run("tc", "qdisc", "add", "dev", "lo", "root", "tbf", "rate", "20mbit", "burst", "64kb", "latency", "50ms")

        def is_downloaded(name):
            return s3.get_object(Bucket="photos", Key=name)["Body"].read() == photo

        with ThreadPoolExecutor(len(names)) as visitors:
            assert all(visitors.map(is_downloaded, names))
