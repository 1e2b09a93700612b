"""The probes and the verdict follow what clients meet with."""

import contextlib
import json
import os
import socket
import subprocess
from urllib.error import HTTPError
from urllib.request import urlopen

import psycopg
import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from harness.nodes import ENVIRONMENT, HOST, NODES, TIMEOUT, Cluster, eventually
from harness.sickness import Disk
from harness.testing import BINARY, PASSWORD, PORT

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="a loop device needs root")


@pytest.fixture
def cluster(tmp_path):
    with Cluster(BINARY, tmp_path, PORT) as cluster:
        yield cluster


def page(cluster, path, node=1):
    try:
        with urlopen(f"http://{HOST}:{cluster.port(node, 'console')}{path}", timeout=TIMEOUT) as response:
            return response.read().decode()
    except HTTPError as error:
        return error.read().decode()


def readiness(cluster, node):
    return json.loads(page(cluster, "/readyz", node))


def status_on_host(cluster):
    command = [BINARY, "status", "--dir", cluster.data(1)]
    done = subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True, timeout=TIMEOUT, check=False)
    return done.stdout + done.stderr


def takes_write(cluster, node):
    with contextlib.suppress(redis.RedisError):
        return redis.Redis(HOST, cluster.port(node, "redis"), retry=Retry(NoBackoff(), 0)).set("key", "value")


@needs_root
def test_status_works_on_a_host_whose_disk_has_died(cluster):
    with Disk(cluster.data(1), 1500) as disk:
        cluster.require_password(PASSWORD)
        cluster.start(*NODES)
        disk.die()
        # Something has to be written for the node to notice.
        cluster.ask("space", "create", "carts")
        eventually("the remedy", lambda: "Replace the disk of node 1. " in status_on_host(cluster))
        assert "corrupt" not in status_on_host(cluster)
        assert readiness(cluster, 1)["ok"], "it forwards its clients' writes"
        cluster.kill(1)
        assert "gives input/output errors" in status_on_host(cluster)


@needs_root
@pytest.mark.long
def test_a_node_that_refuses_writes_for_its_dead_disk_is_not_ready(cluster):
    def insert():
        with contextlib.suppress(psycopg.Error), psycopg.connect(url, autocommit=True) as session:
            return session.execute("insert into log select repeat('y', 1000) from generate_series(1, 2000)")

    url = f"postgresql://{cluster.address(2, 'postgres')}/shop"
    with Disk(cluster.data(1), 1500) as disk:
        cluster.flags, cluster.request_timeout = ["--max-memory", "64mb"], "5s"
        cluster.start(*NODES)
        cluster.ask("space", "create", "shop", "--kind", "database")
        with psycopg.connect(url, autocommit=True) as session:
            session.execute("create table log (line text)")
        disk.die()
        # Node 1 has to keep these pages in memory.
        for _ in range(40):
            eventually("an insert", insert)
        eventually("the probe", lambda: not takes_write(cluster, 1) and not readiness(cluster, 1)["ok"])
        assert "another node would serve" in readiness(cluster, 1)["reason"]
        assert takes_write(cluster, 2)
        assert readiness(cluster, 2)["ok"]


def test_too_many_connections_are_a_finding_that_the_operator_can_read(cluster):
    cluster.flags = ["--max-clients", "8"]
    cluster.start(*NODES)
    with contextlib.ExitStack() as crowd:

        def is_found():
            client = crowd.enter_context(socket.create_connection((HOST, cluster.port(1, "redis")), TIMEOUT))
            client.sendall(b"PING\r\n")
            with contextlib.suppress(ConnectionResetError):
                if client.recv(100).startswith(b"+PONG"):
                    return False
            client.close()
            return "node 1 has too many redis connections" in page(cluster, "/api/v1/overview")

        eventually("the finding", is_found)
        assert status_on_host(cluster).startswith(("Degraded", "Healthy"))
        assert readiness(cluster, 1)["ok"]
    eventually("health", lambda: status_on_host(cluster).startswith("Healthy"))


def test_an_address_that_no_host_holds_is_not_healthy(cluster):
    def causes():
        return [each["cause"] for each in cluster.ask("incidents")["incidents"] if each["state"] == "open"]

    cluster.flags = ["--floating-address", "192.0.2.100"]
    cluster.start(*NODES)
    eventually("the incident", lambda: causes() == ["no address holder"])
    eventually("the verdict", lambda: cluster.say("status").startswith("Degraded: no node holds the floating address"))
    eventually("the metric", lambda: 'kintsugi_findings{topic="address"} 1\n' in page(cluster, "/metrics"))
