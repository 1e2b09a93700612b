"""One node with embedded databases, beside a PostgreSQL of its own."""

import itertools
import random

import pytest
from dialect import values
from dialect.twins import Session, Twins

from harness.local import LocalCluster
from harness.nodes import HOST
from harness.plain_postgres import plain_postgres
from harness.testing import BINARY, PORT

NUMBERS = itertools.count()


@pytest.fixture(scope="module")
def lobbies(tmp_path_factory):
    """The addresses of PostgreSQL and of the node, without a database."""
    with (
        LocalCluster(BINARY, tmp_path_factory.mktemp("dialect"), PORT + 20) as cluster,
        plain_postgres(PORT + 951) as port,
    ):
        cluster.start(1)
        yield [f"host={HOST} port={port} user=postgres" for port in (port, cluster.port(1, "postgres"))]


@pytest.fixture
def addresses(lobbies):
    """Of two new databases."""
    name = f"test{next(NUMBERS)}"
    for lobby in lobbies:
        session = Session(f"{lobby} dbname=postgres")
        assert not session.run(f"CREATE DATABASE {name}").code
        session.close()
    return [f"{lobby} dbname={name}" for lobby in lobbies]


@pytest.fixture
def twins(addresses):
    twins = Twins(*map(Session, addresses))
    yield twins
    twins.postgres.close()
    twins.embedded.close()


@pytest.fixture
def sample(twins):
    twins.prepare("CREATE EXTENSION pgcrypto", 'CREATE EXTENSION "uuid-ossp"', "SET TIME ZONE 'Europe/Berlin'")
    twins.prepare(*values.setup(random.Random(1)))
    return twins
