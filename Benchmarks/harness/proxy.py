"""`kintsugi proxy` as a process, and the clients of an application that never retries."""

import os
import re
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Self
from urllib.error import HTTPError
from urllib.request import ProxyHandler, build_opener

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from harness.nodes import ENVIRONMENT, HOST, TIMEOUT, Cluster, Failure, eventually
from harness.sickness import stopped


class Proxy:
    """It takes `port` for Redis, and the next three for HTTP, PostgreSQL and S3. Leaving its `with` block kills it."""

    def __init__(self, binary: Path, file: Path, port: int, password: str | None = None) -> None:
        self.file = file
        self.port = port
        self.http_port = port + 1
        self.postgres_port = port + 2
        self.s3_port = port + 3
        self.password = password
        self._log = file.with_suffix(".log")
        ports = {"redis": port, "http": self.http_port, "postgres": self.postgres_port, "s3": self.s3_port}
        addresses = [f"--{name}-listen={HOST}:{number}" for name, number in ports.items()]
        with self._log.open("w") as log:
            self.process = subprocess.Popen([binary, "proxy", file, *addresses], env=ENVIRONMENT, stderr=log)

    def __enter__(self) -> Self:
        eventually("the proxy to listen", self._is_listening)
        return self

    def __exit__(self, error: object, *_: object) -> None:
        self.process.kill()
        self.process.wait()
        if error:
            print("--- proxy", self.log, sep="\n", file=sys.stderr)

    def _is_listening(self) -> bool:
        if self.process.poll() is not None:
            raise Failure(f"the proxy exited with {self.process.returncode}: {self.log}")
        return "serving Redis clients" in self.log

    @property
    def log(self) -> str:
        return self._log.read_text()

    @property
    def node_port(self) -> int:
        """The Redis port of the node that new clients go to."""
        return int(eventually("a node", lambda: re.findall(r"using node \S+:(\d+)", self.log))[-1])

    @property
    def settings(self) -> dict[str, str]:
        """The lines of its file, such as `access-key` and `secret-key`."""
        return dict(re.findall(r"^([a-z0-9-]+): (.*)$", self.file.read_text(), re.MULTILINE))

    def client(self, **options: Any) -> Any:
        """It has one connection, and neither a timeout nor retries."""
        settings: dict[str, Any] = {"password": self.password, "socket_timeout": None} | options
        return redis.Redis(HOST, self.port, retry=Retry(NoBackoff(), 0), single_connection_client=True, **settings)

    def get(self, path: str) -> tuple[int, str]:
        try:
            with build_opener(ProxyHandler({})).open(
                f"http://{HOST}:{self.http_port}{path}", timeout=TIMEOUT
            ) as answer:
                return answer.status, answer.read().decode()
        except HTTPError as refusal:
            return refusal.code, refusal.read().decode()

    def metric(self, name: str) -> int:
        lines = self.get("/metrics")[1].splitlines()
        return next(int(line.split()[1]) for line in lines if line.startswith(f"kintsugi_proxy_{name} "))

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """The block begins when all threads have stopped. On a busy machine, they go on for a while after the signal."""
        with stopped(self.process.pid):
            os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
            yield

    def reload(self) -> None:
        self.process.send_signal(signal.SIGHUP)


def strike(cluster: Cluster, fault: str, node: int, meanwhile: Callable[[], object]) -> None:
    """Kills, stops or freezes a node while `meanwhile` runs, and returns when the node is up again."""
    if fault == "freeze":
        with stopped(cluster.pid(node)):
            meanwhile()
        eventually("the node to be up", cluster.is_up)
        return
    if fault == "kill":
        cluster.kill(node)
    else:
        cluster.stop(node)
    try:
        meanwhile()
    finally:
        cluster.start(node)
