"""Clusters that have one ID and share a target: rehearsals, reused seeds, recoveries and upgrades."""

import os
import shutil
import subprocess
from contextlib import contextmanager

import pytest
from archiving import Keys, Objects, archived, moment, serving, write
from upgrade.rolling import binary_of

from harness.nodes import ENVIRONMENT, HOST, NODES, TIMEOUT, Cluster, eventually
from harness.testing import BINARY, PORT, Command, run

REDIS, COPY = PORT + 1, PORT + 21


def say(*words):
    command = [BINARY, *map(str, words)]
    return subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True, timeout=TIMEOUT, check=False)


@contextmanager
def site(folder, seed=None):
    folder.mkdir()
    if seed:
        shutil.copy(seed, folder)
    with Cluster(BINARY, folder, PORT) as cluster:
        cluster.founders = [1]
        cluster.start(1)
        yield cluster, Command("--connect", cluster.address(1, "redis"))


def next_backup(kintsugi):
    before = kintsugi.status().get("last_written")
    eventually("a backup", lambda: kintsugi.status().get("last_written") not in (before, None))


def listed(target):
    backups = Command()("backup", "list", *target)["backups"]
    return {backup["id"]: backup["history"] for backup in backups if backup["state"] == "complete"}


def test_a_schedule_does_not_go_by_the_address_of_an_earlier_run(tmp_path, key):
    """Until a recovered copy serves, its directory has the address of the original."""
    with site(tmp_path / "k") as (cluster, kintsugi):
        eventually("the saved settings", (cluster.data(1) / "serve.settings.copy").exists)
        for path in cluster.data(1).glob("serve.settings*"):
            path.unlink()
        (cluster.data(1) / "serve.settings").write_text(f"redis.listen {HOST}:{COPY}\n")
        kintsugi("backup", "schedule", tmp_path / "vault", *key, "--continuous")
        archived(kintsugi, "default")
        assert "no node answers" not in cluster.log(1)


def test_a_rehearsal_leaves_the_archive_of_production_alone(tmp_path, key):
    target = (tmp_path / "vault", *key)
    with site(tmp_path / "k") as (cluster, kintsugi):
        carts = Keys.create(kintsugi, "carts")
        write(carts, [1])
        kintsugi("backup", "schedule", *target, "--continuous")
        archived(kintsugi, "carts")
        cluster.kill(1)
        shutil.copytree(cluster.data(1), tmp_path / "snapshot")
        cluster.start(1)
        write(carts, [2])
        archived(kintsugi, "carts")
        made = say("recover", "--dir", tmp_path / "copy", "--survivors", tmp_path / "snapshot")
        assert "carts" in made.stderr.partition("The archive is ahead of the survivors in")[2]

        copy = Command("--connect", f"{HOST}:{COPY}")
        with serving(tmp_path, {"dir": tmp_path / "copy", "node": 1}, COPY):
            write(Keys(copy, "carts"), [9], COPY)
            archived(copy, "carts")
            for owner, port, items in [(kintsugi, REDIS, {1, 2}), (copy, COPY, {1, 9})]:
                owner("backup", "restore", *target, "--space", "carts", "--as", "back")
                assert Keys(owner, "back").read(port) == items
        assert "--id" in Command().refusal("recover", "--dir", tmp_path / "new", "--from", *target)
        own = next(iter(listed(target).values()))
        assert own in say("backup", "status", *kintsugi.flags).stdout
        assert "still running" in kintsugi.refusal("backup", "prune", *target, "--history", own)


@pytest.mark.parametrize(
    "mode", [[], pytest.param(["--continuous"], marks=pytest.mark.long)], ids=["ordinary", "continuous"]
)
def test_an_empty_site_of_the_same_seed_keeps_the_backups_of_the_lost_one(tmp_path, key, mode):
    target = (tmp_path / "vault", *key)
    with site(tmp_path / "old") as (_, kintsugi):
        write(Keys.create(kintsugi, "carts"), [1])
        kintsugi("backup", "schedule", *target, *mode, "--every", "1h")
        eventually("a backup", lambda: kintsugi.status()["last_good"])
        kintsugi("backup", "unschedule")
    [(lost, history)] = listed(target).items()
    with site(tmp_path / "new", tmp_path / "old/cluster.seed") as (_, kintsugi):
        carts = Keys.create(kintsugi, "carts")
        kintsugi("backup", "schedule", *target, *mode, "--every", "1s", "--keep", 2)
        for _ in range(3):
            next_backup(kintsugi)
        kintsugi("backup", "schedule", *target, *mode, "--every", "1h")
        eventually("the last backup", lambda: kintsugi.status().get("last_written"))
        kintsugi("backup", "unschedule")
        restore = ("backup", "restore", *target, "--space", "carts", "--replace")
        assert f"{lost} of history {history}" in kintsugi.refusal(*restore)
        kintsugi(*restore, "--id", lost)
        assert carts.read(REDIS) == {1}

    prune = ("backup", "prune", *target, "--history", history + " \r")
    assert eventually("its silence", lambda: run(*prune, "--dry-run")[1].get("removed")) == [lost]
    assert Command()(*prune)["removed"] == [lost]
    assert "no history" in Command().refusal(*prune)
    Command()("backup", "verify", *target)


def test_a_returning_machine_does_not_revive_the_old_cluster(tmp_path):
    setup = ("setup", "--node", 2, "--into", tmp_path / "etc", "--seed")
    with Cluster(BINARY, tmp_path, PORT) as cluster:
        cluster.start(*NODES)
    assert say(*setup, tmp_path / "cluster.seed").returncode == 0
    receipt = Command()("recover", "--dir", tmp_path / "new", "--survivors", cluster.data(1))
    join = tmp_path / "join"
    with serving(tmp_path, receipt, REDIS):
        added = say("node", "add", f"2={cluster.address(2, 'peer')}", "--out", join, "--dir", tmp_path / "new")
        assert added.returncode == 0, added.stderr
    assert "different histories" in say(*setup, join).stderr
    serve = ("serve", "--dir", cluster.data(2), "--node", 2, "--redis-listen", cluster.address(2, "redis"))
    assert "from before the recovery" in say(*serve, "--seed", join).stderr

    shutil.rmtree(tmp_path / "etc")
    assert say(*setup, join).returncode == 0
    assert say(*setup, tmp_path / "cluster.seed").returncode == 73
    assert (tmp_path / "etc/cluster.seed").read_text() == join.read_text()


@pytest.mark.long
def test_a_schedule_keeps_its_history_through_an_upgrade(tmp_path, key):
    target = (tmp_path / "vault", *key)
    with Cluster(binary_of(os.environ.get("RELEASE_8", "52979747")), tmp_path, PORT) as cluster:
        cluster.start(*NODES)
        kintsugi = Command("--connect", cluster.address(1, "redis"))
        carts = Keys.create(kintsugi, "carts")
        photos = Objects.create(kintsugi, "photos")
        cluster.ask("backup", "schedule", *map(str, target), "--continuous", "--every", "10s")
        cluster.binary = BINARY
        moments = []
        for node in NODES:
            archived(kintsugi, "carts")
            write(carts, [node])
            moments.append(moment())
            write(photos, range(20 * node, 20 * node + 20, 4))
            archived(kintsugi, "carts", "photos")
            assert not list(target[0].glob("chunks/*.p.*"))
            cluster.stop(node)
            cluster.start(node)
        next_backup(kintsugi)
        assert len(set(listed(target).values())) == 1
        for node, at in zip(NODES, moments, strict=True):
            kintsugi("backup", "restore", *target, "--space", "carts", "--at", at, "--as", f"copy{node}")
            assert Keys(kintsugi, f"copy{node}").read(REDIS) == set(NODES[:node])
        kintsugi("backup", "restore", *target, "--space", "photos", "--as", "album")
        assert Objects(kintsugi, "album").read(REDIS) == set(range(20, 80, 4))
