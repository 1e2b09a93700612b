"""Reads from standbys, cancel requests at any node, and copies that are rebuilt on request."""

import contextlib
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from psycopg import errors

from harness import golden
from harness.nodes import HOST, NODES, eventually
from harness.testing import PASSWORD

STALE = "-c kintsugi.read=stale"
SLEEPING = "select 1 from pg_stat_activity where wait_event = 'PgSleep'"


def test_stale_reads_go_to_a_standby_from_any_node_with_the_users_role(shop, user):
    shop.run("insert into t values (1)")
    web = user("web", "connect")
    shop.run("grant select on t to web")
    for node in NODES:
        with shop.connect(node, options=STALE, **web) as session:
            assert session.execute("select pg_is_in_recovery(), current_user").fetchone() == (True, "web")
        eventually("the row", lambda node=node: shop.run("table t", node, options=STALE) == [1])
        with pytest.raises(errors.ReadOnlySqlTransaction):
            shop.run("insert into t values (2)", node, options=STALE)
        assert shop.run("select pg_is_in_recovery()", node) == [False]
    with pytest.raises(psycopg.OperationalError, match="or stale"):
        shop.connect(options="-c kintsugi.read=Stale")


def test_a_standbys_reader_does_not_hold_up_its_replay(shop):
    _, standby, _ = shop.roles()
    with shop.connect(standby, options=STALE) as reader:
        reader.execute("begin; table t")
        shop.run("alter table t add column extra int")
        shop.run("alter table t drop column extra; create table later ()")
        # PostgreSQL's own limit is 30 s.
        eventually("the replay", lambda: shop.run_directly(standby, "select to_regclass('later')") == ["later"], 20)
        with pytest.raises(psycopg.OperationalError):
            reader.execute("select 1")


def test_a_session_on_a_standby_ends_at_a_new_term_and_writes_nothing(cluster, shop):
    _, standby, _ = shop.roles()
    late = """do $$ begin while pg_is_in_recovery() loop perform pg_sleep(0.01); end loop; end $$;
        commit; begin read write; insert into t values (1); commit"""
    with shop.connect(standby, options=STALE) as idle, shop.connect(standby, options=STALE) as busy:
        with ThreadPoolExecutor() as pool:
            request = pool.submit(busy.execute, late)
            eventually(
                "the loop",
                lambda: shop.run_directly(standby, SLEEPING),
            )
            cluster.ask("transfer", "--group", "shop", "--to", str(standby))
            assert request.exception().sqlstate == "57P01"
        with pytest.raises(errors.AdminShutdown):
            idle.execute("select 1")
    assert shop.roles()[0] == standby
    assert shop.run("table t") == []


@contextlib.contextmanager
def balancer(ports):
    """Sends each connection to the next port. Yields its own."""

    def forward(source, sink):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                sink.sendall(data)
            sink.shutdown(socket.SHUT_WR)

    def serve():
        for port in ports:
            ends = [listener.accept()[0], socket.create_connection((HOST, port))]
            for pair in (ends, ends[::-1]):
                threading.Thread(target=forward, args=pair, daemon=True).start()

    with socket.create_server((HOST, 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        yield listener.getsockname()[1]


@pytest.mark.parametrize("options", ["", STALE])
def test_a_cancel_request_works_at_any_node(cluster, shop, options):
    primary, standby, third = shop.roles()
    login = {"user": "anyone", "password": PASSWORD, "sslmode": "disable", "gssencmode": "disable"}
    for node, other in [(primary, standby), (standby, third), (third, primary)]:
        with (
            balancer([cluster.port(node, "postgres"), cluster.port(other, "postgres")]) as port,
            psycopg.connect(host=HOST, port=port, dbname="shop", options=options, **login) as session,
            ThreadPoolExecutor() as pool,
        ):
            sleep = pool.submit(session.execute, "select pg_sleep(30)")
            eventually("the sleep", lambda: any(shop.run_directly(each, SLEEPING) for each in NODES))
            session.cancel_safe()
            assert isinstance(sleep.exception(), errors.QueryCanceled)


@pytest.mark.parametrize("role", [pytest.param(0, marks=pytest.mark.long), 1])
def test_a_copy_is_rebuilt_on_request(cluster, shop, role):
    node = shop.roles()[role]
    shop.run("insert into t values (7)")
    (shop.path(node) / "data/stray").touch()
    golden.expect("space rebuild", cluster.ask("space", "rebuild", "shop", "--node", str(node)))
    assert not (shop.path(node) / "data/stray").exists()
    assert shop.roles()[0] != node
    eventually("the row", lambda: shop.run_directly(node, "table t") == [7])


def test_no_copy_is_rebuilt_that_a_commit_needs(cluster, shop, refusal):
    _, standby, third = shop.roles()
    assert "keeps no copy" in refusal("space", "rebuild", "shop", "--node", "9")
    assert "kind postgres" in refusal("space", "rebuild", "default", "--node", "1")
    cluster.stop(third)
    eventually("its absence", lambda: "down" in [copy["state"] for copy in shop.info()["postgres"]["copies"]])
    assert "a commit needs 2 copies" in refusal("space", "rebuild", "shop", "--node", str(standby))
    cluster.start(third)


def test_a_report_may_hold_up_the_replay_for_as_long_as_is_set(shop):
    shop.alter("--set", "max_standby_streaming_delay=60s", "--set", "hot_standby_feedback=on")
    with shop.connect(options=STALE) as report:
        assert report.execute("select pg_is_in_recovery(), current_setting('hot_standby_feedback')").fetchone() == (
            True,
            "on",
        )
        report.execute("begin; table t")
        shop.run("truncate t")
        report.execute("select pg_sleep(2); commit")
    shop.alter("--set", "max_standby_streaming_delay=", "--set", "hot_standby_feedback=")
