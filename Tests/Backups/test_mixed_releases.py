"""Faults while only some nodes are upgraded."""

import os

import pytest
from upgrade.rolling import binary_of

from harness.nodes import Cluster, eventually
from harness.testing import BINARY, PORT

pytestmark = pytest.mark.long


def test_a_power_cut_before_the_last_node_is_upgraded_reports_what_may_be_lost(tmp_path):
    with Cluster(binary_of(os.environ.get("RELEASE_8", "52979747")), tmp_path, PORT) as cluster:
        cluster.start(1, waits=False)
        cluster.binary = BINARY
        cluster.start(2, 3)
        eventually("the old version", lambda: cluster.ask("node", "list")["version"] == 8)
        for kind in ("cache", "postgres"):
            cluster.ask("space", "create", f"my{kind}", "--kind", kind, "--strategy", "primary-backup")
            eventually("health", lambda: "\nHealthy" in "\n" + cluster.say("status"))
            cluster.ask("transfer", "--group", f"my{kind}", "--to", "1")
        eventually("health", lambda: "\nHealthy" in "\n" + cluster.say("status"))
        cluster.kill(3, 2, 1)
        cluster.start(2, 3)

        def at_risk():
            failovers = [group for incident in cluster.ask("incidents")["incidents"] for group in incident["groups"]]
            return {failover["group"] for failover in failovers if failover["writes_lost_max"]}

        eventually("the losses", lambda: at_risk() == {"mycache", "mypostgres"})
