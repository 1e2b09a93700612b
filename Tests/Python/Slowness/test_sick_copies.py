"""A slow, replaced or paused copy holds up no other."""

import itertools
import shutil
import subprocess
import time
from contextlib import suppress

import redis

from harness.nodes import HOST, NODES, Cluster, eventually
from harness.sickness import stopped
from harness.slow import SlowCluster
from harness.testing import BINARY, PORT, space

SLOW_SYNC = """
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int file) {
    if (access("is-slow", F_OK) == 0) sleep(2);
    return syscall(SYS_fdatasync, file);
}
"""

# The journal unlinks the segments that it no longer needs, and then shrinks them.
HUNG_TRUNCATE = """
#define _GNU_SOURCE
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

int ftruncate(int file, off_t size) {
    struct stat status;
    if (fstat(file, &status) == 0 && status.st_nlink == 0) {
        mkdir("has-hung", 0700);
        while (access("is-well", F_OK) != 0) usleep(10000);
    }
    return syscall(SYS_ftruncate, file, size);
}
"""


def role(cluster, node):
    groups = cluster.ask("status")["nodes"][node - 1]["groups"]
    return next((group["role"] for group in groups if group["group"] == "carts"), None)


def carts_led_by_first(cluster, strategy):
    """Returns a client of node 2."""
    cluster.start(*NODES)
    number = space(cluster, f"create carts --kind cache --strategy {strategy}")["number"]

    def is_led_by_first():
        command = [BINARY, "transfer", "--group", "carts", "--to", "1", "--connect", cluster.address(1, "redis")]
        subprocess.run(command, check=False, capture_output=True)
        return role(cluster, 1) in ("primary", "leader")

    eventually("node 1 to lead", is_led_by_first)
    return redis.Redis(HOST, cluster.port(2, "redis"), db=number, socket_timeout=60)


def test_a_slow_primary_hands_over_and_returns_when_it_is_well(tmp_path):
    with SlowCluster(BINARY, tmp_path, PORT, SLOW_SYNC) as cluster:
        carts = carts_led_by_first(cluster, "in-sync")

        def incidents():
            return [each for each in cluster.ask("incidents")["incidents"] if each["cause"] == "slow disk"]

        (tmp_path / "is-slow").touch()
        eventually("node 1 to leave", lambda: carts.incr("visits") and incidents() and role(cluster, 1) == "learner")
        assert "disk of node 1 is much slower" in cluster.say("status")
        assert [(each["nodes"], each["state"] == "closed") for each in incidents()] == [([1], False)]
        (tmp_path / "is-slow").unlink()
        eventually("its return", lambda: role(cluster, 1) != "learner" and incidents()[0]["state"] == "closed")


def test_a_primary_whose_disk_hangs_between_two_writes_is_replaced(tmp_path):
    with SlowCluster(BINARY, tmp_path, PORT, HUNG_TRUNCATE) as cluster:
        cluster.flags = ["--journal-segment-bytes", "4mb", "--checkpoint-seconds", "1"]
        carts = carts_led_by_first(cluster, "in-sync")
        filler = redis.Redis(HOST, cluster.port(2, "redis"), socket_timeout=60)
        writes = itertools.cycle([160] + [1] * 60)

        def has_hung():
            """The quiet after a burst leaves segments over."""
            with suppress(redis.ResponseError):
                for _ in range(next(writes)):
                    filler.set("filler", bytes(256 << 10))
            return (tmp_path / "has-hung").exists()

        eventually("the journal to shrink", has_hung)
        eventually("the incident", lambda: "stuck disk" in cluster.say("incidents"))
        eventually("a new primary", lambda: "primary" in (role(cluster, 2), role(cluster, 3)))
        assert carts.incr("visits") == 1
        (tmp_path / "is-well").touch()
        eventually("its return", lambda: cluster.ask("status")["health"] == "healthy")


def test_a_retired_disk_holds_up_no_change_of_strategy_and_its_loss_stays_unknown(tmp_path):
    with Cluster(BINARY, tmp_path, PORT, ["--failover-after", "5s"]) as cluster:
        carts = carts_led_by_first(cluster, "primary-backup")
        carts.incr("visits")
        cluster.kill(1)
        eventually("a new primary", lambda: "primary" in (role(cluster, 2), role(cluster, 3)))
        shutil.rmtree(cluster.data(1))
        cluster.start(1)
        eventually("the new disk to count", lambda: cluster.ask("status")["health"] == "healthy")
        cluster.say("space", "alter", "carts", "--strategy", "consensus")
        eventually("consensus", lambda: role(cluster, 1) in ("leader", "follower"))
        changes = [change for each in cluster.ask("incidents")["incidents"] for change in each["groups"]]
        assert any(change["writes_lost"] is None and change["writes_lost_max"] > 0 for change in changes), changes


def test_a_pause_shorter_than_failover_after_moves_no_leader(tmp_path):
    with Cluster(BINARY, tmp_path, PORT, ["--failover-after", "5s"]) as cluster:
        carts = carts_led_by_first(cluster, "consensus")
        with stopped(cluster.pid(1)):
            time.sleep(2)
        assert carts.incr("visits") == 1
        assert role(cluster, 1) == "leader"
