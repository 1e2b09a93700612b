"""Nodes on loopback, as `kintsugi cluster start` runs them."""

import json
import os
import subprocess
from base64 import b64encode
from http.client import HTTPConnection
from pathlib import Path
from signal import Signals
from typing import Any, Self

from harness.nodes import ENVIRONMENT, HOST, PORT_OFFSETS, TIMEOUT, Failure


class LocalCluster:
    """Leaving its `with` block stops the nodes."""

    def __init__(self, binary: Path, folder: Path, base_port: int) -> None:
        self.binary = binary
        self.folder = folder
        self.base_port = base_port

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        if (self.folder / "cluster.json").exists():
            self.say("cluster", "stop")

    def port(self, node: int, protocol: str) -> int:
        return self.base_port + PORT_OFFSETS[protocol] + node

    def url(self, node: int) -> str:
        return f"http://{HOST}:{self.port(node, 'console')}"

    def say(self, *words: object, **settings: object) -> str:
        """The standard output of a command, which has `settings` in its environment."""
        command = [str(self.binary), *map(str, words), "--dir", str(self.folder)]
        environment = ENVIRONMENT | {f"KINTSUGI_{name.upper()}": str(value) for name, value in settings.items()}
        done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=TIMEOUT, check=False)
        if done.returncode:
            raise Failure(f"{' '.join(command)}: {done.stdout}{done.stderr}")
        return done.stdout

    def ask(self, *words: object) -> Any:
        return json.loads(self.say(*words, "--json"))

    def start(self, nodes: int, *flags: str, **settings: object) -> str:
        return self.say("cluster", "start", "--nodes", nodes, "--base-port", self.base_port, *flags, **settings)

    def kill(self, node: int, signal: str = "KILL") -> None:
        process = json.loads((self.folder / "cluster.json").read_text())["nodes"][node - 1]["pid"]
        os.kill(process, Signals[f"SIG{signal}"])

    def get(
        self,
        path: str,
        node: int = 1,
        protocol: str = "console",
        method: str = "GET",
        password: str | None = None,
        user: str = "any",
        **headers: str,
    ) -> tuple[int, str]:
        """The status and the body of an HTTP response."""
        if password is not None:
            headers["Authorization"] = "Basic " + b64encode(f"{user}:{password}".encode()).decode()
        connection = HTTPConnection(HOST, self.port(node, protocol), timeout=TIMEOUT)
        connection.request(method, path, headers=headers)
        with connection.getresponse() as response:
            return response.status, response.read().decode()

    def overview(self, node: int = 1) -> Any:
        return json.loads(self.get("/api/v1/overview", node)[1])

    def metric(self, name: str, node: int = 1) -> float:
        """The sum of the series that begin with `name`."""
        lines = self.get("/metrics", node)[1].splitlines()
        return sum(float(line.split()[-1]) for line in lines if line.startswith(f"kintsugi_{name}"))
