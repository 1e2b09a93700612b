"""What more nodes give. Every space has three copies. Needs Benchmarks on PYTHONPATH.

requests  processor time per SET of a sharded cache, and of an unsharded one under the same load, in alternating runs
keys      the keys that a sharded cache takes before its first refusal
files     the same for a bucket, with a tmpfs for each node (needs root)
"""

import argparse
import itertools
import os
import statistics
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import redis
from botocore.exceptions import ClientError
from redis.crc import key_slot

from harness.nodes import HOST, Cluster, Failure, eventually
from harness.spaces import Bucket

VALUE = "x" * 100
CONNECTIONS_PER_SHARD = 16


@contextmanager
def running(options: argparse.Namespace, nodes: int, *flags: str, disk: str | None = None) -> Iterator[Cluster]:
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="kintsugi-scale-")))
        cluster = Cluster(options.kintsugi, folder, options.base_port, ["--balance-after", "1s", *flags])
        cluster.founders = range(1, nodes + 1)
        for path in [folder / str(node) for node in cluster.founders if disk]:
            path.mkdir()
            subprocess.check_call(["mount", "-t", "tmpfs", "-o", f"size={disk},mode=700", "none", path])
            stack.callback(subprocess.check_call, ["umount", path])
        stack.enter_context(cluster).start(*cluster.founders)
        yield cluster


def create(cluster: Cluster, name: str, *flags: str) -> Any:
    cluster.ask("space", "create", name, "--copies", "3", *flags)
    eventually("balance", lambda: cluster.ask("cluster", "balance")["settled"])
    return cluster.ask("space", "show", name)["space"]


def processor_seconds(cluster: Cluster) -> list[float]:
    stats = [
        Path(f"/proc/{cluster.pid(node)}/stat").read_text().rpartition(")")[2].split() for node in cluster.founders
    ]
    return [(int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK") for fields in stats]


def load(cluster: Cluster, name: str, tags: list[int], pipeline: int, requests: int) -> list[float]:
    """Each node's microseconds per SET. Each shard's keys go to its leader, as a Cluster client sends them."""
    space = cluster.ask("space", "show", name)["space"]
    before, clients = processor_seconds(cluster), []
    for tag, shard in zip(tags, itertools.cycle(space.get("shards", [space]))):
        words = f"redis-benchmark -h {HOST} -p {cluster.port(shard['leader'], 'redis')} --dbnum {space['number']} -q"
        words += f" -c {CONNECTIONS_PER_SHARD} -P {pipeline} -n {requests // len(tags)} -r 10000"
        clients.append(
            subprocess.Popen([*words.split(), "SET", f"{{{tag}}}__rand_int__", VALUE], stdout=subprocess.DEVNULL)
        )
    if {client.wait() for client in clients} != {0}:
        raise Failure("a client got an error")
    return [(end - start) * 1e6 / requests for start, end in zip(before, processor_seconds(cluster), strict=True)]


def measure_requests(options: argparse.Namespace, nodes: int) -> None:
    with running(options, nodes) as cluster:
        create(cluster, "unsharded")
        ranges = [shard["slots"] for shard in create(cluster, "sharded", "--shards", str(max(6, nodes)))["shards"]]
        tags = [next(n for n in itertools.count() if first <= key_slot(b"%d" % n) <= last) for first, last in ranges]
        for pipeline, requests in (1, 90_000), (16, 720_000):
            runs: dict[str, list[list[float]]] = {"unsharded": [], "sharded": []}
            for _, name in itertools.product(range(options.turns), runs):
                runs[name].append(load(cluster, name, tags, pipeline, requests))
            for name, times in runs.items():
                busiest, total = statistics.median(map(max, times)), statistics.median(map(sum, times))
                print(f"{nodes} nodes, pipeline {pipeline}, {name}: busiest node {busiest:.2f} µs, all {total:.2f} µs")


def measure_keys(options: argparse.Namespace, nodes: int) -> None:
    with running(options, nodes, "--max-memory", "64mb") as cluster:
        client = redis.Redis(
            HOST, cluster.port(1, "redis"), create(cluster, "sharded", "--shards", str(2 * nodes))["number"]
        )
        for first in itertools.count(step=1000):
            try:
                client.mset({f"key:{number:012}": VALUE for number in range(first, first + 1000)})
            except redis.ResponseError as error:
                print(f"{nodes} nodes: {first:,} keys, then: {error}")
                return


def measure_files(options: argparse.Namespace, nodes: int) -> None:
    with running(options, nodes, disk="768m") as cluster:
        create(cluster, "media", "--kind", "files")
        client, body = Bucket(cluster, "media").client(1), os.urandom(2 << 20)
        eventually("the slots", lambda: cluster.ask("space", "show", "media")["space"]["settled"])
        for count in itertools.count():
            try:
                client.put_object(Bucket="media", Key=str(count), Body=body)
            except ClientError as error:
                print(f"{nodes} nodes: {count * len(body) >> 20:,} MiB, then: {error}")
                return


def main() -> None:
    measures = {"requests": measure_requests, "keys": measure_keys, "files": measure_files}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("measure", choices=measures)
    parser.add_argument("--kintsugi", type=Path, required=True)
    parser.add_argument("--base-port", type=int, default=17000)
    parser.add_argument("--nodes", type=int, nargs="+", default=[3, 6, 9])
    parser.add_argument("--turns", type=int, default=3)
    options = parser.parse_args()
    for nodes in options.nodes:
        measures[options.measure](options, nodes)


if __name__ == "__main__":
    main()
