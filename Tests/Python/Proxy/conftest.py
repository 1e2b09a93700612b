"""Three real nodes for each module, and a proxy with the administrator's login for each test."""

import pytest

from harness.nodes import NODES, Cluster
from harness.proxy import Proxy
from harness.testing import BINARY, PASSWORD, PORT, PROXY_PORT


@pytest.fixture(scope="module")
def listeners():
    """A module overrides this to give the nodes more ports than Redis's, such as `("postgres", "s3")`."""
    return ()


@pytest.fixture(scope="module")
def node_flags():
    """A module overrides this to give the nodes further flags."""
    return ()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, listeners, node_flags):
    with Cluster(BINARY, tmp_path_factory.mktemp("proxy"), PORT, node_flags) as cluster:
        cluster.listeners = listeners
        cluster.require_password(PASSWORD)
        cluster.start(*NODES)
        yield cluster


@pytest.fixture
def file(cluster, tmp_path):
    cluster.say("connect", "--proxy", "--output", str(tmp_path / "proxy.conf"))
    return tmp_path / "proxy.conf"


@pytest.fixture
def proxy(file):
    with Proxy(BINARY, file, PROXY_PORT, PASSWORD) as proxy:
        yield proxy
