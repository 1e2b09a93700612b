"""What operators are told about zones, room and ports, on four nodes."""

import socket

import pytest
import redis

from harness.nodes import HOST, Cluster, eventually
from harness.testing import BINARY, PORT, space


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(BINARY, tmp_path_factory.mktemp("zones"), PORT) as cluster:
        cluster.founders = (1, 2, 3, 4)
        for node, zone in zip(cluster.founders, "aabc", strict=True):
            cluster.flags = ["--zone", zone, "--balance-after", "1s", "--max-memory", "16mb" if node == 4 else "1gb"]
            cluster.start(node, waits=node == 4)
        yield cluster


def test_a_zone_with_half_of_the_nodes_is_critical_wherever_the_replicas_are(cluster):
    eventually("the zones", lambda: all(node.get("zone") for node in cluster.ask("node", "list")["nodes"]))
    created = space(cluster, "create spread")
    assert created["nodes"][1:] == [3, 4]
    eventually("the warning", lambda: space(cluster, "show spread")["critical_zones"] == ["a"])
    space(cluster, "drop spread")


def test_balancing_names_the_move_that_has_no_room(cluster):
    cluster.ask("cluster", "balance", "off")
    cluster.kill(4)
    eventually("the loss", lambda: cluster.ask("node", "list")["nodes"][3]["state"] == "down")
    number = space(cluster, "create big")["number"]
    redis.Redis(HOST, cluster.port(1, "redis"), number).setrange("large", 13 << 20, "x")
    cluster.start(4)
    eventually("its size", lambda: space(cluster, "show big")["bytes"] > 13 << 20)
    cluster.ask("cluster", "balance", "on")
    eventually(
        "the reason", lambda: cluster.ask("cluster", "balance").get("without_room") == {"space": "big", "node": 4}
    )
    assert "node 4 lacks the memory or disk space for a replica of big" in cluster.say("cluster", "balance")
    assert space(cluster, "show big")["nodes"] == [1, 2, 3]


def test_a_node_warns_if_its_port_for_relayed_sessions_is_taken(cluster):
    port = cluster.port(1, "peer") + 700
    with socket.create_server((HOST, port)):
        space(cluster, "create shop --kind database --copies 3")
        eventually("the warning", lambda: f"taken={port}" in cluster.log(1))
