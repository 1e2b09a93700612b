"""Grows a cluster under load from 3 to 9 nodes in three zones, kills a zone, and shrinks it to 5.

Exits 0 if no client got an error, every acknowledged write took effect once, and balancing came to rest after each step.
The spaces are caches, a sharded cache, and a database and a bucket with three copies each.
"""

import argparse
import itertools
import shutil
import subprocess
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path
from typing import Any

from counting import Counting, CountingKeys, CountingObjects, CountingRows
from harness.nodes import NODES, Cluster, Failure, eventually

STRATEGIES = ("consensus", "in-sync")
# Clients use these, which are never stopped.
LASTING = (1, 2)


def zone(node: int) -> str:
    return "abc"[(node - 1) % 3]


def start(cluster: Cluster, patience: int, *nodes: int) -> None:
    for node in nodes:
        cluster.flags = ["--zone", zone(node), "--balance-after", f"{patience}s"]
        cluster.start(node, waits=False)


def count_logged(cluster: Cluster, text: str) -> int:
    return sum(path.read_text().count(text) for path in cluster.folder.glob("*.log*"))


def is_settled(cluster: Cluster) -> bool:
    time.sleep(1)
    try:
        up = [node["id"] for node in cluster.ask("node", "list")["nodes"] if node["state"] == "up"]
        return sorted(up) == cluster.running and cluster.ask("cluster", "balance")["settled"]
    except subprocess.CalledProcessError:
        # On a busy machine, a command gives up on a node sooner than the clients do.
        return False


def check_writers(writers: list[Counting]) -> None:
    before = {writer: writer.count for writer in writers}
    eventually("every space to serve", lambda: all(each.problem or each.count > before[each] + 1 for each in writers))
    for writer in writers:
        if writer.problem:
            raise Failure(writer.problem)


def check_spread(spaces: list[Any], nodes: list[int]) -> None:
    copies = Counter(node for space in spaces for node in space["nodes"])
    for a, b in itertools.permutations(nodes, 2):
        if zone(a) == zone(b) and copies[a] > copies[b] + 1:
            raise Failure(f"replicas are uneven: {copies}")
    for space in spaces:
        if len({zone(node) for node in space["nodes"]}) < 3:
            raise Failure(f"{space['name']} is only on {space['nodes']}")


def settle(step: str, cluster: Cluster, writers: list[Counting], patience: int) -> None:
    began = time.monotonic()
    eventually(f"balancing to end ({step})", lambda: is_settled(cluster), 180 + 20 * patience)
    seconds = time.monotonic() - began
    check_writers(writers)
    spaces = [part for space in cluster.ask("space", "list")["spaces"] for part in space.get("shards", [space])]
    nodes = cluster.running
    check_spread(spaces, nodes)
    print(
        f"{step}: at rest after {seconds:.0f} s;",
        f"replicas {[sum(node in space['nodes'] for space in spaces) for node in nodes]},",
        f"leaders {[sum(node == space['leader'] for space in spaces) for node in nodes]};",
        f"{count_logged(cluster, 'moving a replica')} moves so far,",
        f"longest wait {max(writer.longest_wait for writer in writers):.2f} s",
        flush=True,
    )


def soak(cluster: Cluster, options: argparse.Namespace) -> None:
    patience: int = options.balance_after
    start(cluster, patience, *NODES)
    eventually("node 1 to serve", lambda: "ready node=" in cluster.log(1))
    for number in range(options.caches):
        cluster.ask("space", "create", f"cache{number}", "--strategy", STRATEGIES[number % len(STRATEGIES)])
    cluster.ask("space", "create", "sharded", "--shards", str(options.shards))
    cluster.ask("space", "alter", "default", "--copies", "3")
    ports = [cluster.base_port + node for node in LASTING]
    writers: list[Counting] = [
        CountingKeys(ports, space["number"], 8 * len(space.get("shards", [])) or 1)
        for space in cluster.ask("space", "list")["spaces"]
    ]
    for kind in "database", "files":
        cluster.ask("space", "create", kind, "--kind", kind, "--copies", "3")
    rows = CountingRows([port + 200 for port in ports], "database")
    objects = CountingObjects([port + 300 for port in ports], "files", cluster.ask("files", "env"))
    writers += [rows, objects]
    for writer in writers:
        writer.pause = len(writers) / options.rate
        writer.start()
    settle("3 nodes", cluster, writers, patience)
    for nodes in (4, 5, 6), (7, 8, 9):
        for node in nodes:
            cluster.admit(node)
            start(cluster, patience, node)
        settle(f"{nodes[-1]} nodes", cluster, writers, patience)
    cluster.kill(3, 6, 9)
    settle("zone c is down", cluster, writers, patience)
    objects.check()
    start(cluster, patience, 3, 6, 9)
    settle("zone c is back", cluster, writers, patience)
    for node in 9, 8, 7, 6:
        cluster.ask("node", "remove", str(node), "--force")
        cluster.kill(node)
    settle("5 nodes", cluster, writers, patience)
    moves = count_logged(cluster, "balancing:")
    time.sleep(3 * patience)
    if count_logged(cluster, "balancing:") != moves:
        raise Failure("balancing began again")
    check_writers(writers)
    objects.check()
    print(f"{sum(writer.count for writer in writers)} writes, each applied once")
    print(f"no client got an error, but {rows.ended} SQL sessions ended with their copies")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kintsugi", type=Path, required=True)
    parser.add_argument("--base-port", type=int, default=17000)
    parser.add_argument("--caches", type=int, default=4)
    parser.add_argument("--shards", type=int, default=6)
    parser.add_argument("--rate", type=int, default=500, help="the most writes a second, in all")
    parser.add_argument("--balance-after", type=int, default=3, help="in seconds")
    options = parser.parse_args()
    folder = Path(tempfile.mkdtemp(prefix="kintsugi-zones-"))
    try:
        with Cluster(options.kintsugi, folder, options.base_port) as cluster:
            # As in production: a request that waits longer is an error, which fails the run.
            cluster.request_timeout = "5s"
            soak(cluster, options)
    except (Failure, subprocess.CalledProcessError) as error:
        sys.exit(f"{error}; the logs are in {folder}")
    shutil.rmtree(folder)


if __name__ == "__main__":
    main()
