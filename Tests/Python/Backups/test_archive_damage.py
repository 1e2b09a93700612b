"""An archive whose target loses or corrupts objects, is read-only, or is far away."""

import os
import re
import threading
import time

import pytest
from archiving import Keys, Objects, StockRows, archived, moment, seconds, serving, write
from scripted_s3 import error, scripted_s3

from harness.nodes import HOST, TIMEOUT, eventually
from harness.testing import PORT, Command, one_node, run

REDIS = PORT + 1


def flipped(data):
    middle = len(data) // 2
    return data[:middle] + bytes([data[middle] ^ 1]) + data[middle + 1 :]


def corrupt(path):
    path.write_bytes(flipped(path.read_bytes()))


def is_listed(archive, name, at):
    [periods] = [space["periods"] for space in archive["spaces"] if space["name"] == name]
    return any(period["from_ms"] <= seconds(at) * 1000 <= period["until_ms"] for period in periods)


def test_a_read_only_target_with_a_corrupt_base_gives_the_other_spaces_before_an_event(tmp_path, key, monkeypatch):
    target = ("s3://vault", *key)
    with scripted_s3(monkeypatch) as server:
        with one_node(tmp_path / "old", PORT) as kintsugi:
            carts = Keys.create(kintsugi, "carts", "--shards", 2)
            Keys.create(kintsugi, "pages").connect(REDIS).set("home", os.urandom(1_000_000))
            kintsugi("backup", "schedule", *target, "--continuous")
            archived(kintsugi, "carts", "pages")
            write(carts, range(5))
            carts.destroy(carts.connect(REDIS))
            archived(kintsugi, "carts", "pages", "default")
        [event] = Command()("backup", "events", *target)["events"]
        pack = max(server.objects, key=lambda name: len(server.objects[name]))
        server.objects[pack] = flipped(server.objects[pack])
        server.script = lambda request: None if request.command == "GET" else error(403, "AccessDenied")
        recover = ("recover", "--dir", tmp_path / "new", "--from", *target, "--accept-loss", "--no-fence")
        code, receipt = run(*recover, "--before", event["id"])
    assert "'pages' has no sound base" in receipt["error"]["message"]
    assert (code, receipt["missing"], receipt["warnings"]) == (1, ["pages"], [])
    with serving(tmp_path, receipt, REDIS):
        new = Command("--connect", f"{HOST}:{REDIS}")
        assert Keys(new, "carts").read(REDIS) == set(range(5))
        assert new.status()["schedule"] is None


def test_a_missing_batch_and_a_corrupt_chunk_are_found_and_the_present_is_stored_again(tmp_path, key):
    target = (tmp_path / "vault", *key)
    with one_node(tmp_path / "k", PORT) as kintsugi:
        photos = Objects.create(kintsugi, "photos")
        kintsugi("backup", "schedule", *target, "--continuous")
        archived(kintsugi, "photos")
        earlier = set(target[0].glob("log/*"))
        write(photos, [0, 1])
        at = moment()
        archived(kintsugi, "photos")
        lost = set(target[0].glob("log/*")) - earlier
        archived(kintsugi, "photos")
        kintsugi("backup", "verify", *target)
        assert is_listed(kintsugi.status()["archive"], "photos", at)
        for path in lost:
            path.unlink()
        [chunk] = target[0].glob("chunks/*")
        corrupt(chunk)
        base = kintsugi.status()["last_written"]

        hole = "is missing, so 'photos' cannot be restored to moments after"
        [archive] = kintsugi("backup", "list", *target)["archives"]
        assert not is_listed(archive, "photos", at)
        assert any(hole in text for text in archive["holes"])
        refusal = kintsugi.refusal("backup", "verify", *target)
        assert hole in refusal
        assert "1 of the chunks is corrupt" in refusal
        assert run("backup", "status", *kintsugi.flags)[0] == 1
        eventually("a new base", lambda: kintsugi.status()["last_written"] != base)
        archived(kintsugi, "photos")
        kintsugi("backup", "restore", *target, "--space", "photos", "--as", "copy")
        assert Objects(kintsugi, "copy").read(REDIS) == {0, 1}
        base = kintsugi.status()["last_written"]
        assert hole in kintsugi.refusal("backup", "verify", *target, "--replay")
        eventually("the hole in the status", lambda: not is_listed(kintsugi.status()["archive"], "photos", at))
        # This failure asks for a base too, which would store the deleted chunks again before they are missed.
        eventually("the base after the replay", lambda: kintsugi.status()["last_written"] != base)

        # Later damage is mended too, although the hole still fails every test.
        base = kintsugi.status()["last_written"]
        for path in target[0].glob("chunks/*"):
            path.unlink()
        assert re.search("chunks (is|are) missing", kintsugi.refusal("backup", "verify", *target))
        eventually("another base", lambda: kintsugi.status()["last_written"] != base)
        archived(kintsugi, "photos")
        kintsugi("backup", "restore", *target, "--space", "photos", "--as", "again")
        assert Objects(kintsugi, "again").read(REDIS) == {0, 1}


@pytest.mark.long
def test_the_replay_finds_a_damaged_newest_base_and_the_schedule_replaces_it(tmp_path, key):
    target = (tmp_path / "vault", *key)
    schedule = ("backup", "schedule", *target, "--continuous")
    with one_node(tmp_path / "k", PORT) as kintsugi:
        carts = Keys.create(kintsugi, "carts")
        kintsugi(*schedule)
        archived(kintsugi, "carts")
        write(carts, [1])
        kintsugi(*schedule)
        base = eventually("the second base", lambda: kintsugi.status().get("last_written"))
        archived(kintsugi, "carts")
        kintsugi("backup", "verify", *target, "--replay")
        (target[0] / f"packs/{base}.0").unlink()
        assert "the newest base of 'carts'" in kintsugi.refusal("backup", "verify", *target, "--replay")
        assert run("backup", "status", *kintsugi.flags)[0] == 1
        eventually("a new base", lambda: kintsugi.status()["last_written"] != base)
        archived(kintsugi, "carts")
        kintsugi("backup", "restore", *target, "--space", "carts", "--at", "latest", "--as", "copy")
        assert Keys(kintsugi, "copy").read(REDIS) == {1}


@pytest.mark.long
def test_a_recovered_cluster_prunes_no_corrupt_backup_of_the_lost_site(tmp_path, key):
    target = (tmp_path / "vault", *key)
    with one_node(tmp_path / "old", PORT) as kintsugi:
        kintsugi("backup", "schedule", *target, "--continuous", "--every", "3s", "--keep", 2)
        archived(kintsugi, "default")
    manifests = [path for path in target[0].glob("backups/0*") if path.stat().st_size > 300]
    _, receipt = run("recover", "--dir", tmp_path / "new", "--from", *target, "--accept-loss", "--stopped")
    corrupt(manifests[0])
    with serving(tmp_path, receipt, REDIS):
        new, bases = Command("--connect", f"{HOST}:{REDIS}"), set()
        eventually("several bases", lambda: bases.add(new.status().get("last_written")) or len(bases) > 7)
    assert all(path.exists() for path in manifests)


@pytest.mark.long
def test_a_corrupt_batch_that_is_found_elsewhere_shows_in_the_status(tmp_path, key):
    target = (tmp_path / "vault", *key)
    with one_node(tmp_path / "k", PORT) as kintsugi:
        carts = Keys.create(kintsugi, "carts")
        kintsugi("backup", "schedule", *target, "--continuous")
        archived(kintsugi, "carts")
        carts.connect(REDIS).set("large", bytes(200_000))
        at = moment()
        for _ in range(2):
            archived(kintsugi, "carts")
        corrupt(max(target[0].glob("log/*"), key=lambda path: path.stat().st_size))
        Command().refusal("backup", "verify", *target)
        assert not is_listed(kintsugi("backup", "list", *target)["archives"][0], "carts", at)
        eventually("the hole in the status", lambda: not is_listed(kintsugi.status()["archive"], "carts", at))
        archived(kintsugi, "carts")
        assert run("backup", "status", *kintsugi.flags)[0] == 1


def test_a_recovery_names_a_corrupt_end_chunk_and_manifest(tmp_path, key):
    target = (tmp_path / "vault", *key)
    with one_node(tmp_path / "k", PORT) as kintsugi:
        write(Objects.create(kintsugi, "photos"), [0, 4, 8])
        kintsugi("backup", "schedule", *target, "--continuous")
        archived(kintsugi, "photos")
        Keys.create(kintsugi, "late")
        archived(kintsugi, "late")
        kintsugi("backup", "unschedule")
    recover = ("recover", "--from", *target, "--accept-loss", "--no-fence", "--dir")
    corrupt(max(target[0].glob("log/*")))
    assert "may lack its last changes" in Command().refusal("backup", "verify", *target)
    assert "may lack its last changes" in Command()(*recover, tmp_path / "a")["warnings"][0]

    [pack] = target[0].glob("chunks/*")
    corrupt(pack)
    assert re.search(r'with parts of "[048]"\.', Command().refusal(*recover, tmp_path / "b"))

    corrupt(max(target[0].glob("backups/*.manifest")))
    assert "corrupt manifest" in Command().refusal(*recover, tmp_path / "c")
    assert "corrupt manifest" in Command().refusal("backup", "verify", *target, "--replay")


@pytest.mark.long
@pytest.mark.parametrize("option", ["--at", "--before"])
def test_a_recovery_to_a_moment_falls_back_to_an_older_base_and_fences(tmp_path, key, option):
    target = (tmp_path / "vault", *key)
    schedule = ("backup", "schedule", *target, "--continuous")
    with one_node(tmp_path / "old", PORT) as kintsugi:
        carts = Keys.create(kintsugi, "carts")
        kintsugi(*schedule)
        archived(kintsugi, "carts")
        write(carts, [1])
        kintsugi(*schedule)
        base = eventually("the second base", lambda: kintsugi.status().get("last_written"))
        write(carts, [2])
        time.sleep(1)
        at = moment()
        time.sleep(1)
        carts.destroy(carts.connect(REDIS))
        archived(kintsugi, "carts", "default")
    [event] = Command()("backup", "events", *target)["events"]
    (target[0] / f"packs/{base}.0").unlink()
    chosen = (option, at if option == "--at" else event["id"])
    receipt = Command()("recover", "--dir", tmp_path / "new", "--from", *target, "--accept-loss", "--stopped", *chosen)
    with serving(tmp_path, receipt, PORT + 21), serving(tmp_path, {"dir": tmp_path / "old/1", "node": 1}, REDIS):
        eventually("the fence", lambda: Command("--connect", f"{HOST}:{REDIS}").status().get("fenced"))
        new = Command("--connect", f"{HOST}:{PORT + 21}")
        archived(new, "carts")
        new("backup", "restore", *target, "--space", "carts", "--as", "copy")
        assert Keys(new, "carts").read(PORT + 21) == Keys(new, "copy").read(PORT + 21) == {1, 2}


@pytest.mark.long
def test_a_recovery_avoids_a_base_without_its_wal_and_names_a_space_that_the_catalog_lacks(tmp_path, key):
    target = (tmp_path / "vault", *key)
    schedule = ("backup", "schedule", *target, "--continuous")
    with one_node(tmp_path / "old", PORT) as kintsugi:
        shop = StockRows.create(kintsugi, "shop")
        kintsugi(*schedule)
        archived(kintsugi, "shop")
        write(shop, [1])
        archived(kintsugi, "shop")
        earlier = set(target[0].glob("log/*"))
        kintsugi(*schedule)
        eventually("the second base", lambda: kintsugi.status().get("last_written"))
        write(Keys.create(kintsugi, "late"), [2])
        archived(kintsugi, "shop", "late")
        lost = set(target[0].glob("log/*")) - earlier
        archived(kintsugi, "shop", "late")
    for path in lost:
        corrupt(path)
    code, receipt = run("recover", "--dir", tmp_path / "new", "--from", *target, "--accept-loss", "--no-fence")
    assert (code, receipt.get("missing")) == (1, ["late"]), receipt
    with serving(tmp_path, receipt, REDIS):
        new = Command("--connect", f"{HOST}:{REDIS}")
        assert Keys.create(new, "fresh").read(REDIS) == set()
        eventually("a primary", lambda: all(space.get("leader") for space in new("space", "list")["spaces"]))
        assert StockRows(new, "shop").read(REDIS) == {1}


@pytest.mark.long
def test_a_distant_target_keeps_up_with_photos(tmp_path, key, monkeypatch):
    """With `-s`, it prints what the loss of the site would have cost."""
    target, acknowledged = ("s3://vault", *key), []
    with scripted_s3(monkeypatch) as server, one_node(tmp_path / "k", PORT) as kintsugi:
        photos = Objects.create(kintsugi, "photos")
        client = photos.connect(REDIS)
        kintsugi("backup", "schedule", *target, "--continuous")
        archived(kintsugi, "photos")
        server.script = lambda _: time.sleep(0.2)
        began = time.monotonic()
        for number in range(400):
            time.sleep(max(0, began + number / 20 - time.monotonic()))
            photos.write(client, 4 * number)
            acknowledged.append(time.monotonic())
        stored = server.objects.copy()
    for name, body in stored.items():
        (tmp_path / "vault" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "vault" / name).write_bytes(body)
    receipt = Command()(
        "recover", "--dir", tmp_path / "new", "--from", tmp_path / "vault", *key, "--accept-loss", "--no-fence"
    )
    with serving(tmp_path, receipt, REDIS):
        kept = Objects(Command("--connect", f"{HOST}:{REDIS}"), "photos").read(REDIS)
    assert kept == set(range(0, 4 * len(kept), 4))
    objects = sum(name.startswith("chunks/") for name in stored)
    assert 0 < objects < len(kept)
    end = acknowledged[-1]
    print(
        f"{400 / (end - began):.1f} photos/s, {len(kept)} in {objects} objects, {end - acknowledged[len(kept) - 1]:.1f} s lost"
    )


@pytest.mark.long
def test_chunks_travel_in_parallel_in_both_directions(tmp_path, key, monkeypatch):
    target = ("s3://vault", *key)
    # No request for a chunk is answered until there are three.
    together = threading.Barrier(3, timeout=TIMEOUT)

    def script(request):
        if "/chunks/" in request.path:
            together.wait()
            paths.append(request.path)

    paths = []
    with scripted_s3(monkeypatch) as server, one_node(tmp_path / "k", PORT) as kintsugi:
        client = Objects.create(kintsugi, "photos").connect(REDIS)
        kintsugi("backup", "schedule", *target, "--continuous", "--space", "photos")
        archived(kintsugi, "photos")
        server.script = script
        film = os.urandom(9 << 20)
        client.put_object(Bucket="photos", Key="film", Body=film)
        archived(kintsugi, "photos")
        kintsugi("backup", "restore", *target, "--space", "photos", "--as", "copy")
        assert client.get_object(Bucket="copy", Key="film")["Body"].read() == film
        assert len(set(paths[:3])) == len(set(paths[-3:])) == 3
