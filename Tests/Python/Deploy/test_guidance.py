"""What the command line tells somebody who is new, or has made a mistake."""

import json
import os
import pty
import re
import subprocess
from contextlib import suppress

import psycopg
import pytest
import redis
from secure import OwnCluster, attempt, output

from harness.local import LocalCluster
from harness.nodes import ENVIRONMENT, HOST, NODES, TIMEOUT, eventually
from harness.testing import BINARY, PORT, ROOT


def expect(words, code, *phrases):
    done = attempt(*words.split())
    assert done.returncode == code, done.stderr
    for phrase in phrases:
        assert phrase in done.stderr
    return done


def patiently(connect):
    """The strings have timeouts that an overloaded machine can miss."""

    def once():
        with suppress(psycopg.OperationalError, redis.TimeoutError):
            return connect()

    return eventually("a connection", once)


@pytest.mark.parametrize(
    ("words", "code", "phrase"),
    [
        ("stauts --dir x", 64, "Unknown command 'kintsugi stauts'. Did you mean 'kintsugi status'?"),
        ("user delete a --dir x", 64, "Unknown command 'kintsugi user delete'. Choose one of: add,"),
        ("status --connect redis://:hidden@127.0.0.1:1/0", 64, "not a URL: write --connect 127.0.0.1:1."),
        ("status --connect rediss://127.0.0.1:1", 69, "not a URL"),
        ("space list --connect 127.0.0.1:1", 69, "No node answers at 127.0.0.1:1: nothing listens there"),
        ("init --peers 10.0.0.1,10.0.0.2", 0, "two nodes survive no failure"),
        ("init --peers localhost,10.0.0.2,10.0.0.3", 0, "cannot reach localhost"),
    ],
)
def test_a_mistake_that_needs_no_cluster(words, code, phrase):
    done = expect(words, code, phrase)
    assert "hidden" not in done.stderr
    assert "Warning" not in done.stdout


def test_mistakes_with_a_cluster(tmp_path):
    with (
        LocalCluster(BINARY, tmp_path / "plain", PORT) as plain,
        LocalCluster(BINARY, tmp_path / "tls", PORT + 10) as secure,
    ):
        plain.start(1)
        secure.start(1, "--tls")
        for command in ["status", "space list"]:
            for protocol in ["peer", "postgres", "s3", "console"]:
                expect(f"{command} --connect {HOST}:{plain.port(1, protocol)}", 69, "wrong port", "7001")
        expect(f"status --connect {HOST}:{plain.port(1, 'sentinel')}", 69, "Sentinel port")
        (tmp_path / "password").write_text("any")
        for login in ["", f"--password-file {tmp_path}/password"]:
            expect(f"space list --connect {HOST}:{secure.port(1, 'redis')} {login}", 69, "want TLS", "kintsugi ca")
        expect(f"status --connect {HOST}:{PORT + 1} --tls-ca {secure.folder}/tls/ca.pem", 69, "leave out --tls-ca")

        here = f"--dir {plain.folder}"
        expect(f"space create orders --maxmemory 500 {here}", 0, "taken as 500 bytes: write 500mb")
        assert expect(f"space alter orders --maxmemory 500mb {here}", 0).stderr == ""
        added = expect(f"user add a --space order --can read {here}", 0, "no space 'order'. Did you mean 'orders'?")
        assert added.stdout.startswith("user ")
        assert expect(f"user grant a --space orders --space * --can read {here}", 0).stderr == ""

        assert json.loads(output("cluster", "kill", "--node", 1, "--dir", secure.folder))["signal"] == "KILL"
        screen, terminal = pty.openpty()
        subprocess.run(
            [BINARY, "cluster", "kill", "--node", "1", *here.split()], env=ENVIRONMENT, stdout=terminal, check=True
        )
        assert re.match(rb"Sent SIGKILL to node 1.*kintsugi cluster restart --node 1", os.read(screen, 1000))
        os.close(screen)
        os.close(terminal)


def test_init_was_run_on_each_machine(tmp_path):
    with OwnCluster(tmp_path, "--tls") as cluster:
        cluster.start(1, waits=False)

        def status(node):
            return attempt("status", "--dir", cluster.data(node)).stdout

        assert "recover" not in eventually("the advice", lambda: "A new cluster waits" in status(1) and status(1))
        for node in 2, 3:
            output(
                "init",
                "--tls",
                "--peers",
                ",".join(cluster.address(each, "peer") for each in NODES),
                "--out",
                tmp_path / f"{node}.join",
            )
            cluster.start(node, waits=False)
        for node in NODES:
            eventually("the cause", lambda node=node: "Run `kintsugi init` only once" in status(node))


def test_connection_strings_work_while_a_node_is_down(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with OwnCluster(tmp_path, "--tls") as cluster:
        cluster.listeners = ["sentinel"]
        cluster.start(*NODES)
        for name, kind in [("carts", "cache"), ("orders", "database"), ("photos", "files")]:
            cluster.ask("space", "create", name, "--kind", kind)
        (tmp_path / "ca.pem").write_text(cluster.authority())
        (tmp_path / "shop").write_text("p@ss w/ö$rd'")
        cluster.ask("user", "add", "shop", "--space", "*", "--can", "write", "--new-password-file", "shop")

        def variables(space, *options, **secrets):
            script = output("connect", space, "--user", "shop", *options, "--dir", cluster.data(3))
            shell = subprocess.check_output(["sh", "-euc", script + "env"], env=secrets, text=True, timeout=TIMEOUT)
            return dict(line.split("=", 1) for line in shell.splitlines())

        database = variables("orders", "--password-file", "shop")["DATABASE_URL"]
        cluster.kill(1)
        with patiently(lambda: psycopg.connect(database)) as session:
            assert session.execute("select current_user").fetchone() == ("shop",)
            assert session.pgconn.ssl_in_use
        eventually("the failure", lambda: cluster.ask("node", "list")["nodes"][0]["state"] == "down")
        cache = variables("carts", PASSWORD="p%40ss%20w%2F%C3%B6%24rd%27")
        patiently(lambda: redis.Redis.from_url(f"{cache['REDIS_URL']}?{cache['REDIS_OPTIONS']}").set("a", 1))
        assert all(cluster.address(node, "redis") + "/16" in cache["REDIS_URLS"] for node in NODES)
        assert set(cache["REDIS_SENTINELS"].split(",")) == {cluster.address(node, "sentinel") for node in NODES}
        assert cache["REDIS_SENTINEL_NAME"] == "mymaster"
        bucket = variables("photos", "--password-file", "shop")
        key = f"{bucket['AWS_ACCESS_KEY_ID']}:{bucket['AWS_SECRET_ACCESS_KEY']}"
        curl = [
            "curl",
            "-fsS",
            "--noproxy",
            "*",
            "--cacert",
            bucket["AWS_CA_BUNDLE"],
            "--aws-sigv4",
            "aws:amz:any:s3",
            "-u",
            key,
        ]
        subprocess.run(
            [
                *curl,
                "-H",
                "x-amz-content-sha256: UNSIGNED-PAYLOAD",
                "-T",
                "ca.pem",
                bucket["AWS_ENDPOINT_URL"] + "/photos/a",
            ],
            check=True,
        )
        assert variables("photos", SECRET_KEY="mine")["AWS_SECRET_ACCESS_KEY"] == "mine"
        expect(f"connect orders --user nobody --dir {cluster.data(3)}", 1, "kintsugi user add nobody")


def test_the_release_has_one_number_everywhere():
    release = output("--version").split()[0]
    assert re.findall(r"^## (\S+)", (ROOT / "CHANGELOG.md").read_text(), re.MULTILINE)[0] == release
    for file in [*(ROOT / "packaging/containers").glob("*.yaml"), ROOT / "docs/operating/containers.md"]:
        assert set(re.findall(r"kintsugi:(\d\S+)", file.read_text())) == {release}
