"""Sessions that move at a planned handover, and those that must not."""

import contextlib
import os
import random
import threading
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from psycopg import errors
from psycopg.pq import ConnStatus, ExecStatus

from harness.nodes import NODES, eventually

FUNCTIONS = """
    create function enter(tenant text) returns void language plpgsql as $$ begin
      perform set_config('app.tenant', tenant, false); set lock_timeout = '41s'; end $$;
    create function claim(key int) returns bool return pg_try_advisory_lock(key);
    create function subscribe() returns void language plpgsql as 'begin listen news; end';
    create function scratch() returns void language plpgsql as 'begin create temp table if not exists t (); end';
    create function learn() returns void language plpgsql as $$ begin execute 'prepare learnt as select 7'; end $$;
    create function put(key text) returns void language plpgsql as $$ begin
      perform set_config(key, 'put', false); end $$;
    create table jobs as select 'set app.' || 'secret = job' as sql;
    create function work() returns void language plpgsql as 'begin execute (select sql from jobs); end';
    create function size(name text) returns void language plpgsql as $$ begin
      if name is null then raise 'the name is not set'; end if;
      execute format('select count(*) from %I', name); end $$;
    create function demote() returns void language plpgsql as 'begin set role none; end'"""
# All that a session can have, as one value.
STATE = """select current_user, current_setting('app.tenant', true), current_setting('app.' || 'mood', true),
    current_setting('app.' || 'secret', true),
    array(select name || setting from pg_settings where source = 'session' and name !~ '^transaction_' order by 1),
    array(select name || statement from pg_prepared_statements order by 1),
    array(select objid from pg_locks where locktype = 'advisory' and pid = pg_backend_pid() order by 1),
    array(select pg_listening_channels()), array(select name from pg_cursors where is_holdable),
    (select relpersistence from pg_class where oid = 't'::regclass)"""
MOVABLE = [
    "set time zone 'Asia/Tokyo'",
    "set work_mem = '{n}MB'",
    "set search_path = public, pg_catalog",
    "set client_encoding = latin1; set app.mood = 'très {n}'",
    """do $$ begin execute 'set "App"."Mood" to ''{n}'''; end $$""",
    "begin; set local app.mood = 'brief'; commit",
    "select enter('{n}')",
    "select demote()",
    "select learn()",
    "select size('t')",
    "prepare sum{n} (int) as select $1 + {n}",
    "reset all",
    "discard all",
]
BOUND = [
    "select claim({n})",
    "select subscribe()",
    "select scratch()",
    "declare kept{n} cursor with hold for select 1",
    "select set_config('app.' || 'secret', '{n}', false)",
    "select put('app.secret')",
    "select work()",
    "do $$ begin execute (select sql from jobs); end $$",
    "prepare twice{n} as select 1; insert into t values (-{n})",
]


def hand_over(space):
    """Returns the new primary."""
    successor = space.roles()[1]
    space.cluster.ask("transfer", "--group", space.name, "--to", str(successor))
    return successor


@contextlib.contextmanager
def sessions(space, count, **options):
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(space.connect(NODES[number % 3], **options)) for number in range(count)]


def test_idle_sessions_keep_their_settings_statements_and_cancel_keys(shop):
    with sessions(shop, 3) as pool, ThreadPoolExecutor() as threads:
        for number, session in enumerate(pool):
            session.execute("set time zone 'Asia/Tokyo'")
            session.execute("insert into t values (%s)", [number], prepare=True)
            session.pgconn.prepare(b"", b"select $1::int + 1")
        hand_over(shop)
        for number, session in enumerate(pool):
            assert session.pgconn.exec_prepared(b"", [b"41"]).get_value(0, 0) == b"42"
            session.execute("insert into t values (%s)", [number + 10], prepare=True)
            assert session.execute("show timezone").fetchone() == ("Asia/Tokyo",)
            sleep = threads.submit(session.execute, "select pg_sleep(100)")
            eventually("the sleep", lambda: shop.run("select 1 from pg_stat_activity where wait_event = 'PgSleep'"))
            session.cancel()
            assert isinstance(sleep.exception(), errors.QueryCanceled)


@pytest.mark.parametrize("rounds", [2, pytest.param(25, marks=pytest.mark.long)])
def test_a_session_keeps_all_its_state_or_is_closed(create, user, rounds):
    seed = int(os.environ.get("SEED", random.getrandbits(32)))
    print(f"SEED={seed}")
    draw = random.Random(seed)
    space = create()
    space.run(FUNCTIONS)
    login = user("ada", "write", "other")
    for _ in range(rounds):
        with sessions(space, 24, prepare_threshold=None, **login) as pool:
            plain = []
            for session in pool:
                statements = draw.sample(MOVABLE, draw.randrange(5)) + draw.sample(BOUND, draw.randrange(3) // 2)
                plain.append(set(statements) <= set(MOVABLE))
                for statement in draw.sample(statements, len(statements)):
                    with contextlib.suppress(errors.UniqueViolation):
                        session.execute(statement.format(n=draw.randrange(1, 6)))
            before = [session.execute(STATE).fetchone() for session in pool]
            hand_over(space)
            held = [key for key in range(1, 6) if space.run(f"select claim({key})") == [True]]
            for session, state, must_move in zip(pool, before, plain, strict=True):
                try:
                    after = session.execute(STATE).fetchone()
                except errors.AdminShutdown:
                    assert not must_move, state
                else:
                    assert after == state
                    assert not set(after[6]) & set(held)


def test_a_setting_whose_name_is_only_in_data_closes_only_its_session(shop):
    shop.run("""create function run(sql text) returns void language plpgsql as 'begin execute sql; end';
        create function look(name text) returns void language plpgsql as $$ begin execute format('table %I', name); end $$;
        create table jobs as select 'set app.' || 'secret = 1' as sql""")
    with sessions(shop, 4) as (innocent, *setters):
        innocent.execute("select look('t')")
        setters[0].execute("select run(%s)", ["set app.secret = 1"])
        setters[1].execute("select run(sql) from jobs")
        setters[2].execute("do $$ begin execute (table jobs); end $$")
        hand_over(shop)
        innocent.execute("select 1")
        for session in setters:
            with pytest.raises(errors.AdminShutdown):
                session.execute("select 1")
    shop.run("drop function run, look; drop table jobs")


def test_an_extensions_setting_outlasts_two_handovers(shop):
    shop.run("create extension pg_trgm")
    with shop.connect() as session:
        session.execute("select set_limit(0.125)")
        for _ in range(2):
            hand_over(shop)
            session.execute("select 1")
        assert session.execute("select show_limit()").fetchone() == (0.125,)
    shop.run("drop extension pg_trgm")


def test_an_outdated_statement_closes_its_session_only_when_it_is_used(shop):
    texts = {b"a": b"table wider", b"b": b"insert into gone values (1)", b"c": b"table gone", b"d": b"select 7"}
    shop.run("create table wider (id int); create table gone (id int)")
    with sessions(shop, 3, prepare_threshold=None) as pool:
        wires = [session.pgconn for session in pool]
        for wire in wires:
            for name, text in (texts | {b"": texts[b"b"]}).items():
                assert wire.prepare(name, text).status == ExecStatus.COMMAND_OK
        shop.run("alter table wider add extra int; drop table gone")
        for _ in range(2):
            hand_over(shop)
            assert [wire.exec_prepared(b"d", []).get_value(0, 0) for wire in wires] == [b"7"] * 3
        pool[0].execute("deallocate a")
        wires[0].prepare(b"a", texts[b"a"])
        assert wires[0].exec_prepared(b"a", []).nfields == 2
        for wire, name in zip(wires, [b"c", b"a", b"b"], strict=True):
            wire.exec_prepared(name, [])
            assert b"prepared statement was outdated" in wire.error_message
            assert wire.status == ConnStatus.BAD
    shop.run("drop table wider")


def test_an_open_transaction_gets_its_time_and_a_late_one_is_closed(shop):
    shop.alter("--set", "kintsugi.handover_wait=4s")
    with sessions(shop, 6) as pool, ThreadPoolExecutor() as threads:
        for number, session in enumerate(pool):
            session.execute(f"begin; insert into t values ({number})")
        commits = [threads.submit(session.execute, "select pg_sleep(2.5); commit") for session in pool[:3]]
        hand_over(shop)
        for commit, punctual, late in zip(commits, pool[:3], pool[3:], strict=True):
            commit.result()
            assert punctual.execute("select count(*) from t").fetchone() == (3,)
            with pytest.raises(errors.AdminShutdown):
                late.execute("commit")
    shop.alter("--set", "kintsugi.handover_wait=")


@pytest.mark.parametrize(
    ("cause", "remedy"),
    [
        ("create unlogged table cache ()", "drop table cache"),
        ("create function put(text) returns text return set_config($1, 'x', false)", "drop function put"),
        ("alter database shop set timezone = 'Japan'", "alter database shop reset all"),
    ],
    ids=["unlogged table", "computed name", "other default"],
)
@pytest.mark.long
def test_a_session_is_closed_if_the_database_puts_its_state_in_doubt(shop, cause, remedy):
    with shop.connect() as session:
        session.execute("table t", prepare=True)
        shop.run(cause)
        hand_over(shop)
        with pytest.raises(errors.AdminShutdown):
            session.execute("select 1")
    shop.run(remedy)


@pytest.mark.long
def test_a_space_can_turn_moving_off_and_a_stopping_node_moves_only_others(cluster, shop):
    shop.alter("--set", "kintsugi.move_sessions=off")
    with shop.connect() as session:
        hand_over(shop)
        with pytest.raises(errors.AdminShutdown):
            session.execute("select 1")
    shop.alter("--set", "kintsugi.move_sessions=")
    a, b, _ = shop.roles()
    with shop.connect(a) as own, shop.connect(b) as other:
        cluster.stop(a)
        other.execute("select 1")
        with pytest.raises(psycopg.OperationalError):
            own.execute("select 1")
    cluster.start(a)


@contextlib.contextmanager
def unfinished_handover(space, command):
    """An open transaction holds it up.

    Yields the successor, a session that has left the primary, the command's future, and what ends the transaction.
    """
    space.alter("--set", "kintsugi.handover_wait=20s")
    a, b, _ = space.roles()
    with space.connect(a) as idle, ThreadPoolExecutor() as threads, contextlib.closing(space.connect(a)) as busy:
        busy.execute("begin")
        answer = threads.submit(command, "transfer", "--group", space.name, "--to", str(b))
        is_there = f"select 1 from pg_stat_activity where pid = {idle.info.backend_pid}"
        eventually("the handover", lambda: not space.run_directly(a, is_there))
        yield b, idle, answer, busy.close
    space.alter("--set", "kintsugi.handover_wait=")


@pytest.mark.long
def test_a_transfer_says_that_its_successor_has_died(cluster, shop, refusal):
    """That is node 1, which is also the only one that the command was given."""
    cluster.ask("transfer", "--group", "shop", "--to", "3")
    with unfinished_handover(shop, refusal) as (successor, _, answer, finish):
        cluster.kill(successor)
        finish()
        assert f"node {successor} is down" in answer.result()
        cluster.start(successor)


@pytest.mark.long
def test_a_request_that_is_cancelled_while_it_is_held_does_not_run(cluster, shop):
    with unfinished_handover(shop, cluster.ask) as (_, session, _, finish):
        session.pgconn.send_query(b"insert into t values (1)")
        session.cancel()
        finish()
        eventually("a reply", lambda: session.pgconn.consume_input() or not session.pgconn.is_busy())
        assert b"was cancelled" in session.pgconn.get_result().error_message
        session.close()
    assert shop.run("table t") == []


@pytest.mark.parametrize("handovers", [3, pytest.param(100, marks=pytest.mark.long)])
def test_busy_clients_see_no_error(shop, handovers):
    is_over = threading.Event()
    numbers = iter(range(10**9))

    def transact(session):
        with session.transaction():
            session.execute("insert into t values (%s)", [next(numbers)])
        return 1

    def copy(session):
        with session.cursor().copy("copy t from stdin") as rows:
            rows.write_row([next(numbers)])
        return 1

    def reconnect(session):
        shop.run(f"insert into t values ({next(numbers)})", random.choice(NODES))
        return 1

    def repeat(step, session):
        rows = 0
        while not is_over.wait(0.01):
            rows += step(session)
        return rows

    def pipeline(session):
        """It always has a request under way."""
        wire, rows = session.pgconn, 0

        def send():
            wire.send_query_params(b"insert into t select $1 from pg_sleep(0.01)", [b"%d" % next(numbers)])
            wire.pipeline_sync()

        def receive():
            assert wire.get_result().status == ExecStatus.COMMAND_OK, wire.error_message
            assert (wire.get_result(), wire.get_result().status) == (None, ExecStatus.PIPELINE_SYNC)

        wire.enter_pipeline_mode()
        send()
        while not is_over.is_set():
            send()
            eventually("a reply", lambda: wire.consume_input() or not wire.is_busy())
            receive()
            rows += 1
        receive()
        wire.exit_pipeline_mode()
        return rows + 1

    with sessions(shop, 12) as pool, ThreadPoolExecutor(12) as threads:
        steps = [transact] * 3 + [copy] * 3 + [reconnect] * 3
        clients = [threads.submit(repeat, step, session) for step, session in zip(steps, pool, strict=False)]
        clients += [threads.submit(pipeline, session) for session in pool[9:]]
        try:
            for _ in range(handovers):
                hand_over(shop)
        finally:
            is_over.set()
        rows = sum(client.result() for client in clients)
    assert shop.run("select count(*) from t") == [rows]
