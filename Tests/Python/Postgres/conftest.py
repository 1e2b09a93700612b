"""Three real nodes with stock PostgreSQL. POSTGRES_BIN names the programs of a version that the nodes would not find."""

import os
import subprocess

import pytest

from harness.nodes import NODES, Cluster
from harness.postgres import Space
from harness.testing import BINARY, PASSWORD, PORT


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    return tmp_path_factory.mktemp("pg")


@pytest.fixture(scope="module")
def disks():
    """A module overrides this to mount the nodes' directories first."""


@pytest.fixture(scope="module")
def cluster(folder, disks):
    programs = ["--postgres-bin", os.environ["POSTGRES_BIN"]] if "POSTGRES_BIN" in os.environ else []
    with Cluster(BINARY, folder, PORT, ["--peer-encryption", "on", *programs]) as cluster:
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
    if any(space["name"] == "other" for space in cluster.ask("space", "list")["spaces"]):
        cluster.ask("space", "drop", "other")


@pytest.fixture
def user(cluster):
    """Adds a user, and returns its login."""
    names = []

    def add(name, right, space="shop"):
        names.append(name)
        return {
            "user": name,
            "password": cluster.ask("user", "add", name, "--space", space, "--can", right)["password"],
        }

    yield add
    for name in names:
        cluster.ask("user", "remove", name)


@pytest.fixture
def refusal(cluster, capfd):
    def refusal(*words):
        with pytest.raises(subprocess.CalledProcessError) as failure:
            cluster.ask(*words)
        return failure.value.output + capfd.readouterr().err

    return refusal
