"""Spaces on some of the nodes, with real nodes and clients."""

import pytest

from harness.nodes import NODES, Cluster
from harness.testing import BINARY, PASSWORD, PORT


@pytest.fixture(scope="module")
def flags():
    return ["--checkpoint-seconds", "2"]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, flags):
    with Cluster(BINARY, tmp_path_factory.mktemp("scale"), PORT, flags) as cluster:
        cluster.listeners = ["cluster"]
        cluster.require_password(PASSWORD)
        cluster.start(*NODES)
        cluster.ask("cluster", "balance", "off")
        yield cluster
