"""Probes, metrics and the API, checked with the tools that consume them."""

import json
import re
import socket
import ssl
import subprocess
import sys
import time
from http.client import HTTPSConnection
from pathlib import Path

import psycopg
import pytest
import redis

from harness.nodes import Failure, eventually
from harness.testing import PORT, ROOT

EXAMPLES = ROOT / "Examples/monitoring"


def run(*words, **options):
    done = subprocess.run(list(map(str, words)), capture_output=True, text=True, timeout=500, check=False, **options)
    assert done.returncode == 0, done.stdout + done.stderr


def test_metrics_rules_dashboard_and_api(cluster, tmp_path):
    cluster.start(3)
    for name, kind in [("sessions", "cache"), ("shop", "database"), ("photos", "files")]:
        cluster.say("space", "create", name, "--kind", kind)
    client = redis.Redis("127.0.0.1", PORT + 1, db=16)
    client.set("a", "text", ex=1000)
    with pytest.raises(redis.ResponseError):
        client.incr("a")
    with psycopg.connect(host="127.0.0.1", port=PORT + 201, dbname="shop", autocommit=True) as sql:
        sql.execute("select 1")
        with pytest.raises(psycopg.Error):
            sql.execute("select * from missing")
    assert cluster.get("/photos/unsigned", protocol="s3")[0] == 403
    for protocol, space, count in [("redis", "sessions", 2), ("postgres", "shop", 2), ("s3", "photos", 1)]:
        labels = f'{{protocol="{protocol}",space="{space}"'
        eventually(
            "the error to be counted",
            lambda labels=labels: cluster.metric(f'requests_total{labels},outcome="error"') == 1,
        )
        assert cluster.metric(f"request_seconds_count{labels}") == count
    info = client.info()
    assert (info["db16"]["keys"], info["db16"]["expires"], info["space_shop"]["kind"]) == (1, 1, "database")

    leader = eventually("a leader", lambda: cluster.overview()["spaces"][0].get("leader"))
    cluster.kill(leader)
    eventually("another leader", lambda: cluster.overview(leader % 3 + 1)["spaces"][0].get("leader", leader) != leader)
    eventually("the recovery rate", lambda: round(cluster.metric("recovery_rate", leader % 3 + 1), 2) == 0.67)
    cluster.say("cluster", "restart", "--node", leader)
    eventually("the recovery's time", lambda: sum(cluster.metric("recovery_seconds_count", node) for node in (1, 2, 3)))
    eventually("the disk's metrics", lambda: cluster.metric("disk_size_bytes") and cluster.metric("sync_seconds_count"))
    eventually("a healthy cluster", lambda: "All is well." in cluster.say("top"))
    assert cluster.ask("top").keys() == cluster.overview().keys()

    cluster.say("backup", "create", tmp_path / "backups")
    eventually("the backup's age", lambda: cluster.metric("backup_age_seconds"))
    (tmp_path / "key").write_text("5a" * 32)
    cluster.say("backup", "schedule", tmp_path / "vault", "--continuous", "--key-file", tmp_path / "key")
    eventually("the archive", lambda: cluster.metric('archive_restorable_from_seconds{space="default"}'))
    metrics = cluster.get("/metrics")[1]
    run("promtool", "check", "metrics", input=metrics)
    run("promtool", "test", "rules", EXAMPLES / "alerts-test.yaml")
    queries = [panel["targets"][0]["expr"] for panel in json.loads((EXAMPLES / "grafana.json").read_text())["panels"]]
    rules = [{"record": f"panel{at}", "expr": re.sub(r"\$__\w+", "5m", query)} for at, query in enumerate(queries)]
    (tmp_path / "panels.yaml").write_text(json.dumps({"groups": [{"name": "panels", "rules": rules}]}))
    run("promtool", "check", "rules", EXAMPLES / "alerts.yaml", tmp_path / "panels.yaml")
    used = set(re.findall(r"kintsugi_\w+", (EXAMPLES / "alerts.yaml").read_text() + " ".join(queries)))
    missing = {name for name in used if f"TYPE {name.removesuffix('_bucket')} " not in metrics}
    assert missing == set()
    for topic in re.findall(r'topic="[^"]+"', (EXAMPLES / "alerts.yaml").read_text()):
        assert f"kintsugi_findings{{{topic}}} " in metrics

    # The stream of events never ends.
    flags = ["--exclude-path", "/api/v1/events", "--max-examples", 20, "--seed", 1, "--suppress-health-check", "all"]
    run(
        Path(sys.executable).with_name("schemathesis"),
        "run",
        f"{cluster.url(1)}/api/v1/openapi.yaml",
        *flags,
        cwd=tmp_path,
    )


def test_readiness_and_latency_follow_the_majority(cluster):
    cluster.start(3, request_timeout="60s")
    cluster.say("space", "create", "strict", "--min-copies", 3)
    cluster.kill(3)
    eventually("the strict space to stop", lambda: cluster.metric('failures_tolerated{space="strict"}') == -1)
    eventually(
        "readiness", lambda: cluster.get("/readyz")[0] == cluster.get("/minio/health/ready", protocol="s3")[0] == 200
    )

    with socket.create_connection(("127.0.0.1", PORT + 1), timeout=90) as writer:
        cluster.kill(2, "STOP")
        writer.sendall(b"SET slow 1\r\n")
        time.sleep(1)
        cluster.kill(2, "CONT")
        writer.recv(100)
    eventually("readiness", lambda: cluster.get("/readyz")[0] == 200)
    client = redis.Redis("127.0.0.1", PORT + 1)
    [entry] = [entry for entry in client.slowlog_get(100) if entry["command"] == b"set slow 1"]
    assert client.info("latencystats")["latency_percentiles_usec_set"]["p50"] >= entry["duration"] > 100_000

    cluster.kill(2)
    eventually(
        "the end of readiness",
        lambda: cluster.get("/readyz")[0] == cluster.get("/minio/health/ready", protocol="s3")[0] == 503,
    )
    assert "majority" in json.loads(cluster.get("/readyz")[1])["reason"]
    assert cluster.get("/livez")[0] == cluster.get("/minio/health/live", protocol="s3")[0] == 200


def test_loopback_checks_the_host_and_is_read_only(cluster):
    cluster.start(1)
    for host in ["localhost", "localhost:9", "[::1]:9", "127.0.0.1"]:
        assert cluster.get("/", Host=host)[0] == 200
    for host in ["other.test", "127.0.0.1.other.test", "localhost.other.test:80", ""]:
        assert [cluster.get(path, Host=host)[0] for path in ["/", "/metrics", "/api/v1/events", "/livez"]] == [
            403,
            403,
            403,
            200,
        ]
    assert cluster.get("/api/v1/spaces", method="DELETE")[0] == 405
    assert cluster.get("/api/v1/events", method="HEAD") == (200, "")
    for request in [
        b"\xff\0\r\n\r\n",
        b"GET /livez HTTP/1.1\r\n\r\n" * 3,
        b"GET /api/v1/events HTTP/1.1\r\nHost: localhost\r\n\r\n\xff",
    ]:
        with socket.create_connection(("127.0.0.1", PORT + 401), timeout=60) as client:
            client.sendall(request)
            client.makefile("rb").read()
    assert cluster.get("/livez")[0] == 200


def test_elsewhere_it_needs_the_password(cluster, tmp_path):
    address = f"0.0.0.0:{PORT + 401}"
    with pytest.raises(Failure, match="no password is set"):
        cluster.start(1, console_listen=address)
    (tmp_path / "password").write_text("open:sesame")
    cluster.start(1, console_listen=address, password_file=tmp_path / "password")
    for path in ["/", "/metrics", "/api/v1/overview"]:
        assert [cluster.get(path, password=word)[0] for word in [None, "", "open", "open:sesame"]] == [
            401,
            401,
            401,
            200,
        ]
    assert cluster.get("/readyz")[0] == 200
    for right in ["none", "read", "write", "admin"]:
        word = cluster.ask("user", "add", right, "--space", "default", "--can", right)["password"]
        assert [cluster.get("/metrics", user=user, password=word)[0] for user in [right, "any"]] == [200, 401]
        cluster.say("user", "remove", right)
        assert cluster.get("/metrics", user=right, password=word)[0] == 401


def test_peers_report_over_tls(cluster, tmp_path):
    (tmp_path / "password").write_text("sesame")
    assert "console https://" in cluster.start(2, "--tls", password_file=tmp_path / "password")
    connection = HTTPSConnection(
        "127.0.0.1", PORT + 401, context=ssl.create_default_context(cafile=tmp_path / "tls/ca.pem")
    )

    def get(path):
        connection.request("GET", path)
        return connection.getresponse().read()

    eventually("the peer's report", lambda: "resources" in json.loads(get("/api/v1/nodes"))["nodes"][1])
    assert b"kintsugi_certificate_expiry_timestamp_seconds" in get("/metrics")


def test_only_a_chosen_port_has_to_be_free(cluster, tmp_path):
    with socket.create_server(("127.0.0.1", PORT + 401)):
        with pytest.raises(Failure, match="--console-listen"):
            cluster.start(1, console_listen=f"127.0.0.1:{PORT + 401}")
        assert "console http" not in cluster.start(1)
    eventually("the warning", lambda: "running without console" in (tmp_path / "1.log").read_text())


@pytest.mark.parametrize("has_password", [False, True])
def test_haproxy_checks_pass(cluster, tmp_path, has_password):
    (tmp_path / "password").write_text("PASSWORD")
    cluster.start(1, password_file=tmp_path / "password" if has_password else "none")
    documented = re.search(
        r"```text\n(option tcp-check.*?)```", (ROOT / "docs/reference/monitoring.md").read_text(), re.DOTALL
    )[1]
    checks = {
        1: documented if has_password else "option redis-check",
        201: "option pgsql-check user haproxy",
        301: "option httpchk GET /minio/health/ready",
        401: "option httpchk GET /readyz",
    }
    text = f"defaults\noption log-health-checks\nfrontend unused\nbind 127.0.0.1:{PORT + 700}\n"
    for port, check in checks.items():
        text += f"backend b{port}\n{check}\nserver node 127.0.0.1:{PORT + port} check inter 1s\n"
    (tmp_path / "haproxy.cfg").write_text(text)
    log = tmp_path / "haproxy.log"
    with (
        log.open("w") as out,
        subprocess.Popen(
            ["/usr/sbin/haproxy", "-db", "-n", "100", "-f", tmp_path / "haproxy.cfg"], stderr=out
        ) as proxy,
    ):
        try:
            eventually(
                "all checks to pass", lambda: all(f"b{port}/node succeeded" in log.read_text() for port in checks)
            )
        finally:
            proxy.kill()
