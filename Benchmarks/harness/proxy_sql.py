"""Databases of both kinds, as an application reaches them through `kintsugi proxy`."""

from pathlib import Path
from typing import Any

import psycopg

from harness.nodes import HOST, TIMEOUT, Cluster, eventually
from harness.proxy import Proxy
from harness.testing import PASSWORD

KINDS = ["postgres", "database"]
# As /proc/net/tcp has it.
ESTABLISHED = "01"


class Database:
    """It has the table `t`."""

    def __init__(self, cluster: Cluster, name: str, kind: str, *options: str) -> None:
        self.cluster = cluster
        self.name = name
        self.kind = kind
        cluster.ask("space", "create", name, "--kind", kind, *options)
        self.run("create table t (id int primary key)")

    def connect(self, proxy: Proxy, **options: Any) -> psycopg.Connection[Any]:
        login: dict[str, Any] = {"user": "app", "password": proxy.password, "dbname": self.name} | options
        return psycopg.connect(host=HOST, port=proxy.postgres_port, autocommit=True, connect_timeout=TIMEOUT, **login)

    def run(self, sql: str, node: int | None = None) -> Any:
        """Past the proxy. Returns the first column."""
        port = self.cluster.port(node or self.cluster.running[0], "postgres")
        with psycopg.connect(host=HOST, port=port, user="app", password=PASSWORD, dbname=self.name) as connection:
            cursor = connection.execute(sql)
            return [row[0] for row in cursor] if cursor.description else None

    def leader(self) -> int:
        """Waits until all copies serve."""

        def find() -> Any:
            info = next(each for each in self.cluster.ask("space", "list")["spaces"] if each["name"] == self.name)
            if self.kind == "database":
                return info.get("leader")
            states = sorted((copy["state"], copy["node"]) for copy in info["postgres"]["copies"])
            return [state for state, _ in states] == ["primary", "standby", "standby"] and states[0][1]

        return int(eventually("all copies to serve", find))

    def hand_over(self) -> int:
        successor = self.leader() % 3 + 1
        self.cluster.ask("transfer", "--group", self.name, "--to", str(successor))
        return successor


def await_states(proxy: Proxy, count: int) -> None:
    """Until the proxy knows the states of so many idle sessions."""
    eventually(f"{count} known states", lambda: proxy.metric("sql_resumable_sessions") == count)


def are_links_at(cluster: Cluster, node: int) -> bool:
    """Whether the proxy has SQL sessions at that node, and at no other."""
    ports = {cluster.port(each, "postgres") for each in cluster.founders}
    rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
    linked = {int(remote.split(":")[1], 16) for _, _, remote, state, *_ in rows if state == ESTABLISHED}
    return linked & ports == {cluster.port(node, "postgres")}


def await_links(proxy: Proxy, cluster: Cluster, node: int) -> None:
    eventually(f"the sessions to be at node {node}", lambda: are_links_at(cluster, node))
