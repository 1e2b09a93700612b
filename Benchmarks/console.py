#!/usr/bin/env python3
"""Measures how soon the console shows a failover, and what its viewers cost. Needs the packages of `make console`."""

import argparse
import socket
import statistics
import subprocess
import tempfile
import time
from contextlib import ExitStack
from http.client import HTTPConnection
from pathlib import Path

from harness.browser import new_page
from harness.local import LocalCluster


def leader_of(cluster: LocalCluster) -> int:
    return int(cluster.ask("space", "list")["spaces"][0]["leader"])


def failover_seconds(cluster: LocalCluster) -> float:
    """From SIGKILL of the leader until another node's page says that the cluster serves without it."""
    leader = leader_of(cluster)
    with new_page() as page:
        page.goto(cluster.url(leader % 3 + 1))
        page.get_by_text("All is well.").wait_for()
        began = time.monotonic()
        cluster.kill(leader)
        while not page.title().startswith(f"Serving, but node {leader} is down"):
            if time.monotonic() - began > 30:
                raise TimeoutError(page.title())
            time.sleep(0.02)
        seconds = time.monotonic() - began
    cluster.say("cluster", "restart", "--node", leader)
    return seconds


def sets_per_second(cluster: LocalCluster, requests: int, is_watched: bool) -> float:
    """If watched, the leader has 20 viewers, and is scraped every second."""
    port = cluster.port(leader_of(cluster), "redis")
    with ExitStack() as stack:
        viewers = [
            stack.enter_context(socket.create_connection(("127.0.0.1", port + 400), 10))
            for _ in range(20 if is_watched else 0)
        ]
        for viewer in viewers:
            viewer.sendall(b"GET /api/v1/events HTTP/1.1\r\nHost: localhost\r\n\r\n")
        command = f"redis-benchmark -h 127.0.0.1 -p {port} -t set -c 64 -n {requests} --csv"
        load = subprocess.Popen(command.split(), stdout=subprocess.PIPE, text=True)
        while is_watched and load.poll() is None:
            time.sleep(1)
            scrape = HTTPConnection("127.0.0.1", port + 400)
            scrape.request("GET", "/metrics")
            scrape.getresponse().read()
            if not all(viewer.recv(1 << 20) for viewer in viewers):
                raise ConnectionError("a viewer was dropped")
        return float(load.communicate()[0].splitlines()[-1].split(",")[1].strip('"'))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kintsugi", type=Path, default=".build/release/kintsugi")
    parser.add_argument("--base-port", type=int, default=25000)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--requests", type=int, default=250_000)
    options = parser.parse_args()
    with (
        tempfile.TemporaryDirectory() as directory,
        LocalCluster(options.kintsugi, Path(directory), options.base_port) as cluster,
    ):
        cluster.start(3)
        print("failover shown after, s:", *(f"{failover_seconds(cluster):.2f}" for _ in range(options.rounds)))
        ratios = [
            sets_per_second(cluster, options.requests, True) / sets_per_second(cluster, options.requests, False)
            for _ in range(options.rounds)
        ]
    print(
        f"SET throughput, watched / unwatched: {statistics.median(ratios):.3f} ({min(ratios):.3f} to {max(ratios):.3f})"
    )


if __name__ == "__main__":
    main()
