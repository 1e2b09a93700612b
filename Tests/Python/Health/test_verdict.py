"""`status`, `top`, the console and the metrics give one verdict, and it is true."""

import contextlib
import json
import os
import shutil
import signal
import socket
import subprocess
import threading
import time
from urllib.request import urlopen

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from harness.nodes import HOST, NODES, TIMEOUT, Cluster, eventually
from harness.testing import BINARY, PORT, run, space

LEVELS = {"Healthy": "healthy", "Degraded": "degraded", "Unavailable": "unavailable"}


@pytest.fixture
def cluster(tmp_path):
    with Cluster(BINARY, tmp_path, PORT) as cluster:
        yield cluster


def page(cluster, path, node=1):
    with urlopen(f"http://{HOST}:{cluster.port(node, 'console')}{path}", timeout=TIMEOUT) as response:
        return response.read().decode()


def expect_everywhere(cluster, level, words):
    def agree():
        said = cluster.say("status")
        summaries = [cluster.ask("top")["summary"], json.loads(page(cluster, "/api/v1/overview"))["summary"]]
        return (
            said.startswith(level)
            and words in said.splitlines()[0]
            and all(summary["level"] == LEVELS[level] for summary in summaries)
            and cluster.ask("status").get("health") == LEVELS[level]
            and f"kintsugi_health {list(LEVELS).index(level)}\n" in page(cluster, "/metrics")
        )

    eventually(f"{level}: {words}", agree)


def openssl(folder, words):
    subprocess.run(["openssl", *words.split()], cwd=folder, check=True, capture_output=True)


def certify(folder, name, issuer=None, days=90):
    words = f"req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days {days} -subj /CN={name}"
    words += f" -keyout {name}.key -out {name}.pem -addext subjectAltName=IP:{HOST}"
    openssl(folder, words + (f" -CA {issuer}.pem -CAkey {issuer}.key" if issuer else ""))


def test_failing_backups_show_everywhere(cluster):
    cluster.start(*NODES)
    expect_everywhere(cluster, "Healthy", "every space is served")
    vault = cluster.folder / "vault"
    vault.mkdir()
    cluster.say("backup", "schedule", str(vault / "hourly"), "--every", "1s")
    vault.rename(cluster.folder / "away")
    while not vault.is_file():
        shutil.rmtree(vault, ignore_errors=True)
        with contextlib.suppress(IsADirectoryError):
            vault.write_text("")
    expect_everywhere(cluster, "Degraded", "scheduled backups fail")
    assert cluster.ask("status", "--check")["unserved"] == []
    assert json.loads(page(cluster, "/readyz"))["ok"]


def test_a_new_disk_that_is_locked_out_is_named(cluster):
    cluster.start(*NODES)
    cluster.say("key", "rotate")
    cluster.kill(2)
    shutil.rmtree(cluster.folder / "2")
    cluster.start(2, waits=False)
    expect_everywhere(cluster, "Degraded", "node 2 cannot join: it does not have this cluster's key")
    assert cluster.ask("top")["summary"]["repair"]["title"] == "Not automatic"
    cluster.kill(2)
    shutil.rmtree(cluster.folder / "2")
    cluster.admit(2)
    cluster.start(2)
    expect_everywhere(cluster, "Healthy", "every space is served")


def test_nodes_that_refuse_the_command_are_asked_through_one_that_answers(cluster):
    for node in NODES:
        certify(cluster.folder, f"node{node}")
        cluster.flags = ["--tls-certificate", f"node{node}.pem", "--tls-key", f"node{node}.key"]
        cluster.start(node, waits=False)
    eventually("the nodes", lambda: all("ready node=" in cluster.log(node) for node in NODES))

    def status():
        return run("status", "--connect", cluster.address(1, "redis"), "--tls-ca", cluster.folder / "node1.pem")[1]

    eventually("a healthy verdict", lambda: status().get("health") == "healthy")
    assert [node["state"] for node in status()["nodes"]] == ["up"] * 3
    cluster.kill(3)
    assert [node["state"] for node in status()["nodes"]] == ["up", "up", "down"]


def test_an_authority_in_the_chain_that_expires_first_is_reported(cluster):
    certify(cluster.folder, "root")
    certify(cluster.folder, "middle", "root", days=1)
    certify(cluster.folder, "node", "middle")
    chain = cluster.folder / "chain.pem"
    chain.write_text("".join((cluster.folder / f"{name}.pem").read_text() for name in ("node", "middle")))
    cluster.founders = [1]
    cluster.flags = ["--tls-certificate", "chain.pem", "--tls-key", "node.key"]
    cluster.start(1, waits=False)
    eventually("the node", lambda: "ready node=" in cluster.log(1))
    target = ["--connect", cluster.address(1, "redis"), "--tls-ca", cluster.folder / "root.pem"]
    end = subprocess.check_output(
        ["openssl", "x509", "-in", "middle.pem", "-noout", "-enddate", "-dateopt", "iso_8601"],
        cwd=cluster.folder,
        text=True,
    )
    expires = end.strip().removeprefix("notAfter=").replace(" ", "T")
    assert run("top", *target)[1]["nodes"][0]["certificate_expires"] == expires


def test_commands_wait_for_a_node_that_pauses(cluster):
    cluster.founders = [1]
    cluster.start(1)
    for words in (["space", "list"], ["node", "list"], ["status"], ["incidents"]):
        os.kill(cluster.pid(1), signal.SIGSTOP)
        thaw = threading.Timer(1.5, os.kill, [cluster.pid(1), signal.SIGCONT])
        thaw.start()
        code, answer = run(*words, "--connect", cluster.address(1, "redis"))
        thaw.join()
        assert code == 0, answer


def test_idle_connections_do_not_starve_the_probes(cluster):
    cluster.founders = [1]
    cluster.start(1)
    with contextlib.ExitStack() as idle:
        for _ in range(400):
            idle.enter_context(socket.create_connection((HOST, cluster.port(1, "console")), TIMEOUT))
        assert [json.loads(page(cluster, path))["ok"] for path in ("/livez", "/readyz")] == [True, True]


def test_dropping_a_space_does_not_turn_an_unknown_loss_into_none(cluster):
    cluster.start(*NODES)
    space(cluster, "create jobs --strategy primary-backup")
    primary = eventually("a primary", lambda: space(cluster, "show jobs")["leader"])
    cluster.kill(primary)

    def failovers():
        incidents = cluster.ask("incidents")["incidents"]
        return [group for incident in incidents for group in incident["groups"] if group["era"] > 0]

    assert eventually("the failover", failovers)[-1]["writes_lost"] is None
    space(cluster, "drop jobs")
    eventually("the drop", lambda: failovers()[-1].get("space_dropped"))
    assert failovers()[-1]["writes_lost"] is None
    assert "nothing lost" not in cluster.say("incidents").splitlines()[-1]


def test_an_outage_and_its_refusals_are_in_the_availability(cluster):
    cluster.start(*NODES)
    number = space(cluster, "create carts --strategy in-sync --min-copies 3")["number"]
    carts = redis.Redis(HOST, cluster.port(1, "redis"), db=number, retry=Retry(NoBackoff(), 0))
    eventually("a write", lambda: carts.set("key", 1))

    def day():
        return cluster.ask("space", "show", "carts")["space"]["availability"]["last_day"]

    def killed():
        return [each for each in cluster.ask("incidents")["incidents"] if each["cause"] == "killed"]

    began = time.monotonic()
    cluster.kill(3)
    eventually("the outage, although no client asks", lambda: day()["seconds_without_service"] >= 2)
    for _ in range(5):
        with pytest.raises(redis.ResponseError):
            carts.set("key", 2)
    cluster.start(3)
    eventually("its end", lambda: [each["state"] for each in killed()] == ["closed"])
    assert killed()[0]["refused_requests"] == 5
    assert 2 <= killed()[0]["recovery_ms"][1] / 1000 <= time.monotonic() - began
    assert day()["refused_requests"] >= 5
    assert day()["seconds_unmeasured"] > 80_000
    metric = f'kintsugi_space_refused_requests{{space="carts",period="month"}} {day()["refused_requests"]}'
    eventually("the metric", lambda: metric in page(cluster, "/metrics"))
