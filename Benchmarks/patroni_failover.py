#!/usr/bin/env python3
"""Measures the write downtime of three Patroni nodes with etcd after the primary's node is killed. Needs root, and
Debian's patroni, python3-etcd and etcd-server. Patroni has its shortest timeouts, and its etcd is never killed."""

import argparse
import contextlib
import json
import os
import shutil
import signal
import subprocess
import tempfile
import time
from pathlib import Path

import psycopg

from harness.nodes import HOST, NODES, eventually


class Patroni:
    def __init__(self, folder: Path, base_port: int, programs: str) -> None:
        self.folder, self.base_port, self.programs = folder, base_port, programs
        self.processes: dict[int, subprocess.Popen[bytes]] = {}

    def address(self, offset: int) -> str:
        return f"{HOST}:{self.base_port + offset}"

    def spawn(self, number: int, *words: str) -> None:
        with (self.folder / f"{number}.log").open("a") as log:
            self.processes[number] = subprocess.Popen(words, user="postgres", cwd=self.folder, stdout=log, stderr=log)

    def start_etcd(self) -> None:
        url = f"http://{self.address(0)}"
        peers = f"--listen-peer-urls=http://{self.address(10)}"
        self.spawn(0, "etcd", f"--listen-client-urls={url}", f"--advertise-client-urls={url}", peers)

    def start(self, node: int) -> None:
        settings = {
            "scope": "bench",
            "name": f"node{node}",
            "restapi": {"listen": self.address(10 + node), "connect_address": self.address(10 + node)},
            "etcd3": {"host": self.address(0)},
            "bootstrap": {
                "dcs": {"ttl": 20, "loop_wait": 1, "retry_timeout": 3, "synchronous_mode": True},
                "initdb": ["data-checksums"],
            },
            "postgresql": {
                "listen": self.address(node),
                "connect_address": self.address(node),
                "data_dir": str(self.folder / str(node)),
                "bin_dir": self.programs,
                "use_pg_rewind": True,
                "pgpass": str(self.folder / f"{node}.pgpass"),
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "standby"}},
                "parameters": {"unix_socket_directories": str(self.folder)},
            },
            "watchdog": {"mode": "off"},
        }
        file = self.folder / f"{node}.yml"
        file.write_text(json.dumps(settings))
        self.spawn(node, "patroni", str(file))

    def kill(self, number: int) -> None:
        with self.processes.pop(number) as process:
            process.kill()
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            os.kill(int((self.folder / f"{number}/postmaster.pid").read_text().split()[0]), signal.SIGKILL)

    def primary(self, condition: str = "true") -> int | None:
        """The node that commits a write, if the condition holds there."""
        for node in NODES:
            url = f"postgresql://postgres@{self.address(node)}/postgres"
            with contextlib.suppress(psycopg.Error), psycopg.connect(url, autocommit=True) as connection:
                connection.execute("create table if not exists t (); insert into t default values")
                if connection.execute(f"select {condition}").fetchone() == (True,):
                    return node
        return None

    def measure(self) -> float:
        is_whole = "count(*) = 2 and bool_or(sync_state = 'sync') from pg_stat_replication"
        eventually("two standbys", lambda: self.primary(is_whole))
        # Patroni records the synchronous standby in etcd a moment later.
        time.sleep(5)
        node = self.primary()
        assert node
        began = time.monotonic()
        self.kill(node)
        eventually("a new primary", self.primary)
        downtime = time.monotonic() - began
        self.start(node)
        return downtime


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--base-port", type=int, default=24060)
    parser.add_argument("--postgres-bin", default="/usr/lib/postgresql/15/bin")
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        shutil.chown(folder, "postgres")
        cluster = Patroni(Path(folder), options.base_port, options.postgres_bin)
        try:
            cluster.start_etcd()
            for node in NODES:
                cluster.start(node)
            for _ in range(options.rounds):
                print(f"write downtime: {cluster.measure():.1f} s", flush=True)
        finally:
            for number in list(cluster.processes):
                cluster.kill(number)


if __name__ == "__main__":
    main()
