"""A node that is short of processor time stays in service."""

import contextlib
import os
import subprocess
import time

import pytest
import redis

from harness.nodes import HOST, NODES, Cluster, eventually
from harness.slow import SlowCluster
from harness.spaces import STRATEGIES
from harness.testing import BINARY, PORT, space

# The node reads this clock several times in a tick, and its event loop goes by another.
SLOW_CLOCK = """
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *time) {
    if (clock == CLOCK_BOOTTIME && access("is-slow", F_OK) == 0) usleep(10000);
    return syscall(SYS_clock_gettime, clock, time);
}
"""


def test_a_blocking_pop_of_very_many_keys_does_not_hang_its_node(tmp_path):
    with Cluster(BINARY, tmp_path, PORT, ["--request-timeout", "60s"]) as cluster:
        cluster.start(*NODES)
        client = redis.Redis(HOST, cluster.port(1, "redis"), socket_timeout=60, retry=None)
        keys = [f"jobs{number}" for number in range(100_000)]
        client.rpush(keys[-1], "last")
        assert client.blpop(keys) == (keys[-1].encode(), b"last")


def test_a_node_whose_ticks_outlast_their_interval_still_reads_its_sockets(tmp_path):
    with SlowCluster(BINARY, tmp_path, PORT, SLOW_CLOCK) as cluster:
        cluster.start(*NODES)
        client = redis.Redis(HOST, cluster.port(1, "redis"), socket_timeout=20, retry=None)
        client.ping()
        (tmp_path / "is-slow").touch()
        for _ in range(5):
            time.sleep(0.2)
            assert client.ping()
        (tmp_path / "is-slow").unlink()


@pytest.mark.long
def test_ten_minutes_on_saturated_processors_change_no_leader(tmp_path):
    def terms():
        return {(group["group"], group["term"]) for node in cluster.ask("status")["nodes"] for group in node["groups"]}

    with Cluster(BINARY, tmp_path, PORT) as cluster, contextlib.ExitStack() as hogs:
        cluster.start(*NODES)
        cluster.say("cluster", "balance", "off")
        numbers = [space(cluster, f"create {name} --kind cache --strategy {name}")["number"] for name in STRATEGIES]
        clients = [redis.Redis(HOST, cluster.port(1, "redis"), db=number, socket_timeout=60) for number in numbers]
        eventually("one term for each group", lambda: len(terms()) == len(numbers) + 2)
        before = terms()
        for _ in range(2 * os.cpu_count()):
            hog = hogs.enter_context(subprocess.Popen(["timeout", "700", "sha1sum", "/dev/zero"]))
            hogs.callback(hog.terminate)
        end = time.monotonic() + 600
        while time.monotonic() < end:
            for client in clients:
                client.incr("visits")
            time.sleep(0.05)
        assert terms() == before
