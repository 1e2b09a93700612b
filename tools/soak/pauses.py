"""Meets each fault of one node with idle and busy caches under `in-sync` and `primary-backup`.

The node leads half of them. Prints the longest wait for a write, and exits 0 if all caches served during each fault,
`in-sync` lost nothing, and the cluster became healthy afterwards. Needs root, and Benchmarks on PYTHONPATH.
"""

import argparse
import contextlib
import itertools
import shutil
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from random import Random

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from faults import FAULTS, Scene
from harness.network import PASSWORD, RoutedCluster, host, isolate, port
from harness.nodes import NODES, Failure, eventually

VICTIM, OTHER, ENTRY = NODES
# These take the majority, or concern other kinds of space.
LEFT_OUT = ("kill-two", "kill-all", "all-disks-full", "deleted-chunks", "hung-")
FAULT_SECONDS = 7
LONGEST_WAIT = 10


class Cache:
    def __init__(self, cluster: RoutedCluster, strategy: str, load: str, leader: int) -> None:
        self.name = f"{strategy}-{load}-{leader}"
        self.leader = leader
        self._is_busy = load == "busy"
        self._may_lose = strategy == "primary-backup"
        self._count = 0
        cluster.insist("space", "create", self.name, "--kind", "cache", "--strategy", strategy)
        number = cluster.spaces()[self.name]["number"]
        self._client = redis.Redis(
            host(ENTRY), port("redis"), number, PASSWORD, socket_timeout=30, retry=Retry(NoBackoff(), 0)
        )

    def write(self) -> float:
        """Repeats a write until it is acknowledged, and returns the time that this took."""
        began = time.monotonic()
        while time.monotonic() - began <= LONGEST_WAIT:
            with contextlib.suppress(redis.RedisError):
                transaction = self._client.pipeline()
                transaction.incr("count")
                transaction.set("value", bytes(4000))
                count, _ = transaction.execute()
                if count <= self._count and not self._may_lose:
                    raise Failure(f"{self.name} went back from {self._count} to {count}")
                self._count = count
                break
            time.sleep(0.05)
        return time.monotonic() - began

    def longest_wait(self) -> float:
        """An idle cache gets its first write when the fault is some seconds old."""
        end = time.monotonic() + FAULT_SECONDS
        waits = []
        while time.monotonic() < end:
            time.sleep(0.05 if self._is_busy else FAULT_SECONDS / 2)
            waits.append(self.write())
        return max(waits)


def settle(cluster: RoutedCluster, caches: list[Cache]) -> None:
    def is_settled() -> bool:
        time.sleep(1)
        if cluster.ask("status")["health"] != "healthy":
            return False
        spaces = cluster.spaces()
        astray = [cache for cache in caches if spaces[cache.name].get("leader") != cache.leader]
        for cache in astray:
            cluster.attempt("transfer", "--group", cache.name, "--to", cache.leader, at=ENTRY)
        return not astray

    eventually("a healthy cluster", is_settled, 120)


def main() -> int:
    names = [name for name in FAULTS if not name.startswith(LEFT_OUT)]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kintsugi", type=Path, required=True, help="the program")
    parser.add_argument("--faults", nargs="+", choices=names, default=names)
    options = parser.parse_args()
    folder = Path(tempfile.mkdtemp(prefix="kintsugi-pauses-"))
    print(f"a failure leaves the logs in {folder}")
    isolate(folder)
    longest = 0.0
    with RoutedCluster(options.kintsugi, folder, 400) as cluster:
        cluster.flags = ["--journal-segment-bytes", "1mb"]
        cluster.start(*NODES)
        choices = itertools.product(("in-sync", "primary-backup"), ("idle", "busy"), (VICTIM, OTHER))
        caches = [Cache(cluster, *choice) for choice in choices]
        print(*(cache.name for cache in caches))
        for name in options.faults:
            settle(cluster, caches)
            scene = Scene(cluster, FAULTS[name], VICTIM, Random(name), False, contextlib.ExitStack())
            with scene.fault.inject(scene), ThreadPoolExecutor(len(caches)) as clients:
                waits = list(clients.map(Cache.longest_wait, caches))
            print(f"{name:18}", *(f"{wait:6.2f}" for wait in waits), flush=True)
            longest = max(longest, *waits)
        settle(cluster, caches)
    if longest > LONGEST_WAIT:
        return 1
    shutil.rmtree(folder)
    return 0


if __name__ == "__main__":
    sys.exit(main())
