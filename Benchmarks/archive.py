#!/usr/bin/env python3
"""Measures what continuous archiving costs writers, how fast it replays, and the memory that both take."""

import argparse
import json
import os
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import redis

from harness.nodes import ENVIRONMENT, HOST, NODES, Cluster, eventually
from harness.spaces import Bucket, Database

FILE_BYTES = 4_000_000
ROW_BYTES = 1000
ROWS_PER_COMMIT = 2000


class Archive:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        key = cluster.folder / "key"
        key.write_text(os.urandom(32).hex())
        self.target = [str(cluster.folder / "archive"), "--key-file", str(key)]

    def backup(self, *words: str) -> Any:
        command = [str(self.cluster.binary), "backup", *words, "--json", "--connect", self.cluster.address(1, "redis")]
        return json.loads(subprocess.run(command, env=ENVIRONMENT, capture_output=True, check=False).stdout)

    def start(self) -> None:
        self.backup("schedule", *self.target, "--continuous")
        self.catch_up()

    def catch_up(self) -> list[Any]:
        now = time.time() * 1000

        def current() -> list[Any]:
            spaces = self.backup("status").get("archive", {}).get("spaces", [])
            ends = [max((period["until_ms"] for period in space["periods"]), default=0) for space in spaces]
            return list(spaces) if min(ends, default=0) >= now else []

        return eventually("the archive to catch up", current, 600)

    def timed(self, name: str, *words: str) -> float:
        """Prints the time, the CPU time, and the most memory that the command or its temporary node has taken."""
        command = [str(self.cluster.binary), "backup", words[0], *self.target, *words[1:]]
        command += ["--connect", self.cluster.address(1, "redis")]
        before, began = cpu_nanoseconds(self.cluster), time.monotonic()
        with subprocess.Popen(command, env=ENVIRONMENT, stdout=subprocess.DEVNULL) as process:
            _, status, usage = os.wait4(process.pid, 0)
        seconds = time.monotonic() - began
        if status:
            raise SystemExit(f"{name} failed")
        nodes = (cpu_nanoseconds(self.cluster) - before) / 1e9
        cpu = f"{usage.ru_utime + usage.ru_stime:.1f} s of its own CPU time and {nodes:.1f} s of the nodes'"
        print(f"  {name}: {seconds:.1f} s, {cpu}, {usage.ru_maxrss >> 10} MiB", flush=True)
        return seconds


@contextmanager
def archive(binary: Path, base_port: int) -> Iterator[Archive]:
    with tempfile.TemporaryDirectory() as folder, Cluster(binary, Path(folder), base_port) as cluster:
        cluster.start(*NODES)
        yield Archive(cluster)


def cpu_nanoseconds(cluster: Cluster) -> int:
    # The clock that clock_getcpuclockid(3) returns.
    return sum(time.clock_gettime_ns(~cluster.pid(node) << 3 | 2) for node in NODES)


def write_keys(cluster: Cluster, count: int) -> tuple[float, float]:
    """Returns writes per second, and the nodes' microseconds of CPU time per write."""
    words = f"-h {HOST} -p {cluster.port(1, 'redis')} -t set -c 50 -r 100000 -d 100 -n {count} -q"
    before, began = cpu_nanoseconds(cluster), time.monotonic()
    subprocess.check_output(["redis-benchmark", *words.split()])
    return count / (time.monotonic() - began), (cpu_nanoseconds(cluster) - before) / count / 1000


def cost(store: Archive, options: argparse.Namespace) -> None:
    runs: dict[bool, list[tuple[float, float]]] = {False: [], True: []}
    for is_archiving in [False, True, True, False] * 2:
        if is_archiving:
            store.start()
        runs[is_archiving].append(write_keys(store.cluster, options.keys // 4))
        store.backup("unschedule")
    for is_archiving, results in runs.items():
        rate, cpu = map(statistics.median, zip(*results, strict=True))
        print(f"  {'with' if is_archiving else 'without'} the archive: {rate:.0f} writes/s, {cpu:.1f} µs per write")


def replay(store: Archive, options: argparse.Namespace) -> None:
    store.start()
    rate, _ = write_keys(store.cluster, options.keys)
    store.catch_up()
    seconds = store.timed("events", "events")
    print(f"  the replay is {options.keys / rate / seconds:.1f} times as fast as {rate:.0f} writes/s")


def restore(store: Archive, options: argparse.Namespace) -> None:
    number = store.cluster.ask("space", "create", "big")["spaces"][0]["number"]
    cache = redis.Redis(HOST, store.cluster.port(1, "redis"), number, socket_timeout=120)
    for start in range(0, options.keys, 1000):
        cache.mset({f"key:{item:012}": os.urandom(100) for item in range(start, start + 1000)})
    store.start()
    cache.flushall()
    store.catch_up()
    event = store.backup("events", *store.target)["events"][0]["id"]
    store.timed(f"restore of {options.keys} keys", "restore", "--space", "big", "--before", event, "--replace")
    if cache.dbsize() != options.keys:
        raise SystemExit("keys are missing")


def objects(store: Archive, options: argparse.Namespace) -> None:
    store.cluster.ask("space", "create", "photos", "--kind", "files")
    bucket = Bucket(store.cluster, "photos").client(1)
    keys = [f"{number % 100}/{number}" for number in range(options.objects)]
    with ThreadPoolExecutor(10) as pool:
        list(pool.map(lambda key: bucket.put_object(Bucket="photos", Key=key, Body=os.urandom(1000)), keys))
    store.start()
    store.timed("the replay alone", "events")
    store.timed(f"restore of {len(keys)} objects", "restore", "--space", "photos", "--at", "latest", "--as", "copy")
    if sum(page["KeyCount"] for page in bucket.get_paginator("list_objects_v2").paginate(Bucket="copy")) != len(keys):
        raise SystemExit("objects are missing")


def memory(store: Archive, options: argparse.Namespace) -> None:
    """A third of the data goes into each kind of space that lies on the disk. The bases have none of it at first."""
    cluster, share = store.cluster, options.megabytes * 1_000_000 // 3
    for name, kind in [("photos", "files"), ("notes", "database"), ("shop", "postgres")]:
        cluster.ask("space", "create", name, "--kind", kind)
    store.start()
    bucket = Bucket(cluster, "photos").client(1)
    for number in range(share // FILE_BYTES):
        bucket.put_object(Bucket="photos", Key=str(number), Body=os.urandom(FILE_BYTES))
    for name in ["notes", "shop"]:
        with Database(cluster, name).connect(1) as session:
            session.execute("create table rows (text text)")
            for _ in range(share // ROW_BYTES // ROWS_PER_COMMIT):
                with session.cursor().copy("copy rows from stdin") as copy:
                    copy.write("".join(os.urandom(ROW_BYTES // 2).hex() + "\n" for _ in range(ROWS_PER_COMMIT)))
    gaps = sum(len(space["periods"]) - 1 for space in store.catch_up())
    store.timed(f"verify --replay from empty bases, {gaps} gaps", "verify", "--replay")
    store.start()
    eventually("the second backup", lambda: store.backup("status").get("last_written"), 600)
    store.catch_up()
    store.timed("events from full bases", "events", "--since", "now")
    uploader = store.backup("status")["archive"]["node"]
    for node in NODES:
        peak = Path(f"/proc/{cluster.pid(node)}/status").read_text().split("VmHWM:")[1].split()[0]
        print(f"  node {node}{', the uploader' if node == uploader else ''}: at most {int(peak) >> 10} MiB")


MEASUREMENTS = {"cost": cost, "replay": replay, "restore": restore, "objects": objects, "memory": memory}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kintsugi", type=Path, default=Path(".build/release/kintsugi"))
    parser.add_argument("--base-port", type=int, default=24040)
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--objects", type=int, default=30_000, help="for `objects`")
    parser.add_argument("--megabytes", type=int, default=1000, help="for `memory`")
    parser.add_argument("--only", nargs="+", choices=MEASUREMENTS, default=list(MEASUREMENTS))
    options = parser.parse_args()
    for name in options.only:
        print(name, flush=True)
        with archive(options.kintsugi, options.base_port) as store:
            MEASUREMENTS[name](store, options)


if __name__ == "__main__":
    main()
