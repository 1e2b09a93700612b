"""`kintsugi connect --proxy`, and how `kintsugi proxy` starts, reloads and stops."""

import contextlib
import json
import re
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest
import redis

from harness.local import LocalCluster
from harness.nodes import ENVIRONMENT, HOST, NODES, TIMEOUT, Cluster, eventually
from harness.proxy import Proxy
from harness.proxy_sql import await_states
from harness.testing import BINARY, PASSWORD, PORT, PROXY_PORT, refusal, space


@pytest.fixture(scope="module")
def listeners() -> tuple[str, ...]:
    return ("postgres", "s3")


def run_proxy(*words: object) -> subprocess.CompletedProcess[str]:
    command = [str(BINARY), "proxy", *map(str, words)]
    return subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True, timeout=TIMEOUT, check=False)


def add_user(cluster: Cluster, name: str, right: str, folder: Path, kind: str = "cache") -> tuple[Path, str]:
    """A user with a space of the same name. Returns the proxy's file, and the password."""
    space(cluster, f"create {name} --kind {kind}")
    password = cluster.ask("user", "add", name, "--space", name, "--can", right)["password"]
    (folder / "password").write_text(password)
    login = ["--user", name, "--password-file", str(folder / "password"), "--connect", cluster.address(1, "redis")]
    cluster.run("connect", *login, "--proxy", "--output", str(folder / "user.conf"))
    return folder / "user.conf", password


def test_a_command_gets_the_url_and_gives_its_exit_code(file: Path) -> None:
    program = "import os, redis, sys; sys.exit(redis.from_url(os.environ['REDIS_URL']).incrby('code', 7))"
    assert run_proxy(file, "--", sys.executable, "-c", program).returncode == 7


def environment_of_a_command(file: Path) -> dict[str, str]:
    done = run_proxy(file, "--", sys.executable, "-c", "import json, os; print(json.dumps(dict(os.environ)))")
    return {name: value for name, value in json.loads(done.stdout).items() if ENVIRONMENT.get(name) != value}


def test_a_user_without_a_cache_gets_only_its_own_protocol(cluster: Cluster, tmp_path: Path) -> None:
    file, password = add_user(cluster, "orders", "write", tmp_path, "database")
    variables = environment_of_a_command(file)
    assert re.fullmatch(
        rf"postgresql://orders:{password}@{HOST}:\d+/orders\?sslmode=disable", variables["DATABASE_URL"]
    )
    assert not {"REDIS_URL", "AWS_ENDPOINT_URL"} & set(variables)

    file, _ = add_user(cluster, "photos", "write", tmp_path, "files")
    variables = environment_of_a_command(file)
    users = {each["user"]: each for each in cluster.ask("user", "list")["users"]}
    assert (variables["S3_BUCKET"], [variables["AWS_ACCESS_KEY_ID"]]) == ("photos", users["photos"]["access_keys"])
    assert not {"REDIS_URL", "DATABASE_URL"} & set(variables)
    with Proxy(BINARY, file, PROXY_PORT) as proxy:
        eventually("all nodes", lambda: proxy.metric("serving_nodes") == len(NODES))


def test_a_port_of_the_file_that_is_taken_is_an_error(file: Path) -> None:
    with socket.create_server((HOST, PROXY_PORT)):
        file.write_text(f"{file.read_text()}redis-listen: {HOST}:{PROXY_PORT}\npostgres-listen: off\ns3-listen: off\n")
        refused = run_proxy(file)
    assert (refused.returncode, "--redis-listen" in refused.stderr) == (69, True)


def test_a_command_gets_the_proxys_signals(file: Path) -> None:
    program = "import signal; print(flush=True); signal.pause()"
    words = [str(BINARY), "proxy", str(file), "--", sys.executable, "-c", program]
    with subprocess.Popen(words, env=ENVIRONMENT, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as proxy:
        assert proxy.stdout and proxy.stderr
        proxy.stdout.readline()
        next(line for line in proxy.stderr if "serving Redis clients" in line)
        proxy.terminate()
        assert proxy.wait(TIMEOUT) == 128 + 15


def test_what_would_give_the_password_away_is_refused(cluster: Cluster, file: Path) -> None:
    assert file.stat().st_mode & 0o777 == 0o600
    assert "--allow-remote" in run_proxy(file, "--redis-listen", f"0.0.0.0:{PROXY_PORT}").stderr
    file.chmod(0o640)
    refused = run_proxy(file)
    assert (refused.returncode, "chmod 600" in refused.stderr) == (78, True)
    assert "--password-file" in refusal(cluster, f"connect --user nobody --proxy --output {file}")


def test_a_user_has_its_own_rights_until_it_is_removed(cluster: Cluster, tmp_path: Path) -> None:
    file, password = add_user(cluster, "shop", "write", tmp_path)
    with Proxy(BINARY, file, PROXY_PORT, password) as proxy:
        client = proxy.client()
        assert client.set("key", "value")
        with pytest.raises(redis.AuthenticationError):
            proxy.client(password=PASSWORD)
        with pytest.raises(redis.exceptions.NoPermissionError):
            client.client_list()

        cluster.ask("user", "remove", "shop")
        with pytest.raises(redis.RedisError):
            client.get("key")
        with pytest.raises(redis.AuthenticationError):
            proxy.client().get("key")


def test_a_password_is_changed_without_downtime(cluster: Cluster, tmp_path: Path) -> None:
    file, old = add_user(cluster, "till", "write", tmp_path)
    space(cluster, "create tills --kind database")
    cluster.ask("user", "grant", "till", "--space", "tills", "--can", "write")

    def session(password: str) -> psycopg.Connection:
        return psycopg.connect(host=HOST, port=proxy.postgres_port, dbname="tills", password=password, autocommit=True)

    def is_accepted(password: str) -> bool:
        with contextlib.suppress(redis.AuthenticationError):
            return bool(proxy.client(password=password).ping())
        return False

    with Proxy(BINARY, file, PROXY_PORT, old) as proxy:
        new = cluster.ask("user", "passwd", "till", "--keep-old")["password"]
        file.write_text(file.read_text().replace(old, new))
        proxy.reload()
        eventually("the new password", lambda: is_accepted(new))
        clients = {password: proxy.client(password=password) for password in (old, new)}
        sessions = {password: session(password) for password in (old, new)}

        cluster.ask("user", "passwd", "till", "--drop-old")
        eventually("the old password to end", lambda: not is_accepted(old))
        with pytest.raises(redis.RedisError):
            clients[old].get("key")
        with pytest.raises(psycopg.OperationalError):
            sessions[old].execute("select 1")
        assert clients[new].set("key", "value")
        assert sessions[new].execute("select 1").fetchone() == (1,)


def test_a_users_sessions_wait_for_a_restart_of_all_nodes(cluster: Cluster, tmp_path: Path) -> None:
    file, password = add_user(cluster, "ledger", "write", tmp_path, "database")
    with Proxy(BINARY, file, PROXY_PORT, password) as proxy, ThreadPoolExecutor(8) as pool:
        login = {"host": HOST, "port": proxy.postgres_port, "dbname": "ledger", "password": password}
        sessions = [psycopg.connect(**login, autocommit=True) for _ in range(8)]
        await_states(proxy, len(sessions))
        cluster.kill(*NODES)
        answers = [pool.submit(session.execute, "select 1") for session in sessions]
        cluster.start(*NODES)
        assert [answer.result().fetchone() for answer in answers] == [(1,)] * len(sessions)


@pytest.mark.long
def test_workers_get_a_connection_error_from_a_long_outage(cluster: Cluster, proxy: Proxy) -> None:
    worker, reader = proxy.client(), proxy.client()
    worker.connection.send_command("BRPOP", "outage", 0)
    eventually("the wait", lambda: reader.info("clients")["blocked_clients"])
    cluster.stop(*NODES)
    try:
        reader.connection.send_command("GET", "outage")
        for client in (worker, reader):
            with pytest.raises(redis.ConnectionError):
                client.connection.read_response()
    finally:
        cluster.start(*NODES)


def test_a_reader_gets_the_nodes_own_refusal(cluster: Cluster, tmp_path: Path) -> None:
    file, password = add_user(cluster, "reports", "read", tmp_path)
    with Proxy(BINARY, file, PROXY_PORT, password) as proxy:
        client = proxy.client()
        with pytest.raises(redis.exceptions.NoPermissionError, match="'set' command"):
            client.set("key", "value")
        assert client.get("key") is None


def test_large_values_and_long_pipelines_pass(file: Path) -> None:
    with Proxy(BINARY, file, PROXY_PORT, PASSWORD) as proxy:
        client = proxy.client()
        value = b"\r\n" * 1_000_000
        client.set("large", value)
        assert client.getdel("large") == value
        pipeline = client.pipeline(transaction=False)
        for _ in range(2500):
            pipeline.incr("long")
        assert pipeline.execute() == list(range(1, 2501))


def test_a_client_that_ends_with_nonsense_gets_its_earlier_replies(file: Path) -> None:
    with Proxy(BINARY, file, PROXY_PORT, PASSWORD), socket.create_connection((HOST, PROXY_PORT), TIMEOUT) as client:
        client.sendall(f"AUTH {PASSWORD}\r\nINCR inline\r\n*x\r\n".encode())
        assert client.makefile("rb").read() == b"+OK\r\n:1\r\n-ERR Protocol error: invalid multibulk length\r\n"


def test_it_starts_without_a_node_reloads_learns_the_others_and_drains(cluster: Cluster, tmp_path: Path) -> None:
    file = tmp_path / "proxy.conf"
    file.touch(0o600)
    file.write_text(f"nodes: {HOST}:{PROXY_PORT + 9}\npassword: {PASSWORD}\n")
    with Proxy(BINARY, file, PROXY_PORT, PASSWORD) as proxy:
        assert proxy.get("/readyz")[0] == 503
        waiting = socket.create_connection((HOST, PROXY_PORT), TIMEOUT)
        waiting.sendall(f"AUTH {PASSWORD}\r\nINCR held\r\n".encode())

        file.write_text("nonsense")
        proxy.reload()
        eventually("the complaint", lambda: "The former settings stay" in proxy.log)
        file.write_text(f"nodes: {cluster.address(2, 'redis')}\npassword: {PASSWORD}\n")
        proxy.reload()
        eventually("all nodes", lambda: proxy.metric("serving_nodes") == len(NODES))
        assert proxy.get("/readyz")[0] == 200

        proxy.process.terminate()
        with waiting:
            assert waiting.makefile("rb").read() == b"+OK\r\n:1\r\n"
        assert proxy.process.wait(TIMEOUT) == 0


def test_a_proxy_that_stops_loses_no_job_and_ends_every_wait(file: Path) -> None:
    jobs = 20_000
    done: list[bytes] = []

    def work(client: redis.Redis) -> None:
        with contextlib.suppress(redis.ConnectionError):
            while job := client.brpop("drained"):
                done.append(job[1])

    with Proxy(BINARY, file, PROXY_PORT, PASSWORD) as proxy, ThreadPoolExecutor(9) as pool:
        idle = pool.submit(proxy.client().brpop, "nothing")
        eventually("the idle worker", lambda: proxy.client().info()["blocked_clients"])
        proxy.client().lpush("drained", *range(jobs))
        workers = [pool.submit(work, proxy.client()) for _ in range(8)]
        eventually("some jobs", lambda: done)
        proxy.process.terminate()
        assert proxy.process.wait(TIMEOUT) == 0
        assert idle.result() is None
        for worker in workers:
            worker.result()
    with Proxy(BINARY, file, PROXY_PORT, PASSWORD) as proxy:
        assert sorted(map(int, done + proxy.client().lrange("drained", 0, -1))) == list(range(jobs))


@pytest.mark.parametrize("flags", [(), ("--tls",)])
def test_a_local_cluster_needs_no_user(tmp_path: Path, flags: tuple[str, ...]) -> None:
    with LocalCluster(BINARY, tmp_path / "cluster", PORT + 20) as local:
        local.start(1, *flags)
        local.say("connect", "--proxy", "--output", tmp_path / "local.conf")
        assert ("BEGIN CERTIFICATE" in (tmp_path / "local.conf").read_text()) == bool(flags)
        with Proxy(BINARY, tmp_path / "local.conf", PROXY_PORT) as proxy:
            assert proxy.client().incr("counter") == 1
