"""Backups on a node's own host: with an expired certificate, and by root."""

import os
import pwd
import shutil
import subprocess
import tempfile
from pathlib import Path

import every_kind
import pytest

from harness.nodes import Cluster, eventually
from harness.testing import BINARY, PORT, Command, one_node

NOBODY = pwd.getpwnam("nobody").pw_uid


def lone_node(folder):
    cluster = Cluster(BINARY, folder, PORT)
    cluster.founders = [1]
    return cluster


def await_backup(kintsugi):
    before = kintsugi.status().get("last_written")
    eventually("a backup", lambda: kintsugi.status().get("last_written") != before)
    assert not kintsugi.status()["last_failure"]


def test_an_expired_certificate_stops_no_backup(tmp_path):
    issue = """openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=node -keyout node.key -out node.csr
        openssl x509 -req -in node.csr -signkey node.key -days 0 -out node.pem"""
    subprocess.run(["sh", "-ec", issue], cwd=tmp_path, check=True, capture_output=True)
    # The path is longer than a socket's can be.
    (folder := tmp_path / ("long" * 30)).mkdir()
    with lone_node(folder) as cluster:
        cluster.start(1)
        kintsugi = Command("--dir", cluster.data(1))
        every_kind.fill(kintsugi)
        cluster.kill(1)
        cluster.flags = ["--tls-certificate=../node.pem", "--tls-key=../node.key", "--tls-client-ca=../node.pem"]
        cluster.start(1, waits=False)
        eventually("the node", lambda: "ready node=" in cluster.log(1))
        assert "expired" in kintsugi.refusal("status", "--tls-ca", tmp_path / "node.pem")
        eventually("every space", lambda: kintsugi("status")["nodes"][0]["state"] == "up")
        kintsugi("backup", "schedule", tmp_path / "vault", "--every", "1h")
        eventually("the backup", lambda: kintsugi.status().get("last_written"))
    with one_node(tmp_path / "new", PORT) as kintsugi:
        kintsugi("backup", "restore", tmp_path / "vault")
        every_kind.check(kintsugi)


@pytest.fixture
def public():
    """Unlike `tmp_path`, it lets other users through. Its folders are nobody's."""
    if os.geteuid() != 0:
        pytest.skip("becoming another user needs root")
    with tempfile.TemporaryDirectory() as name:
        Path(name).chmod(0o755)
        for folder in ["1", "share", "new"]:
            Path(name, folder).mkdir()
            os.chown(Path(name, folder), NOBODY, -1)
        yield Path(name)


def owners(folder):
    return {path.lstat().st_uid for path in folder.rglob("*")}


def test_root_writes_as_the_owner(public, key):
    target = [public / "share/vault", *key]
    with lone_node(public) as cluster:
        cluster.start(1)
        kintsugi = Command("--dir", cluster.data(1))
        kintsugi("backup", "create", *target)
        assert owners(public / "share") == {NOBODY}
        kintsugi("backup", "schedule", *target, "--every", "2s")
        await_backup(kintsugi)
        cluster.ask("backup", "create", *target, "--full")
        await_backup(kintsugi)
        kintsugi("space", "export", "default", public / "export.rdb")
    Command()("recover", "--dir", public / "new", "--survivors", cluster.data(1))
    assert [owners(public / name) for name in ["1", "share", "new"]] == [{NOBODY}] * 3
    assert (public / "export.rdb").stat().st_uid == 0


def test_a_link_in_a_target_does_not_get_roots_rights(public):
    with lone_node(public) as cluster:
        cluster.start(1)
        kintsugi = Command("--dir", cluster.data(1))
        kintsugi("backup", "create", public / "share")
        shutil.rmtree(public / "share/packs")
        (public / "roots").mkdir(0o755)
        (public / "share/packs").symlink_to(public / "roots")
        assert "Permission denied" in kintsugi.refusal("backup", "create", public / "share", "--full")
        assert not list((public / "roots").iterdir())


def test_what_has_been_roots_stays_so(public):
    os.chown(public / "1", 0, -1)
    with lone_node(public) as cluster:
        cluster.start(1)
        Command("--dir", cluster.data(1))("backup", "create", public / "share")
        cluster.stop(1)
        os.chown(public / "1", NOBODY, -1)
        cluster.start(1)
        Command("--dir", cluster.data(1))("backup", "create", public / "share")
    assert [owners(public / "1"), owners(public / "share")] == [{0}, {0}]
