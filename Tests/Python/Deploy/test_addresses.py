"""What `init`, `setup` and `connect` give an application, so that it survives a node."""

import json
import os
import re
import signal
import subprocess
import sys
import urllib.parse

import pytest
import redis
import yaml
from secure import OwnCluster, attempt, certificate, output

from harness.nodes import HOST, NODES, TIMEOUT, eventually
from harness.testing import PASSWORD, PORT

SQLALCHEMY = """
import os, sqlalchemy
print(sqlalchemy.create_engine(os.environ["DATABASE_URL"]).connect().exec_driver_sql("select 42").scalar())
"""
DJANGO = """
import dj_database_url, django.conf, django.db
django.conf.settings.configure()
print(django.db.ConnectionHandler({"default": dj_database_url.config()})["default"].cursor().execute("select 42").fetchone()[0])
"""
ASYNCPG = """
import asyncio, asyncpg, os
async def ask(): return await (await asyncpg.connect(os.environ["DATABASE_URL"])).fetchval("select 42")
print(asyncio.run(ask()))
"""
RAILS = """
ActiveRecord::Base.establish_connection(ENV["DATABASE_URL"])
ActiveRecord::Base.establish_connection(ENV["RAILS6_DATABASE_URL"]) if ActiveRecord::VERSION::MAJOR < 7
p ActiveRecord::Base.connection.select_value("select 42")
"""


@pytest.fixture
def cluster(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with OwnCluster(tmp_path, "--tls", "--tls-names", "data.example, *.s3.example") as cluster:
        cluster.start(*NODES)
        cluster.ask("space", "create", "orders", "--kind", "database")
        (tmp_path / "ca.pem").write_text(cluster.authority())
        yield cluster


def printed(command, **variables):
    done = subprocess.run(
        command, env=os.environ | variables, stdout=subprocess.PIPE, text=True, timeout=TIMEOUT, check=False
    )
    return done.stdout.strip()


@pytest.mark.parametrize(
    "words",
    [
        *(f"--address={bad}" for bad in ["", "a.example", "10.0.0.9/24", "10.0.0.1", "fd00:0::2", "127.0.0.9", "::"]),
        *(f"--address={bad}" for bad in ["0.0.0.0", "224.0.0.1", "fe80::1", "10.0.0.9\n}"]),
        "--tls-names=a.example",
        "--tls --tls-names=a,,b",
    ],
)
def test_init_refuses(words):
    done = attempt("init", "--peers", "10.0.0.1,fd00::2,10.0.0.3", *words.split(" "))
    assert (done.returncode, done.stdout) == (64, "")
    assert re.search("is not|needs --tls|Missing value", done.stderr)


def test_setup_opens_the_sentinel_port_and_takes_a_third_of_the_memory(tmp_path):
    output("init", "--peers", HOST, "--out", tmp_path / "seed")
    output("setup", "--seed", tmp_path / "seed", "--into", tmp_path)
    settings = yaml.safe_load((tmp_path / "node.yaml").read_text())
    assert settings["sentinel"] == {"listen": "0.0.0.0:7601"}
    (tmp_path / "node").mkdir()
    with OwnCluster(tmp_path / "node", nodes=[1]) as cluster:
        cluster.start(1)
        half = redis.Redis(HOST, cluster.port(1, "redis"), password=PASSWORD).info("memory")["maxmemory"]
    assert settings["max-memory"] == f"{half * 2 // 3 >> 20}mb"


def test_a_host_outside_the_subnet_holds_no_address(tmp_path):
    output("init", "--peers", HOST, "--address", "2001:db8::9", "--out", tmp_path / "seed")
    done = attempt("setup", "--seed", tmp_path / "seed", "--into", tmp_path)
    assert (done.returncode, "will never hold" in done.stderr) == (0, True)
    assert not (tmp_path / "keepalived.conf").exists()


@pytest.mark.parametrize(
    ("address", "redis_host", "s3_host", "is_served"),
    [
        ("192.0.2.9", "0.0.0.0", "[::]", True),
        ("2001:db8::9", "[::]", "127.0.0.1", True),
        ("2001:db8::9", "0.0.0.0", "[::]", False),
        ("192.0.2.9", "0.0.0.0", "192.0.2.1", False),
        ("192.0.2.9", "127.0.0.1", "127.0.0.1", False),
    ],
)
def test_setup_warns_of_ports_that_miss_the_address(tmp_path, address, redis_host, s3_host, is_served):
    output("init", "--peers", HOST, "--address", address, "--out", tmp_path / "seed")
    (tmp_path / "node.yaml").write_text(f"redis.listen: '{redis_host}:7001'\ns3.listen: '{s3_host}:7301'\n")
    done = attempt("setup", "--seed", tmp_path / "seed", "--into", tmp_path)
    assert (done.returncode, "listens for clients only" not in done.stderr) == (0, is_served)


def test_certificates_have_the_names_of_init(cluster):
    cluster.admit(4)
    cluster.start(4)
    for node, name in [(1, "data.example"), (4, "a.s3.example")]:
        found = certificate(cluster.port(node, "redis"), cluster.authority(), name)
        # libpq 14 looks for an address only among the DNS names.
        assert {("IP Address", HOST), ("DNS", HOST)} <= set(found["subjectAltName"])


def test_connect_says_what_survives(cluster):
    def variables(space):
        return cluster.ask("connect", space, "--password-file", "password")["variables"]

    assert re.search("does not survive.*\nexport REDIS_URL=", cluster.say("connect", "default"))
    assert "socket_timeout" not in variables("default")["REDIS_OPTIONS"]
    assert json.loads(variables("default")["CELERY_OPTIONS"])["broker_use_ssl"]["ssl_cert_reqs"] == "required"
    database = variables("orders")
    assert urllib.parse.urlsplit(database["DATABASE_URL"]).port is None
    eventually("Rails", lambda: printed(["ruby", "-ractive_record", "-e", RAILS], **database) == "42")
    cluster.kill(1)
    for program in [SQLALCHEMY, DJANGO, ASYNCPG]:
        eventually(program, lambda program=program: printed([sys.executable, "-c", program], **database) == "42")


def test_haproxy_follows_nodes_with_tls(cluster, tmp_path):
    text = output("connect", "--haproxy", "--dir", cluster.data(1))
    text = re.sub(r"(bind \S+):7(\d)01", lambda found: f"{found[1]}:{PORT + 50 + int(found[2])}", text)
    (tmp_path / "haproxy.cfg").write_text(text)
    database = f"postgresql://default@{HOST}:{PORT + 52}/orders?sslmode=verify-full&sslrootcert=ca.pem"
    clients = {
        "PONG": f"redis-cli --tls --cacert ca.pem -h {HOST} -p {PORT + 50} ping",
        "42": f"psql -XAt {database} -c values(42)",
        "200": f"curl -s --noproxy * --cacert ca.pem -o /dev/null -w %{{http_code}} https://{HOST}:{PORT + 53}/minio/health/live",
    }

    def all_answer():
        return all(
            printed(command.split(), REDISCLI_AUTH=PASSWORD, PGPASSWORD=PASSWORD) == answer
            for answer, command in [*clients.items()] * len(NODES)
        )

    log = tmp_path / "haproxy.log"
    with (
        log.open("w") as file,
        subprocess.Popen(["/usr/sbin/haproxy", "-db", "-f", "haproxy.cfg"], stderr=file) as proxy,
    ):
        try:
            eventually("the balancer", all_answer)
            os.kill(cluster.pid(1), signal.SIGSTOP)
            eventually("its checks", lambda: log.read_text().count("/node1 is DOWN") >= len(clients))
            eventually("the other nodes", all_answer)
        finally:
            proxy.kill()
