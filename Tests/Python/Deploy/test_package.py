"""Installs the package on fresh hosts, and follows docs/operating/deploy.md word for word."""

import json
import os
import re
import subprocess
import tarfile
from concurrent.futures import ThreadPoolExecutor
from threading import Event

import pytest
from hosts import FOUNDERS, follow, succeed

from harness.nodes import eventually
from harness.testing import BINARY, ROOT

pytestmark = [pytest.mark.long, pytest.mark.skipif(os.geteuid() != 0, reason="namespaces need root")]

MANUAL = (ROOT / "docs/operating/deploy.md").read_text()
DIR = "--dir /var/lib/kintsugi"


def handshake(ssh, host, port):
    """The serial number of a certificate that a strict client has verified."""
    start = "-starttls postgres" if port == 7201 else ""
    verify = f"-CAfile ca.pem -verify_return_error -x509_strict -verify_ip {host}"
    return succeed(
        ssh, FOUNDERS[0], f"openssl s_client -connect {host}:{port} {start} {verify} | openssl x509 -noout -serial"
    )


def check_ports(ssh, host):
    listening = re.findall(r":(\d+) ", succeed(ssh, host, "ss --no-header --listening --tcp --numeric"))
    assert sorted(listening) == ["7001", "7101", "7201", "7301", "7401", "7501", "7601", "7801"]
    for port in 7001, 7201, 7301, 7401, 7601:
        handshake(ssh, host, port)
    for plain in [
        f"redis-cli -h {host} -p 7001 ping",
        f"psql 'host={host} port=7201 sslmode=disable'",
        f"curl -s {host}:7301",
    ]:
        assert "wants TLS" in succeed(ssh, FOUNDERS[0], f"{plain} 2>&1 || true")
    assert "requires https" in succeed(ssh, FOUNDERS[0], f"curl -s {host}:7401")
    status = json.loads(
        succeed(
            ssh,
            host,
            redis_cli(host, "default", "/etc/kintsugi/password", "kintsugi status").replace(
                "ca.pem", "/var/lib/kintsugi/cluster.ca.pem"
            ),
        )
    )
    assert {peer["encrypted"] for peer in status["peers"]} == {True}


def redis_cli(host, user, file, words):
    return f"REDISCLI_AUTH=$(cat {file}) redis-cli -e -h {host} -p 7001 --tls --cacert ca.pem --user {user} {words}"


def renew_under_load(ssh):
    """Each write comes on a new connection, which verifies the certificate of that moment."""
    host, is_over = FOUNDERS[1], Event()
    succeed(ssh, host, "echo 'tls-lifetime: 20s' >> /etc/kintsugi/node.yaml; systemctl restart kintsugi")
    increment = redis_cli(host, "shop", "shop.password", "-n 16 incr load")
    eventually("the node", lambda: succeed(ssh, FOUNDERS[0], f"kintsugi status {DIR}").startswith("Healthy"))

    def load():
        counts = []
        while not is_over.is_set():
            counts += map(int, succeed(ssh, FOUNDERS[0], f"for _ in {{1..5}}; do {increment}; done").split())
        return counts

    with ThreadPoolExecutor() as pool:
        writes = pool.submit(load)
        try:
            first = handshake(ssh, host, 7001)
            eventually("a renewal", lambda: handshake(ssh, host, 7001) != first)
            succeed(ssh, FOUNDERS[0], f"kintsugi key rotate {DIR}; kintsugi ca rotate {DIR}")
            handshake(ssh, host, 7001)
        finally:
            is_over.set()
    counts = writes.result()
    assert counts and counts == list(range(1, len(counts) + 1))
    print(f"{len(counts)} writes during the renewal")


def check_console(ssh):
    def daily(login):
        return json.loads(
            succeed(ssh, FOUNDERS[0], f"curl -fsS --cacert ca.pem -u {login} https://10.0.0.3:7401/api/v1/daily")
        )

    # The backups' uploader is not always connected, so the administrator keeps a connection open.
    subscribe = redis_cli("10.0.0.3", "default", "/etc/kintsugi/password", "subscribe a")
    succeed(ssh, FOUNDERS[0], f"{subscribe} > /dev/null 2>&1 &")
    eventually(
        "the subscriber",
        lambda: "default" in [each["user"] for each in daily("default:$(cat /etc/kintsugi/password)")["clients"]],
    )
    seen = daily("shop:$(cat shop.password)")
    assert (seen["only_user"], [each for each in seen["clients"] if each["user"] != "shop"]) == ("shop", [])
    assert all(each["certificate"]["authority"]["overlap_until"] for each in seen["certificates"])


def test_the_manual_leads_to_a_secure_cluster(ssh):
    founding, joining = MANUAL.split("\n## Add a host\n")
    follow(ssh, founding)
    findings = json.loads(succeed(ssh, FOUNDERS[2], f"kintsugi doctor {DIR} --json"))["findings"]
    assert [finding["level"] for finding in findings] == ["ok"] * 10
    for host in FOUNDERS:
        check_ports(ssh, host)
    assert "-h 10.0.0.1 " in succeed(ssh, FOUNDERS[0], f"kintsugi space create more {DIR}")

    renew_under_load(ssh)
    check_console(ssh)
    follow(ssh, joining)
    check_ports(ssh, "10.0.0.4")
    assert succeed(ssh, FOUNDERS[0], redis_cli("10.0.0.4", "default", "/etc/kintsugi/password", "ping")) == "PONG\n"

    # A replaced disk after another rotation: the service runs in vain until `setup` gives it the new join file.
    succeed(ssh, FOUNDERS[0], f"kintsugi key rotate {DIR}")
    succeed(
        ssh, "10.0.0.4", "systemctl stop kintsugi; find /var/lib/kintsugi -mindepth 1 -delete; systemctl start kintsugi"
    )
    succeed(ssh, FOUNDERS[0], f"kintsugi node add 10.0.0.4 --out again.join {DIR}; scp again.join 10.0.0.4:")
    succeed(ssh, "10.0.0.4", "kintsugi setup --seed again.join")
    eventually("its return", lambda: ssh(FOUNDERS[0], f"kintsugi status {DIR}").stdout.startswith("Healthy"))

    succeed(
        ssh, "10.0.0.4", "nft 'table ip wall { chain in { type filter hook input priority 0; tcp dport 7501 drop; }; }'"
    )
    blocked = ssh(FOUNDERS[0], f"kintsugi doctor {DIR}")
    assert (blocked.returncode, "cannot reach its files port, 10.0.0.4:7501" in blocked.stdout) == (1, True)

    succeed(ssh, FOUNDERS[0], f"kintsugi backup schedule /var/lib/kintsugi/b --every 1h {DIR}")
    assert "in a node's data directory" in ssh(FOUNDERS[0], f"kintsugi doctor {DIR}").stdout

    for host in [*FOUNDERS[1:], "10.0.0.4"]:
        succeed(ssh, host, "systemctl stop kintsugi")
    alone = ssh(FOUNDERS[0], f"kintsugi doctor {DIR}")
    assert (alone.returncode, alone.stdout.split()[:2]) == (1, ["PROBLEM", "health"])


def test_setup_fails_if_the_node_cannot_start_on_a_used_directory(ssh):
    host, setup = FOUNDERS[0], "kintsugi setup --seed"
    succeed(ssh, host, "dpkg --install --no-triggers kintsugi_*.deb")
    succeed(ssh, host, f"for seed in old new; do kintsugi init --peers {host} --out $seed; done")
    succeed(ssh, host, f"{setup} old; {setup} old; systemctl stop kintsugi; rm -r /etc/kintsugi")
    assert ssh(host, f"{setup} new").returncode == 73
    succeed(ssh, host, "test ! -e /etc/kintsugi; chown root /var/lib/kintsugi/node.identity.b")
    assert ssh(host, f"{setup} old").returncode == 1
    assert "The node runs" in succeed(ssh, host, f"chown -R kintsugi /var/lib/kintsugi; {setup} old")


def test_a_release_has_its_number_checksums_and_manual(release):
    number = subprocess.check_output([BINARY, "--version"], text=True).split()[0]
    checked = subprocess.check_output(["sha256sum", "--check", "SHA256SUMS"], cwd=release, text=True)
    assert checked.count(": OK") == 2
    (package,), (tarball,) = release.glob("*.deb"), release.glob(f"kintsugi-{number}-linux-*.tar.gz")
    assert subprocess.check_output(["dpkg-deb", "--field", package, "Version"], text=True) == number + "\n"
    page = "share/doc/kintsugi/manual/docs/operating/deploy.md"
    assert page in subprocess.check_output(["dpkg-deb", "--contents", package], text=True)
    with tarfile.open(tarball) as archive:
        assert archive.extractfile(page).read().decode() == MANUAL
