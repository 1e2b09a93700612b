"""Runs real clients against three nodes, and takes each client's own node away until it has survived that often enough.

A client prints `ok` for each request or job that completed, and `error ...` for each failure that it saw. Those that do
not speak Redis add their node to `ok`. The others use their name as a key, and MONITOR shows where it arrives.
One that appends numbers to a list prints `ok #NUMBER`, and the list must have them all in the end.
"""

import argparse
import contextlib
import ctypes
import os
import re
import secrets
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import redis

from harness.nodes import ENVIRONMENT, HOST, NODES, Cluster, Failure, eventually

HERE = Path(__file__).resolve().parent
PYTHON = [sys.executable, "-B", f"{HERE}/python_clients.py"]
RUBY = ["ruby", f"{HERE}/ruby_clients.rb"]
PHP = ["php", f"{HERE}/php_clients.php"]
GO = ["./go_clients"]
PROGRAMS = {
    "redis-py-sentinel": PYTHON,
    "redis-py-cluster": PYTHON,
    "redis-rb-sentinel": RUBY,
    "redis-rb-cluster": RUBY,
    "phpredis-sentinel": PHP,
    "phpredis-cluster": PHP,
    "go-redis-sentinel": GO,
    "go-redis-cluster": GO,
    "node-redis-cluster": ["env", "NODE_PATH=/usr/share/nodejs", "node", f"{HERE}/node_clients.js"],
    "celery": [sys.executable, "-B", f"{HERE}/celery_jobs.py"],
    "sidekiq": ["sidekiq", "--require", f"{HERE}/sidekiq_jobs.rb", "--concurrency", "2", "--queue"],
    "libpq": PYTHON,
    "boto3": PYTHON,
}
# More than can have been in flight when the fault began.
PROOF_OF_LIFE = 10


class Client(threading.Thread):
    def __init__(self, name: str, process: subprocess.Popen[str]) -> None:
        super().__init__(name=name, daemon=True)
        self.process = process
        self.node: int | None = None
        self.completed = self.errors = self.faults = self.most_errors = 0
        self.longest_pause = 0.0
        self.last_words = ""
        self.acknowledged: list[bytes] = []
        self.start()

    def run(self) -> None:
        last = None
        for line in self.process.stdout or ():
            if done := re.fullmatch(r"ok ?(\d)?(?:#(\d+))?\n", line):
                now = time.monotonic()
                self.longest_pause, last = max(self.longest_pause, now - (last or now)), now
                self.node = int(done[1]) if done[1] else self.node
                self.completed += 1
                if done[2]:
                    self.acknowledged.append(done[2].encode())
            else:
                if line.startswith("error "):
                    self.errors += 1
                    if line not in self.last_words:
                        print(f"  {self.name}: {line.strip()[:160]}", flush=True)
                self.last_words = (self.last_words + line)[-2000:]

    def await_count(self, goal: int) -> None:
        with contextlib.suppress(Failure):
            eventually(self.name, lambda: self.completed >= goal or not self.is_alive())
        if self.completed < goal:
            raise Failure(f"{self.name} makes no progress:\n{self.last_words}")


def await_progress(clients: list[Client]) -> None:
    for client, goal in [(client, client.completed + PROOF_OF_LIFE) for client in clients]:
        client.await_count(goal)


def locate(clients: list[Client], cluster: Cluster, password: str) -> None:
    monitors = {node: socket.create_connection((HOST, cluster.port(node, "redis"))) for node in NODES}
    for monitor in monitors.values():
        monitor.sendall(f"AUTH {password}\r\nMONITOR\r\n".encode())
    for client in clients:
        client.node = None
    await_progress(clients)
    for node, monitor in monitors.items():
        with monitor:
            monitor.sendall(b"QUIT\r\n")
            commands = monitor.makefile("rb").read()
        for client in clients:
            if f'{client.name}"'.encode() in commands:
                client.node = node


@contextlib.contextmanager
def dead(cluster: Cluster, node: int) -> Iterator[None]:
    cluster.kill(node)
    yield
    cluster.start(node)


@contextlib.contextmanager
def silent(cluster: Cluster, node: int) -> Iterator[None]:
    os.kill(cluster.pid(node), signal.SIGSTOP)
    yield
    os.kill(cluster.pid(node), signal.SIGCONT)
    cluster.start()


@contextlib.contextmanager
def cut_off(cluster: Cluster, node: int) -> Iterator[None]:
    """Drops the node's peer traffic. Its clients still reach it. Only for a network namespace of our own."""
    peers = [str(cluster.port(other, "peer")) for other in NODES]
    # A node dials those with lower numbers, from ports that only its threads' descriptors reveal.
    sockets = subprocess.check_output(["ss", "-tnHe"], text=True)
    owned = {
        os.path.realpath(link).rpartition("/")[2] for link in Path(f"/proc/{cluster.pid(node)}").glob("task/*/fd/*")
    }
    dialled = re.findall(rf":(\d+) +\S+:(?:{'|'.join(peers)}) .*ino:(\d+)", sockets)
    ports = ",".join(
        [str(cluster.port(node, "peer"))] + [port for port, inode in dialled if f"socket:[{inode}]" in owned]
    )
    rules = f"th sport {{{ports}}} drop; th dport {{{ports}}} drop; tcp dport {{{','.join(peers)}}} tcp flags syn drop;"
    subprocess.run(
        ["nft", f"table ip cut {{ chain in {{ type filter hook input priority 0; {rules} }}; }}"], check=True
    )
    yield
    subprocess.run(["nft", "delete table ip cut"], check=True)
    cluster.start()


def enter_own_network() -> None:
    clone_newnet = 0x40000000
    if ctypes.CDLL(None).unshare(clone_newnet):
        raise SystemExit("Cutting a node off needs root, for a network namespace.")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)


FAULTS = {"dead": dead, "silent": silent, "cut-off": cut_off}


def prepare(cluster: Cluster, password: str) -> dict[str, str]:
    """Starts the nodes, and returns the clients' environment."""
    cluster.listeners = ["sentinel", "cluster"]
    cluster.require_password(password)
    cluster.start(*NODES)
    cluster.ask("space", "create", "shop", "--kind", "database")
    cluster.ask("space", "create", "photos", "--kind", "files")
    key = cluster.ask("files", "env")
    environment = {name: value for name, value in ENVIRONMENT.items() if not name.startswith(("AWS_", "PG"))}
    for protocol in ("sentinel", "cluster", "postgres"):
        environment[f"{protocol.upper()}_PORTS"] = ",".join(str(cluster.port(node, protocol)) for node in NODES)
    environment |= {f"S3_{node}": cluster.address(node, "s3") for node in NODES}
    return environment | {
        "PASSWORD": password,
        "S3_BALANCER": cluster.address(0, "s3"),
        "AWS_ACCESS_KEY_ID": key["access_key"],
        "AWS_SECRET_ACCESS_KEY": key["secret_key"],
        "AWS_DEFAULT_REGION": key["region"],
        "AWS_EC2_METADATA_DISABLED": "true",
    }


def exercise(clients: list[Client], cluster: Cluster, password: str, fault: str, rounds: int) -> None:
    await_progress(clients)
    while (neediest := min(clients, key=lambda client: client.faults)).faults < rounds:
        locate(clients, cluster, password)
        if (node := neediest.node) is None:
            raise Failure(f"no node has seen {neediest.name}")
        affected = [client for client in clients if client.node == node]
        print(f"node {node} is {fault}, with {len(affected)} clients", flush=True)
        errors = {client: client.errors for client in clients}
        with FAULTS[fault](cluster, node):
            await_progress(clients)
        for client in clients:
            client.faults += client in affected
            client.most_errors = max(client.most_errors, client.errors - errors[client])
    print(f"{'client':20}faults  completed  errors  most in one fault  longest pause")
    for c in clients:
        print(f"{c.name:20}{c.faults:6}{c.completed:11}{c.errors:8}{c.most_errors:19}{c.longest_pause:13.1f} s")


def check_writes(clients: list[Client], cluster: Cluster, password: str) -> None:
    with redis.Redis(HOST, cluster.port(1, "redis"), password=password) as reader:
        for client in clients:
            if acknowledged := set(client.acknowledged):
                if lost := acknowledged - set(reader.lrange(client.name, 0, -1)):
                    raise Failure(f"{client.name} has lost {len(lost)} acknowledged writes")
                print(f"{client.name} has all its {len(acknowledged)} acknowledged writes")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kintsugi", required=True, type=Path, metavar="PATH")
    parser.add_argument("--base-port", type=int, default=23000)
    parser.add_argument("--fault", choices=FAULTS, default="dead", help="cut-off needs root")
    parser.add_argument("--rounds", type=int, default=10)
    parser.add_argument("--sentinel-master", default="sticky")
    parser.add_argument("--only", nargs="+", choices=PROGRAMS, default=list(PROGRAMS))
    options = parser.parse_args()
    if options.fault == "cut-off":
        enter_own_network()
    password = secrets.token_hex(16)
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="kintsugi-clients-")))
        flags = ["--request-timeout", "5s", "--sentinel-master", options.sentinel_master]
        go = os.environ | {"GO111MODULE": "off", "GOPATH": "/usr/share/gocode"}
        if any(PROGRAMS[name] is GO for name in options.only):
            subprocess.run(["go", "build", f"{HERE}/go_clients.go"], cwd=folder, env=go, check=True)
        cluster = stack.enter_context(Cluster(options.kintsugi, folder, options.base_port, flags))
        environment = prepare(cluster, password)

        def spawn(*words: str) -> subprocess.Popen[str]:
            process = subprocess.Popen(
                words, cwd=folder, env=environment, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
            )
            stack.callback(process.wait)
            stack.callback(process.kill)
            return process

        spawn("/usr/sbin/haproxy", "-q", "-f", f"{HERE}/haproxy.cfg")
        clients = [Client(name, spawn(*PROGRAMS[name], name)) for name in options.only]
        exercise(clients, cluster, password, options.fault, options.rounds)
        check_writes(clients, cluster, password)


if __name__ == "__main__":
    main()
