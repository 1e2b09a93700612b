"""All hosts start with their clocks two hours ahead, and are then set right."""

import subprocess
import time

import pytest
import redis
from archiving import moment

from harness.nodes import HOST, NODES, Cluster, eventually
from harness.testing import BINARY, PORT, Command

CLOCK = """
#include <errno.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    int saved = errno;
    if (clock == CLOCK_REALTIME && access(FLAG, F_OK) == 0) time->tv_sec += 7200;
    errno = saved;
    return result;
}
"""


class Hosts(Cluster):
    def __init__(self, folder):
        super().__init__(BINARY, folder, PORT)
        self._ahead = folder / "ahead"
        words = ["cc", "-shared", "-fPIC", f'-DFLAG="{self._ahead}"', "-xc", "-", "-o", folder / "clock.so"]
        subprocess.run(words, input=CLOCK, text=True, check=True)

    def _launcher(self, node):
        return ["env", f"LD_PRELOAD={self.folder}/clock.so"]

    def boot_ahead(self):
        self.kill(*NODES)
        self._ahead.touch()
        self.start(*NODES)
        assert redis.Redis(HOST, PORT + 1).set("during", "jump")
        self._ahead.unlink()

    def verdict(self):
        words = [BINARY, "status", "--connect", self.address(1, "redis")]
        return subprocess.run(words, capture_output=True, text=True, check=False).stdout


def test_the_verdict_and_a_restore_to_a_time_tell_of_it(tmp_path, key):
    target = (tmp_path / "vault", *key)
    with Hosts(tmp_path) as hosts:
        hosts.start(*NODES)
        kintsugi = Command("--connect", hosts.address(1, "redis"))
        kintsugi("backup", "schedule", *target, "--continuous")
        restore = ("backup", "restore", *target, "--space", "default", "--as")

        def archived_until():
            spaces = (kintsugi.status().get("archive") or {}).get("spaces", [])
            ends = [row["periods"][-1]["until_ms"] for row in spaces if row["name"] == "default" and row["periods"]]
            return max(ends, default=0) / 1000

        eventually("a base", archived_until)
        hosts.boot_ahead()
        eventually("the verdict", lambda: "ahead of the nodes' clocks" in hosts.verdict())
        eventually("the archive's times to be ahead", lambda: archived_until() > time.time() + 3600)
        [warning] = kintsugi(*restore, "timed", "--at", moment())["warnings"]
        assert "clocks have been ahead" in warning
        assert kintsugi(*restore, "whole", "--at", "latest")["warnings"] == []


@pytest.mark.long
def test_a_key_with_a_near_date_lives_again_after_a_minute(tmp_path):
    with Hosts(tmp_path) as hosts:
        hosts.start(*NODES)
        redis.Redis(HOST, PORT + 1).set("before", "jump")
        hosts.boot_ahead()
        cache = redis.Redis(HOST, PORT + 2)
        cache.set("session", "cart", ex=3600)
        eventually("the key", lambda: cache.set("token", 1, exat=int(time.time()) + 600) and cache.exists("token"))
        assert 3400 < cache.ttl("session") < 3600
        assert "ahead of the nodes' clocks" not in hosts.verdict()
