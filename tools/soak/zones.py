"""Grows a cluster under load from 3 to 9 nodes in three zones, kills a zone, and shrinks it to 5.

Exits 0 if no client got an error, every acknowledged write took effect once, and balancing came to rest after each step.
The spaces are caches, a sharded cache, and a database and a bucket with three copies each.
"""

import argparse
import itertools
import json
import shutil
import subprocess
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path
from typing import Any

from cluster import Stuck, run, wait_until
from counting import Counting, CountingKeys, CountingObjects, CountingRows

STRATEGIES = ("consensus", "in-sync")
# Clients use these, which are never stopped.
LASTING = (1, 2)


def zone(node: int) -> str:
    return "abc"[(node - 1) % 3]


class ZonedCluster:
    """Processes on the loopback interface."""

    def __init__(self, options: argparse.Namespace, directory: Path) -> None:
        self.program: Path = options.kintsugi
        self.base_port: int = options.base_port
        self.patience: int = options.balance_after
        self.directory = directory
        self.processes: dict[int, subprocess.Popen[bytes]] = {}

    def peer(self, node: int) -> str:
        return f"{node}=127.0.0.1:{self.base_port + 100 + node}"

    def found(self) -> None:
        run(self.program, "init", "--out", self.directory / "seed", "--peers", ",".join(map(self.peer, (1, 2, 3))))
        for node in 1, 2, 3:
            self.start(node, "--seed", str(self.directory / "seed"))
        wait_until("node 1 serves", lambda: "ready node=" in (self.directory / "1.log").read_text())

    def add(self, node: int) -> None:
        self.ask("node", "add", self.peer(node), "--out", self.directory / f"{node}.join")
        self.start(node, "--seed", str(self.directory / f"{node}.join"))

    def start(self, node: int, *more: str) -> None:
        words = [str(self.program), "serve", "--node", str(node), "--dir", str(self.directory / str(node)), *more]
        words += ["--redis-listen", f"127.0.0.1:{self.base_port + node}", "--zone", zone(node)]
        words += ["--balance-after", f"{self.patience}s"]
        with (self.directory / f"{node}.log").open("ab") as log:
            self.processes[node] = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def kill(self, *nodes: int) -> None:
        for node in nodes:
            self.processes[node].kill()
        for node in nodes:
            self.processes.pop(node).wait()

    def ask(self, *words: str | int | Path) -> Any:
        return json.loads(run(self.program, *words, "--connect", f"127.0.0.1:{self.base_port + 1}", "--json"))

    def count_logged(self, text: str) -> int:
        return sum(path.read_text().count(text) for path in self.directory.glob("*.log"))

    def is_settled(self) -> bool:
        time.sleep(1)
        try:
            up = {node["id"] for node in self.ask("node", "list")["nodes"] if node["state"] == "up"}
            return up == set(self.processes) and self.ask("cluster", "balance")["settled"]
        except subprocess.CalledProcessError:
            # On a busy machine, a command gives up on a node sooner than the clients do.
            return False


def check_writers(writers: list[Counting]) -> None:
    before = {writer: writer.count for writer in writers}
    wait_until("every space serves", lambda: all(each.problem or each.count > before[each] + 1 for each in writers))
    for writer in writers:
        if writer.problem:
            raise Stuck(writer.problem)


def check_spread(spaces: list[Any], nodes: list[int]) -> None:
    copies = Counter(node for space in spaces for node in space["nodes"])
    for a, b in itertools.permutations(nodes, 2):
        if zone(a) == zone(b) and copies[a] > copies[b] + 1:
            raise Stuck(f"replicas are uneven: {copies}")
    for space in spaces:
        if len({zone(node) for node in space["nodes"]}) < 3:
            raise Stuck(f"{space['name']} is only on {space['nodes']}")


def settle(step: str, cluster: ZonedCluster, writers: list[Counting]) -> None:
    began = time.monotonic()
    wait_until(f"balancing ends ({step})", cluster.is_settled, 180 + 20 * cluster.patience)
    seconds = time.monotonic() - began
    check_writers(writers)
    spaces = [part for space in cluster.ask("space", "list")["spaces"] for part in space.get("shards", [space])]
    nodes = sorted(cluster.processes)
    check_spread(spaces, nodes)
    print(
        f"{step}: at rest after {seconds:.0f} s;",
        f"replicas {[sum(node in space['nodes'] for space in spaces) for node in nodes]},",
        f"leaders {[sum(node == space['leader'] for space in spaces) for node in nodes]};",
        f"{cluster.count_logged('moving a replica')} moves so far,",
        f"longest wait {max(writer.longest_wait for writer in writers):.2f} s",
        flush=True,
    )


def soak(cluster: ZonedCluster, options: argparse.Namespace) -> None:
    cluster.found()
    for number in range(options.caches):
        cluster.ask("space", "create", f"cache{number}", "--strategy", STRATEGIES[number % len(STRATEGIES)])
    cluster.ask("space", "create", "sharded", "--shards", options.shards)
    cluster.ask("space", "alter", "default", "--copies", 3)
    ports = [cluster.base_port + node for node in LASTING]
    writers: list[Counting] = [
        CountingKeys(ports, space["number"], 8 * len(space.get("shards", [])) or 1)
        for space in cluster.ask("space", "list")["spaces"]
    ]
    for kind in "database", "files":
        cluster.ask("space", "create", kind, "--kind", kind, "--copies", 3)
    rows = CountingRows([port + 200 for port in ports], "database")
    objects = CountingObjects([port + 300 for port in ports], "files", cluster.ask("files", "env"))
    writers += [rows, objects]
    for writer in writers:
        writer.pause = len(writers) / options.rate
        writer.start()
    settle("3 nodes", cluster, writers)
    for nodes in (4, 5, 6), (7, 8, 9):
        for node in nodes:
            cluster.add(node)
        settle(f"{nodes[-1]} nodes", cluster, writers)
    cluster.kill(3, 6, 9)
    settle("zone c is down", cluster, writers)
    objects.check()
    for node in 3, 6, 9:
        cluster.start(node)
    settle("zone c is back", cluster, writers)
    for node in 9, 8, 7, 6:
        cluster.ask("node", "remove", node, "--force")
        cluster.kill(node)
    settle("5 nodes", cluster, writers)
    moves = cluster.count_logged("balancing:")
    time.sleep(3 * cluster.patience)
    if cluster.count_logged("balancing:") != moves:
        raise Stuck("balancing began again")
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
    cluster = ZonedCluster(options, Path(tempfile.mkdtemp(prefix="kintsugi-zones-")))
    try:
        soak(cluster, options)
    except (Stuck, subprocess.CalledProcessError) as error:
        sys.exit(f"{error}; the logs are in {cluster.directory}")
    finally:
        cluster.kill(*cluster.processes)
    shutil.rmtree(cluster.directory)


if __name__ == "__main__":
    main()
