"""Drives the ports side by side, watches the nodes, and gives the verdict."""

import os
import sys
import time
import traceback
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from threading import Event, Thread

from fuzz.buckets import S3Driver
from fuzz.caches import ClusterDriver, RedisDriver, SentinelDriver
from fuzz.console import ConsoleDriver
from fuzz.databases import PostgresDriver
from fuzz.draw import MIB, Draw
from fuzz.driver import Contents, Driver
from fuzz.resp import Connection
from harness.nodes import NODES, Cluster, Failure

DRIVERS: dict[str, Callable[[Cluster, Draw], Driver]] = {
    "redis": RedisDriver,
    "cluster": ClusterDriver,
    "sentinel": SentinelDriver,
    "postgres": PostgresDriver,
    "s3": S3Driver,
    "console": ConsoleDriver,
}
# Replicas compare their whole states at each checkpoint.
FLAGS = ("--max-memory", "1gb", "--checkpoint-seconds", "20")
# The quotas keep a run well below these, so reaching one is a finding.
PROCESS_BYTES, DISK_BYTES = 4096 * MIB, 12288 * MIB
# Keeps the ports with cheap sessions from taking the processors.
SHORTEST_SESSION = 0.1
READINGS = 5


@dataclass
class Plan:
    seed: int
    seconds: float = 60
    ports: tuple[str, ...] = tuple(DRIVERS)
    pace: float = 1
    sessions: int = sys.maxsize
    largest: int = 256 * MIB
    silence: float = 300


def differences(one: Contents, other: Contents) -> list[str]:
    return sorted({name for name, _ in one.items() ^ other.items()})[:10]


class Run:
    """Raises `Failure` at the first finding."""

    def __init__(self, cluster: Cluster, plan: Plan) -> None:
        self.drivers = [DRIVERS[port](cluster, Draw(plan.largest)) for port in plan.ports]
        self.stored: dict[str, Contents] = {}
        self._cluster = cluster
        self._plan = plan
        self._has_failed = Event()
        self._began = time.monotonic()

    def perform(self) -> None:
        self.start()
        try:
            self.drive()
            self.compare()
            self._cluster.kill(*NODES)
            self._cluster.start(*NODES)
            self.compare()
        except Failure as failure:
            for driver in self.drivers:
                print(f"--- the last requests to the {driver.port} port", *driver.recent.copy(), sep="\n")
            raise Failure(f"seed {self._plan.seed}, after {time.monotonic() - self._began:.0f} s: {failure}") from None
        finally:
            self._print_counts()

    def start(self) -> None:
        # Scripts return deeply nested replies.
        sys.setrecursionlimit(10_000)
        self._cluster.flags = FLAGS
        self._cluster.listeners = ("sentinel", "cluster")
        self._cluster.start(*NODES)
        for driver in self.drivers:
            driver.prepare()

    def drive(self) -> None:
        self._began = time.monotonic()
        self._watch(self._drive)

    def compare(self) -> None:
        """All nodes must have the same data, and the same as at the previous comparison."""
        self._watch(self._compare)

    def _drive(self, driver: Driver) -> None:
        end = self._began + self._plan.seconds
        while (began := time.monotonic()) < end and driver.sessions < self._plan.sessions:
            driver.run_session(self._plan.seed)
            if driver.sessions % 50 == 0:
                self._check_disk()
            # A rest is not a node's silence.
            driver.heard_at = began + max(time.monotonic() - began, SHORTEST_SESSION) / self._plan.pace
            if self._has_failed.wait(min(end, driver.heard_at) - time.monotonic()):
                return

    def _compare(self, driver: Driver) -> None:
        contents = self._agreed_contents(driver)
        if changed := differences(self.stored.setdefault(driver.port, contents), contents):
            raise Failure(f"the data has changed: {changed}")
        for node in NODES:
            with Connection(self._cluster.port(node, "redis")) as connection:
                if b"divergences:0" not in (events := connection.call(b"INFO", b"events")):
                    raise Failure(f"a replica of node {node} diverged: {events}")

    def _agreed_contents(self, driver: Driver) -> Contents:
        """An election or an abandoned write can spoil a reading. A real difference stays."""
        for attempt in range(READINGS - 1):
            try:
                return self._read_all_nodes(driver)
            except Exception as error:
                if self._has_failed.wait(2 << attempt):
                    raise
                print(f"reading the {driver.port} port's data again: {error!r}")
        return self._read_all_nodes(driver)

    def _read_all_nodes(self, driver: Driver) -> Contents:
        first = driver.contents(NODES[0])
        for node in NODES[1:]:
            if different := differences(first, driver.contents(node)):
                raise Failure(f"nodes {NODES[0]} and {node} differ in {different}")
        return first

    def _watch(self, work: Callable[[Driver], None]) -> None:
        """Gives each driver a thread, until all are done or something is wrong."""
        failures: list[str] = []

        def guarded(driver: Driver) -> None:
            try:
                work(driver)
            except Exception:  # noqa: BLE001 - raised again by the watching thread
                failures.append(f"on the {driver.port} port: {traceback.format_exc()}")

        threads = {driver: Thread(target=guarded, args=[driver], daemon=True) for driver in self.drivers}
        for driver, thread in threads.items():
            driver.heard()
            thread.start()
        try:
            self._await(threads, failures)
        except Failure:
            # Nothing may be sent to whoever has these ports next.
            self._has_failed.set()
            raise

    def _await(self, threads: dict[Driver, Thread], failures: list[str]) -> None:
        while threads:
            time.sleep(0.25)
            threads = {driver: thread for driver, thread in threads.items() if thread.is_alive()}
            self._check_processes()
            if failures:
                raise Failure(failures[0])
            for driver in threads:
                # Drawing a million words takes minutes on a busy machine, and is not a node's silence.
                if driver.draw.is_drawing:
                    driver.heard()
                if time.monotonic() - driver.heard_at > self._plan.silence:
                    raise Failure(f"the {driver.port} port has been silent for {self._plan.silence:.0f} s")

    def _check_processes(self) -> None:
        processes = {f"node {node}": self._cluster.pid(node) for node in NODES} | {"the fuzzer": os.getpid()}
        for name, pid in processes.items():
            # A child that has died stays in /proc, without memory, until the cluster collects it.
            pages, resident = map(int, Path(f"/proc/{pid}/statm").read_text().split()[:2])
            if not pages:
                raise Failure(f"{name} died")
            if resident * os.sysconf("SC_PAGE_SIZE") > PROCESS_BYTES:
                raise Failure(f"{name} uses more than {PROCESS_BYTES // MIB} MiB of memory")

    def _check_disk(self) -> None:
        used = 0
        for folder, _, files in os.walk(self._cluster.folder):
            for file in files:
                with suppress(FileNotFoundError):
                    used += Path(folder, file).stat().st_blocks * 512
        if used > DISK_BYTES:
            raise Failure(f"the nodes use more than {DISK_BYTES // MIB} MiB of disk")

    def _print_counts(self) -> None:
        print(f"{'Port':10}{'Sessions':>9}{'Requests':>10}{'Errors':>8}{'Compared':>10}  Most frequent errors")
        for driver in self.drivers:
            errors, compared = driver.errors.copy(), len(self.stored.get(driver.port, {}))
            frequent = ", ".join(f"{code}: {count}" for code, count in errors.most_common(5))
            print(f"{driver.port:10}{driver.sessions:9}{driver.requests:10}{errors.total():8}{compared:10}  {frequent}")
