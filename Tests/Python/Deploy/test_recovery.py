"""Follows the three runbooks of docs/operating/backup.md word for word, as root on installed hosts."""

import json
import os
import re

import pytest
from hosts import FOUNDERS, follow, succeed

from harness.nodes import eventually
from harness.testing import ROOT

pytestmark = [pytest.mark.long, pytest.mark.skipif(os.geteuid() != 0, reason="namespaces need root")]

FIRST, SECOND, THIRD = FOUNDERS
FRESH = "10.0.0.4"
SHARE = "/var/backups/kintsugi"
TARGET = f"{SHARE} --key-file backup.key"
INSTALL = "dpkg --install --no-triggers kintsugi_*.deb"
RECOVER = "kintsugi recover --accept-loss --stopped"


def section(page, title):
    return (ROOT / f"docs/operating/{page}.md").read_text().split(f"\n## {title}\n")[1].split("\n## ")[0]


def deploy(ssh, title):
    """Without the steps that only show something, which test_package.py checks."""
    follow(ssh, re.sub(r"```sh\n[^`]*```\n\n```text\n[^`]*```", "", section("deploy", title)))
    eventually("the cluster", lambda: ssh(FIRST, "kintsugi status").stdout.startswith("Healthy"))


class Shop:
    """An application on the first host, which keeps its password and S3 key, and verifies the nodes."""

    def __init__(self, ssh):
        self.run = lambda script: succeed(ssh, FIRST, script).strip()
        self.host = FIRST
        self.variables = self.run("kintsugi connect photos --user shop --password-file shop.password")

    def sql(self, statement, space="orders"):
        place = f"host={self.host} port=7201 user=shop dbname={space} sslmode=verify-full sslrootcert=ca.pem"
        return self.run(f"PGPASSWORD=$(cat shop.password) psql '{place}' -Atc '{statement}'")

    def redis(self, words):
        login = "--tls --cacert ca.pem --user shop --pass $(cat shop.password)"
        return self.run(f"redis-cli -e -h {self.host} -p 7001 -n 16 {login} {words}")

    def photo(self, options=""):
        login = "--aws-sigv4 aws:amz:any:s3 -u $AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY"
        curl = f"curl -fsS --cacert ca.pem {login} -H x-amz-content-sha256:UNSIGNED-PAYLOAD"
        return self.run(f"{self.variables}\n{curl} {options} https://{self.host}:7301/photos/2024/a")

    def write(self, number):
        self.sql(f"create table if not exists t (n int); delete from t; insert into t values ({number})")
        self.redis(f"set n {number}")
        self.run(f"echo {number} > photo")
        self.photo("-T photo")

    def read(self):
        return [int(self.sql("select n from t")), int(self.redis("get n")), int(self.photo())]


@pytest.fixture
def shop(ssh):
    for host in FOUNDERS:
        succeed(ssh, host, INSTALL)
    for title in ["Start the cluster", "Connect an application", "Schedule backups"]:
        deploy(ssh, title)
    eventually("the first backup", lambda: ssh(FIRST, f"kintsugi backup verify {TARGET}").returncode == 0)
    application = Shop(ssh)
    application.write(1)
    return application


def ask(ssh, host, words):
    return json.loads(succeed(ssh, host, f"kintsugi {words} --json"))


def await_nodes(ssh, host, count):
    eventually("the nodes", lambda: [node["state"] for node in ask(ssh, host, "node list")["nodes"]] == ["up"] * count)


def check_owners(ssh, host):
    assert succeed(ssh, host, f"find /var/lib/kintsugi {SHARE} -ignore_readdir_race ! -user kintsugi") == ""


def stop(ssh, *hosts):
    for host in hosts:
        succeed(ssh, host, "systemctl stop kintsugi")


def test_the_three_runbooks(ssh, shop):
    before = ask(ssh, FIRST, f"backup create {TARGET}")["id"]
    shop.write(2)
    shop.photo("-X DELETE")
    follow(ssh, section("backup", "I deleted something").replace("--id ID", f"--id {before}"))
    assert (shop.read(), shop.sql("select n from t", "orders-old")) == ([1, 2, 1], "1")

    shop.write(3)
    ask(ssh, FIRST, "key rotate")
    assert "has a majority" in ssh(FIRST, RECOVER).stderr
    assert "Node 2 still runs" in ssh(FIRST, f"KINTSUGI_PASSWORD_FILE=shop.password {RECOVER}").stderr
    stop(ssh, SECOND, THIRD)
    eventually("the outage", lambda: ssh(FIRST, "kintsugi status").stdout.startswith("Unavailable"))
    assert ssh(FIRST, "kintsugi recover").returncode == 64
    recovery, rejoining = section("backup", "A majority is lost").split("\n[Add hosts]")
    follow(ssh, recovery)
    ssh(SECOND, "systemctl start --no-block kintsugi")
    eventually("the fence", lambda: ssh(SECOND, "ls /var/lib/kintsugi/fenced-by-*").returncode == 0)
    follow(ssh, rejoining)
    await_nodes(ssh, FIRST, 2)
    shop.host = SECOND
    assert shop.read() == [3, 3, 3]
    check_owners(ssh, FIRST)

    shop.write(4)
    latest = ask(ssh, FIRST, f"backup create {TARGET}")["id"]
    stop(ssh, FIRST, SECOND)
    for host in FOUNDERS:
        succeed(ssh, host, "rm -r /etc/kintsugi /var/lib/kintsugi/* cluster.seed")
    deploy(ssh, "Start the cluster")
    follow(ssh, section("backup", "The site is gone").replace("--id ID", f"--id {latest}"))
    assert shop.read() == [4, 4, 4]
    eventually("the next backup", lambda: ask(ssh, FIRST, "backup status").get("last_written"))
    check_owners(ssh, FIRST)


def test_a_recovery_that_fails_or_is_interrupted_is_repeated(ssh, shop):
    shop.host = THIRD
    assert shop.read() == [1, 1, 1]
    stop(ssh, FIRST, SECOND)
    eventually("the outage", lambda: ssh(THIRD, "kintsugi status").stdout.startswith("Unavailable"))
    assert ssh(THIRD, f"{RECOVER} --survivors /nowhere").returncode == 73
    eventually("the old node", lambda: ssh(THIRD, "kintsugi status").stdout.startswith("Unavailable"))

    # A mount point cannot be renamed: first among the old files, and then the seed.
    for obstacle in ["/var/lib/kintsugi/peer.runs.a", "/etc/kintsugi/cluster.seed"]:
        stop(ssh, THIRD)
        succeed(ssh, THIRD, f"mount --bind {obstacle} {obstacle}")
        assert "busy" in ssh(THIRD, RECOVER).stderr
        assert "was interrupted" in ssh(THIRD, "kintsugi serve --config /etc/kintsugi/node.yaml").stderr
        succeed(ssh, THIRD, f"umount {obstacle}")
    succeed(ssh, THIRD, RECOVER)
    assert shop.read() == [1, 1, 1]
    succeed(ssh, THIRD, "kintsugi journal verify /var/lib/kintsugi/lost-before-*")
    stop(ssh, THIRD)
    assert "different histories" in ssh(THIRD, f"{RECOVER} --survivors /var/lib/kintsugi/lost-before-*").stderr
    assert "Another" in ssh(THIRD, f"flock /run/kintsugi-recover.lock {RECOVER}").stderr


def test_a_fresh_host_recovers_from_the_archive(ssh, shop):
    shop.run(f"kintsugi backup schedule {TARGET} --continuous; scp backup.key {FRESH}:")
    eventually("the base", lambda: ssh(FIRST, f"kintsugi backup verify {TARGET} --replay").returncode == 0)
    stop(ssh, *FOUNDERS)
    succeed(ssh, FRESH, INSTALL)
    assert ssh(FRESH, f"{RECOVER} --from {TARGET} --host {FIRST}").returncode == 64
    receipt = json.loads(succeed(ssh, FRESH, f"{RECOVER} --from {TARGET} --host {FRESH} --json"))
    shop.host = FRESH
    assert (receipt["dir"], shop.read()) == ("/var/lib/kintsugi", [1, 1, 1])
    check_owners(ssh, FRESH)
    succeed(ssh, FRESH, f"kintsugi node add {SECOND} --out new.join; scp new.join {SECOND}:")
    succeed(ssh, SECOND, "rm -r /etc/kintsugi /var/lib/kintsugi/*; kintsugi setup --seed new.join")
    await_nodes(ssh, FRESH, 2)


@pytest.mark.usefixtures("shop")
def test_doctor_sees_what_another_host_lacks(ssh):
    def doctor():
        return ssh(FIRST, "kintsugi doctor").stdout

    eventually("a clean result", lambda: "No problems" in doctor())
    wall = "table ip wall { chain in { type filter hook input priority 0; udp dport 7101 drop; }; }"
    succeed(ssh, SECOND, f"nft '{wall}'")
    eventually("the firewall", lambda: "node 2: no UDP arrives from node 1, 3" in doctor())
    succeed(ssh, SECOND, "nft delete table ip wall")
    eventually("a clean result", lambda: "No problems" in doctor())
    succeed(ssh, THIRD, f"umount {SHARE}; chown kintsugi {SHARE}; systemctl restart kintsugi")
    eventually("the share", lambda: f"node 3: {SHARE} lacks the last backup" in doctor())
