#!/usr/bin/env python3
"""Measures how long clients wait for a backup's moment, with two spaces of each kind and two sharded caches.

It gives the longest write during each backup, which includes the cost of copying, and that in a pause for comparison.
"""

import argparse
import statistics
import tempfile
import time
from pathlib import Path

from harness.chain import SPACES, Chain, Site
from harness.nodes import HOST, NODES, Cluster

TARGET_MILLISECONDS = 100


def longest_write(chain: Chain, began: float, ended: float) -> float:
    return 1000 * max(done - sent for sent, done in chain.times if done >= began and sent <= ended)


def main() -> int:
    parser = argparse.ArgumentParser(description="How long clients wait for a backup's moment.")
    parser.add_argument("--kintsugi", type=Path, default=Path(".build/release/kintsugi"))
    parser.add_argument("--port", type=int, default=20000)
    parser.add_argument("--rounds", type=int, default=10)
    options = parser.parse_args()
    during, without, apart = [], [], 0
    with tempfile.TemporaryDirectory() as folder, Cluster(options.kintsugi, Path(folder), options.port) as cluster:
        cluster.start(*NODES)
        for space, settings in SPACES.items():
            for name in space, f"{space}2":
                cluster.ask("space", "create", name, *settings)
        with Chain("chain", [Site(HOST, cluster.port(1, "redis"), cluster.ask)], pause=0.002) as chain:
            for _ in range(options.rounds):
                chain.advance()
                began = time.monotonic()
                apart += bool(cluster.ask("backup", "create", f"{folder}/vault").get("other_moment"))
                ended = time.monotonic()
                time.sleep(ended - began)
                chain.advance()
                during.append(longest_write(chain, began, ended))
                without.append(longest_write(chain, ended + 0.2, time.monotonic()))
    for title, waits in ("during a backup", during), ("in as long a pause", without):
        print(f"longest write {title}: median {statistics.median(waits):.0f} ms, most {max(waits):.0f} ms")
    print(f"{apart} of {options.rounds} backups had a space of another moment")
    return int(max(during) > TARGET_MILLISECONDS or apart > 0)


if __name__ == "__main__":
    raise SystemExit(main())
