"""Backups that lack a space or an object, and which copies a restore takes."""

import os
import random
import signal
import subprocess
import time

import every_kind
import pytest
import redis

from harness.nodes import ENVIRONMENT, HOST, NODES, eventually
from harness.testing import BINARY, PORT, one_node, run, s3_client, three_nodes


def incomplete(kintsugi, target):
    code, made = run("backup", "create", target, *kintsugi.flags)
    assert (code, made.get("state")) == (1, "incomplete"), made
    return made


@pytest.mark.long
def test_a_backup_of_less_than_the_schedule_saves_is_not_the_last_good_one(tmp_path):
    with one_node(tmp_path / "k", PORT) as kintsugi:
        for name in ["orders", "pages"]:
            kintsugi("space", "create", name)
        kintsugi("backup", "schedule", tmp_path / "scheduled", "--every", "1h", "--exclude", "pages")
        eventually("a backup", lambda: kintsugi.status()["last_good"])
        for excluded, last_good in [("orders", "scheduled"), ("pages", "manual")]:
            kintsugi("backup", "create", tmp_path / "manual", "--exclude", excluded)
            assert kintsugi.status()["last_good"]["target"] == str(tmp_path / last_good)


def test_a_new_clusters_empty_backup_is_not_restored_unasked(tmp_path):
    with one_node(tmp_path / "old", PORT) as old:
        redis.Redis(HOST, PORT + 1).set("order", 1)
        full = old("backup", "create", tmp_path / "b")["id"]
        redis.Redis(HOST, PORT + 1).flushall()
        old("backup", "create", tmp_path / "b")
        # The same cluster's emptiness is no surprise.
        old("backup", "restore", tmp_path / "b", "--replace")
    with one_node(tmp_path / "new", PORT) as new:
        for kind in ["cache", "database", "files", "postgres"]:
            new("space", "create", f"empty{kind}", "--kind", kind)
        new("backup", "create", tmp_path / "b")
        clusters = [backup["cluster"] for backup in new("backup", "list", tmp_path / "b")["backups"]]
        assert clusters[0] == clusters[1] != clusters[2]
        refusal = new.refusal("backup", "restore", tmp_path / "b", "--replace")
        assert "--id" in refusal
        assert full in refusal
        new("backup", "restore", tmp_path / "b", "--id", full, "--replace")
        assert redis.Redis(HOST, PORT + 1).get("order") == b"1"


@pytest.mark.long
@pytest.mark.parametrize("fault", [signal.SIGKILL, signal.SIGSTOP])
def test_a_space_that_is_down_does_not_cost_the_others_or_its_last_copy(tmp_path, fault):
    target = tmp_path / "b"
    with three_nodes(tmp_path / "k") as (cluster, kintsugi):
        pages = kintsugi("space", "create", "pages", "--copies", 1)["spaces"][0]
        (holder,) = pages["nodes"]
        alive = next(node for node in NODES if node != holder)
        kintsugi.flags = ("--connect", cluster.address(alive, "redis"))
        redis.Redis(HOST, cluster.port(alive, "redis"), pages["number"], socket_timeout=60).set("home", "cached")
        whole = kintsugi("backup", "create", target)["id"]
        os.kill(cluster.pid(holder), fault)
        redis.Redis(HOST, cluster.port(alive, "redis"), socket_timeout=60).set("order", "new")
        made = incomplete(kintsugi, target)
        assert (made["spaces"], made["missing"][0]["space"]) == (["default"], "pages")
        assert kintsugi.status()["last_good"]["id"] == whole
        latest = kintsugi("backup", "create", target, "--exclude", "pages")["id"]
        assert kintsugi("backup", "prune", target, "--manual", "--keep", 1)["kept"] == [whole, latest]
        kintsugi("backup", "schedule", tmp_path / "scheduled", "--every", "1h")
        eventually("the failure", lambda: kintsugi.status()["last_failure"])
        assert "'pages' was not saved" in kintsugi.status()["last_failure"]["error"]
        assert kintsugi.status()["next_due"] > time.time() + 1800
    with one_node(tmp_path / "new", PORT) as new:
        new("backup", "restore", target)
        assert redis.Redis(HOST, PORT + 1).get("order") == b"new"
        assert redis.Redis(HOST, PORT + 1, pages["number"]).get("home") == b"cached"


@pytest.mark.long
def test_a_damaged_object_and_a_locked_table_cost_nothing_else(tmp_path):
    film = random.Random(2).randbytes(10 << 20)
    with one_node(tmp_path / "k", PORT) as kintsugi:
        every_kind.fill(kintsugi)
        s3_client(PORT + 301, kintsugi("files", "env")).put_object(Bucket="photos", Key="film", Body=film)
        # Behind the first read, so that a part of the object is in the backup already.
        needle = film[9 << 20 :][:64]
        (segment,) = (path for path in (tmp_path / "k").rglob("*.chunks") if needle in path.read_bytes())
        with segment.open("r+b") as file:
            file.seek(segment.read_bytes().index(needle))
            file.write(bytes(64))
        with every_kind.sql("shop") as session, session.transaction():
            session.execute("lock table items")
            made = incomplete(kintsugi, tmp_path / "b")
        assert [gap["space"] for gap in made["missing"]] == ["shop", "photos"]
        assert made["missing"][1]["objects"] == ["film"]
        kintsugi("backup", "verify", tmp_path / "b")
    with one_node(tmp_path / "new", PORT) as new:
        code, answer = run("backup", "restore", tmp_path / "b", *new.flags)
        assert code == 1
        assert all(name in str(answer) for name in ["film", "shop"])
        assert every_kind.objects(s3_client(PORT + 301, new("files", "env")), "photos") == every_kind.PHOTOS


@pytest.mark.long
def test_a_space_whose_creation_was_cut_short_does_not_cost_the_others(tmp_path):
    with three_nodes(tmp_path / "k") as (cluster, kintsugi):
        node = redis.Redis(HOST, cluster.port(1, "redis"), socket_timeout=60)
        words = [BINARY, "space", "create", "shop", "--kind", "postgres", "--connect", cluster.address(1, "redis")]
        with subprocess.Popen(words, env=ENVIRONMENT) as creation:
            while b"shop" not in node.execute_command("KINTSUGI", "SPACE", "LIST"):
                assert creation.poll() is None
            cluster.kill(1)
            creation.kill()
        code, made = run("backup", "create", tmp_path / "b", *kintsugi.flags)
        # The kill may come too late, and then the space is saved too.
        assert (code, made.get("spaces")) in [(1, ["default"]), (0, ["default", "shop"])], made
