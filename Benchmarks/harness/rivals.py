"""The servers that Kintsugi is compared with, as child processes that end with an `ExitStack`."""

import importlib
import os
import shutil
import signal
import subprocess
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

from harness.nodes import HOST, TIMEOUT, Failure, eventually

# Untyped, like all of the older scripts.
arrangements = importlib.import_module("arrangements")
HAPROXY = """
defaults
    mode tcp
    timeout connect 5s
    timeout client 1h
    timeout server 1h
listen postgres
    bind {host}:{port}
    server primary {host}:{primary}
"""


class Rival(NamedTuple):
    port: int
    # Their descendants belong to it too.
    pids: list[int]


def _with_children(start: Callable[[], str]) -> Rival:
    """`start` returns an address, and leaves processes running."""
    children = Path("/proc/thread-self/children")
    before = children.read_text().split()
    port = int(start().split(":")[1])
    return Rival(port, [int(pid) for pid in children.read_text().split() if pid not in before])


def valkey(stack: ExitStack, program: str, form: str = "alone") -> Rival:
    """`alone` is in memory. `wait` has two replicas, and all three sync each write."""
    return _with_children(lambda: stack.enter_context(arrangements.redis(program, form))[0])


def barelog(stack: ExitStack) -> Rival:
    return _with_children(lambda: stack.enter_context(arrangements.barelog()))


class PostgreSQL:
    """A primary whose commits wait for one of its two standbys, as those of a space do. It takes four ports."""

    USER = "bench"

    def __init__(self, stack: ExitStack, programs: Path, folder: Path, port: int) -> None:
        self._stack = stack
        self._programs = programs
        self._folder = folder
        # PostgreSQL refuses to run as root.
        self._owner = "postgres" if os.geteuid() == 0 else None
        folder.mkdir()
        if self._owner:
            shutil.chown(folder, self._owner)
        self._run("initdb", "--pgdata=0", "--auth=trust", f"--username={self.USER}", "--data-checksums", "--no-sync")
        self.direct = Rival(port, [self._start(0, port)])
        for number in (1, 2):
            self._run("pg_basebackup", f"--pgdata={number}", "-R", "--checkpoint=fast", "-d", self._login("postgres"))
            self.direct.pids.append(self._start(number, port + number))
        self.execute("alter system set synchronous_standby_names = 'ANY 1 (*)'")
        self.execute("select pg_reload_conf()")

    def behind_haproxy(self) -> Rival:
        port = self.direct.port + 3
        file = self._folder / "haproxy.cfg"
        file.write_text(HAPROXY.format(host=HOST, port=port, primary=self.direct.port))
        program = shutil.which("haproxy") or "/usr/sbin/haproxy"
        return Rival(port, [*self.direct.pids, self._spawn([program, "-f", str(file)], port, signal.SIGTERM)])

    def execute(self, sql: str) -> None:
        self._run("psql", "-d", self._login("postgres"), "-c", sql)

    def _login(self, database: str) -> str:
        return f"host={HOST} port={self.direct.port} user={self.USER} dbname={database}"

    def _run(self, program: str, *words: str) -> None:
        command = [str(self._programs / program), *words]
        done = subprocess.run(
            command, cwd=self._folder, user=self._owner, capture_output=True, text=True, timeout=TIMEOUT, check=False
        )
        if done.returncode:
            raise Failure(f"{program}: {done.stderr}")

    def _start(self, number: int, port: int) -> int:
        command = [str(self._programs / "postgres"), "-D", str(number), "-h", HOST, "-p", str(port), "-k", ""]
        pid = self._spawn(command, port, signal.SIGQUIT)
        probe = [str(self._programs / "pg_isready"), "--quiet", "-h", HOST, "-p", str(port), "-U", self.USER]
        eventually("PostgreSQL to start", lambda: subprocess.run(probe, check=False).returncode == 0)
        return pid

    def _spawn(self, command: list[str], port: int, stop: signal.Signals) -> int:
        with (self._folder / f"{port}.log").open("w") as log:
            process = subprocess.Popen(command, cwd=self._folder, user=self._owner, stdout=log, stderr=log)
        self._stack.callback(process.wait, TIMEOUT)
        self._stack.callback(process.send_signal, stop)
        eventually(f"{command[0]} to listen", lambda: arrangements.listens(port) or process.poll() is not None)
        if process.poll() is not None:
            raise Failure((self._folder / f"{port}.log").read_text())
        return process.pid
