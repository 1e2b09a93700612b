#!/usr/bin/env python3
"""Measures what a backup costs writers, the time and memory of a restore, and what checking rights costs a GET."""

import argparse
import os
import shutil
import statistics
import subprocess
import tempfile
import time
from pathlib import Path

import redis

from harness.nodes import ENVIRONMENT, HOST, NODES, Cluster
from harness.spaces import Bucket

FILE_BYTES = 4_000_000


def client(cluster: Cluster) -> redis.Redis:
    return redis.Redis(HOST, cluster.port(1, "redis"), socket_timeout=120)


def benchmark(cluster: Cluster, words: str) -> list[str]:
    return ["redis-benchmark", "-h", HOST, "-p", str(cluster.port(1, "redis")), "--csv", *words.split()]


def fill(cluster: Cluster, keys: int, files: int) -> None:
    cache = client(cluster)
    for start in range(0, keys, 1000):
        cache.mset({f"key:{number:012}": os.urandom(100) for number in range(start, start + 1000)})
    cluster.ask("space", "create", "photos", "--kind", "files")
    s3 = Bucket(cluster, "photos").client(1)
    for number in range(files):
        s3.put_object(Bucket="photos", Key=str(number), Body=os.urandom(FILE_BYTES))


def timed(cluster: Cluster, *words: str) -> None:
    command = [str(cluster.binary), "backup", *words, "--connect", cluster.address(1, "redis")]
    subprocess.run(["time", "--format", "  %e s, %M KiB of memory", *command], env=ENVIRONMENT, check=True)


def cost_to_writers(cluster: Cluster, target: str, rounds: int) -> None:
    def sample() -> tuple[float, int]:
        return time.monotonic(), int(client(cluster).get("counter") or 0)

    with subprocess.Popen(benchmark(cluster, "-c 50 -n 100000000 incr counter"), stdout=subprocess.DEVNULL) as load:
        try:
            for _ in range(rounds):
                first = sample()
                time.sleep(10)
                second = sample()
                timed(cluster, "create", target)
                alone, during = [(b[1] - a[1]) / (b[0] - a[0]) for a, b in [(first, second), (second, sample())]]
                print(f"  writes/s: {alone:.0f} before, {during:.0f} during ({during / alone - 1:+.0%})", flush=True)
        finally:
            load.kill()


def cost_of_rights(cluster: Cluster, count: int) -> None:
    """By the CPU time of all nodes, which varies less than the rate."""

    def nanoseconds() -> int:
        # The clock that clock_getcpuclockid(3) returns.
        return sum(time.clock_gettime_ns(~cluster.pid(node) << 3 | 2) for node in NODES)

    password = cluster.ask("user", "add", "app", "--space", "default", "--can", "read")["password"]
    costs = {"default": list[float](), "app": list[float]()}
    for user in ["default", "app", "app", "default"] * 8:
        before = nanoseconds()
        subprocess.check_output(benchmark(cluster, f"--user {user} -a {password} -t get -r 1000000 -P 16 -n {count}"))
        costs[user].append((nanoseconds() - before) / count)
    for user, values in costs.items():
        print(f"ns per GET as {user}, quartiles:", *map(round, statistics.quantiles(values)))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kintsugi", type=Path, default=Path(".build/release/kintsugi"))
    parser.add_argument("--base-port", type=int, default=24040)
    parser.add_argument("--percent", type=int, default=100, help="of 1,000,000 keys and 1 GB of files")
    parser.add_argument("--rounds", type=int, default=2, help="backups under load; the first is full")
    options = parser.parse_args()
    keys, files = 10_000 * options.percent, 10_000_000 * options.percent // FILE_BYTES
    with tempfile.TemporaryDirectory() as parent:
        folder, target = Path(parent, "nodes"), f"{parent}/backups"
        folder.mkdir()
        with Cluster(options.kintsugi, folder, options.base_port) as cluster:
            cluster.start(*NODES)
            fill(cluster, keys, files)
            cost_to_writers(cluster, target, options.rounds)
        shutil.rmtree(folder)
        folder.mkdir()
        with Cluster(options.kintsugi, folder, options.base_port) as cluster:
            cluster.start(*NODES)
            timed(cluster, "restore", target)
            assert client(cluster).dbsize() == keys + 1
            assert cluster.ask("files", "df")["spaces"][0]["bytes"] == files * FILE_BYTES
            cost_of_rights(cluster, keys // 5)


if __name__ == "__main__":
    main()
