"""Links between nodes that fail. The other nodes dial node 1, so its ports tell its packets."""

import contextlib
import os
import time
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest

from harness.network import own_network, run
from harness.nodes import NODES, Cluster, eventually
from harness.postgres import Space
from harness.testing import BINARY, PASSWORD, PORT

pytestmark = [pytest.mark.long, pytest.mark.skipif(os.geteuid() != 0, reason="a network namespace needs root")]


@pytest.fixture
def shop(tmp_path_factory):
    with own_network(), Cluster(BINARY, tmp_path_factory.mktemp("link"), PORT) as cluster:
        cluster.require_password(PASSWORD)
        cluster.start(*NODES)
        shop = Space(cluster, "shop")
        shop.roles()
        cluster.ask("transfer", "--group", "shop", "--to", "1")
        shop.roles()
        yield shop


@contextlib.contextmanager
def dropping(shop, *matches):
    peer = shop.cluster.port(1, "peer")
    ports = f"{{ {peer}, {peer + 700} }}"
    rules = "".join(f"{match.format(ports=ports)} drop; " for match in matches)
    run("nft", f"table ip cut {{ chain lost {{ type filter hook input priority 0; {rules}}}; }}")
    yield
    run("nft", "delete table ip cut")


def test_a_primary_whose_large_packets_are_lost_is_replaced(shop):
    with dropping(shop, "tcp sport {ports} meta length > 600"):
        with pytest.raises(psycopg.OperationalError):
            shop.run("select pg_logical_emit_message(true, '', repeat('x', 5000))", 2)
        shop.run("insert into t values (1)", 2)
    assert shop.roles()[0] != 1
    assert "postgres failed" not in [incident["cause"] for incident in shop.cluster.ask("incidents")["incidents"]]


def test_a_primary_that_commits_need_keeps_its_role_after_a_cut(shop):
    shop.cluster.ask("node", "drain", "3", "--force")
    eventually("two copies", lambda: shop.roles() == [1, 2])
    everything = ["th sport {ports}", "th dport {ports}"]
    for attempt in range(3):
        with shop.connect(1) as session, ThreadPoolExecutor() as pool, dropping(shop, *everything):
            pool.submit(session.execute, "insert into t values (%s)", [attempt])
            time.sleep(5)
        assert shop.roles()[0] == 1
    assert "rewinding" not in shop.cluster.log(1)
