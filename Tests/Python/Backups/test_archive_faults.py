"""The continuous archive of three nodes under load: mistakes, kills, a lost site and a failing target."""

import os
import shutil
import subprocess
import threading
import time
from contextlib import closing

import pytest
import redis
from archiving import (
    FAILURES,
    Keys,
    Objects,
    StockRows,
    archived,
    every_kind,
    incidents,
    loaded,
    moment,
    progress,
    seconds,
    serving,
    utc,
    write,
)
from scripted_s3 import error, scripted_s3

from harness.nodes import ENVIRONMENT, HOST, NODES, Cluster, eventually
from harness.testing import BINARY, PORT, Command, one_node, run, three_nodes

PORTS = [PORT + node for node in NODES]
STRATEGIES = ["consensus", *(pytest.param(name, marks=pytest.mark.long) for name in ["in-sync", "primary-backup"])]


def leaders(kintsugi):
    """Of the catalog, which uploads, and of stock PostgreSQL."""
    yield kintsugi.status()["archive"]["node"]
    yield next(space["leader"] for space in kintsugi("space", "list")["spaces"] if space["kind"] == "postgres")


@pytest.mark.parametrize("strategy", STRATEGIES)
def test_a_mistake_in_each_kind_is_found_and_undone_after_kills(tmp_path, key, strategy):
    target = (tmp_path / "vault", *key)
    with three_nodes(tmp_path / "cluster") as (cluster, kintsugi):
        spaces = every_kind(kintsugi, strategy)
        names = [items.name for items in spaces]
        kintsugi("backup", "schedule", *target, "--continuous")
        with loaded(spaces, PORTS) as loads:
            archived(kintsugi, *names)
            for leader in leaders(kintsugi):
                progress(loads, 10)
                cluster.kill(leader)
                progress(loads, 5)
                cluster.start(leader)
            progress(loads, 5)
            # A failover under primary-backup may itself lose acknowledged writes.
            lost = {load: set(load.acknowledged) - load.items.read(PORTS[0]) for load in loads}
            assert strategy == "primary-backup" or not any(lost.values())
            expected = {}
            for load in loads:
                with closing(load.items.connect(PORTS[0])) as client:
                    expected[load.items] = set(load.acknowledged) - lost[load]
                    load.items.destroy(client)
        rows = archived(kintsugi, *names)
        assert [len(rows[name]["periods"]) for name in names] == [1] * len(names)
        assert incidents(kintsugi, "archive gap") == []

        events = kintsugi("backup", "events", *target)["events"]
        assert sorted((event["space"], event["kind"]) for event in events) == sorted((s.name, s.event) for s in spaces)
        for items in spaces:
            event = next(event for event in events if event["space"] == items.name)
            kintsugi("backup", "restore", *target, "--space", items.name, "--before", event["id"], "--replace")
            assert expected[items] <= items.read(PORTS[1]), items.name
        assert len(incidents(kintsugi, "restored")) == len(spaces)


@pytest.mark.parametrize("strategy", STRATEGIES)
def test_a_lost_site_is_recovered_and_the_old_one_is_fenced(tmp_path, key, vault, strategy):
    target = ("s3://vault/production", *key)
    recover = ("recover", "--dir", tmp_path / "new", "--from", *target)
    with three_nodes(tmp_path / "old") as (cluster, kintsugi):
        spaces = every_kind(kintsugi, strategy)
        names = [items.name for items in spaces]
        kintsugi("backup", "schedule", *target, "--continuous")
        with loaded(spaces, PORTS) as loads:
            archived(kintsugi, *names)
            kintsugi("user", "add", "web", "--space", "carts", "--can", "write")
            kintsugi("files", "key", "create", "photos")
            before = (
                kintsugi("user", "list"),
                kintsugi("files", "key", "list"),
                kintsugi("files", "env")["secret_key"],
            )
            assert "backup open" in Command().refusal(*recover, "--accept-loss")
            assert "still archives" in Command().refusal(*recover, "--accept-loss", "--stopped")
            assert not [item for item in vault.list_objects_v2(Bucket="vault")["Contents"] if "promoted" in item["Key"]]
            archived(kintsugi, *names)
            progress(loads, 10)
            cluster.kill(*NODES)
            fire = time.time()
        os.rename(tmp_path / "old", tmp_path / "ashes")
        receipt = Command()(*recover, "--accept-loss", "--stopped")
        ends = {end["space"]: seconds(end["time"]) for end in receipt["spaces"]}
        assert sorted(ends) == sorted([*names, "default"])
        assert receipt["missing"] == []
        assert all(warning.startswith("to end at one moment") for warning in receipt["warnings"])
        print("seconds lost:", {name: round(fire - end, 1) for name, end in ends.items()})

        port = PORT + 21
        new = Command("--connect", f"{HOST}:{port}")
        with serving(tmp_path, receipt, port):
            for load in loads:
                kept = {item for item, at in load.acknowledged.items() if at <= ends[load.items.name]}
                recovered = type(load.items)(new, load.items.name)
                assert kept and kept <= recovered.read(port), load.items.name
                write(recovered, [1_000_000], port)
            assert (new("user", "list"), new("files", "key", "list"), new("files", "env")["secret_key"]) == before
            assert "recovered from the archive" in incidents(new, "rolled back")[0]["actions"][0]
            archived(new, *names)

        # The old site was not gone after all. It may take a write before it has read the marker.
        os.rename(tmp_path / "ashes", tmp_path / "old")
        for _ in range(2):
            cluster.start(*NODES, waits=False)
            eventually("the fence", lambda: all("refusing all clients" in cluster.log(node) for node in NODES))
            for items in spaces:
                with pytest.raises(FAILURES):
                    write(items, [2_000_000])
            cluster.kill(*NODES)
        archives = Command()("backup", "list", *target)["archives"]
        assert [archive["history"] for archive in archives] == [0, 1]


@pytest.mark.long
def test_what_the_old_site_took_after_a_recovery_is_listed_and_restorable(tmp_path, key, monkeypatch):
    target = ("s3://vault/production", *key)
    with scripted_s3(monkeypatch) as server, one_node(tmp_path / "old", PORT) as kintsugi:
        carts = Keys.create(kintsugi, "carts")
        kintsugi("backup", "schedule", *target, "--continuous")
        write(carts, [1])
        archived(kintsugi, "carts")
        server.script = lambda request: (
            error(403, "AccessDenied") if request.command == "PUT" and "/log/" in request.path else None
        )
        eventually("the failure", lambda: kintsugi.status()["archive"].get("error"))
        write(carts, [2])
        Command()("recover", "--dir", tmp_path / "new", "--from", *target, "--accept-loss", "--stopped")
        eventually("the fence", lambda: kintsugi.status().get("fenced"))
        server.script = lambda _: None
        eventually("the upload", lambda: not kintsugi.status()["archive"].get("error"))
        with pytest.raises(redis.RedisError, match="another site has taken over"):
            write(carts, [3])
        assert "another site has taken over" in str(run("status", *kintsugi.flags)[1])

        [event] = Command()("backup", "events", *target)["events"]
        assert (event["space"], event["kind"]) == ("carts", "lost")
        kintsugi("backup", "unschedule", "--unfence")
        assert "another target" in kintsugi.refusal("backup", "schedule", *target, "--continuous")
        backup = event["description"].split("--id ")[1].split()[0]
        kintsugi(
            "backup", "restore", *target, "--space", "carts", "--id", backup, "--at", "latest", "--as", "remainder"
        )
        assert Keys(kintsugi, "remainder").read(PORT + 1) == {1, 2}


@pytest.mark.long
def test_a_second_recovery_fences_the_cluster_of_the_first(tmp_path, key):
    target = (tmp_path / "vault", *key)
    with one_node(tmp_path / "old", PORT) as kintsugi:
        Keys.create(kintsugi, "unsaved")
        kintsugi("backup", "schedule", *target, "--continuous", "--exclude", "unsaved")
        archived(kintsugi, "default")
    first, second = (
        Command()("recover", "--dir", tmp_path / name, "--from", *target, "--accept-loss", "--stopped")
        for name in ["first", "second"]
    )
    assert second["missing"] == ["unsaved"]
    with serving(tmp_path, first, PORT + 21), serving(tmp_path, second, PORT + 22):
        eventually("the fence", lambda: Command("--connect", f"{HOST}:{PORT + 21}").status().get("fenced"))
        archived(Command("--connect", f"{HOST}:{PORT + 22}"), "default")
        assert redis.Redis(HOST, PORT + 22).set("serves", 1)


@pytest.mark.parametrize("fault", ["full", pytest.param("hung", marks=pytest.mark.long)])
def test_a_failing_target_holds_up_no_write_and_leaves_a_gap_in_the_ledger(tmp_path, key, monkeypatch, fault):
    target = ("s3://vault/production", *key)
    released = threading.Event()
    monkeypatch.setitem(ENVIRONMENT, "KINTSUGI_CHECKPOINT_BYTES", "1mb")

    def fail(request):
        if request.command == "PUT" and fault == "hung":
            released.wait()
        return error(507, "QuotaExceeded") if request.command == "PUT" and fault == "full" else None

    with scripted_s3(monkeypatch) as server, one_node(tmp_path / "k", PORT) as kintsugi:
        busy, photos = Keys.create(kintsugi, "busy"), Objects.create(kintsugi, "photos")
        kintsugi("backup", "schedule", *target, "--continuous")
        archived(kintsugi, "busy", "photos")
        server.script = fail
        write(photos, [0])
        during = moment()
        photos.connect(PORT + 1).delete_object(Bucket="photos", Key="0")
        client = busy.connect(PORT + 1)
        for _ in range(200):
            client.set("large", os.urandom(100_000))
        eventually("the report", lambda: kintsugi.status()["archive"].get("error"))
        assert run("backup", "status", *kintsugi.flags)[0] == 1
        assert "the archive fails" in str(run("status", *kintsugi.flags)[1])
        assert "--force" in kintsugi.refusal("space", "drop", "photos")

        server.script = lambda _: None
        released.set()
        rows = archived(kintsugi, "busy", "photos")
        assert (len(rows["busy"]["periods"]), len(rows["photos"]["periods"])) == (2, 1)
        [gap] = incidents(kintsugi, "archive gap")
        assert [action.split()[0] for action in gap["actions"] if "cannot be restored" in action] == ["busy"]
        restore = ("backup", "restore", *target, "--as", "old", "--at")
        inside = utc(rows["busy"]["periods"][0]["until_ms"] / 1000 + 0.002)
        assert "nearest moments are" in kintsugi.refusal(*restore, inside, "--space", "busy")
        # The node has kept the chunk of an object that was deleted long before the uploader could fetch it.
        kintsugi(*restore, during, "--space", "photos")
        assert Objects(kintsugi, "old").read(PORT + 1) == {0}


@pytest.mark.long
def test_a_power_cut_of_all_nodes_and_a_lost_share_are_reported_truly(tmp_path, key):
    target = (tmp_path / "vault", *key)
    (tmp_path / "cluster").mkdir()
    with Cluster(BINARY, tmp_path / "cluster", PORT) as cluster:
        cluster.start(*NODES)
        kintsugi = Command("--connect", ",".join(cluster.address(node, "redis") for node in NODES))
        spaces = [Keys.create(kintsugi, "carts"), StockRows.create(kintsugi, "shop")]
        kintsugi("backup", "schedule", *target, "--continuous", "--every", "10s", "--keep", 100)
        with loaded(spaces, PORTS) as loads:
            archived(kintsugi, "carts", "shop")
            cluster.kill(*NODES)
            cluster.start(*NODES)
            progress(loads, 10)
            archived(kintsugi, "carts", "shop")
            os.rename(tmp_path / "vault", tmp_path / "away")
            eventually("the report", lambda: "has lost" in (kintsugi.status()["archive"].get("error") or ""))
            shutil.rmtree(tmp_path / "vault", ignore_errors=True)
            os.rename(tmp_path / "away", tmp_path / "vault")
            progress(loads, 10)
        archived(kintsugi, "carts", "shop")
        for load in loads:
            kintsugi("backup", "restore", *target, "--space", load.items.name, "--as", f"{load.items.name}-copy")
            assert set(load.acknowledged) <= type(load.items)(kintsugi, f"{load.items.name}-copy").read(PORTS[0])


@pytest.mark.long
def test_the_archive_follows_disks_that_have_gone_back(tmp_path, key):
    target = (tmp_path / "vault", *key)
    with Cluster(BINARY, tmp_path, PORT) as cluster:
        cluster.founders = range(1, 2)
        cluster.start(1)
        kintsugi = Command("--connect", cluster.address(1, "redis"))
        shop = StockRows.create(kintsugi, "shop")
        carts = Keys.create(kintsugi, "carts")
        kintsugi("backup", "schedule", *target, "--continuous")
        archived(kintsugi, "shop", "carts")
        cluster.stop(1)
        subprocess.run(["cp", "-a", tmp_path / "1", tmp_path / "snapshot"], check=True)
        cluster.start(1)
        kintsugi("backup", "restore", *target, "--space", "carts", "--replace")
        write(shop, range(100, 300))
        archived(kintsugi, "shop", "carts")
        cluster.stop(1)
        shutil.rmtree(tmp_path / "1")
        os.rename(tmp_path / "snapshot", tmp_path / "1")
        cluster.start(1)
        for items in carts, shop:
            write(items, [1])
            archived(kintsugi, items.name)
            kintsugi("backup", "restore", *target, "--space", items.name, "--as", f"{items.name}-copy")
            assert type(items)(kintsugi, f"{items.name}-copy").read(PORTS[0]) == {1}


@pytest.mark.long
def test_a_space_that_has_left_the_archive_comes_from_a_newer_backup(tmp_path, key):
    target = (tmp_path / "vault", *key)
    with one_node(tmp_path / "node", PORT) as kintsugi:
        carts = Keys.create(kintsugi, "carts")
        kintsugi("backup", "schedule", *target, "--continuous")
        archived(kintsugi, "carts")
        kintsugi("backup", "schedule", *target, "--continuous", "--exclude", "carts")
        archived(kintsugi, "default")
        # A backup's time is in whole seconds.
        time.sleep(1)
        write(carts, [1])
        kintsugi("backup", "create", *target)
        archived(kintsugi, "default")
        kintsugi("backup", "restore", *target, "--space", "carts", "--replace")
        assert carts.read(PORT + 1) == {1}
