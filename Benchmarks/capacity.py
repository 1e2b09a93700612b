"""What many spaces cost: their creation, an idle node, `status`, a backup, a failover and a restart.

Prints the seconds that each step takes, and the processor time of all nodes together.
"""

import argparse
import json
import os
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import psycopg
import redis

from harness.nodes import HOST, NODES, Cluster, eventually
from harness.testing import s3_client

KINDS = ("cache", "database", "files")
IDLE_SECONDS = 16
PATIENCE = 300


def processor_seconds(cluster: Cluster) -> dict[int, float]:
    stats = {pid: Path(f"/proc/{pid}/stat").read_text() for pid in map(cluster.pid, cluster.running)}
    ticks = os.sysconf("SC_CLK_TCK")
    return {pid: sum(map(int, stat.rpartition(")")[2].split()[11:13])) / ticks for pid, stat in stats.items()}


@contextmanager
def step(cluster: Cluster, name: str, times: int = 1) -> Iterator[None]:
    before, began = processor_seconds(cluster), time.monotonic()
    yield
    used = sum(seconds - before.get(pid, 0) for pid, seconds in processor_seconds(cluster).items())
    print(f"  {name:18} {(time.monotonic() - began) / times:8.3f} s {used / times:8.3f} s of processor", flush=True)


def fill(cluster: Cluster, kind: str, numbers: range) -> None:
    s3 = s3_client(cluster.port(1, "s3"), cluster.ask("files", "env"))
    with redis.Redis(HOST, cluster.port(1, "redis"), single_connection_client=True) as node:
        for number in numbers:
            name = f"tenant-{number}"
            node.execute_command("KINTSUGI", "SPACE", "CREATE", name, "KIND", kind)
            if kind == "cache":
                node.select(number + 1)
                node.set("key", "value")
            elif kind == "files":
                s3.put_object(Bucket=name, Key="logo", Body=os.urandom(100_000))
            else:
                with psycopg.connect(host=HOST, port=cluster.port(1, "postgres"), dbname=name, user="app") as session:
                    session.execute("CREATE TABLE notes (id int PRIMARY KEY)")


def count_led(cluster: Cluster, node: int) -> int:
    with redis.Redis(HOST, cluster.port(node, "redis")) as client:
        groups = json.loads(client.execute_command("KINTSUGI", "STATUS"))["groups"]
    return sum(group["role"] == "leader" for group in groups)


def measure(cluster: Cluster, spaces: int, backup: Path) -> None:
    time.sleep(IDLE_SECONDS)
    with step(cluster, "an idle second", IDLE_SECONDS):
        time.sleep(IDLE_SECONDS)
    with step(cluster, "status"):
        cluster.say("status")
    with step(cluster, "backup"):
        cluster.say("backup", "create", str(backup), seconds=3 * PATIENCE)
    busiest = max(NODES, key=lambda node: count_led(cluster, node))
    with step(cluster, "failover"):
        cluster.kill(busiest)
        # `system` has a leader too.
        eventually("leaders", lambda: sum(count_led(cluster, node) for node in cluster.running) > spaces, PATIENCE)
    with step(cluster, "restart"):
        cluster.start(busiest, waits=False)
        eventually("the node's return", cluster.is_up, PATIENCE)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kintsugi", type=Path, default=Path(".build/release/kintsugi"))
    parser.add_argument("--base-port", type=int, default=20000)
    parser.add_argument("--kinds", nargs="+", choices=KINDS, default=KINDS)
    parser.add_argument("--spaces", nargs="+", type=int, default=[100, 1000], help="counts that include `default`")
    options = parser.parse_args()
    for kind in options.kinds:
        with (
            tempfile.TemporaryDirectory() as folder,
            Cluster(options.kintsugi.absolute(), Path(folder), options.base_port) as cluster,
        ):
            cluster.start(*NODES)
            made = 0
            for count in options.spaces:
                print(f"{count} spaces of kind {kind}")
                with step(cluster, "create and write", count - 1 - made):
                    fill(cluster, kind, range(made, count - 1))
                made = count - 1
                measure(cluster, count, Path(folder) / f"backup-{count}")


if __name__ == "__main__":
    main()
