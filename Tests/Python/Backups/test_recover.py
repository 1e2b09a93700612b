import random
import subprocess

import pytest
from archiving import Keys, serving, write

from harness.nodes import ENVIRONMENT, HOST, NODES, Cluster, eventually
from harness.spaces import Cache
from harness.testing import BINARY, PORT, Command

KINTSUGI = Command("--connect", f"{HOST}:{PORT + 1}")
NO_SNAPSHOTS = ["--checkpoint-seconds", "3600"]


def recover(folder, *survivors):
    return Command()("recover", "--dir", folder / "new", "--survivors", *(folder / str(node) for node in survivors))


def recovered(folder, *survivors):
    return serving(folder, recover(folder, *survivors), PORT + 1)


def segments(directory, text):
    return [file for file in directory.glob("journal/*.segment") if text in file.read_bytes()]


@pytest.mark.parametrize("strategy", ["in-sync", "primary-backup"])
def test_default_is_recovered_before_the_catalog_has_a_snapshot(tmp_path, strategy):
    with Cluster(BINARY, tmp_path, PORT) as cluster:
        peers = ",".join(f"{node}={cluster.address(node, 'peer')}" for node in NODES)
        cluster.run("init", "--peers", peers, "--strategy", strategy, "--out", tmp_path / "cluster.seed")
        cluster.start(*NODES)
        Cache(cluster).write(1, 0)
        cluster.stop(*NODES)
    cluster.run("recover", "--dir", tmp_path / "new", "--survivors", *(tmp_path / str(node) for node in NODES))
    words = [BINARY, "serve", "--dir", tmp_path / "new", "--redis-listen", cluster.address(1, "redis")]
    for item in 1, 2:
        with (tmp_path / "1.log").open("w") as log, subprocess.Popen(words, env=ENVIRONMENT, stdout=log) as node:
            try:
                eventually("the new node", lambda: "ready node=" in cluster.log(1))
                Cache(cluster).write(1, item)
                assert Cache(cluster).read(1) == list(range(item + 1))
            finally:
                node.kill()


@pytest.mark.long
def test_spaces_that_were_made_after_a_node_was_added_keep_their_data(tmp_path):
    with Cluster(BINARY, tmp_path, PORT, NO_SNAPSHOTS) as cluster:
        cluster.start(*NODES)
        cluster.admit(4, "--spare")
        first = Keys.create(KINTSUGI, "first", "--strategy", "in-sync", "--min-copies", 2)
        second = Keys.create(KINTSUGI, "second")
        write(first, [1])
        write(second, [2])
    with recovered(tmp_path, *NODES):
        assert (first.read(PORT + 1), second.read(PORT + 1)) == ({1}, {2})


@pytest.mark.long
def test_a_survivor_that_was_leaving_stays(tmp_path):
    with Cluster(BINARY, tmp_path, PORT, ["--checkpoint-seconds", "1"]) as cluster:
        cluster.start(*NODES)
        eventually("the catalog's snapshot", lambda: "checkpoint done group=system" in cluster.log(3))
        KINTSUGI("node", "remove", 3, "--force")
    with recovered(tmp_path, 3):
        assert [node["id"] for node in KINTSUGI("node", "list")["nodes"]] == [3]
        write(Keys.create(KINTSUGI, "carts"), [1])


@pytest.mark.long
def test_spaces_serve_if_the_catalog_ends_before_their_change_of_strategy(tmp_path):
    changes = {"consensus": "in-sync", "in-sync": "primary-backup", "primary-backup": "consensus"}
    with Cluster(BINARY, tmp_path, PORT, NO_SNAPSHOTS) as cluster:
        cluster.start(*NODES)
        caches = [Keys.create(KINTSUGI, old, "--strategy", old) for old in changes]
        Keys.create(KINTSUGI, "forgotten")
        for cache in caches:
            KINTSUGI("space", "alter", cache.name, "--strategy", changes[cache.name])
            write(cache, [1])
            assert cache.read(PORT + 1) == {1}
        cluster.stop(*NODES)
    for file in segments(cluster.data(1), b"forgotten"):
        file.write_bytes(file.read_bytes().replace(b"forgotten", b"corrupted"))
    with recovered(tmp_path, 1):
        assert {space["name"] for space in KINTSUGI("space", "list")["spaces"]} == {"default", *changes}
        for cache in caches:
            write(cache, [2])
            assert cache.read(PORT + 1) == {1, 2}


def recover_without_segment(folder, of_item):
    with Cluster(BINARY, folder, PORT, [*NO_SNAPSHOTS, "--journal-segment-bytes", "1mb"]) as cluster:
        cluster.founders = [1]
        cluster.start(1)
        for item in range(30):
            Cache(cluster).call(1, "SET", "key", f"item-{item}." * 6000)
    for file in segments(cluster.data(1), b"item-%d." % of_item):
        file.write_bytes(random.Random(1).randbytes(file.stat().st_size))
    return recover(folder, 1)


def test_an_unreadable_last_segment_is_reported(tmp_path):
    assert "is damaged" in " ".join(recover_without_segment(tmp_path, of_item=29)["warnings"])


def test_a_copy_without_a_readable_entry_counts_as_missing(tmp_path):
    assert recover_without_segment(tmp_path, of_item=0)["missing"] == ["default"]
