"""A space of an earlier release gets what the nodes now add to a server."""

import os

import psycopg
import pytest
from upgrade.rolling import binary_of

from harness.nodes import HOST, NODES, Cluster, eventually
from harness.postgres import Space
from harness.testing import BINARY, PASSWORD, PORT


@pytest.mark.long
def test_administrators_get_their_powers_when_the_last_node_is_upgraded(tmp_path):
    with Cluster(binary_of(os.environ.get("RELEASE_8", "52979747")), tmp_path, PORT) as cluster:
        cluster.require_password(PASSWORD)
        cluster.start(*NODES)
        shop = Space(cluster, "shop")
        dba = {"user": "dba", "password": cluster.ask("user", "add", "dba", "--space=*", "--can=admin")["password"]}

        def has_powers():
            return [shop.run("select pg_has_role('dba', 'pg_monitor', 'usage')", node, **dba)[0] for node in NODES]

        cluster.binary = BINARY
        for node in NODES:
            assert not any(has_powers())
            cluster.stop(node)
            cluster.start(node)
            shop.roles()
        eventually("the powers", lambda: all(has_powers()))
        with shop.connect() as session:
            row = f"from pg_stat_activity where pid = {session.info.backend_pid}"
            assert shop.run(f"select host(client_addr), pg_terminate_backend(pid, 60000) {row}", **dba) == [HOST]
            with pytest.raises(psycopg.OperationalError):
                session.execute("select")
