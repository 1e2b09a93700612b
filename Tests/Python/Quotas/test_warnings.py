"""What an operator is told, and can still do, when room has run out or writes were lost."""

import os
import signal
import subprocess
import threading
from urllib.request import urlopen

import pytest
from test_quotas import connect

from harness.nodes import HOST, NODES, Cluster, eventually
from harness.testing import BINARY, PORT, space

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="mounts a file system")


@pytest.fixture
def cluster(tmp_path):
    with Cluster(BINARY, tmp_path, PORT) as cluster:
        yield cluster


def page(cluster, node, path):
    with urlopen(f"http://{HOST}:{cluster.port(node, 'console')}{path}") as response:
        return response.read().decode()


@needs_root
def test_an_idle_node_with_a_full_disk_is_sick(cluster):
    disk = cluster.folder / "1"
    disk.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=250m,mode=700", "none", disk], check=True)

    def state():
        return next(node["state"] for node in cluster.ask("status")["nodes"] if node["id"] == 1)

    try:
        cluster.start(*NODES)
        with pytest.raises(OSError, match="No space"):
            (disk / "filler").write_bytes(bytes(250 << 20))
        eventually("the node to be sick", lambda: state() == "sick")
        (disk / "filler").unlink()
        eventually("the node to be up", lambda: state() == "up")
    finally:
        subprocess.run(["umount", "--lazy", disk], check=True)


@needs_root
def test_a_file_can_be_truncated_above_the_quota(cluster):
    cluster.start(*NODES)
    space(cluster, "create shared --kind files")
    folder = cluster.folder / "mount"
    folder.mkdir()
    subprocess.run([BINARY, "mount", "shared", folder, "--connect", cluster.address(1, "redis")], check=True)
    try:
        (folder / "log").write_bytes(b"x" * 50_000)
        space(cluster, "alter shared --maxmemory 1kb")
        os.truncate(folder / "log", 10)
        assert (folder / "log").read_bytes() == b"x" * 10
    finally:
        subprocess.run(["umount", "--lazy", folder], check=True)


def test_writes_lost_while_all_nodes_were_down_are_shown(cluster):
    # The stopped backup must stay in the set until all nodes are down: it is suspected late, and never excluded.
    cluster.flags = ["--heartbeat", "500ms"]
    cluster.start(*NODES)
    options = "--strategy primary-backup --copies 2 --min-copies 2 --max-lag 10000,16mb,60s"
    number = space(cluster, f"create two {options}")["number"]

    def roles():
        nodes = cluster.ask("status")["nodes"]
        return {group["role"]: node["id"] for node in nodes for group in node["groups"] if group["group"] == "two"}

    eventually("a primary and a backup", lambda: {"primary", "backup"} <= roles().keys())
    primary, backup = roles()["primary"], roles()["backup"]
    client = connect(cluster, primary, number)
    client.set("n", 0)
    assert connect(cluster, backup, number).get("n") == b"0"
    cluster.suspend(backup)
    assert [client.incr("n") for _ in range(5)] == [1, 2, 3, 4, 5]
    cluster.kill(*NODES)
    cluster.start(*(node for node in NODES if node != primary))
    eventually("the backup to take over", lambda: roles().get("primary") == backup)
    cluster.start(primary)
    eventually(
        "the console to ask for a review", lambda: "Review the quarantine" in page(cluster, backup, "/api/v1/overview")
    )
    [item] = cluster.ask("quarantine", "list")["items"]
    assert item["writes"] >= 5
    eventually(
        "the metric", lambda: f"kintsugi_quarantined_writes {item['writes']}\n" in page(cluster, backup, "/metrics")
    )

    def losses():
        incidents = cluster.ask("incidents")["incidents"]
        return [
            (group["from"], group["to"], group["writes_lost"]) for incident in incidents for group in incident["groups"]
        ]

    eventually("an incident with the loss", lambda: (primary, backup, item["writes"]) in losses())


def test_a_scrub_waits_for_a_slow_node(cluster):
    cluster.start(*NODES)
    cluster.suspend(3)
    threading.Timer(3, os.kill, [cluster.pid(3), signal.SIGCONT]).start()
    assert [bool(node["last_pass"]) for node in cluster.ask("scrub", "--now")["nodes"]] == [True] * 3
