"""Checks and measures eviction on three local nodes.

flood   writes ten times max-memory to an evicting cache, next to a queue, a database and a bucket, and kills leaders
hits    compares hit rates with redis-server, with all reads at followers and the leader killed
watch   counts the false aborts of transactions that watch an absent key
slabs   replaces small values by large ones, and compares reserved with used memory
"""

import argparse
import hashlib
import itertools
import random
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from harness.nodes import HOST, NODES, TIMEOUT, Cluster, Failure, eventually
from harness.spaces import STRATEGIES, Bucket, Cache, Database, Space

MIB = 1 << 20


class Pages:
    """A new cache, with a client at each node."""

    def __init__(self, cluster: Cluster, name: str, *flags: str) -> None:
        self.cluster = cluster
        self.name = name
        self.number = cluster.ask("space", "create", name, *flags)["spaces"][0]["number"]
        self.at: dict[int, Any] = {node: self.connect(node) for node in NODES}

    def connect(self, node: int) -> Any:
        port = self.cluster.port(node, "redis")
        return redis.Redis(HOST, port, self.number, socket_timeout=TIMEOUT, retry=Retry(NoBackoff(), 0))

    def leader(self) -> int:
        found: list[int] = []

        def is_known() -> bool:
            spaces = self.cluster.ask("space", "list")["spaces"]
            found.extend(space["leader"] for space in spaces if space["name"] == self.name and space["leader"])
            return bool(found)

        eventually(f"a leader of {self.name}", is_known)
        return found[0]

    def followers(self) -> list[int]:
        return sorted(set(NODES) - {self.leader()})

    def crash(self, node: int, waits: bool = True) -> None:
        self.cluster.kill(node)
        self.cluster.start(node, waits=waits)
        self.at[node] = self.connect(node)


class Queue(Cache):
    def write(self, node: int, item: int) -> None:
        self.call(node, "RPUSH", "jobs", str(item))

    def read(self, node: int) -> list[int]:
        return [int(item) for item in self.call(node, "LRANGE", "jobs", "0", "-1")]


def store(client: Any, keys: list[str], size: int) -> None:
    pipeline = client.pipeline(transaction=False)
    for key in keys:
        pipeline.set(key, b"v" * size)
    pipeline.execute()


def snapshot_digests(cluster: Cluster, node: int) -> dict[str, str]:
    """Of each group's newest snapshot. Equal states give equal files."""
    folder = cluster.folder / str(node) / "snapshots"
    paths = sorted(folder.glob("*.snapshot"), key=lambda path: int(path.stem.rpartition("-")[2]))
    newest = {path.name.rpartition("-")[0]: path for path in paths}
    try:
        return {path.name: hashlib.sha256(path.read_bytes()).hexdigest() for path in newest.values()}
    except FileNotFoundError:
        return {}


class Flood:
    """Clients avoid the node that is killed next, so every error is the cluster's."""

    def __init__(self, cluster: Cluster, strategy: str) -> None:
        self.pages = Pages(cluster, "pages", "--maxmemory-policy", "allkeys-lru", "--strategy", strategy)
        self.may_lose_writes = strategy == "primary-backup"
        cluster.ask("space", "create", "shop", "--kind", "database")
        cluster.ask("space", "create", "media", "--kind", "files")
        self.items: dict[Space, int] = dict.fromkeys(
            (Queue(cluster), Database(cluster, "shop"), Bucket(cluster, "media")), 0
        )
        self.keys = itertools.count()
        self.batches: list[int] = []
        self.samples: list[int] = []
        self.is_over = threading.Event()

    def write_pages(self, node: int) -> None:
        while not self.is_over.is_set():
            size = random.choice((1000, 4000, 16000))
            try:
                store(self.pages.at[node], [f"page:{next(self.keys)}" for _ in range(64)], size)
                self.batches.append(64 * size)
            except redis.ResponseError as error:
                if not (self.may_lose_writes and "UNKNOWN" in str(error)):
                    raise
            self.samples.append(self.pages.at[node].info("memory")["used_memory"])

    def write_items(self, space: Space, node: int) -> None:
        while not self.is_over.wait(0.02):
            space.write(node, self.items[space])
            self.items[space] += 1

    def round(self, size: int) -> None:
        """Writes at least `size` bytes, and kills the cache's leader halfway."""
        leader = self.pages.leader()
        others = [node for node in NODES if node != leader]
        self.is_over.clear()
        with ThreadPoolExecutor(8) as pool:
            jobs = [pool.submit(self.write_pages, node) for node in others]
            jobs += [pool.submit(self.write_items, space, others[0]) for space in self.items]

            def await_batch(number: int) -> None:
                """Only silence fails the run: how long all the writes take depends on the machine."""
                eventually("writes", lambda: len(self.batches) > number or any(job.done() for job in jobs))

            def write_half() -> None:
                goal = sum(self.batches) + size // 2
                while sum(self.batches) < goal and not any(job.done() for job in jobs):
                    await_batch(len(self.batches))

            try:
                write_half()
                self.check_divergences()
                self.pages.crash(leader, waits=False)
                write_half()
                eventually("each node to catch up under the writes", self.pages.cluster.is_up)
            finally:
                self.is_over.set()
        for job in jobs:
            job.result()
        eventually("the nodes to be up after the writes", self.pages.cluster.is_up)

    def has_equal_snapshots(self) -> bool:
        """Writes first, because a node that was busy may have skipped the last checkpoint."""
        store(self.pages.at[1], ["last"], 1)
        for space in self.items:
            space.write(1, self.items[space])
            self.items[space] += 1
        # A large snapshot is written slowly, and may appear during a comparison. Another write would start the next one.
        for _ in range(3):
            time.sleep(6)
            first, *others = (snapshot_digests(self.pages.cluster, node) for node in NODES)
            if first and all(other == first for other in others):
                return True
        return False

    def check_divergences(self) -> None:
        """A diverged replica is repaired, so the final digests would not show it."""
        for node, client in self.pages.at.items():
            if client.info("events")["divergences"]:
                raise Failure(f"node {node} diverged")


def flood(cluster: Cluster, options: argparse.Namespace) -> None:
    limit, kills = options.max_memory * MIB, 5
    load = Flood(cluster, options.strategy)
    for _ in range(kills):
        load.round(10 * limit // kills)
    for space, count in load.items.items():
        space.expect(count)
    eventually("equal snapshots", load.has_equal_snapshots)
    load.check_divergences()
    peak = max(*load.samples, *(client.info("memory")["used_memory_peak"] for client in load.pages.at.values()))
    print(
        f"{options.strategy}: {sum(load.batches) / limit:.1f} times max-memory and {sum(load.items.values())} other",
        f"writes through {kills} kills; no OOM, equal digests, a peak of {peak / limit:.1%} of max-memory",
    )
    if peak > 0.9 * 1.05 * limit:
        raise Failure("the state was more than 5% over nine tenths of max-memory")


def read_through(client: Any, keys: list[str]) -> int:
    """Stores the keys that miss, and returns the number of hits."""
    missing = [key for key, value in zip(keys, client.mget(keys), strict=True) if value is None]
    store(client, missing, 1000)
    return len(keys) - len(missing)


def compare_hits(cluster: Cluster, reference: Any, policy: str) -> None:
    pages = Pages(cluster, policy, "--maxmemory-policy", policy, "--maxmemory", "4mb")
    names = [f"page:{rank:06}" for rank in range(40_000)]
    weights = list(itertools.accumulate(1 / rank for rank in range(1, len(names) + 1)))
    generator = random.Random(1)
    reference.flushall()
    reference.config_set("maxmemory-policy", policy, "maxmemory", 0)
    followers, ours, theirs = pages.followers(), [], []
    for batch in range(1500):
        if batch == 1000:
            pages.crash(pages.leader())
            followers = pages.followers()
        keys = generator.choices(names, cum_weights=weights, k=100)
        ours.append(read_through(pages.at[followers[batch % 2]], keys))
        theirs.append(read_through(reference, keys))
        if batch >= 100 and batch % 20 == 0:
            lacking = pages.at[followers[0]].dbsize() - reference.dbsize()
            reference.config_set("maxmemory", reference.info("memory")["used_memory"] + 1100 * lacking)
        # Redis counts idle time in whole seconds, so keys must live for several.
        time.sleep(0.02)
    print(
        f"{policy}: {sum(ours[500:]) / 1000:.1f}% hits with {pages.at[1].dbsize()} keys;",
        f"redis-server {sum(theirs[500:]) / 1000:.1f}% with {reference.dbsize()}",
    )


def hits(cluster: Cluster, _: argparse.Namespace) -> None:
    socket = cluster.folder / "redis.socket"
    words = ["redis-server", "--port", "0", "--unixsocket", str(socket), "--save", ""]
    with subprocess.Popen(words, cwd=cluster.folder, stdout=subprocess.DEVNULL) as server:
        try:
            eventually("redis-server", socket.exists)
            for policy in "allkeys-lru", "allkeys-lfu":
                compare_hits(cluster, redis.Redis(unix_socket_path=str(socket)), policy)
        finally:
            server.kill()


def count_aborts(pages: Pages, *, deletes: bool) -> int:
    aborts = 0
    for attempt in range(500):
        with pages.at[1].pipeline() as transaction:
            transaction.watch(f"absent:{attempt}")
            keys = [f"page:{attempt}:{key}" for key in range(50)]
            store(pages.at[2], keys, 1000)
            if deletes:
                pages.at[2].delete(*keys)
            transaction.multi()
            try:
                transaction.incr("done").execute()
            except redis.WatchError:
                aborts += 1
    return aborts


def watch(cluster: Cluster, _: argparse.Namespace) -> None:
    pages = Pages(cluster, "pages", "--maxmemory-policy", "allkeys-random", "--maxmemory", "1mb")
    print(f"50 deletions during each: {count_aborts(pages, deletes=True)} of 500 transactions aborted")
    print(f"50 evictions during each: {count_aborts(pages, deletes=False)} of 500 transactions aborted")


def slabs(cluster: Cluster, _: argparse.Namespace) -> None:
    client = Pages(cluster, "pages").at[1]
    keys = [f"small:{key}" for key in range(100_000)]
    for first in range(0, len(keys), 500):
        client.mset(dict.fromkeys(keys[first : first + 500], b"v" * 500))
    random.Random(1).shuffle(keys)
    for first in range(0, 80_000, 400):
        client.delete(*keys[first : first + 400])
        store(client, [f"large:{first + key}" for key in range(53)], 4000)

    def ratio() -> float:
        memory = client.info("memory")
        return float(memory["space_reserved_memory"] / memory["space_used_memory"])

    at_once = ratio()
    eventually("compaction", lambda: ratio() <= 1.3)
    print(f"reserved memory is {at_once:.2f} times used memory after the last write, and then {ratio():.2f}")


def main() -> None:
    runs: dict[str, Callable[[Cluster, argparse.Namespace], None]] = {
        run.__name__: run for run in (flood, hits, watch, slabs)
    }
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("run", choices=runs)
    parser.add_argument("--kintsugi", required=True, type=Path, metavar="PATH")
    parser.add_argument("--max-memory", type=int, default=128, metavar="MIB")
    parser.add_argument("--strategy", choices=STRATEGIES, default="consensus", help="of the flooded cache")
    parser.add_argument("--base-port", type=int, default=24010)
    options = parser.parse_args()
    flags = ["--max-memory", f"{options.max_memory}mb"]
    if options.run == "flood":
        flags += ["--checkpoint-seconds", "2"]
    with (
        tempfile.TemporaryDirectory(prefix="kintsugi-eviction-") as folder,
        Cluster(options.kintsugi, Path(folder), options.base_port, flags) as cluster,
    ):
        cluster.start(*NODES)
        runs[options.run](cluster, options)


if __name__ == "__main__":
    main()
