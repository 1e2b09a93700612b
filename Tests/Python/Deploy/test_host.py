"""Commands on a node's own host."""

import json
import os
import pwd
import re
import shutil
import socket
import subprocess
from contextlib import suppress

import pytest
from secure import OwnCluster, attempt, certificate, output

from harness.nodes import NODES, TIMEOUT, eventually
from harness.testing import PORT, ROOT

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="other users and namespaces need root")


def test_the_help_has_every_command_on_one_screen():
    text = output("--help")
    assert len(text.splitlines()) < 24 and max(map(len, text.splitlines())) <= 80
    commands = json.loads(output("--experimental-dump-help"))["command"]["subcommands"]
    # Only the package's own script runs `tickle`.
    assert {each["commandName"] for each in commands} - set(text.split()) == {"help", "tickle"}


def test_a_guess_destroys_nothing():
    assert "Did you mean" not in attempt("user", "revoke", "shop").stderr
    assert "Did you mean 'kintsugi user remove'" in attempt("user", "remov", "shop").stderr


def test_a_dead_node_leads_to_the_others_but_its_copy_does_not(tmp_path):
    with OwnCluster(tmp_path, "--tls") as cluster:
        cluster.start(*NODES)
        here = ["--dir", cluster.data(1)]
        (tmp_path / "shop").write_text("bowls and cups")
        cluster.ask("user", "add", "shop", "--space", "*", "--can", "read", "--new-password-file", tmp_path / "shop")
        as_shop = [*here, "--user", "shop", "--password-file", tmp_path / "shop"]
        output("status", "--check", *as_shop)
        assert attempt("space", "create", "a", *as_shop).returncode == 1
        cluster.kill(1)
        output("space", "list", *here)
        eventually(
            "the failover", lambda: "of this host, does not answer" in attempt("status", "--check", *here).stderr
        )
        assert attempt("status", "--check", *here).returncode == 1
        assert attempt("space", "create", "a", *as_shop).returncode == 1
        shutil.copytree(cluster.data(1), tmp_path / "copy")
        assert attempt("space", "list", "--dir", tmp_path / "copy").returncode == 69


def test_systemd_does_not_restart_a_removed_node(tmp_path):
    unit = (ROOT / "packaging/kintsugi.service").read_text()
    with OwnCluster(tmp_path) as cluster:
        cluster.start(*NODES)
        cluster.ask("node", "remove", "3", "--force")
        cluster.kill(3)
        done = attempt("serve", "--dir", cluster.data(3))
        assert "was removed" in done.stderr
        assert str(done.returncode) in re.search("RestartPreventExitStatus=(.*)", unit)[1].split()


@needs_root
def test_the_sockets_admit_no_other_user(tmp_path):
    def answers(user, protocol, request):
        folder = cluster.data(1).stat()
        with socket.socket(socket.AF_UNIX) as local:
            local.settimeout(TIMEOUT)
            os.seteuid(pwd.getpwnam(user).pw_uid)
            try:
                local.connect(f"\0kintsugi/{folder.st_dev}.{folder.st_ino}/{cluster.address(1, protocol)}")
            finally:
                os.seteuid(0)
            with suppress(ConnectionError):
                local.sendall(request)
                return local.recv(100)
        return b""

    with OwnCluster(tmp_path, "--tls", nodes=[1]) as cluster:
        cluster.start(1)
        for protocol, request, reply in [
            ("redis", b"GET a\r\n", b"-NOAUTH"),
            ("postgres", b"\0\0\0\x10\0\3\0\0user\0a\0\0", b"R"),
            ("s3", b"GET / HTTP/1.1\r\nhost: a\r\n\r\n", b"HTTP/1.1 403"),
        ]:
            assert answers("nobody", protocol, request) == b""
            assert answers("root", protocol, request).startswith(reply)


def test_config_show_has_the_running_settings_and_none_clears_them(tmp_path):
    def shown(name, *flags):
        found = json.loads(output("config", "show", "--json", "--dir", cluster.data(1), *flags))[name]
        return found.get("value"), found["source"].split("/")[-1]

    def restart(settings):
        (tmp_path / "node.yaml").write_text(settings)
        cluster.flags = ["--config=node.yaml"]
        cluster.stop(1)
        cluster.start(1)

    issue = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=a -keyout a.key -out a.pem"
    subprocess.run(issue.split(), cwd=tmp_path, check=True, capture_output=True)
    with OwnCluster(
        tmp_path, nodes=[1], flags=["--max-clients=50", "--tls-certificate=a.pem", "--tls-key=a.key"]
    ) as cluster:
        cluster.start(1)
        authority = cluster.ask("ca", "create")["certificate"]
        restart("max-memory: 300mb")
        (tmp_path / "node.yaml").write_text("max-memory: 400mb")
        assert shown("max-memory") == ("300mb", "node.yaml")
        assert shown("max-memory", "--config", tmp_path / "node.yaml") == ("400mb", "node.yaml")
        assert shown("max-memory", "--max-memory", "500mb") == ("500mb", "flag")
        assert shown("s3.listen") == (cluster.address(1, "s3"), "default")
        assert re.search(r"max-clients +50 .*remembered", output("config", "show", "--dir", cluster.data(1)))
        assert not certificate(PORT + 1, authority)
        for settings in ["max-clients: none\ntls-certificate: none", ""]:
            restart(settings)
            assert [shown("max-clients"), shown("tls-key")] == [("10000", "default"), (None, "default")]
            assert certificate(PORT + 1, authority)


def findings(cluster, check):
    found = json.loads(attempt("doctor", "--json", "--dir", cluster.data(1)).stdout)["findings"]
    return [f"{each['level']} {each['text']}" for each in found if each["check"] == check]


def test_doctor_looks_at_the_share_and_the_memory(tmp_path):
    with OwnCluster(tmp_path, nodes=[1]) as cluster:
        cluster.start(1)
        (advice,) = findings(cluster, "memory")
        assert advice.startswith("advice node 1: max-memory is above a third")
        cluster.stop(1)
        cluster.flags = ["--max-memory=200mb"]
        cluster.start(1)
        assert findings(cluster, "memory") == []

        (tmp_path / "key").write_text("5a" * 32)
        cluster.ask("backup", "schedule", tmp_path / "share", "--every", "1h", "--key-file", tmp_path / "key")
        eventually("the backup", lambda: findings(cluster, "backups")[0].startswith("ok"))
        (tmp_path / "share").rename(tmp_path / "unmounted")
        (tmp_path / "share").mkdir()
        eventually(
            "the problem", lambda: re.match("problem node 1: .* lacks the last", findings(cluster, "backups")[0])
        )
