#!/usr/bin/env python3
"""Measures what `kintsugi proxy` costs a Redis client and the nodes, and how long the client waits in a fault.

The proxy and HAProxy both send their clients to the leader, and take turns. It needs haproxy and redis-benchmark.
"""

import argparse
import re
import socket
import statistics
import subprocess
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from growth.processes import ProcessorClock
from harness.nodes import HOST, NODES, Cluster, Failure, eventually
from harness.proxy import Proxy, strike
from harness.writer import Writer

MANY_CLIENTS = 1000
# A node that has just returned may still be catching up.
SETTLING_SECONDS = 1


def leader_port(cluster: Cluster) -> int:
    groups = {space["name"]: space for space in cluster.ask("space", "list")["spaces"]}
    return cluster.port(groups["default"]["leader"], "redis")


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((HOST, port)) == 0


@contextmanager
def haproxy(folder: Path, port: int, server_port: int) -> Iterator[None]:
    settings = folder / "haproxy.cfg"
    lines = ["listen cache", "mode tcp", f"bind {HOST}:{port}", f"server leader {HOST}:{server_port}"]
    lines += [f"timeout {kind} 60s" for kind in ("connect", "client", "server")]
    settings.write_text("\n".join(lines) + "\n")
    with subprocess.Popen(["haproxy", "-db", "-q", "-f", settings]) as process:
        try:
            eventually("HAProxy to listen", lambda: is_listening(port))
            yield
        finally:
            process.kill()


def send_requests(port: int, command: str, clients: int, count: int) -> float:
    """Returns the requests per second."""
    words = ["redis-benchmark", "-p", str(port), "-t", command, "-c", str(clients), "-n", str(count), "--csv"]
    output = subprocess.check_output(words, text=True, stderr=subprocess.DEVNULL)
    return float(output.splitlines()[-1].split(",")[1].strip('"'))


def compare_costs(cluster: Cluster, ports: dict[str, int], command: str, rounds: int) -> None:
    latencies: dict[str, list[float]] = defaultdict(list)
    costs: dict[str, list[float]] = defaultdict(list)
    requests = 30_000
    for _ in range(rounds):
        for name, port in ports.items():
            latencies[name].append(1e6 / send_requests(port, command, clients=1, count=1000))
            clock = ProcessorClock(cluster)
            send_requests(port, command, clients=64, count=requests)
            costs[name].append(1e6 * clock.seconds() / requests)
    for name in ports:
        latency = statistics.median(latencies[name])
        cost = statistics.median(costs[name])
        print(f"{command} through {name}: one client waits {latency:.0f} us; with 64, the nodes take {cost:.1f} us")


def print_memory(proxy: Proxy, when: str) -> None:
    status = Path(f"/proc/{proxy.process.pid}/status").read_text()
    (kibibytes,) = re.findall(r"VmRSS:\s*(\d+)", status)
    print(f"the proxy takes {int(kibibytes) * 1024 / 1e6:.0f} MB {when}")


def measure_memory(proxy: Proxy) -> None:
    print_memory(proxy, "when idle")
    with ExitStack() as clients:
        for _ in range(MANY_CLIENTS):
            clients.enter_context(proxy.client()).incr("counter")
        print_memory(proxy, f"with {MANY_CLIENTS} clients")


def longest_wait(cluster: Cluster, proxy: Proxy, fault: str) -> float:
    """Strikes the leader, which also serves the client."""
    time.sleep(SETTLING_SECONDS)
    port = leader_port(cluster)
    eventually("the proxy to use the leader", lambda: proxy.node_port == port)
    victim = next(node for node in NODES if cluster.port(node, "redis") == port)
    with proxy.client() as client, Writer(lambda _: client.incr("counter"), [victim], pause=0.002) as writer:
        strike(cluster, fault, victim, writer.await_write)
    if writer.failed:
        raise Failure(f"the client saw {len(writer.failed)} errors")
    return writer.longest_pause()


def measure(cluster: Cluster, proxy: Proxy, rounds: int) -> None:
    eventually("the proxy to use the leader", lambda: proxy.node_port == leader_port(cluster))
    measure_memory(proxy)
    ports = {"the proxy": proxy.port, "HAProxy": proxy.port + 10}
    with haproxy(cluster.folder, ports["HAProxy"], leader_port(cluster)):
        for command in "set", "get":
            compare_costs(cluster, ports, command, rounds)
    for fault in "kill", "freeze", "stop":
        waits = [1000 * longest_wait(cluster, proxy, fault) for _ in range(rounds)]
        print(f"longest wait in a {fault}: median {statistics.median(waits):.0f} ms, most {max(waits):.0f} ms")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kintsugi", type=Path, default=Path(".build/release/kintsugi"))
    parser.add_argument("--port", type=int, default=20000)
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, Cluster(options.kintsugi, Path(folder), options.port) as cluster:
        cluster.start(*NODES)
        file = Path(folder) / "proxy.conf"
        cluster.say("connect", "--proxy", "--output", str(file))
        with Proxy(options.kintsugi, file, options.port + 900) as proxy:
            measure(cluster, proxy, options.rounds)


if __name__ == "__main__":
    main()
