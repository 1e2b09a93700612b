"""A space of the kind `postgres`, in a cluster that requires the tests' password."""

import contextlib
import os
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import psycopg

from harness.nodes import HOST, TIMEOUT, Cluster, eventually
from harness.sickness import postmaster
from harness.testing import PASSWORD


class Space:
    def __init__(self, cluster: Cluster, name: str, *options: str) -> None:
        self.cluster = cluster
        self.name = name
        cluster.ask("space", "create", name, "--kind", "postgres", *options)
        self.folder = str(max(int(path.name) for path in cluster.folder.glob("?/postgres/*")))
        self.run("create table t (id int primary key)")

    def info(self) -> Any:
        return next(space for space in self.cluster.ask("space", "list")["spaces"] if space["name"] == self.name)

    def alter(self, *options: str) -> None:
        self.cluster.ask("space", "alter", self.name, *options)

    def roles(self) -> list[int]:
        """Waits until all copies serve. Returns their nodes, the primary's first."""
        copies: list[tuple[str, int]] = []

        def is_whole() -> bool:
            copies[:] = sorted((copy["state"], copy["node"]) for copy in self.info()["postgres"]["copies"])
            return [state for state, _ in copies] == ["primary"] + ["standby"] * (len(copies) - 1)

        eventually("all copies to serve", is_whole)
        return [node for _, node in copies]

    def connect(self, node: int = 1, **options: Any) -> psycopg.Connection[Any]:
        login: dict[str, Any] = {"user": "anyone", "password": PASSWORD, "connect_timeout": TIMEOUT} | options
        port = self.cluster.port(node, "postgres")
        return psycopg.connect(host=HOST, port=port, dbname=self.name, autocommit=True, **login)

    @property
    def version(self) -> int:
        return int(self.info()["postgres"]["version"])

    def program(self, name: str) -> Path:
        """One of PostgreSQL's, of the space's version."""
        return Path(f"/proc/{self.postmaster(self.roles()[0])}/exe").resolve().with_name(name)

    def url(self, *nodes: int, user: str = "anyone", password: str = PASSWORD) -> str:
        hosts = ",".join(self.cluster.address(node, "postgres") for node in nodes)
        return f"postgresql://{user}:{password}@{hosts}/{self.name}"

    def run(self, sql: str, node: int = 1, **options: Any) -> Any:
        """Returns the first column."""
        with self.connect(node, **options) as connection:
            cursor = connection.execute(sql)
            return [row[0] for row in cursor] if cursor.description else None

    def path(self, node: int) -> Path:
        return self.cluster.folder / str(node) / "postgres" / self.folder

    def run_directly(self, node: int, sql: str) -> Any:
        """As the superuser, past the router."""
        with psycopg.connect(host=str(self.path(node) / "run"), user="kintsugi_admin", dbname=self.name) as connection:
            cursor = connection.execute(sql)
            return [row[0] for row in cursor] if cursor.description else None

    def postmaster(self, node: int) -> int:
        return postmaster(self.path(node))

    @contextlib.contextmanager
    def without_wal(self, primary: int, *standbys: int) -> Iterator[None]:
        """The primary sends these standbys nothing."""
        query = "select pid from pg_stat_replication where application_name = 'node{}'"
        senders = [self.run_directly(primary, query.format(node))[0] for node in standbys]
        for pid in senders:
            os.kill(pid, signal.SIGSTOP)
        try:
            yield
        finally:
            for pid in senders:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGCONT)

    def failovers(self) -> list[Any]:
        incidents = self.cluster.ask("incidents")["incidents"]
        return [
            incident | group for incident in incidents for group in incident["groups"] if group["group"] == self.name
        ]
