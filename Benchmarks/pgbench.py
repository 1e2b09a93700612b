#!/usr/bin/env python3
"""Runs pgbench through the router, and directly at the same primary with PostgreSQL's own synchronous replication."""

import argparse
import re
import subprocess
import tempfile
from pathlib import Path

from harness.nodes import HOST, NODES, Cluster


def run(*words: str) -> str:
    return subprocess.check_output(words, text=True, stderr=subprocess.STDOUT)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kintsugi", type=Path, required=True)
    parser.add_argument("--base-port", type=int, default=7000)
    parser.add_argument("--seconds", type=int, default=10)
    parser.add_argument("--scale", type=int, default=16)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, Cluster(options.kintsugi, Path(folder), options.base_port) as cluster:
        cluster.start(*NODES)
        primary = cluster.ask("space", "create", "bench", "--kind", "postgres")["spaces"][0]["leader"]
        targets = {
            "direct": f"host={folder}/{primary}/postgres/2/run user=kintsugi_admin dbname=bench",
            "primary's node": f"host={HOST} port={cluster.port(primary, 'postgres')} dbname=bench",
            "other node": f"host={HOST} port={cluster.port(primary % 3 + 1, 'postgres')} dbname=bench",
        }
        run("pgbench", "--initialize", f"--scale={options.scale}", targets["primary's node"])
        for name, target in 2 * list(targets.items()):
            waiting = f"alter system set synchronous_standby_names = '{'ANY 1 (*)' if name == 'direct' else ''}'"
            run("psql", targets["direct"], "-c", waiting, "-c", "select pg_reload_conf()")
            output = run("pgbench", "--client=16", f"--time={options.seconds}", target)
            print(name, re.findall(r"tps = \d+", output)[0], flush=True)
        cluster.stop(*NODES)


if __name__ == "__main__":
    main()
