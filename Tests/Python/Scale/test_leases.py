"""Spaces that read by lease."""

import os
import re
import subprocess
import sys

import pytest
import redis

from harness.nodes import HOST, NODES, eventually
from harness.testing import BINARY, PASSWORD, ROOT, refusal, space

READS = 300


def messages_between_nodes(cluster):
    ports = " or ".join(f"sport = {port} or dport = {port}" for port in (cluster.port(node, "peer") for node in NODES))
    sockets = subprocess.check_output(["ss", "-Htin", f"( {ports} )"], text=True)
    return sum(map(int, re.findall(r"data_segs_out:(\d+)", sockets)))


def messages_for_reads(cluster, name):
    """While a client reads at the leader."""
    info = eventually("a leader", lambda: (shown := space(cluster, f"show {name}"))["leader"] and shown)
    with redis.Redis(HOST, cluster.port(info["leader"], "redis"), info["number"], PASSWORD) as client:
        client.set("key", name)
        before = messages_between_nodes(cluster)
        assert {client.get("key") for _ in range(READS)} == {name.encode()}
        return messages_between_nodes(cluster) - before


@pytest.mark.parametrize("strategy", ["consensus", "in-sync"])
def test_reads_by_lease_leave_the_followers_alone(cluster, strategy):
    assert space(cluster, f"create {strategy} --strategy {strategy}")["reads"] == "quorum"
    by_quorum = messages_for_reads(cluster, strategy)
    assert by_quorum >= READS
    assert space(cluster, f"alter {strategy} --reads lease")["reads"] == "lease"
    assert "reads by lease" in cluster.say("space", "show", strategy)
    eventually("reads without rounds", lambda: messages_for_reads(cluster, strategy) < by_quorum / 2)
    assert space(cluster, f"alter {strategy} --reads quorum")["reads"] == "quorum"
    assert messages_for_reads(cluster, strategy) >= READS


def test_primary_backup_has_no_leases(cluster):
    assert "no read leases" in refusal(cluster, "space create lossy --strategy primary-backup --reads lease")
    assert "lossy" not in [each["name"] for each in cluster.ask("space", "list")["spaces"]]
    space(cluster, "create lossy --reads lease")
    assert "no read leases" in refusal(cluster, "space alter lossy --strategy primary-backup")
    changed = space(cluster, "alter lossy --strategy primary-backup --reads quorum")
    assert (changed["strategy"], changed["reads"]) == ("primary-backup", "quorum")
    assert "no read leases" in refusal(cluster, "space alter lossy --reads lease")


def test_shards_and_a_restore_keep_the_choice(cluster, tmp_path):
    assert [shard["reads"] for shard in space(cluster, "create wide --shards 2 --reads lease")["shards"]] == [
        "lease"
    ] * 2
    cluster.say("backup", "create", str(tmp_path / "backups"), "--space", "wide")
    cluster.say("backup", "restore", str(tmp_path / "backups"), "--space", "wide", "--as", "restored")
    assert space(cluster, "show restored")["reads"] == "lease"


@pytest.mark.skipif(os.geteuid() != 0, reason="network namespaces need root")
def test_a_deposed_leader_serves_no_stale_read():
    script = [sys.executable, "-B", ROOT / "tools/soak/leases.py", "--kintsugi", BINARY]
    environment = os.environ | {"PYTHONPATH": str(ROOT / "Benchmarks")}
    subprocess.run([*script, "--rounds", "4", "--spaces", "consensus", "in-sync"], env=environment, check=True)
