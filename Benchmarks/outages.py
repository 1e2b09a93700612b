#!/usr/bin/env python3
"""Measures two outages as impatient clients see them. Needs root.

primary   Stock PostgreSQL's write downtime when its primary's node is killed or frozen. --steps shows the logs of each.
cut-off   How long SQL and S3 clients stay at a node that is cut off, and when another node takes their next write.
loss      Neither may happen without need: counts failovers and clients' errors while 5% of all packets are lost.
"""

import argparse
import contextlib
import datetime
import itertools
import os
import re
import shutil
import statistics
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import boto3
import botocore.config
import psycopg

from harness.network import PASSWORD, RoutedCluster, host, isolate, port
from harness.nodes import NODES, eventually
from harness.sickness import stopped
from harness.writer import Write, Writer, inserts

DISK_MEGABYTES = 1000
LOG_LINE = re.compile(r"^([\d-]{10})[T ]([\d:.]{12})\S* (.*)", re.MULTILINE)


def connect(node: int, database: str) -> psycopg.Connection[Any]:
    return psycopg.connect(f"postgresql://bench:{PASSWORD}@{host(node)}:{port('postgres')}/{database}", autocommit=True)


def inserts_into(database: str) -> Write:
    return inserts(lambda node: connect(node, database))


def puts(cluster: RoutedCluster, size: int) -> Write:
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    key = cluster.ask("files", "env")
    session = boto3.Session(key["access_key"], key["secret_key"], region_name=key["region"])
    config = botocore.config.Config(retries={"total_max_attempts": 1}, proxies={})
    clients = {n: session.client("s3", endpoint_url=f"http://{cluster.address(n, 's3')}", config=config) for n in NODES}

    def write(node: int) -> None:
        clients[node].put_object(Bucket="files", Key=f"item-{size}", Body=os.urandom(size))

    return write


def create(cluster: RoutedCluster, name: str, kind: str, reads: str | None) -> None:
    cluster.insist("space", "create", name, "--kind", kind, *(["--reads", reads] if reads else []))
    if kind != "files":
        with connect(1, name) as session:
            session.execute("create table items (item integer)")


def await_primary(cluster: RoutedCluster) -> int:
    """Once all copies serve."""

    def primary() -> int | None:
        copies = cluster.spaces()["stock"].get("postgres", {}).get("copies", [])
        states = {copy["state"]: copy["node"] for copy in copies}
        return states["primary"] if set(states) == {"primary", "standby"} else None

    return eventually("all copies to serve", primary) or 0


def await_service(cluster: RoutedCluster, node: int) -> None:
    eventually("the node to serve", lambda: not cluster.attempt("status", "--check", at=node).returncode)


def log_lines(cluster: RoutedCluster, nodes: list[int]) -> Iterator[tuple[float, str]]:
    """Of the nodes and their PostgreSQL servers, with their times."""
    for node in nodes:
        servers = "".join(log.read_text() for log in cluster.data(node).glob("postgres/*/postgres.log"))
        for day, clock, text in LOG_LINE.findall(cluster.log(node) + servers):
            yield datetime.datetime.fromisoformat(f"{day}T{clock}Z").timestamp(), f"node {node}: {text[:130]}"


def lose_primary(cluster: RoutedCluster, options: argparse.Namespace) -> dict[str, list[float]]:
    figures = defaultdict(list)
    create(cluster, "stock", "postgres", options.reads)
    for fault in ["killed", "frozen"] * options.rounds:
        primary = await_primary(cluster)
        others = [node for node in NODES if node != primary]
        # The former primary may still be catching up.
        time.sleep(2)
        with Writer(inserts_into("stock"), others, pause=0.005) as writer, contextlib.ExitStack() as healing:
            began = time.time()
            if fault == "killed":
                cluster.kill(primary)
                healing.callback(cluster.start, primary, waits=False)
            else:
                healing.enter_context(stopped(cluster.pid(primary)))
            failed, served = writer.await_recovery()
        figures[f"write downtime, primary's node {fault}"].append(served - began)
        if options.steps:
            steps = [*log_lines(cluster, others), (failed, "the client's error"), (served, "its next write")]
            print(f"node {primary} is {fault}")
            print(
                *(f"{(at - began) * 1000:6.0f} ms {text}" for at, text in sorted(steps) if began <= at <= served),
                sep="\n",
            )
    return figures


def all_writes(cluster: RoutedCluster, reads: str | None) -> dict[str, Callable[[], Write]]:
    for name, kind in {"stock": "postgres", "embedded": "database", "files": "files"}.items():
        create(cluster, name, kind, reads)
    return {
        "stock PostgreSQL": lambda: inserts_into("stock"),
        "embedded database": lambda: inserts_into("embedded"),
        "S3, 2 KB": lambda: puts(cluster, 2000),
        "S3, 200 KB": lambda: puts(cluster, 200_000),
    }


def cut_off(cluster: RoutedCluster, options: argparse.Namespace) -> dict[str, list[float]]:
    figures = defaultdict(list)
    kinds = all_writes(cluster, options.reads)
    for node in itertools.islice(itertools.cycle(NODES), options.rounds):
        await_primary(cluster)
        nodes = [node, *(other for other in NODES if other != node)]
        with contextlib.ExitStack() as stack:
            writers = {name: stack.enter_context(Writer(make(), nodes, pause=0.1)) for name, make in kinds.items()}
            cluster.drop(f"ip saddr {host(node)}", f"ip daddr {host(node)}")
            began = time.time()
            for name, writer in writers.items():
                left, served = writer.await_recovery()
                figures[f"{name}: leaves"].append(left - began)
                figures[f"{name}: writes again"].append(served - began)
        cluster.drop()
        await_service(cluster, node)
    return figures


def lose_packets(cluster: RoutedCluster, options: argparse.Namespace) -> dict[str, list[float]]:
    kinds = all_writes(cluster, options.reads)
    await_primary(cluster)
    with contextlib.ExitStack() as stack:
        writers = {
            f"{name} at node {node}": stack.enter_context(
                Writer(make(), [node], pause=0.02 if "S3" not in name else 0.3)
            )
            for name, make in kinds.items()
            for node in NODES
        }
        cluster.drop("numgen random mod 100 < 5")
        time.sleep(10 * options.rounds)
        cluster.drop()
    failovers = sum(cluster.log(node).count("promoting PostgreSQL") for node in NODES) - 1
    errors = {name: len(writer.failed) for name, writer in writers.items() if writer.failed}
    print(f"failovers of PostgreSQL: {failovers}; clients' errors: {errors or 0}")
    return {"longest pause of each client": [writer.longest_pause() for writer in writers.values()]}


def main() -> None:
    outages = {"primary": lose_primary, "cut-off": cut_off, "loss": lose_packets}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("outage", choices=outages)
    parser.add_argument("--kintsugi", type=Path, required=True)
    parser.add_argument("--rounds", type=int, default=6, help="of each fault; one of `loss` lasts 10 s")
    parser.add_argument("--reads", choices=["quorum", "lease"])
    parser.add_argument("--steps", action="store_true")
    options = parser.parse_args()
    folder = Path(tempfile.mkdtemp(prefix="kintsugi-outages-"))
    isolate(folder)
    with RoutedCluster(options.kintsugi, folder, DISK_MEGABYTES) as cluster:
        cluster.start(*NODES)
        figures = outages[options.outage](cluster, options)
    for name, seconds in figures.items():
        print(f"{name}: median {statistics.median(seconds):.2f} s, worst {max(seconds):.2f} s of {len(seconds)}")
    shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    main()
