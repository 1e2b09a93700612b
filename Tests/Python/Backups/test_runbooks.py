"""Runs the commands of the runbooks that open docs/operating/backup.md, on loopback and without root.

Tests/Python/Deploy/test_recovery.py follows them on installed hosts.
"""

import re
import subprocess
from pathlib import Path

import pytest
from restoring import Space, items, listed

from harness.nodes import ENVIRONMENT, HOST, NODES, TIMEOUT, eventually
from harness.testing import BINARY, PORT, Command, one_node, three_nodes

MANUAL = (Path(__file__).parents[3] / "docs/operating/backup.md").read_text()
OLD, NEW = items("old"), items("new")


def runbook(title, replacements):
    """Its backup commands, as words."""
    section = MANUAL.split(f"\n## {title}\n")[1].split("\n## ")[0]
    lines = [line for block in re.findall(r"```sh\n(.*?)```", section, re.DOTALL) for line in block.splitlines()]
    lines = [line if " list " in line else line + " --dir DIR" for line in lines if line.startswith("kintsugi backup ")]
    replacements = replacements | {"kintsugi": BINARY}
    return [[str(replacements.get(word, word)) for word in line.split() if word != "&&"] for line in lines]


def follow(words):
    return subprocess.check_output(words, env=ENVIRONMENT, text=True, timeout=TIMEOUT)


def places(folder, key):
    return {"/var/backups/kintsugi": folder / "backups", "backup.key": key[1], "DIR": folder / "k"}


def test_i_deleted_something(tmp_path, key):
    with one_node(tmp_path / "k", PORT) as kintsugi:
        shop = Space.create(kintsugi, "orders", "database", OLD)
        photos = Space.create(kintsugi, "photos", "files", {"2024/a": b"deleted", "2025/b": b"old"})
        before = kintsugi("backup", "create", tmp_path / "backups", *key)["id"]
        shop.write(NEW)
        photos.write({"2025/b": b"new"})
        kintsugi("backup", "create", tmp_path / "backups", *key)

        find, beside, replace, files = runbook("I deleted something", places(tmp_path, key) | {"ID": before})
        assert before in follow(find)
        follow(beside)
        assert [Space(kintsugi, "orders-old").read(), shop.read()] == [OLD, NEW]
        follow(replace)
        assert shop.read() == OLD
        follow(files)
        assert photos.read() == {"2024/a": b"deleted", "2025/b": b"new"}


@pytest.mark.long
def test_a_majority_is_lost(tmp_path):
    kinds = ["cache", "database", "files"]
    with three_nodes(tmp_path / "old") as (cluster, kintsugi):
        for kind in kinds:
            Space.create(kintsugi, kind, kind, OLD)
        # The survivor has every write once it has answered a read.
        assert all(Space(kintsugi, kind).read() == OLD for kind in kinds)
        eventually(
            "the survivor's chunks",
            lambda: any(OLD["z"][-32:] in path.read_bytes() for path in tmp_path.glob("old/1/chunks/*")),
        )
        for node in NODES[1:]:
            cluster.kill(node)
        cluster.stop(1)

    follow([BINARY, "recover", "--survivors", tmp_path / "old/1", "--dir", tmp_path / "new"])
    serve = [BINARY, "serve", "--dir", tmp_path / "new"]
    environment = ENVIRONMENT | {"KINTSUGI_REDIS_LISTEN": f"{HOST}:{PORT + 1}"}
    with (tmp_path / "log").open("w") as log, subprocess.Popen(serve, env=environment, stdout=log) as node:
        try:
            eventually("the new node", lambda: "ready node=" in (tmp_path / "log").read_text())
            kintsugi = Command("--dir", tmp_path / "new")
            for kind in kinds:
                space = Space(kintsugi, kind)
                assert space.read() == OLD
                space.write(NEW)
        finally:
            node.kill()


def test_the_site_is_gone(tmp_path, key):
    kinds = ["cache", "database", "files"]
    with one_node(tmp_path / "old", PORT) as kintsugi:
        numbers = [Space.create(kintsugi, kind, kind, OLD).info["number"] for kind in kinds]
        latest = kintsugi("backup", "create", tmp_path / "backups", *key)["id"]
    with one_node(tmp_path / "k", PORT) as kintsugi:
        for words in runbook("The site is gone", places(tmp_path, key) | {"ID": latest}):
            follow(words)
        assert [listed(kintsugi)[kind]["number"] for kind in kinds] == numbers
        assert all(Space(kintsugi, kind).read() == OLD for kind in kinds)
        eventually("the next backup", lambda: len(list(tmp_path.glob("backups/backups/*.manifest"))) == 2)
