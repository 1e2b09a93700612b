"""SQL sessions through `kintsugi proxy`, while nodes stop, die and freeze."""

import contextlib
import itertools
import os
import signal
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest

from harness.nodes import HOST, NODES, TIMEOUT, eventually
from harness.proxy_sql import KINDS, Database, are_links_at, await_links, await_states
from harness.testing import PASSWORD, ROOT

BOUND = [
    "select pg_advisory_lock(1)",
    "listen news",
    "create temp table scratch (id int)",
    "declare kept cursor with hold for select 1",
    "begin",
]
STATE = "select current_setting('timezone'), current_setting('app.tenant')"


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
def create(cluster, databases):
    """Makes a further database."""
    yield lambda kind, *options: Database(cluster, "other", kind, *options)
    cluster.ask("space", "drop", "other")


@contextlib.contextmanager
def killed(cluster, node):
    cluster.kill(node)
    try:
        yield
    finally:
        cluster.start(node)


@contextlib.contextmanager
def frozen(cluster, node):
    cluster.suspend(node)
    try:
        yield
    finally:
        os.kill(cluster.pid(node), signal.SIGCONT)
        eventually("the nodes to be up", cluster.is_up)


@contextlib.contextmanager
def sessions_at_leader(proxy, database, count):
    with contextlib.ExitStack() as stack:
        leader = database.leader()
        sessions = [stack.enter_context(contextlib.closing(database.connect(proxy))) for _ in range(count)]
        await_links(proxy, database.cluster, leader)
        yield leader, sessions


class Writers:
    """Each has one session, and adds new numbers, in and outside transactions. A doubled write would be an error."""

    def __init__(self, proxy, database, reconnects=False):
        self.acknowledged = [[] for _ in range(4)]
        self._connect = lambda: database.connect(proxy)
        self._reconnects = reconnects
        self._numbers = itertools.count()
        self._is_over = threading.Event()
        self._threads = ThreadPoolExecutor(len(self.acknowledged))
        self._runs = []

    def __enter__(self):
        self._runs = [self._threads.submit(self._run, index) for index in range(len(self.acknowledged))]
        self.await_writes()
        return self

    def __exit__(self, *_):
        self._is_over.set()
        for run in self._runs:
            run.result(TIMEOUT)

    def await_writes(self):
        before = [len(numbers) for numbers in self.acknowledged]

        def have_all_written():
            for run in self._runs:
                assert not run.done() or run.result()
            return all(len(numbers) > count for numbers, count in zip(self.acknowledged, before, strict=True))

        eventually("a write of each session", have_all_written)

    def _run(self, index):
        while not self._is_over.is_set():
            with contextlib.suppress(*[psycopg.OperationalError] * self._reconnects), self._connect() as session:
                session.execute(f"set app.tenant = '{index}'")
                while not self._is_over.wait(0.05 * index):
                    number = next(self._numbers)
                    with session.transaction() if number % 2 else contextlib.nullcontext():
                        sql = "insert into t values (%s) returning current_setting('app.tenant')"
                        assert session.execute(sql, [number]).fetchone() == (str(index),)
                    self.acknowledged[index].append(number)

    @property
    def numbers(self):
        return set(itertools.chain(*self.acknowledged))


@pytest.mark.parametrize("fault", [killed, pytest.param(frozen, marks=pytest.mark.long)])
def test_idle_sessions_outlive_the_leader_unless_they_are_bound_to_it(cluster, proxy, database, fault):
    with sessions_at_leader(proxy, database, 2 + len(BOUND)) as (leader, sessions):
        for number, session in enumerate(sessions):
            session.execute("set time zone 'Asia/Tokyo'")
            session.execute(f"set app.tenant = '{number}'")
            session.execute("insert into t values (%s)", [number], prepare=True)
        for session, sql in zip(sessions[2:], BOUND, strict=True):
            session.execute(sql)
        await_states(proxy, 2)
        with fault(cluster, leader):
            for number, session in enumerate(sessions[:2]):
                session.execute("insert into t values (%s)", [number + 100], prepare=True)
                assert session.execute(STATE).fetchone() == ("Asia/Tokyo", str(number))
            for session in sessions[2:]:
                with pytest.raises(psycopg.OperationalError):
                    session.execute("select 1")
    assert set(database.run("select id from t")) == {*range(len(sessions)), 100, 101}


@pytest.mark.long
def test_a_rolling_restart_fails_no_request(cluster, proxy, database):
    with Writers(proxy, database) as writers:
        for node in NODES * 2:
            cluster.stop(node)
            writers.await_writes()
            cluster.start(node)
            database.leader()
    assert set(database.run("select id from t")) == writers.numbers


@pytest.mark.long
def test_a_stopping_node_waits_for_an_open_transaction(cluster, proxy, database):
    if database.kind == "postgres":
        cluster.ask("space", "alter", database.name, "--set", "kintsugi.handover_wait=10s")
    with sessions_at_leader(proxy, database, 2) as (leader, (busy, bound)), ThreadPoolExecutor() as threads:
        bound.execute("listen news")
        with busy.transaction():
            busy.execute("insert into t values (1)")
            stop = threads.submit(cluster.stop, leader)
            with pytest.raises(psycopg.OperationalError):
                eventually("the recall", lambda: not bound.execute("select 1"))
            busy.execute("insert into t values (2)")
        stop.result()
        assert busy.execute("select count(*) from t").fetchone() == (2,)
    cluster.start(leader)


@pytest.mark.long
@pytest.mark.parametrize("fault", [killed, frozen])
def test_the_loss_of_another_node_fails_no_request(cluster, proxy, database, fault):
    with sessions_at_leader(proxy, database, 1) as (leader, (bound,)), Writers(proxy, database) as writers:
        bound.execute("select pg_advisory_lock(1)")
        for node in set(NODES) - {leader}:
            with fault(cluster, node):
                for _ in range(5):
                    writers.await_writes()
            assert database.leader() == leader
        assert bound.execute("select pg_advisory_unlock(1)").fetchone() == (True,)
    assert set(database.run("select id from t")) == writers.numbers


@pytest.mark.long
def test_crashes_lose_and_double_no_acknowledged_write(cluster, proxy, database):
    with Writers(proxy, database, reconnects=True) as writers:
        for fault in (killed, frozen, killed):
            with fault(cluster, database.leader()):
                writers.await_writes()
    assert set(database.run("select id from t")) >= writers.numbers


@pytest.mark.long
@pytest.mark.parametrize(
    ("kind", "options", "own_sql", "others_sql"),
    [
        ("database", ["--strategy", "primary-backup"], None, None),
        ("postgres", ["--strategy", "primary-backup"], None, None),
        ("postgres", ["--set", "kintsugi.move_sessions=off"], None, None),
        ("postgres", [], None, "alter database other set synchronous_commit = off"),
        ("postgres", [], "begin; set local synchronous_commit = off; insert into t values (1); commit", None),
        ("postgres", [], None, "create unlogged table cached (id int)"),
        ("postgres", [], None, "create function f() returns text return set_config('app.new', 'x', false)"),
    ],
)
def test_a_crash_closes_sessions_that_may_have_lost_something(
    cluster, proxy, create, kind, options, own_sql, others_sql
):
    def opens_at_leader():
        with contextlib.closing(database.connect(proxy)):
            return are_links_at(cluster, database.leader())

    database = create(kind, *options)
    # A session that may not move stays where it began, and the proxy takes a moment to hear of a new space.
    eventually("the proxy to know the leader", opens_at_leader)
    with sessions_at_leader(proxy, database, 1) as (leader, (session,)):
        session.execute(own_sql or "select 1")
        # It is asked before this one, whose database allows a crash.
        with contextlib.closing(database.connect(proxy, dbname="my_database")):
            await_states(proxy, 2 if others_sql else 1)
        if others_sql:
            database.run(others_sql)
        with killed(cluster, leader), pytest.raises(psycopg.OperationalError):
            session.execute("select 1")


@pytest.mark.long
def test_an_outdated_statement_fails_as_it_would_have(cluster, proxy, create):
    database = create("database")
    with sessions_at_leader(proxy, database, 1) as (leader, (session,)):
        session.pgconn.prepare(b"all", b"select * from t")
        await_states(proxy, 1)
        database.run("alter table t add column name text")
        with killed(cluster, leader):
            assert b"cached plan must not change" in session.pgconn.exec_prepared(b"all", []).error_message
            assert session.execute("select * from t").fetchall() == []


POOLS = ROOT / "Tests/Python/Postgres/pools"
JARS = [f"/usr/share/java/{name}.jar" for name in ("postgresql", "HikariCP", "slf4j-api")]
WORKERS = {
    "psycopg": ["/usr/bin/python3", POOLS / "psycopg_worker.py"],
    "jdbc": ["java", "-Xmx200m", "-XX:TieredStopAtLevel=1", "-cp", ":".join(JARS), POOLS / "HikariWorker.java"],
    "activerecord": ["ruby", POOLS / "active_record_worker.rb"],
}


@pytest.mark.long
@pytest.mark.skipif(not all(map(os.path.exists, JARS)), reason="needs tools/setup.sh frameworks")
@pytest.mark.parametrize("kind", KINDS)
def test_pools_see_no_error(cluster, proxy, kind):
    shop = Database(cluster, "shop", kind)
    shop.run("create table orders (id serial primary key, client text)")
    login = {"PGHOST": HOST, "PGPORT": str(proxy.postgres_port), "PGUSER": "app", "PGPASSWORD": PASSWORD}
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}

    def count_orders():
        return {name: shop.run(f"select count(*) from orders where client = '{name}'")[0] for name in WORKERS}

    def await_orders():
        before = count_orders()
        eventually(
            "an order from each worker", lambda: all(count > before[name] for name, count in count_orders().items())
        )

    with contextlib.ExitStack() as stack:
        stack.callback(cluster.ask, "space", "drop", "shop")
        workers = {
            name: stack.enter_context(subprocess.Popen(command, env=os.environ | login, **pipes))
            for name, command in WORKERS.items()
        }
        await_orders()
        for node in NODES:
            cluster.stop(node)
            await_orders()
            cluster.start(node)
            leader = shop.leader()
        await_links(proxy, cluster, leader)
        with killed(cluster, leader % 3 + 1):
            await_orders()
        reports = {name: worker.communicate(timeout=TIMEOUT)[0] for name, worker in workers.items()}
        assert {name: worker.returncode for name, worker in workers.items()} == dict.fromkeys(WORKERS, 0)
        assert {name: int(report) for name, report in reports.items()} == count_orders()
