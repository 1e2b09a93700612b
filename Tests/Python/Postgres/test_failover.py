"""The router, and the schedules of decision 0045 that a real PostgreSQL can be made to follow."""

import os
import signal
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing

import psycopg
import pytest
from psycopg import errors

from harness.nodes import NODES, eventually


def test_every_node_serves_the_owner(shop):
    for node in NODES:
        shop.run(f"do $$ begin insert into t values ({node}); end $$", node)
    assert shop.run("select id from t order by id") == [1, 2, 3]
    assert shop.run("show work_mem") == ["7MB"]
    assert "pg_buffercache" in shop.run("select extname from pg_extension")
    with pytest.raises(errors.InsufficientPrivilege):
        shop.run("alter system set fsync = off")
    with pytest.raises(psycopg.OperationalError, match="authentication failed"):
        shop.connect(password="wrong")
    with shop.connect(user="kintsugi_admin") as connection:
        assert connection.execute("show is_superuser").fetchone() == ("off",)


def test_large_pipelines_and_cancel_requests_pass(shop):
    for node in shop.roles()[:2]:
        with shop.connect(node) as connection, ThreadPoolExecutor() as pool:
            with connection.pipeline():
                cursors = [connection.execute("select %s", [str(n) * 1_000_000]) for n in range(10)]
            assert all(cursor.fetchone() == (str(n) * 1_000_000,) for n, cursor in enumerate(cursors))
            sleep = pool.submit(connection.execute, "select pg_sleep(100)")
            eventually("the sleep", lambda: shop.run("select 1 from pg_stat_activity where wait_event = 'PgSleep'"))
            connection.cancel()
            assert isinstance(sleep.exception(), errors.QueryCanceled)


def test_rights_hold_and_their_loss_ends_the_session(cluster, shop):
    password = cluster.ask("user", "add", "report", "--space", "shop", "--can", "read")["password"]
    with shop.connect(user="report", password=password) as connection:
        assert connection.execute("select count(*) from t").fetchone() == (0,)
        for sql in ["insert into t values (1)", "create table u ()", "set role kintsugi_owner", "select lo_creat(-1)"]:
            with pytest.raises(errors.InsufficientPrivilege):
                connection.execute(sql)
        cluster.ask("user", "remove", "report")
        with pytest.raises(psycopg.OperationalError):
            connection.execute("select 1")
    password = cluster.ask("user", "add", "cache", "--space", "default", "--can", "write")["password"]
    with pytest.raises(psycopg.OperationalError, match="permission denied"):
        shop.connect(user="cache", password=password)


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("alter shop --set fsync=off", "recovery depends"),
        ("alter shop --set work_mem=much", "Invalid value"),
        ("alter shop --set max_connections=50", "cannot be lowered"),
        ("alter shop --set max_wal_size=4", "at least 8MB"),
        ("alter shop --extensions none", "not available"),
        ("alter shop --maxmemory 1gb", "no quota"),
        ("alter default --set work_mem=1MB", "kind postgres"),
        ("create template1 --kind postgres", "reserves"),
        ("create big --kind postgres --copies 4", "as many nodes"),
    ],
)
def test_refusals(shared_space, refusal, words, message):
    assert message in refusal("space", *words.split())


def test_a_setting_stays_text(shop):
    shop.alter("--set", r"app.note=a\' fsync = 'off")
    assert shop.run("show app.note") == [r"a\' fsync = 'off"]


def test_nobody_hears_of_a_commit_that_no_standby_has(shop):
    a, b, c = shop.roles()
    with shop.connect(a) as writer, shop.connect(b) as retrier, shop.connect(c) as reader, ThreadPoolExecutor() as pool:
        with shop.without_wal(a, b, c):
            requests = [pool.submit(writer.execute, "insert into t values (1)")]
            eventually("the local commit", lambda: shop.run_directly(a, "table t"))
            writer.cancel()
            requests.append(pool.submit(retrier.execute, "insert into t values (1) on conflict do nothing"))
            requests.append(pool.submit(reader.execute, "table t"))
            assert not wait(requests, timeout=1).done
        assert [request.result().rowcount for request in requests] == [1, 0, 1]


def test_a_large_result_is_read_on_while_it_is_held_but_not_without_limit(shop):
    a, b, c = shop.roles()

    def states(rows):
        query = f"select state || ' ' || wait_event from pg_stat_activity where query like 'select repeat%, {rows})'"
        return shop.run_directly(a, query)

    with shop.connect(a) as writer, shop.connect(a) as near, shop.connect(b) as far, ThreadPoolExecutor() as pool:
        with shop.without_wal(a, b, c):
            pool.submit(writer.execute, "insert into t values (1)")
            eventually("the local commit", lambda: shop.run_directly(a, "table t"))
            query = "select repeat('x', 1000), generate_series(1, {})"
            results = [pool.submit(near.execute, query.format(1200)), pool.submit(far.execute, query.format(9000))]
            eventually("the first result to be read", lambda: states(1200) == ["idle ClientRead"], 8)
            eventually("the second to wait", lambda: states(9000) == ["active ClientWrite"], 8)
            assert not wait(results, timeout=0.5).done
            assert states(9000) == ["active ClientWrite"]
        for result, rows in zip(results, [1200, 9000], strict=True):
            assert [number for _, number in result.result()] == list(range(1, rows + 1))


def test_a_client_that_does_not_read_holds_up_no_other(shop):
    a = shop.roles()[0]
    with shop.connect(a) as slow:
        slow.pgconn.send_query(b"select repeat('x', 1000) from generate_series(1, 50000)")
        eventually("the wait", lambda: shop.run("select 1 from pg_stat_activity where wait_event = 'ClientWrite'", a))
        shop.run("insert into t values (1)", a)
        assert [result.ntuples for result in iter(slow.pgconn.get_result, None)] == [50000]


def test_the_servers_last_error_reaches_the_client(shop):
    for node in shop.roles()[:2]:
        with pytest.raises(errors.AdminShutdown, match="administrator command"):
            shop.run("select pg_terminate_backend(pg_backend_pid()), pg_sleep(10)", node)


def test_a_client_that_stops_sending_is_told_why_its_session_ends(shop):
    for node in shop.roles()[:2]:
        with closing(shop.connect(node)) as session, socket.socket(fileno=os.dup(session.fileno())) as raw:
            session.pgconn.send_query(b"select pg_sleep(10)")
            raw.shutdown(socket.SHUT_WR)
            raw.settimeout(10)
            assert b"the client or its node has closed" in raw.recv(1000)


def test_the_standby_with_the_commit_takes_over_and_the_primary_returns(cluster, shop):
    a, b, c = shop.roles()
    with shop.connect(b) as idle, shop.connect(b) as busy, ThreadPoolExecutor() as pool, shop.without_wal(a, b):
        shop.run("insert into t values (1)")
        idle.execute("begin; insert into t values (2)")
        with shop.without_wal(a, c):
            unknown = pool.submit(busy.execute, "insert into t values (3)")
            eventually("the local commit", lambda: 3 in shop.run_directly(a, "table t"))
            cluster.kill(a)
        assert shop.run("table t", b) == [1]
        assert unknown.exception().sqlstate == "08007"
        with pytest.raises(errors.AdminShutdown):
            idle.execute("commit")
    cluster.start(a)
    assert shop.roles()[0] == c
    assert shop.run_directly(a, "table t") == [1]
    eventually("the incident", lambda: shop.failovers() and shop.failovers()[-1]["state"] == "closed")
    failover = shop.failovers()[-1]
    assert (failover["from"], failover["to"], failover["writes_lost"]) == (a, c, 0)
    assert failover["recovery_ms"]
    for node in NODES:
        eventually("the usual settings", lambda node=node: shop.run_directly(node, "show wal_init_zero") == ["on"])


def test_a_deposed_primary_gives_no_stale_read(cluster, shop):
    a, b, _ = shop.roles()
    with shop.connect(a) as reader, ThreadPoolExecutor() as pool:
        os.kill(cluster.pid(a), signal.SIGSTOP)
        try:
            shop.run("insert into t values (1)", b)
            read = pool.submit(reader.execute, "table t")
        finally:
            os.kill(cluster.pid(a), signal.SIGCONT)
        assert isinstance(read.exception(), psycopg.OperationalError)


def test_the_simulator_passes_and_catches_each_planted_bug(cluster):
    simulate = ["simulate", "--postgres"]
    assert "passed" in cluster.run(*simulate, "--seed", "1", "--runs", "10")
    assert "passed" in cluster.run(*simulate, "--seed", "20000", "--runs", "5")
    # A copy loses its tail between its testimony and its appointment.
    assert "passed" in cluster.run(*simulate, "--seed", "909", "--runs", "1")
    bugs = [line.split()[0] for line in cluster.run(*simulate, "--planted", "list").splitlines()]
    # The search begins at the first seed that catches each.
    for bug, seed in zip(bugs, [3, 8, 4, 23, 1, 1, 2, 19, 1, 1, 7, 1, 28, 5, 4, 1], strict=True):
        with pytest.raises(subprocess.CalledProcessError) as failure:
            cluster.run(*simulate, "--seed", str(seed), "--runs", "300", "--planted", bug)
        assert failure.value.returncode == 10, bug
