"""Backups that releases wrote. To add one, run this file with RECORD_RELEASE=NAME and that release's binary as KINTSUGI."""

import json
import os
import tarfile
from pathlib import Path

import archiving
import every_kind
import pytest

from harness.nodes import eventually
from harness.testing import PORT, one_node

FIXTURES = Path(__file__).parents[2] / "Fixtures/backups"
RELEASES = ["41717ba", "0.8.0", "0.9.0", "0.10.0"]
ARCHIVED = {"carts": archiving.Keys, "notes": archiving.Rows, "photos": archiving.Objects}


@pytest.fixture
def key(tmp_path):
    (tmp_path / "key").write_text("the key of the recorded backups, which is no secret\n")
    return "--key-file", tmp_path / "key"


def record(release, folder, key):
    with one_node(folder / "recorded", PORT) as kintsugi:
        every_kind.fill(kintsugi)
        kintsugi("backup", "schedule", folder / "target", "--every", "1h", *key)
        eventually("the backup", lambda: kintsugi.status()["last_good"])
    with tarfile.open(FIXTURES / f"{release}.tar.xz", "w:xz") as archive:
        archive.add(folder / "target", ".")


@pytest.mark.parametrize("release", RELEASES)
def test_a_backup_of_a_release_restores_and_is_built_on(release, tmp_path, key):
    if os.environ.get("RECORD_RELEASE") == release:
        record(release, tmp_path, key)
    target = (tmp_path / "b", *key)
    with tarfile.open(FIXTURES / f"{release}.tar.xz") as archive:
        archive.extractall(tmp_path / "b")
    with one_node(tmp_path / "k", PORT) as kintsugi:
        (released,) = kintsugi("backup", "verify", *target)["backups"]
        empty = kintsugi("backup", "create", *target)["id"]
        assert released["id"] in kintsugi.refusal("backup", "restore", *target)
        kintsugi("backup", "remove", *target, "--id", empty)
        kintsugi("backup", "restore", *target)
        every_kind.check(kintsugi)
        assert kintsugi("backup", "create", *target)["new_bytes"] < released["new_bytes"] / 2
        kintsugi("backup", "verify", *target)


def record_archive(name, folder, key):
    """Without stock PostgreSQL, whose base is large, and needs the version that made it."""
    with one_node(folder / "recorded", PORT) as kintsugi:
        spaces = [kind.create(kintsugi, name) for name, kind in ARCHIVED.items()]
        for items in spaces:
            archiving.write(items, range(4))
        kintsugi("backup", "schedule", folder / "target", "--continuous", *key)
        archiving.archived(kintsugi, *ARCHIVED)
        for items in spaces:
            archiving.write(items, range(4, 12))
            items.destroy(items.connect(PORT + 1))
        archiving.archived(kintsugi, *ARCHIVED)
        (folder / "target/events.json").write_text(json.dumps(kintsugi("backup", "events", folder / "target", *key)))
    with tarfile.open(FIXTURES / f"{name}.tar.xz", "w:xz") as archive:
        archive.add(folder / "target", ".")


@pytest.mark.parametrize("name", ["archive-8", "archive-0.8.0", "archive-0.9.0", "archive-0.10.0"])
def test_an_archive_of_a_release_replays(name, tmp_path, key):
    if os.environ.get("RECORD_RELEASE") == name:
        record_archive(name, tmp_path, key)
    target = (tmp_path / "b", *key)
    with tarfile.open(FIXTURES / f"{name}.tar.xz") as archive:
        archive.extractall(tmp_path / "b")
    with one_node(tmp_path / "k", PORT) as kintsugi:
        events = kintsugi("backup", "events", *target, "--since", "2026-01-01 00:00Z")["events"]
        assert [event["space"] for event in events] == list(ARCHIVED)
        # The IDs that the release has printed keep working.
        if (printed := tmp_path / "b/events.json").exists():
            events = json.loads(printed.read_text())["events"]
        for event, kind in zip(events, ARCHIVED.values(), strict=True):
            kintsugi("backup", "restore", *target, "--space", event["space"], "--before", event["id"])
            assert kind(kintsugi, event["space"]).read(PORT + 1) == set(range(12))
