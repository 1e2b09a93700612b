"""A node does not leave with the only copy of a space."""

import os
import time

import pytest

from harness.nodes import NODES, eventually
from harness.postgres import Space


def add_spare(cluster, node, *flags):
    cluster.admit(node, "--spare")
    cluster.flags = flags
    cluster.start(node)
    cluster.flags = []


@pytest.mark.long
def test_a_replaced_node_stays_until_its_only_copy_has_moved(cluster, refusal):
    def nodes():
        return {node["id"]: node for node in cluster.ask("node", "list")["nodes"]}

    cluster.stop(*NODES)
    cluster.flags = ["--replace-after", "5s"]
    cluster.start(*NODES)
    space = Space(cluster, "only", "--copies=1")
    space.run("insert into t values (1)")
    (holder,) = space.roles()
    add_spare(cluster, 4)
    cluster.kill(holder)
    eventually("the spare to take over", lambda: nodes().get(holder, {"spaces": 0})["spaces"] == 0)
    time.sleep(3)
    assert holder in nodes()
    assert "cannot move" in refusal("node", "replace", str(holder), "--with", "4")
    cluster.start(holder, waits=False)
    assert space.run("table t", 4) == [1]
    eventually("the node to exit", lambda: os.waitid(os.P_PID, cluster.pid(holder), os.WEXITED | os.WNOHANG))
    cluster.kill(holder)
    eventually("the node to be forgotten", lambda: holder not in nodes())
    assert space.run("table t", 4) == [1]


@pytest.mark.long
def test_a_successor_without_postgresql_needs_force(cluster, refusal, tmp_path):
    cluster.ask("space", "create", "shop", "--kind", "postgres")
    add_spare(cluster, 5, "--postgres-bin", str(tmp_path))
    replace = ["node", "replace", "4", "--with", "5"]
    eventually("the warning", lambda: cluster.ask(*replace, "--dry-run").get("warning"))
    assert "node 5 lacks PostgreSQL" in refusal(*replace)
