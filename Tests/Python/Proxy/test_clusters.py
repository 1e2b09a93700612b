"""`kintsugi proxy` and clusters that change, crash or are too old."""

import shutil
import socket
import socketserver
import subprocess
import threading

import psycopg
import pytest
import redis

from harness.nodes import ENVIRONMENT, HOST, NODES, TIMEOUT, Cluster, eventually
from harness.proxy import Proxy
from harness.proxy_sql import Database, await_states
from harness.testing import BINARY, PORT, PROXY_PORT, run


class OwnCluster(Cluster):
    """Its commands run as on a node's machine, and so know its authority."""

    def _target(self):
        return ["--dir", str(self.data(1))]


def file_for(cluster, folder):
    cluster.say("connect", "--proxy", "--output", str(folder / "proxy.conf"))
    return folder / "proxy.conf"


def remembered(file):
    state = file.with_name(file.name + ".state")
    lines = state.read_text().splitlines() if state.exists() else []
    return sorted(line.split()[2] for line in lines if line.startswith("node: "))


@pytest.mark.long
def test_added_and_removed_nodes_are_remembered(tmp_path):
    with Cluster(BINARY, tmp_path, PORT) as cluster:
        cluster.founders = [1]
        cluster.start(1)
        file = file_for(cluster, tmp_path)
        with Proxy(BINARY, file, PROXY_PORT) as proxy:
            client = proxy.client()
            assert client.incr("counter") == 1
            for node in (2, 3):
                cluster.admit(node)
                cluster.start(node)
            eventually("the new nodes", lambda: remembered(file) == ["1", "2", "3"])
            removal = ["node", "remove", 1, "--force", "--connect", cluster.address(2, "redis")]
            eventually("a removal", lambda: run(*removal)[0] == 0)
            eventually("the removal", lambda: remembered(file) == ["2", "3"])
            assert client.incr("counter") == 2
        with Proxy(BINARY, file, PROXY_PORT) as proxy:
            assert proxy.client().incr("counter") == 3


def test_a_rotated_authority_is_remembered_or_at_least_followed(tmp_path):
    (tmp_path / "other").mkdir()
    with OwnCluster(BINARY, tmp_path, PORT) as local:
        local.run("init", "--tls", "--peers", local.address(1, "peer"), "--out", str(tmp_path / "cluster.seed"))
        local.start(1)
        file = file_for(local, tmp_path)
        unwritable = shutil.copy(file, tmp_path / "other/proxy.conf")
        (tmp_path / "other/proxy.conf.state").mkdir()
        with Proxy(BINARY, file, PROXY_PORT) as proxy, Proxy(BINARY, unwritable, PROXY_PORT + 10) as other:
            eventually("the complaint", lambda: "cannot write" in other.log)
            eventually("the first state", lambda: remembered(file))
            authority = local.ask("ca", "rotate", "--overlap", "0")["certificate"]
            eventually("the new authority", lambda: authority in (tmp_path / "proxy.conf.state").read_text())
            assert (proxy.client().incr("counter"), other.client().incr("counter")) == (1, 2)
        assert (tmp_path / "proxy.conf.state").stat().st_mode & 0o777 == 0o600
        with Proxy(BINARY, file, PROXY_PORT) as proxy:
            assert proxy.client().incr("counter") == 3


@pytest.mark.parametrize("work", ["read", "request"])
def test_a_request_that_crashes_nodes_does_not_reach_the_third(tmp_path, work):
    with Cluster(BINARY, tmp_path, PORT, ["--allow-traps"]) as cluster:
        cluster.start(*NODES)
        with Proxy(BINARY, file_for(cluster, tmp_path), PROXY_PORT) as proxy:
            eventually("all nodes", lambda: proxy.metric("serving_nodes") == len(NODES))
            with pytest.raises(redis.RedisError, match="may be what crashes them"):
                proxy.client().get(f"kintsugi-trap-{work}")
            assert sum(is_listening(cluster.port(node, "redis")) for node in NODES) == 1


def is_listening(port):
    with socket.socket() as connection:
        return connection.connect_ex((HOST, port)) == 0


def test_a_recovered_cluster_is_another_history(tmp_path):
    with Cluster(BINARY, tmp_path, PORT) as cluster:
        cluster.start(*NODES)
        with Proxy(BINARY, file_for(cluster, tmp_path), PROXY_PORT) as proxy:
            client = proxy.client()
            assert client.incr("counter") == 1
            assert redis.Redis(HOST, cluster.port(1, "redis")).get("counter") == b"1"
            with proxy.suspended():
                cluster.stop(*NODES)
                assert run("recover", "--dir", tmp_path / "new", "--survivors", cluster.data(1))[0] == 0
            serve = [BINARY, "serve", "--dir", tmp_path / "new", "--redis-listen", cluster.address(1, "redis")]
            with subprocess.Popen(serve, env=ENVIRONMENT, stdout=subprocess.DEVNULL) as node:
                try:
                    assert proxy.client().get("counter") == b"1"
                    with pytest.raises(redis.RedisError):
                        client.incr("counter")
                    assert proxy.client().get("counter") == b"1"
                finally:
                    node.kill()


def test_an_sql_session_does_not_go_on_in_a_recovered_cluster(tmp_path):
    with Cluster(BINARY, tmp_path, PORT) as cluster:
        cluster.listeners = ("postgres",)
        cluster.start(*NODES)
        database = Database(cluster, "shop", "database")
        with Proxy(BINARY, file_for(cluster, tmp_path), PROXY_PORT) as proxy, database.connect(proxy) as session:
            session.execute("insert into t values (1)")
            await_states(proxy, 1)
            assert database.run("select id from t", 1) == [1]
            with proxy.suspended():
                cluster.kill(*NODES)
                assert run("recover", "--dir", tmp_path / "new", "--survivors", cluster.data(1))[0] == 0
            ports = [f"--{name}-listen={cluster.address(1, name)}" for name in ("redis", "postgres")]
            serve = [BINARY, "serve", "--dir", tmp_path / "new", *ports]
            with subprocess.Popen(serve, env=ENVIRONMENT, stdout=subprocess.DEVNULL) as node:
                try:
                    with database.connect(proxy) as newcomer:
                        assert newcomer.execute("select id from t").fetchall() == [(1,)]
                    with pytest.raises(psycopg.OperationalError):
                        session.execute("select id from t")
                finally:
                    node.kill()


class OldNode(socketserver.StreamRequestHandler):
    """Release 0.9.0 takes the proxy's greeting for an unknown command."""

    def handle(self):
        self.rfile.readline()
        self.wfile.write(b"-ERR unknown command 'kintsugi.proxy', with args beginning with: 'greeting' \r\n")
        self.rfile.read()


def test_an_old_cluster_is_said_to_need_an_upgrade(tmp_path):
    with socketserver.ThreadingTCPServer((HOST, 0), OldNode) as node:
        threading.Thread(target=node.serve_forever, daemon=True).start()
        file = tmp_path / "proxy.conf"
        file.touch(0o600)
        file.write_text(f"nodes: {HOST}:{node.server_address[1]}\n")
        with Proxy(BINARY, file, PROXY_PORT) as proxy:
            eventually("the log's line", lambda: "needs all nodes upgraded to 0.10.0" in proxy.log)
            assert proxy.get("/readyz")[0] == 503
            with socket.create_connection((HOST, PROXY_PORT), TIMEOUT) as client:
                client.sendall(b"GET key\r\n")
                assert b"needs all nodes upgraded to 0.10.0" in client.makefile("rb").read()
        node.shutdown()
