"""The cluster's own certificate authority, and certificates that the operator brings."""

import json
import os
import shutil
import subprocess
from contextlib import contextmanager

import pytest
import redis
from secure import OwnCluster, attempt, certificate, output

from harness.nodes import ENVIRONMENT, HOST, NODES, eventually
from harness.sickness import Disk
from harness.testing import BINARY, PASSWORD, PORT


def trusts(cluster, authority):
    return [node for node in cluster.running if certificate(cluster.port(node, "redis"), authority)]


@contextmanager
def serving(directory, *flags):
    with subprocess.Popen(
        [BINARY, "serve", "--dir", directory, *flags], env=ENVIRONMENT, stdout=subprocess.PIPE
    ) as node:
        try:
            assert node.stdout.readline().startswith(b"ready")
            yield
        finally:
            node.kill()


def test_the_authority_outlasts_rotations_failures_and_a_recovery(tmp_path):
    with OwnCluster(tmp_path, "--tls", flags=["--tls-names", "lb.example"]) as cluster:
        cluster.start(*NODES)
        first = cluster.authority()
        assert first == output("ca", "--seed", tmp_path / "cluster.seed")
        for protocol in ["redis", "postgres", "s3", "console"]:
            assert certificate(cluster.port(2, protocol), first, "lb.example")
        assert not certificate(cluster.port(2, "redis"), first, "other.example")
        assert "ca rotate" in cluster.say("key", "rotate")
        assert trusts(cluster, first) == [1, 2, 3]

        cluster.kill(3)
        rotation = cluster.ask("ca", "rotate")
        second = rotation["certificate"]
        assert 3 in rotation["behind"]
        assert first != second == cluster.authority()
        cluster.start(3, waits=False)
        eventually("the absent node to take it up", lambda: trusts(cluster, second) == [1, 2, 3])
        assert trusts(cluster, first) == [1, 2, 3]

        # After a power cut, a node has it before it can read the catalog.
        eventually("the saved authority", lambda: "authority 2 " in (cluster.data(3) / "cluster.nodes.b").read_text())
        cluster.kill(*NODES)
        cluster.start(3, waits=False)
        eventually("its port", lambda: certificate(cluster.port(3, "console"), first))
        assert certificate(cluster.port(3, "console"), second)
        cluster.start(1, 2)
        third = cluster.ask("ca", "rotate", "--overlap", "0")["certificate"]
        eventually("the third authority", lambda: trusts(cluster, third) == [1, 2, 3])
        assert trusts(cluster, first) + trusts(cluster, second) == []

        eventually("the commands to trust it", cluster.is_up)
        told = [json.dumps(cluster.ask(*words.split())) for words in ["status", "top", "audit", "ca", "node list"]]
        secret = (tmp_path / "cluster.seed").read_text().split("authority 1 ")[1][20:80]
        for text in told + [cluster.log(node) for node in NODES]:
            assert secret not in text
            assert "PRIVATE" not in text
        assert "CA ROTATE" in told[2]
        cluster.stop(*NODES)
    output("recover", "--dir", tmp_path / "new", "--survivors", cluster.data(1))
    with serving(tmp_path / "new"):
        assert certificate(PORT + 1, third)
        assert output("ca", "--dir", tmp_path / "new") == third


def test_only_an_administrator_reaches_the_key_and_it_vouches_for_no_client(tmp_path):
    with OwnCluster(tmp_path, "--tls", nodes=[1]) as cluster:
        cluster.start(1)
        (tmp_path / "shop").write_text(
            cluster.ask("user", "add", "shop", "--space", "default", "--can", "admin")["password"]
        )
        shop = ["--dir", cluster.data(1), "--user", "shop", "--password-file", tmp_path / "shop"]
        assert output("ca", *shop) == cluster.authority()
        for words in ["ca rotate", "ca create", "node add 2=127.0.0.2:1"]:
            assert "needs an administrator" in attempt(*words.split(), *shop).stderr
        cluster.stop(1)
    authority = cluster.data(1) / "cluster.ca.pem"
    purposes = subprocess.check_output(["openssl", "x509", "-noout", "-purpose", "-in", authority], text=True)
    assert {"SSL client CA : No", "SSL server CA : Yes"} <= set(purposes.splitlines())
    refused = attempt("serve", "--dir", cluster.data(1), "--tls-client-ca", authority)
    assert (refused.returncode, "vouches for no client" in refused.stderr) == (78, True)


def test_a_running_cluster_gets_an_authority_and_renews_its_certificates(tmp_path):
    with OwnCluster(tmp_path, nodes=[1]) as cluster:
        cluster.start(1)
        assert "ca create" in attempt("doctor", "--dir", cluster.data(1)).stdout
        authority = cluster.ask("ca", "create")["certificate"]
        eventually("the saved authority", lambda: (cluster.data(1) / "cluster.nodes.b").exists())
        plain = redis.Redis(HOST, PORT + 1, password=PASSWORD)

        def restart(*flags):
            cluster.stop(1)
            cluster.flags = flags
            cluster.start(1)

        restart()
        assert (plain.ping(), trusts(cluster, authority)) == (True, [])
        restart("--tls", "optional")
        assert (plain.ping(), trusts(cluster, authority)) == (True, [1])
        restart("--tls", "required", "--tls-lifetime", "10s")
        with pytest.raises(redis.RedisError):
            plain.ping()
        secure = redis.Redis(HOST, PORT + 1, password=PASSWORD, ssl=True, ssl_ca_data=authority)
        connection = secure.client_id()
        successor = cluster.ask("ca", "rotate", "--overlap", "2s")["certificate"]
        eventually("the overlap to end", lambda: not trusts(cluster, authority))
        seen = eventually("its certificate", lambda: certificate(PORT + 1, successor))
        eventually("a renewal", lambda: certificate(PORT + 1, successor) not in (None, seen))
        assert secure.client_id() == connection


def test_commands_with_dir_work_with_the_operators_certificates(tmp_path):
    def openssl(*words):
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        subprocess.run(["openssl", "req", "-x509", *key, *words], cwd=tmp_path, check=True, capture_output=True)

    for name in ["ca", "other"]:
        openssl("-subj", f"/CN={name}", "-keyout", f"{name}.key", "-out", f"{name}.pem")
    with OwnCluster(tmp_path) as cluster:
        for node in NODES:
            # It does not name 127.0.0.1, where the commands find the node.
            leaf = ["-addext", "subjectAltName=DNS:localhost", "-addext", "basicConstraints=CA:FALSE"]
            openssl(
                "-subj",
                "/CN=node",
                "-CA",
                "ca.pem",
                "-CAkey",
                "ca.key",
                *leaf,
                "-keyout",
                f"{node}.key",
                "-out",
                f"{node}.pem",
            )
            cluster.flags = [f"--tls-certificate={node}.pem", f"--tls-key={node}.key"]
            cluster.flags += [f"--redis-advertise=localhost:{PORT + node}"] + ["--tls-ca=ca.pem"] * (node > 1)
            cluster.start(node, waits=node == 3)
        for words in [[cluster.data(1), "--tls-ca", tmp_path / "ca.pem"], [cluster.data(2)]]:
            eventually("all nodes to answer", lambda words=words: "cannot ask" not in output("status", "--dir", *words))
            output("space", "list", "--dir", *words)
        assert (
            "certificate"
            in attempt("space", "list", "--dir", cluster.data(1), "--tls-ca", tmp_path / "other.pem").stderr
        )
        assert output("ca", "--dir", cluster.data(2)) == (tmp_path / "ca.pem").read_text()


def test_a_machine_that_joins_later_gets_the_password(tmp_path):
    with OwnCluster(tmp_path, "--tls", nodes=[1]) as cluster:
        cluster.start(1)
        cluster.ask("key", "rotate")
        address = cluster.address(2, "peer")
        assert cluster.ask("node", "add", address, "--out", tmp_path / "2.join")["node"] == f"2={address}"
        assert cluster.ask("node", "add", address)["node"] == f"2={address}"
        assert cluster.ask("node", "add", HOST)["node"] == f"1={cluster.address(1, 'peer')}"
        output("setup", "--seed", tmp_path / "2.join", "--node", 2, "--into", tmp_path / "etc")
        assert (tmp_path / "etc/password").read_text() == PASSWORD + "\n"
        settings = json.loads(
            output("config", "show", "--config", tmp_path / "etc/node.yaml", "--dir", tmp_path / "x", "--json")
        )
        assert [settings[name]["value"] for name in ["tls", "redis.role"]] == ["required", "master"]
        cluster.start(2)
        assert trusts(cluster, cluster.authority()) == [1, 2]
        assert PASSWORD.encode().hex() not in (cluster.data(2) / "cluster.seed.a").read_text()
        assert {node["release"] for node in cluster.ask("node", "list")["nodes"]} == {output("--version").split()[0]}


@pytest.mark.long
@pytest.mark.skipif(os.geteuid() != 0, reason="a small disk needs root")
def test_a_node_with_a_full_disk_takes_up_the_authority_and_saves_it_later(tmp_path):
    with Disk(tmp_path / "3", 256) as disk, OwnCluster(tmp_path, "--tls") as cluster:
        cluster.start(*NODES)
        with disk.kept_full():
            eventually("the full disk", lambda: disk.free == 0)
            authority = cluster.ask("ca", "rotate", "--overlap", "0")["certificate"]
            eventually("the new certificates", lambda: trusts(cluster, authority) == [1, 2, 3])
        eventually("the saved authority", lambda: "authority 2 " in (cluster.data(3) / "cluster.nodes.b").read_text())
        assert (cluster.data(3) / "cluster.ca.pem").read_text() == authority


@pytest.mark.long
def test_the_archive_goes_on_after_a_rotation_and_has_the_authority(tmp_path):
    (tmp_path / "key").write_text("5a" * 32)
    target = [tmp_path / "vault", "--key-file", tmp_path / "key"]
    with OwnCluster(tmp_path, "--tls") as cluster:
        cluster.start(*NODES)
        cluster.ask("backup", "schedule", *target, "--continuous")

        def archived():
            status = json.loads(attempt("backup", "status", "--json", *cluster._target()).stdout)
            spaces = status.get("archive", {}).get("spaces", [])
            return max((period["until_ms"] for space in spaces for period in space["periods"]), default=0)

        eventually("the first base", archived)
        authority = cluster.ask("ca", "rotate", "--overlap", "0")["certificate"]
        # The uploader has to connect again, and so to trust the new authority.
        for node in NODES:
            cluster.stop(node)
            cluster.start(node)
            before = archived()
            eventually("the archive to go on", lambda before=before: archived() > before)
        cluster.ask("backup", "verify", *target, "--replay")
        assert cluster.ask("backup", "status")["last_verified"]
    for node in NODES:
        shutil.rmtree(cluster.data(node))
    receipt = json.loads(
        output("recover", "--dir", tmp_path / "new", "--from", *target, "--accept-loss", "--stopped", "--json")
    )
    with serving(tmp_path / "new", "--node", str(receipt["node"]), "--redis-listen", f"{HOST}:{PORT + 1}"):
        assert certificate(PORT + 1, authority)
