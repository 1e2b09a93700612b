"""Three real nodes with stock PostgreSQL. Needs Benchmarks on PYTHONPATH."""

import contextlib
import os
import signal
import subprocess
from pathlib import Path

import psycopg
import pytest

from harness.nodes import HOST, NODES, TIMEOUT, Cluster, eventually
from harness.sickness import postmaster

BINARY = Path(os.environ.get("KINTSUGI", Path(__file__).parents[2] / ".build/debug/kintsugi"))
PASSWORD = "secret"


class Space:
    def __init__(self, cluster, name, *options):
        self.cluster, self.name = cluster, name
        cluster.ask("space", "create", name, "--kind", "postgres", *options)
        self.folder = str(max(int(path.name) for path in cluster.folder.glob("?/postgres/*")))
        self.run("create table t (id int primary key)")

    def info(self):
        return next(space for space in self.cluster.ask("space", "list")["spaces"] if space["name"] == self.name)

    def alter(self, *options):
        self.cluster.ask("space", "alter", self.name, *options)

    def roles(self):
        """Waits until all copies serve. Returns their nodes, the primary's first."""
        copies = []

        def is_whole():
            copies[:] = sorted((copy["state"], copy["node"]) for copy in self.info()["postgres"]["copies"])
            return [state for state, _ in copies] == ["primary"] + ["standby"] * (len(copies) - 1)

        eventually("all copies to serve", is_whole)
        return [node for _, node in copies]

    def connect(self, node=1, **options):
        login = {"user": "anyone", "password": PASSWORD, "connect_timeout": TIMEOUT} | options
        port = self.cluster.port(node, "postgres")
        return psycopg.connect(host=HOST, port=port, dbname=self.name, autocommit=True, **login)

    def run(self, sql, node=1):
        """Returns the first column."""
        with self.connect(node) as connection:
            cursor = connection.execute(sql)
            return [row[0] for row in cursor] if cursor.description else None

    def path(self, node):
        return self.cluster.folder / str(node) / "postgres" / self.folder

    def run_directly(self, node, sql):
        """As the superuser, past the router."""
        with psycopg.connect(host=str(self.path(node) / "run"), user="kintsugi_admin", dbname=self.name) as connection:
            cursor = connection.execute(sql)
            return [row[0] for row in cursor] if cursor.description else None

    def postmaster(self, node):
        return postmaster(self.path(node))

    @contextlib.contextmanager
    def without_wal(self, primary, *standbys):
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

    def failovers(self):
        incidents = self.cluster.ask("incidents")["incidents"]
        return [
            incident | group for incident in incidents for group in incident["groups"] if group["group"] == self.name
        ]


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    return tmp_path_factory.mktemp("pg")


@pytest.fixture(scope="module")
def disks():
    """A module overrides this to mount the nodes' directories first."""


@pytest.fixture(scope="module")
def cluster(folder, disks):
    port = int(os.environ.get("BASE_PORT", "24020"))
    with Cluster(BINARY, folder, port, ["--peer-encryption", "on"]) as cluster:
        cluster.require_password(PASSWORD)
        cluster.start(*NODES)
        yield cluster


@pytest.fixture(scope="module")
def shared_space(cluster):
    return Space(cluster, "shop", "--extensions", "pg_buffercache", "--set", "work_mem=7MB")


@pytest.fixture
def shop(shared_space):
    shared_space.roles()
    shared_space.run("truncate t")
    return shared_space


@pytest.fixture
def create(cluster):
    yield lambda *options: Space(cluster, "other", *options)
    cluster.ask("space", "drop", "other")


@pytest.fixture
def refusal(cluster, capfd):
    def refusal(*words):
        with pytest.raises(subprocess.CalledProcessError) as failure:
            cluster.ask(*words)
        return failure.value.output + capfd.readouterr().err

    return refusal
