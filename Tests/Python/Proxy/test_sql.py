"""SQL clients of both kinds of database through `kintsugi proxy`, while no node fails."""

import contextlib
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from psycopg import errors

from harness.local import LocalCluster
from harness.nodes import HOST, TIMEOUT, eventually
from harness.postgres import Space
from harness.proxy import Proxy
from harness.proxy_sql import KINDS, Database, await_links, await_states
from harness.streams import Consumer
from harness.testing import BINARY, PASSWORD, PORT, PROXY_PORT


@pytest.fixture(scope="module")
def listeners():
    return ("postgres",)


@pytest.fixture(scope="module")
def databases(cluster):
    cluster.ask("cluster", "balance", "off")
    return {kind: Database(cluster, f"my_{kind}", kind) for kind in KINDS}


@pytest.fixture(params=KINDS)
def database(request, databases):
    databases[request.param].run("delete from t")
    return databases[request.param]


@pytest.fixture
def stock(databases):
    return databases["postgres"]


@pytest.fixture(scope="module")
def file(cluster, databases):
    cluster.say("connect", "my_database", "--proxy", "--output", str(cluster.folder / "proxy.conf"))
    return cluster.folder / "proxy.conf"


def value(session, sql):
    return session.execute(sql).fetchone()[0]


def test_a_client_needs_only_the_password(proxy, databases):
    database = databases["database"]
    for name in ("app", "postgres", ""):
        with database.connect(proxy, dbname=name) as session:
            assert value(session, "select current_database()") == "my_database"
    with pytest.raises(psycopg.OperationalError, match='"mistyped" does not exist'):
        database.connect(proxy, dbname="mistyped")
    with pytest.raises(psycopg.OperationalError, match="password authentication failed"):
        database.connect(proxy, password="wrong")


def test_copy_passes_in_both_directions(proxy, database):
    rows = "".join(f"{number}\n" for number in range(20_000)).encode()
    with database.connect(proxy) as session:
        with session.cursor().copy("copy t from stdin") as copy:
            copy.write(rows)
        with session.cursor().copy("copy (select id from t order by id) to stdout") as copy:
            assert b"".join(copy) == rows


def test_a_session_follows_the_leader_with_its_state_and_cancel_key(cluster, proxy, database):
    with database.connect(proxy) as session, database.connect(proxy) as holder, ThreadPoolExecutor() as threads:
        session.execute("set time zone 'Asia/Tokyo'")
        session.execute("select set_config('app.tenant', 'seven', false)")
        session.execute("insert into t values (%s)", [1], prepare=True)
        session.pgconn.prepare(b"", b"select $1::int + 1")
        await_links(proxy, cluster, database.hand_over())
        assert session.pgconn.exec_prepared(b"", [b"41"]).get_value(0, 0) == b"42"
        session.execute("insert into t values (%s)", [2], prepare=True)
        assert (
            value(session, "select current_setting('timezone') || current_setting('app.tenant')") == "Asia/Tokyoseven"
        )

        holder.execute("select pg_advisory_lock(1)")
        waiting = threads.submit(session.execute, "select pg_advisory_lock(1)")
        eventually("the cancel", lambda: session.cancel() or waiting.done())
        assert isinstance(waiting.exception(), errors.QueryCanceled)


def test_a_question_does_no_harm_to_a_session_that_cannot_move(proxy, stock):
    long_text = f"select length('{'x' * 100_000}')"
    with contextlib.ExitStack() as stack:
        listener, large, blocked, holder, _ = (stack.enter_context(stock.connect(proxy)) for _ in range(5))
        holder.execute("create table held (id int)")
        listener.execute("listen news")
        large.execute(long_text, prepare=True)
        blocked.execute("select * from held", prepare=True)
        with holder.transaction():
            holder.execute("lock held")
            for session in (listener, large, blocked):
                session.execute("select 1")
            # Each is asked in this time.
            time.sleep(1)
            assert value(blocked, "show lock_timeout") == "0"
            holder.execute("notify news, 'first'")
        assert [notice.payload for notice in listener.notifies(stop_after=1, timeout=TIMEOUT)] == ["first"]
        assert large.execute(long_text, prepare=True).fetchone() == (100_000,)
        assert value(large, "select count(*) from pg_prepared_statements") == 1


def test_a_session_that_an_administrator_has_ended_stays_ended(proxy, database):
    with database.connect(proxy) as session:
        await_links(proxy, database.cluster, leader := database.leader())
        process = value(session, "select pg_backend_pid()")
        await_states(proxy, 1)
        assert database.run(f"select pg_terminate_backend({process})", node=leader) == [True]
        await_states(proxy, 0)
        with pytest.raises(errors.AdminShutdown):
            session.execute("select 1")


def test_a_revoked_user_gets_nothing_more(cluster, database, tmp_path):
    password = cluster.ask("user", "add", "clerk", "--space", database.name, "--can", "write")["password"]
    (tmp_path / "password").write_text(password)
    login = ["--user", "clerk", "--password-file", str(tmp_path / "password"), "--connect", cluster.address(1, "redis")]
    cluster.run("connect", *login, "--proxy", "--output", str(tmp_path / "clerk.conf"))
    with Proxy(BINARY, tmp_path / "clerk.conf", PROXY_PORT, password) as proxy:
        with database.connect(proxy, user="postgres", dbname="postgres") as session:
            session.execute("insert into t values (1)")
            await_states(proxy, 1)
            cluster.ask("user", "grant", "clerk", "--space", database.name, "--can", "read")
            await_states(proxy, 0)
            with pytest.raises(errors.AdminShutdown):
                session.execute("select 1")
        with database.connect(proxy) as session, pytest.raises(psycopg.Error, match=r"permission denied|read-only"):
            session.execute("insert into t values (2)")
        cluster.ask("user", "remove", "clerk")
        with pytest.raises(psycopg.OperationalError):
            database.connect(proxy)


def test_stale_reads_pass(proxy, database):
    database.run("insert into t values (1)")
    with database.connect(proxy, options="-c kintsugi.read=stale") as session:
        eventually("the row", lambda: value(session, "select count(*) from t") == 1)
        assert database.kind == "database" or value(session, "select pg_is_in_recovery()")


def test_sigterm_lets_a_transaction_end(proxy, database):
    with database.connect(proxy) as busy, database.connect(proxy) as idle:
        with busy.transaction():
            busy.execute("insert into t values (1)")
            proxy.process.terminate()
            with pytest.raises(psycopg.OperationalError):
                eventually("the idle session's end", lambda: not idle.execute("select 1"))
        assert proxy.process.wait(TIMEOUT) == 0
    assert database.run("select id from t") == [1]


@pytest.mark.long
def test_a_client_that_does_not_read_fills_no_memory(proxy, stock):
    def resident_megabytes():
        with open(f"/proc/{proxy.process.pid}/statm") as sizes:
            return int(sizes.read().split()[1]) * 4096 >> 20

    with stock.connect(proxy) as session:
        before = resident_megabytes()
        with session.cursor().copy("copy (select repeat('x', 99999) from generate_series(1, 2000)) to stdout") as copy:
            query = "select count(*) from pg_stat_activity where wait_event = 'ClientWrite'"
            eventually("the server to wait", lambda: all(stock.run(query) == [1] for _ in range(10)))
            assert resident_megabytes() - before < 20
            assert sum(map(len, copy)) == 200_000_000


@pytest.mark.long
def test_a_change_stream_passes(cluster, proxy, tmp_path):
    space = Space(cluster, "feed", "--logical-decoding")
    url = f"postgresql://app:{PASSWORD}@{HOST}:{proxy.postgres_port}/feed"
    with Consumer(space.program("pg_recvlogical"), url, "feed", tmp_path / "changes") as consumer:
        assert consumer.create().returncode == 0
        consumer.follow()
        space.run("insert into t values (7)")
        eventually("the change", lambda: consumer.inserted("t") == {7})


@pytest.mark.long
def test_a_restore_closes_its_sessions(cluster, proxy, database, tmp_path):
    cluster.ask("backup", "create", str(tmp_path / "backup"), "--space", database.name)
    with database.connect(proxy) as session:
        session.execute("insert into t values (1)")
        await_states(proxy, 1)
        cluster.ask("backup", "restore", str(tmp_path / "backup"), "--space", database.name, "--replace")
        with pytest.raises(psycopg.OperationalError):
            session.execute("select * from t")
    with database.connect(proxy) as session:
        assert value(session, "select count(*) from t") == 0


@pytest.mark.long
def test_a_conversion_closes_its_sessions(cluster, proxy):
    database = Database(cluster, "growing", "database")
    with database.connect(proxy) as session:
        await_states(proxy, 1)
        cluster.ask("space", "convert", "growing", "--kind", "postgres")
        await_states(proxy, 0)
        with pytest.raises(errors.AdminShutdown):
            session.execute("select * from t")
    with database.connect(proxy) as session:
        assert value(session, "select count(*) from t") == 0


@pytest.mark.parametrize("flags", [(), ("--tls",)])
def test_psql_reaches_a_local_cluster_without_users(tmp_path, flags):
    with LocalCluster(BINARY, tmp_path / "cluster", PORT + 20) as local:
        local.start(1, *flags)
        local.say("space", "create", "shop", "--kind", "database")
        local.say("connect", "--proxy", "--output", tmp_path / "local.conf")
        words = [BINARY, "proxy", tmp_path / "local.conf", "--", "sh", "-c", 'psql -XAt "$DATABASE_URL"']
        done = subprocess.run(
            words, input="select current_database()", capture_output=True, text=True, timeout=TIMEOUT, check=False
        )
        assert done.stdout == "shop\n", done.stderr
