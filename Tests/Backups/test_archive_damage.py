"""An archive whose target loses or corrupts objects, is read-only, or is far away."""

import os
import threading

import pytest
from archiving import Keys, Objects, archived, serving, write
from scripted_s3 import error, scripted_s3

from harness.nodes import HOST, TIMEOUT, eventually
from harness.testing import PORT, Command, one_node, run

REDIS = PORT + 1


def flipped(data):
    middle = len(data) // 2
    return data[:middle] + bytes([data[middle] ^ 1]) + data[middle + 1 :]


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
        archived(kintsugi, "photos")
        lost = set(target[0].glob("log/*")) - earlier
        archived(kintsugi, "photos")
        kintsugi("backup", "verify", *target)
        for path in lost:
            path.unlink()
        [chunk] = target[0].glob("chunks/*")
        chunk.write_bytes(flipped(chunk.read_bytes()))
        base = kintsugi.status()["last_written"]

        hole = "is missing, so 'photos' cannot be restored to moments after"
        refusal = kintsugi.refusal("backup", "verify", *target)
        assert hole in refusal
        assert "1 of the chunks is corrupt" in refusal
        assert run("backup", "status", *kintsugi.flags)[0] == 1
        eventually("a new base", lambda: kintsugi.status()["last_written"] != base)
        archived(kintsugi, "photos")
        kintsugi("backup", "restore", *target, "--space", "photos", "--as", "copy")
        assert Objects(kintsugi, "copy").read(REDIS) == {0, 1}
        assert hole in kintsugi.refusal("backup", "verify", *target, "--replay")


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
