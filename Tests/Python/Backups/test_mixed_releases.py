"""Faults while only some nodes are upgraded."""

import os

import pytest
from archiving import Keys, archived, write
from upgrade.rolling import binary_of

from harness.nodes import Cluster, eventually
from harness.testing import BINARY, PORT, Command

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


@pytest.mark.parametrize("mode", [[], ["--continuous"]], ids=["ordinary", "continuous"])
def test_a_schedule_without_an_identity_gets_one_only_for_its_own_target(tmp_path, key, mode):
    vault, share = tmp_path / "vault", tmp_path / "share"
    with Cluster(binary_of(os.environ.get("RELEASE_9", "66e21a5c")), tmp_path, PORT) as cluster:
        cluster.founders = [1]
        cluster.start(1)
        kintsugi = Command("--connect", cluster.address(1, "redis"))
        carts = Keys.create(kintsugi, "carts")
        cluster.ask("backup", "schedule", vault, *key, *mode, "--every", "3s")
        eventually("a backup", lambda: kintsugi.status().get("last_written"))
        cluster.stop(1)
        vault.rename(share)
        vault.mkdir()
        cluster.binary = BINARY
        cluster.start(1)
        eventually("the report", lambda: "has lost" in (kintsugi.status()["last_failure"] or {}).get("error", ""))
        write(carts, [1])
        vault.rmdir()
        share.rename(vault)
        eventually("a good backup", lambda: not kintsugi.status()["last_failure"])
        assert (vault / f"backups/identity.{kintsugi.status()['target_id']}").exists()
        if mode:
            archived(kintsugi, "carts")
        kintsugi("backup", "restore", vault, *key, "--space", "carts", "--as", "copy")
        assert Keys(kintsugi, "copy").read(PORT + 1) == {1}
