#!/usr/bin/env python3
"""Measures the write downtime of three etcd members, and of three Redis servers under Sentinel, after the leader is killed.

Needs etcd and redis-server in PATH. etcd has its default timeouts. Sentinel's default is 30 s, so it gets a short one.
"""

import argparse
import contextlib
import json
import statistics
import subprocess
import tempfile
import time
from abc import ABC, abstractmethod
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from harness.nodes import HOST, NODES, TIMEOUT, eventually

# A client gives up on a request so soon, and tries again.
PATIENCE_SECONDS = 0.1


class Rival(ABC):
    def __init__(self, folder: Path, base_port: int) -> None:
        self.folder = folder
        self.base_port = base_port
        self.processes: dict[int, subprocess.Popen[bytes]] = {}

    def spawn(self, number: int, *words: object) -> None:
        with (self.folder / f"{number}.log").open("a") as log:
            self.processes[number] = subprocess.Popen(list(map(str, words)), cwd=self.folder, stdout=log, stderr=log)

    def close(self) -> None:
        for process in self.processes.values():
            process.kill()
            process.wait()

    @abstractmethod
    def start(self) -> int:
        """Returns the leader, once the cluster can survive its loss."""

    @abstractmethod
    def writes_through(self, node: int) -> bool: ...

    def downtime(self) -> float:
        leader = self.start()
        survivor = leader % len(NODES) + 1
        assert eventually("a write", lambda: self.writes_through(survivor))
        began = time.monotonic()
        self.processes[leader].kill()
        self.processes[leader].wait()
        while not self.writes_through(survivor):
            assert time.monotonic() - began < TIMEOUT
            time.sleep(0.005)
        return time.monotonic() - began


class Etcd(Rival):
    def post(self, node: int, path: str, body: object) -> Any:
        with contextlib.suppress(OSError, HTTPException):
            connection = HTTPConnection(HOST, self.base_port + node, timeout=PATIENCE_SECONDS)
            with contextlib.closing(connection):
                connection.request("POST", path, json.dumps(body))
                response = connection.getresponse()
                return json.load(response) if response.status == 200 else None
        return None

    def leads(self, node: int) -> bool:
        status = self.post(node, "/v3/maintenance/status", {})
        return bool(status) and status.get("leader") == status["header"]["member_id"]

    def start(self) -> int:
        peers = {node: f"http://{HOST}:{self.base_port + 10 + node}" for node in NODES}
        members = ",".join(f"{node}={url}" for node, url in peers.items())
        for node, peer in peers.items():
            client = f"http://{HOST}:{self.base_port + node}"
            urls = [f"--{kind}-client-urls={client}" for kind in ["listen", "advertise"]]
            urls += [f"--{kind}-peer-urls={peer}" for kind in ["listen", "initial-advertise"]]
            self.spawn(node, "etcd", f"--name={node}", f"--initial-cluster={members}", *urls)
        for node in NODES:
            while not self.writes_through(node):
                assert self.processes[node].poll() is None
                time.sleep(0.1)
        return eventually("a leader", lambda: next(filter(self.leads, NODES), 0))

    def writes_through(self, node: int) -> bool:
        return self.post(node, "/v3/kv/put", {"key": "YQ==", "value": "YQ=="}) is not None


class Sentinel(Rival):
    DOWN_AFTER_MILLISECONDS = 1000

    def ask(self, port: int, *words: object) -> Any:
        client = redis.Redis(HOST, port, protocol=2, socket_timeout=PATIENCE_SECONDS, retry=Retry(NoBackoff(), 0))
        with contextlib.suppress(redis.RedisError), client:
            return client.execute_command(*words)  # type: ignore[no-untyped-call]
        return None

    def sentinel(self, node: int) -> int:
        return self.base_port + 10 + node

    def start(self) -> int:
        master = self.base_port + 1
        for node in NODES:
            role = ["--repl-diskless-sync-delay", 0] if node == 1 else ["--replicaof", HOST, master]
            self.spawn(
                node,
                "redis-server",
                "--bind",
                HOST,
                "--port",
                self.base_port + node,
                "--dbfilename",
                f"{node}.rdb",
                *role,
            )
        eventually("the replicas", lambda: self.ask(master, "SET", "a", 1) and self.ask(master, "WAIT", 2, 50) == 2)
        for node in NODES:
            (self.folder / f"{node}.conf").write_text(
                f"bind {HOST}\nport {self.sentinel(node)}\nsentinel monitor main {HOST} {master} 2\n"
                f"sentinel down-after-milliseconds main {self.DOWN_AFTER_MILLISECONDS}\nsentinel failover-timeout main 5000\n"
            )
            self.spawn(10 + node, "redis-server", f"{node}.conf", "--sentinel")

        def knows_all(node: int) -> bool:
            lists = [self.ask(self.sentinel(node), "SENTINEL", kind, "main") for kind in ["SENTINELS", "REPLICAS"]]
            return all(len(found or []) == 2 for found in lists)

        eventually("the sentinels to meet", lambda: all(map(knows_all, NODES)))
        return 1

    def writes_through(self, node: int) -> bool:
        master = self.ask(self.sentinel(node), "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "main")
        return bool(master and self.ask(int(master[1]), "SET", "a", 1))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--base-port", type=int, default=24060)
    parser.add_argument("--rounds", type=int, default=10)
    options = parser.parse_args()
    for kind in Etcd, Sentinel:
        downtimes = []
        for _ in range(options.rounds):
            with (
                tempfile.TemporaryDirectory() as folder,
                contextlib.closing(kind(Path(folder), options.base_port)) as rival,
            ):
                downtimes.append(rival.downtime())
        print(f"{kind.__name__}: median {statistics.median(downtimes):.2f} s, worst {max(downtimes):.2f} s", flush=True)


if __name__ == "__main__":
    main()
