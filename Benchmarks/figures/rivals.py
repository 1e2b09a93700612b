"""The write downtime of etcd, of Redis under Sentinel, and of PostgreSQL under Patroni. Each fault meets a new cluster."""

import contextlib
import functools
import itertools
import json
import os
import shutil
import subprocess
import tempfile
import time
from abc import ABC, abstractmethod
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any

import psycopg
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from figures.run import BASE_PORT, POSTGRES, Fault, Run, Samples
from harness.nodes import HOST, NODES, TIMEOUT, Failure, eventually

# A client gives up on a request so soon, and tries again.
PATIENCE_SECONDS = 0.1


class Rival(ABC):
    """Three nodes, which take twenty ports from `base_port` on."""

    # The user who runs its processes, if that is not the caller.
    OWNER: str | None = None
    # The client's rest between two attempts.
    PAUSE_SECONDS = 0.005

    def __init__(self, folder: Path, base_port: int) -> None:
        self.folder = folder
        self.base_port = base_port
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self.frozen: int | None = None
        if self.OWNER:
            shutil.chown(folder, self.OWNER)

    def spawn(self, number: int, *words: object) -> None:
        command = list(map(str, words))
        with (self.folder / f"{number}.log").open("a") as log:
            self.processes[number] = subprocess.Popen(command, user=self.OWNER, cwd=self.folder, stdout=log, stderr=log)

    def close(self) -> None:
        for number, process in self.processes.items():
            if process.poll() is None:
                self.strike(number, Fault.KILL)
            process.wait()

    def strike(self, node: int, fault: Fault) -> None:
        fault.strike(self.processes[node].pid)

    @abstractmethod
    def start(self) -> int:
        """Returns the leader, once the cluster can survive its loss."""

    @abstractmethod
    def writes_through(self, node: int) -> bool: ...

    @abstractmethod
    def leads(self, node: int) -> bool: ...

    def downtime(self, fault: Fault) -> float:
        """The longest interval between two acknowledged writes, until one follows the leader's end."""
        leader = self.start()
        survivor = leader % len(NODES) + 1
        process = self.processes[leader]
        eventually("a write", lambda: self.writes_through(survivor))
        acknowledged = [time.monotonic()]
        self.strike(leader, fault)
        if fault is Fault.FREEZE:
            os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WNOWAIT)
            self.frozen = leader
        while time.monotonic() < acknowledged[0] + TIMEOUT:
            is_gone = self.frozen is not None or process.poll() is not None
            if self.writes_through(survivor):
                acknowledged.append(time.monotonic())
                if is_gone:
                    eventually("another leader", lambda: any(self.leads(node) for node in NODES if node != leader), 10)
                    return max(later - earlier for earlier, later in itertools.pairwise(acknowledged))
            time.sleep(self.PAUSE_SECONDS)
        raise Failure(f"{type(self).__name__} took no write for {TIMEOUT} s after the {fault}")


class Etcd(Rival):
    """It has its default timeouts."""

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
            eventually("etcd", functools.partial(self.writes_through, node))
        return eventually("a leader", lambda: next(filter(self.leads, NODES), 0))

    def writes_through(self, node: int) -> bool:
        return self.post(node, "/v3/kv/put", {"key": "YQ==", "value": "YQ=="}) is not None


class Sentinel(Rival):
    """Its default timeout is 30 s, so it gets a short one. The fault spares the sentinels."""

    DOWN_AFTER_MILLISECONDS = 1000

    def ask(self, port: int, *words: object) -> Any:
        client = redis.Redis(HOST, port, protocol=2, socket_timeout=PATIENCE_SECONDS, retry=Retry(NoBackoff(), 0))
        with contextlib.suppress(redis.RedisError), client:
            return client.execute_command(*words)  # type: ignore[no-untyped-call]
        return None

    def leads(self, node: int) -> bool:
        role = self.ask(self.base_port + node, "ROLE")
        return bool(role) and role[0] == b"master"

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


class Patroni(Rival):
    """It has its shortest timeouts, and a synchronous standby. The fault spares its etcd."""

    OWNER = "postgres"
    # Each attempt starts a process in every server.
    PAUSE_SECONDS = 0.1

    def address(self, offset: int) -> str:
        return f"{HOST}:{self.base_port + offset}"

    def settings(self, node: int) -> object:
        return {
            "scope": "bench",
            "name": f"node{node}",
            "restapi": {"listen": self.address(10 + node), "connect_address": self.address(10 + node)},
            "etcd3": {"host": self.address(0)},
            "bootstrap": {
                "dcs": {"ttl": 20, "loop_wait": 1, "retry_timeout": 3, "synchronous_mode": True},
                "initdb": ["data-checksums", "no-sync"],
            },
            "postgresql": {
                "listen": self.address(node),
                "connect_address": self.address(node),
                "data_dir": str(self.folder / str(node)),
                "bin_dir": str(POSTGRES),
                "pgpass": str(self.folder / f"{node}.pgpass"),
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "standby"}},
                "parameters": {"unix_socket_directories": str(self.folder)},
                "basebackup": ["no-sync", {"checkpoint": "fast"}],
            },
            "watchdog": {"mode": "off"},
        }

    def has_role(self, node: int, role: str) -> bool:
        connection = HTTPConnection(HOST, self.base_port + 10 + node, timeout=TIMEOUT)
        with contextlib.suppress(OSError, HTTPException), contextlib.closing(connection):
            connection.request("GET", f"/{role}")
            return connection.getresponse().status == 200
        return False

    def leads(self, node: int) -> bool:
        return self.has_role(node, "primary")

    def strike(self, node: int, fault: Fault) -> None:
        """Patroni detaches its PostgreSQL, which a machine's failure meets all the same."""
        super().strike(node, fault)
        if fault is not Fault.STOP:
            with contextlib.suppress(FileNotFoundError):
                fault.strike(int((self.folder / f"{node}/postmaster.pid").read_text().split()[0]))

    def await_role(self, role: str) -> int:
        """Returns the node that has it."""
        return eventually(f"Patroni's {role}", lambda: next((node for node in NODES if self.has_role(node, role)), 0))

    def start(self) -> int:
        url = f"http://{self.address(0)}"
        peers = f"--listen-peer-urls=http://{self.address(10)}"
        self.spawn(0, "etcd", f"--listen-client-urls={url}", f"--advertise-client-urls={url}", peers)
        for node in NODES:
            file = self.folder / f"{node}.yml"
            file.write_text(json.dumps(self.settings(node)))
            self.spawn(node, "patroni", file)
        self.await_role("synchronous")
        self.await_role("asynchronous")
        return self.await_role("primary")

    def writes_through(self, node: int) -> bool:
        """The client tries all servers, as libpq does with a list of hosts, but never waits for the frozen one."""
        return any(self.commits(server) for server in NODES if server != self.frozen)

    def commits(self, node: int) -> bool:
        url = f"postgresql://postgres@{self.address(node)}/postgres"
        with contextlib.suppress(psycopg.Error), psycopg.connect(url, autocommit=True) as connection:
            connection.execute("create table if not exists t (); insert into t default values")
            return True
        return False


def measure_lane(run: Run, kind: type[Rival], faults: list[Fault], base_port: int) -> Samples:
    samples: Samples = defaultdict(list)
    for _ in run.rounds():
        for fault in faults:
            with (
                tempfile.TemporaryDirectory(dir=run.folder, ignore_cleanup_errors=True) as folder,
                contextlib.closing(kind(Path(folder), base_port)) as rival,
            ):
                samples[f"{kind.__name__.lower()}/{fault}"].append(rival.downtime(fault))
    return samples


def measure(run: Run) -> Samples:
    """These systems mostly wait for their timeouts, so several clusters run side by side."""
    lanes: list[tuple[type[Rival], list[Fault]]] = [(Etcd, list(Fault)), (Sentinel, list(Fault))]
    lanes += [(Patroni, [fault]) for fault in Fault]
    samples: Samples = {}
    with ThreadPoolExecutor(len(lanes)) as pool:
        results = [pool.submit(measure_lane, run, *lane, BASE_PORT + 20 * number) for number, lane in enumerate(lanes)]
    for result in results:
        samples |= result.result()
    return samples
