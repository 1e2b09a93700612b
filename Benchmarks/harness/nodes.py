"""Nodes on loopback, as child processes. Each can run a different binary, of any release."""

import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Self, TypeVar

NODES = (1, 2, 3)
HOST = "127.0.0.1"
PORT_OFFSETS = {"redis": 0, "peer": 100, "postgres": 200, "s3": 300, "console": 400, "sentinel": 600, "cluster": 700}
# Reached only if something is wrong.
TIMEOUT = 120
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("KINTSUGI")}
Found = TypeVar("Found")


class Failure(Exception):
    pass


def eventually(what: str, find: Callable[[], Found], seconds: float = TIMEOUT) -> Found:
    """Returns the first true result."""
    deadline = time.monotonic() + seconds
    while not (found := find()):
        if time.monotonic() > deadline:
            raise Failure(f"timed out waiting for {what}")
        time.sleep(0.1)
    return found


class Cluster:
    """Leaving its `with` block kills the nodes, and after an exception prints the end of their logs."""

    def __init__(self, binary: Path, folder: Path, base_port: int, flags: Sequence[str] = ()) -> None:
        # For commands, and for the nodes that start from now on.
        self.binary = binary
        self.flags = flags
        self.folder = folder
        self.base_port = base_port
        self.founders: Sequence[int] = NODES
        # Ports that are off by default.
        self.listeners: Sequence[str] = ()
        # An overloaded machine should slow requests down, not fail them.
        self.request_timeout = "60s"
        self._login: list[str] = []
        self._processes: dict[int, subprocess.Popen[bytes]] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, error: object, *_: object) -> None:
        for node, process in self._processes.items():
            process.kill()
            process.wait()
            if error:
                print(f"--- node {node}", *self.log(node).splitlines()[-10:], sep="\n", file=sys.stderr)

    def port(self, node: int, protocol: str) -> int:
        return self.base_port + PORT_OFFSETS[protocol] + node

    def address(self, node: int, protocol: str) -> str:
        return f"{HOST}:{self.port(node, protocol)}"

    def data(self, node: int) -> Path:
        return self.folder / str(node)

    def pid(self, node: int) -> int:
        return self._processes[node].pid

    @property
    def running(self) -> list[int]:
        return sorted(self._processes)

    def require_password(self, password: str) -> None:
        """Before the first start."""
        file = self.folder / "password"
        file.touch(0o600)
        file.write_text(password)
        self._login = ["--password-file", str(file.absolute())]

    def log(self, node: int) -> str:
        """Since the node's last start."""
        return (self.folder / f"{node}.log").read_text(errors="replace")

    def run(self, *words: str) -> str:
        return subprocess.check_output([self.binary, *words], env=ENVIRONMENT, text=True, timeout=TIMEOUT)

    def ask(self, *words: str) -> Any:
        """The JSON output of an administration command."""
        return json.loads(self.run(*words, *self._target(), "--json"))

    def say(self, *words: str, seconds: float = TIMEOUT) -> str:
        """What an administration command tells a person, on both its streams."""
        command = [str(self.binary), *words, *self._target()]
        return subprocess.check_output(command, env=ENVIRONMENT, stderr=subprocess.STDOUT, text=True, timeout=seconds)

    def _target(self) -> list[str]:
        return ["--connect", self.address(min(self._processes), "redis"), *self._login]

    def _launcher(self, node: int) -> list[str]:
        """The words that come before the node's command line."""
        return []

    def start(self, *nodes: int, waits: bool = True) -> None:
        """Returns when all running nodes are up, if it waits."""
        seed = self.folder / "cluster.seed"
        if not seed.exists():
            seed.touch(0o600)
            peers = ",".join(f"{node}={self.address(node, 'peer')}" for node in self.founders)
            seed.write_text(self.run("init", "--peers", peers))
        for node in nodes:
            ticket = self.folder / f"{node}.join"
            words = [
                *self._launcher(node),
                str(self.binary.absolute()),
                "serve",
                "--dir",
                str(node),
                "--node",
                str(node),
            ]
            words += ["--seed", ticket.name if ticket.exists() else seed.name]
            words += ["--redis-listen", self.address(node, "redis"), "--request-timeout", self.request_timeout]
            words += self.flags
            words += [f"--{name}-listen={self.address(node, name)}" for name in self.listeners] + self._login
            if (self.folder / f"{node}.log").exists():
                with (self.folder / f"{node}.log.old").open("a") as old:
                    old.write(self.log(node))
            with (self.folder / f"{node}.log").open("w") as log:
                self._processes[node] = subprocess.Popen(
                    words, cwd=self.folder, env=ENVIRONMENT, stdout=log, stderr=log
                )
        if waits:
            eventually("the nodes to be up", self.is_up)

    def admit(self, node: int, *options: str) -> None:
        """Lets a new node join when it starts."""
        ticket = self.folder / f"{node}.join"
        self.ask("node", "add", f"{node}={self.address(node, 'peer')}", "--out", str(ticket), *options)

    def is_up(self) -> bool:
        for node, process in self._processes.items():
            if process.poll() is not None:
                raise Failure(f"node {node} exited with {process.returncode}")
        if not all("ready node=" in self.log(node) for node in self._processes):
            return False
        try:
            states = {node["id"]: node["state"] for node in self.ask("status")["nodes"]}
        except subprocess.CalledProcessError:
            return False
        return all(states.get(node) == "up" for node in self._processes)

    def stop(self, *nodes: int) -> None:
        """Gracefully."""
        for node in nodes:
            self._processes[node].terminate()
        for node in nodes:
            if code := self._processes[node].wait(TIMEOUT):
                raise Failure(f"node {node} exited with {code}")
            del self._processes[node]

    def suspend(self, node: int) -> None:
        """Returns when all its threads have stopped. On a busy machine, they go on for a while after the signal."""
        os.kill(self.pid(node), signal.SIGSTOP)
        os.waitid(os.P_PID, self.pid(node), os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def kill(self, *nodes: int) -> None:
        for node in nodes:
            self._processes[node].kill()
        for node in nodes:
            self._processes.pop(node).wait()
