#!/usr/bin/env python3
"""Compares Kintsugi with its peers in alternating turns, with and without leases, and prints Markdown tables.

Needs PostgreSQL with pgbench, HAProxy, Valkey, a C compiler and valgrind, each only for its own rows.
"""

import argparse
import functools
import itertools
import os
import re
import shutil
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

import redis

from harness import rivals
from harness.instructions import CountedCluster
from harness.nodes import HOST, NODES, TIMEOUT, Cluster, Failure
from harness.rivals import arrangements

KEYS = 100_000
# Of pgbench, in 100,000 rows. With 16 branches, TPC-B's 16 clients seldom wait for each other's rows.
SCALES = {"postgres": 16, "database": 1}
PEERS = {
    "haproxy": "PostgreSQL behind HAProxy",
    "postgres": "PostgreSQL",
    "valkey": "Valkey alone",
    "replicated": "Valkey with two replicas and `WAIT`",
    "barelog": "barelog",
}


class Load(NamedTuple):
    title: str
    kind: str
    peer: str
    # A script of pgbench, or an operation of `kintsugi bench`.
    operation: str
    clients: int
    pipeline: int = 1


LOADS = {
    "tpcb": Load("Stock PostgreSQL, TPC-B, 16 clients", "postgres", "haproxy", "tpcb-like", 16),
    "stock16": Load("Stock PostgreSQL, point read, 16 clients", "postgres", "haproxy", "select-only", 16),
    "stock1": Load("Stock PostgreSQL, point read, 1 client", "postgres", "haproxy", "select-only", 1),
    "embedded1": Load("Embedded database, point read, 1 client", "database", "postgres", "select-only", 1),
    "get1": Load("GET, 1 client", "cache", "valkey", "get", 1),
    "get64": Load("GET, 64 clients", "cache", "valkey", "get", 64),
    "get64x16": Load("GET, 64 clients, pipeline of 16", "cache", "valkey", "get", 64, 16),
    "set64": Load("SET, 64 clients", "cache", "barelog", "set", 64),
    "set64x16": Load("SET, 64 clients, pipeline of 16", "cache", "barelog", "set", 64, 16),
    "wait64": Load("SET, 64 clients", "cache", "replicated", "set", 64),
    "wait64x16": Load("SET, 64 clients, pipeline of 16", "cache", "replicated", "set", 64, 16),
}
COUNTED_KEYS = 1000


class Login(NamedTuple):
    """The files that a client needs for a cluster with TLS and a password."""

    authority: Path
    password: Path


@dataclass
class Target:
    """Where a load goes."""

    # Asked before each turn, because a leader can move.
    port: Callable[[], int]
    pids: list[int]
    # Its name in SQL, or its number in Redis.
    database: str
    # The replicas for which a client has to ask with WAIT.
    awaited: int = 0
    login: Login | None = None


class Turn(NamedTuple):
    rate: float
    # Of processor time, for each request.
    seconds: float


def processor_seconds(pids: Sequence[int]) -> float:
    """Of these processes and their descendants, including those that have ended."""
    parents: dict[int, int] = {}
    ticks: dict[int, int] = {}
    for file in Path("/proc").glob("[0-9]*/stat"):
        with suppress(OSError):
            _, parent, *fields = file.read_text().rpartition(")")[2].split()
            parents[int(file.parent.name)] = int(parent)
            ticks[int(file.parent.name)] = sum(map(int, fields[9:13]))

    def belongs(pid: int) -> bool:
        return pid in pids or (pid in parents and belongs(parents[pid]))

    return sum(count for pid, count in ticks.items() if belongs(pid)) / os.sysconf("SC_CLK_TCK")


def space_info(cluster: Cluster, name: str) -> Any:
    return next(space for space in cluster.ask("space", "list")["spaces"] if space["name"] == name)


def create_space(cluster: Cluster, kind: str, reads: str) -> Target:
    name = f"{kind}_{reads}"
    cluster.ask("space", "create", name, "--kind", kind, *(["--reads", reads] if reads == "lease" else []))
    protocol = "redis" if kind == "cache" else "postgres"
    database = str(space_info(cluster, name)["number"]) if kind == "cache" else name
    pids = [cluster.pid(node) for node in NODES]
    return Target(lambda: cluster.port(space_info(cluster, name)["leader"], protocol), pids, database)


def read_modes(binary: Path) -> list[str]:
    """Older builds have no leases."""
    usage = subprocess.check_output([binary, "space", "create", "--help"], text=True)
    return ["quorum", "lease"] if "--reads" in usage else ["quorum"]


class Generator:
    """Fills targets, and runs loads on them."""

    def __init__(self, kintsugi: Path, postgres: Path) -> None:
        self._kintsugi = str(kintsugi)
        self._pgbench = str(postgres / "pgbench")

    def fill(self, kind: str, target: Target) -> Target:
        if kind == "cache":
            self.bench(target, target.port(), keys=KEYS, preload=KEYS, requests=1, connections=16, limit=10 * TIMEOUT)
        else:
            self._run_pgbench(target, target.port(), "--initialize", "--quiet", f"--scale={SCALES[kind]}")
        return target

    def bench(self, target: Target, port: int, **options: object) -> Any:
        if target.database != "0":
            options["databases"] = target.database
        if target.login:
            options |= {"tls_ca": target.login.authority, "password_file": target.login.password}
        result = arrangements.bench(self._kintsugi, f"{HOST}:{port}", warm_up=0, **options)
        if result["errors"]:
            raise Failure(f"the load had errors: {result}")
        return result

    def take_turn(self, load: Load, target: Target, seconds: int) -> Turn:
        port = target.port()
        before = processor_seconds(target.pids)
        if load.kind == "cache":
            shape = {"op": load.operation, "connections": load.clients, "pipeline": load.pipeline}
            rate = self.bench(target, port, keys=KEYS, duration=seconds, wait=target.awaited, **shape)["ops_per_s"]
            requests = rate * seconds
        else:
            words = [f"--builtin={load.operation}", f"--client={load.clients}", f"--time={seconds}"]
            output = self._run_pgbench(target, port, "--no-vacuum", "--protocol=prepared", *words)
            requests = int(re.findall(r"actually processed: (\d+)", output)[0])
            rate = float(re.findall(r"tps = ([\d.]+)", output)[0]) if requests else 0
        if not requests:
            # On a busy machine, the clients can need the whole turn to connect.
            if seconds > TIMEOUT:
                raise Failure(f"{load.title}: no request was answered in {seconds} s")
            return self.take_turn(load, target, 2 * seconds)
        # Until the sessions' processes have ended, and count as their parent's.
        time.sleep(0.1)
        return Turn(rate, (processor_seconds(target.pids) - before) / requests)

    def _run_pgbench(self, target: Target, port: int, *words: str) -> str:
        login = f"host={HOST} port={port} user={rivals.PostgreSQL.USER} dbname={target.database}"
        if target.login:
            password = target.login.password.read_text()
            login += f" sslmode=verify-full sslrootcert={target.login.authority} password={password}"
        else:
            login += " sslmode=disable"
        command = [self._pgbench, *words, login]
        done = subprocess.run(command, capture_output=True, text=True, timeout=5 * TIMEOUT, check=False)
        if done.returncode:
            raise Failure(f"pgbench: {done.stderr}")
        return done.stdout


class Contest:
    """The servers for the loads of one kind of space. Each starts when it is first needed."""

    def __init__(self, stack: ExitStack, kind: str, options: argparse.Namespace) -> None:
        self._stack = stack
        self._kind = kind
        self._options = options
        self._generator = Generator(options.kintsugi, options.postgres_bin)
        self._folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="kintsugi-peers-")))
        self._folder.chmod(0o755)
        self._clusters: dict[str, Cluster] = {}
        self._space = functools.cache(self._create_space)
        self._peer = functools.cache(self._start_peer)

    def run(self, load: Load) -> dict[str, list[Turn]]:
        """The turns of `peer`, `quorum`, and if they apply `lease` and `against`."""
        modes = ["quorum"] if load.operation == "set" else read_modes(self._options.kintsugi)
        targets = {"peer": self._peer(load.peer)} | {reads: self._space("kintsugi", reads) for reads in modes}
        if self._options.against:
            targets["against"] = self._space("against", "quorum")
        turns: dict[str, list[Turn]] = {name: [] for name in targets}
        for number in range(self._options.rounds):
            for name in reversed(targets) if number % 2 else targets:
                turns[name].append(self._generator.take_turn(load, targets[name], self._options.seconds))
        return turns

    def _create_space(self, build: str, reads: str) -> Target:
        if build not in self._clusters:
            (self._folder / build).mkdir()
            # Leaders reach their lasting places while the spaces are filled.
            flags = ["--balance-after", "2s", "--postgres-bin", str(self._options.postgres_bin)]
            port = self._options.base_port + 10 * len(self._clusters)
            cluster = Cluster(getattr(self._options, build), self._folder / build, port, flags)
            self._clusters[build] = self._stack.enter_context(cluster)
            self._stack.callback(lambda: cluster.stop(*cluster.running))
            cluster.start(*NODES)
        return self._generator.fill(self._kind, create_space(self._clusters[build], self._kind, reads))

    def _start_peer(self, name: str) -> Target:
        if name == "barelog":
            rival = rivals.barelog(self._stack)
            return Target(lambda: rival.port, rival.pids, "0")
        if name == "replicated":
            rival = rivals.valkey(self._stack, self._options.valkey, "wait")
            return self._generator.fill(self._kind, Target(lambda: rival.port, rival.pids, "0", awaited=1))
        if name == "valkey":
            rival = rivals.valkey(self._stack, self._options.valkey)
        else:
            port = self._options.base_port + 50
            server = rivals.PostgreSQL(self._stack, self._options.postgres_bin, self._folder / name, port)
            rival = server.behind_haproxy() if name == "haproxy" else server.direct
        database = "0" if name == "valkey" else "postgres"
        return self._generator.fill(self._kind, Target(lambda: rival.port, rival.pids, database))


def print_row(*cells: str) -> None:
    print("|", " | ".join(cells), "|", flush=True)


def print_head(*cells: str) -> None:
    print()
    print_row(*cells)
    print("|" + "---|" * len(cells))


def ratios(ours: list[Turn], theirs: list[Turn]) -> list[str]:
    """Of rate and of processor time: the medians over the rounds."""
    if not ours:
        return ["", ""]
    rounds = list(zip(ours, theirs, strict=True))
    rate = statistics.median(own.rate / other.rate for own, other in rounds)
    seconds = statistics.median(own.seconds / other.seconds for own, other in rounds)
    return [f"{rate:.2f}", f"{seconds:.2f}"]


def compare(loads: list[Load], options: argparse.Namespace) -> None:
    columns = {"quorum": "", "lease": ", with a lease"} | ({"against": ", other build"} if options.against else {})
    titles = [figure + suffix for suffix in columns.values() for figure in ("Rate", "CPU time")]
    print_head("Load", "Peer", "The peer's rate", *titles)
    for kind in dict.fromkeys(load.kind for load in loads):
        with ExitStack() as stack:
            contest = Contest(stack, kind, options)
            for load in (load for load in loads if load.kind == kind):
                turns = contest.run(load)
                cells = [cell for column in columns for cell in ratios(turns.get(column, []), turns["peer"])]
                rate = statistics.median(turn.rate for turn in turns["peer"])
                print_row(load.title, PEERS[load.peer], f"{rate:,.0f}/s", *cells)


def round_trip(client: redis.Redis, command: str, keys: Iterator[str], length: int) -> None:
    pipeline: Any = client.pipeline(transaction=False)
    for key in itertools.islice(keys, length):
        pipeline.execute_command(command, key, *([bytes(100)] if command == "SET" else []))
    if not all(pipeline.execute()):
        raise Failure("a key is missing")


def count(cluster: CountedCluster) -> Iterator[tuple[str, list[float]]]:
    """With one client, every batch has the size of its pipeline, however slowly the nodes run."""
    keys = itertools.cycle(f"key:{number:012}" for number in range(COUNTED_KEYS))
    clients = {}
    for reads in read_modes(cluster.binary):
        target = create_space(cluster, "cache", reads)
        clients[reads] = redis.Redis(HOST, target.port(), int(target.database), socket_timeout=TIMEOUT, protocol=2)
        round_trip(clients[reads], "SET", keys, COUNTED_KEYS)
    cluster.begin_counting()
    for reads, client in clients.items():
        for command in ["GET", "SET"] if reads == "quorum" else ["GET"]:
            trips = {length: functools.partial(round_trip, client, command, keys, length) for length in (1, 16)}
            figures = [cluster.cost(trip) / length for length, trip in trips.items()]
            yield command + (", with a lease" if reads == "lease" else ""), figures


def count_instructions(binary: Path, options: argparse.Namespace) -> None:
    print_head(f"Instructions of three nodes ({binary.name})", "One at a time", "In a pipeline of 16")
    with tempfile.TemporaryDirectory() as folder, CountedCluster(binary, Path(folder), options.base_port) as cluster:
        cluster.start(*NODES)
        for title, figures in count(cluster):
            print_row(title, *(f"{round(figure, -2):,.0f}" for figure in figures))


def main() -> None:
    rows = [*LOADS, "instructions"]
    installed = max(Path("/usr/lib/postgresql").glob("*/bin"), default=Path("/usr/bin"))
    valkey = shutil.which("valkey-server") or arrangements.redis_programs().get("valkey")
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kintsugi", type=Path, required=True, help="an optimized build")
    parser.add_argument("--against", type=Path, help="another build, which takes turns too")
    parser.add_argument("--only", nargs="+", choices=rows, default=rows)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=int, default=2, help="of one turn")
    parser.add_argument("--valkey", default=valkey, help="a valkey-server")
    parser.add_argument("--postgres-bin", type=Path, default=installed)
    parser.add_argument("--base-port", type=int, default=7000)
    options = parser.parse_args()
    loads = [load for name, load in LOADS.items() if name in options.only]
    if not options.valkey and any(load.peer in ("valkey", "replicated") for load in loads):
        parser.error("some rows need Valkey: name its server with --valkey")
    arrangements.raise_on_signals()
    print(arrangements.machine())
    if loads:
        compare(loads, options)
    if "instructions" in options.only:
        for binary in filter(None, [options.kintsugi, options.against]):
            count_instructions(binary, options)


if __name__ == "__main__":
    main()
