"""Clients that take all locks, are refused, close early or vanish."""

import ctypes
import os
import socket
import struct
import time
from contextlib import ExitStack, closing

import pytest
from psycopg import errors
from psycopg.pq import TransactionStatus

from harness.nodes import NODES, eventually

SO_ATTACH_FILTER = 26
BPF_RETURN = 6


def deafen(session):
    """Its socket drops all packets from now on, as if its machine were gone."""
    program = ctypes.create_string_buffer(struct.pack("HBBI", BPF_RETURN, 0, 0, 0))
    with socket.socket(fileno=os.dup(session.fileno())) as raw:
        try:
            raw.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HP", 1, ctypes.addressof(program)))
        except PermissionError:
            if os.geteuid() == 0:
                raise
            pytest.skip("this kernel lets only root filter a TCP socket")


@pytest.mark.parametrize("seconds", [3, pytest.param(15, marks=pytest.mark.long)])
def test_a_full_lock_table_ends_no_session(shop, seconds):
    with shop.connect() as greedy, shop.connect(2) as other:
        other.execute("begin; insert into t values (1)")
        with pytest.raises(errors.OutOfMemory):
            greedy.execute("select count(pg_try_advisory_lock(n)) from generate_series(1, 500000) n")
        # The node probes every second, and takes a server for hung after ten.
        time.sleep(seconds)
        other.execute("commit")
        greedy.execute("select pg_advisory_unlock_all()")
    assert shop.run("table t") == [1]


def test_a_statement_runs_although_its_client_closes_at_once(shop):
    for number in range(30):
        with closing(shop.connect(NODES[number % 3])) as session:
            session.pgconn.send_query(b"insert into t values (%d)" % number)
    eventually("all rows", lambda: shop.run("select count(*) from t") == [30])


@pytest.mark.parametrize(
    "options",
    [
        "-c tcp_keepalives_idle=1 -c tcp_keepalives_interval=1 -c tcp_keepalives_count=2",
        pytest.param("", marks=pytest.mark.long),
    ],
    ids=["own", "default"],
)
def test_vanished_clients_lose_their_locks_and_a_slow_reader_keeps_them(shop, options):
    a, b, c = shop.roles()
    with (
        closing(shop.connect(a, options=options)) as idle,
        closing(shop.connect(b, options=options)) as answered,
        closing(shop.connect(c, options=options)) as slow,
    ):
        for number, session in enumerate([idle, answered, slow]):
            session.execute(f"listen news_{number}; select pg_advisory_lock({number})")
        slow.pgconn.send_query(b"select repeat('x', 1000) from generate_series(1, 20000)")
        deafen(idle)
        deafen(answered)
        shop.run("notify news_1")
        shop.run(f"set lock_timeout = '{30 if options else 60}s'; select pg_advisory_lock(0), pg_advisory_lock(1)")
        assert [result.ntuples for result in iter(slow.pgconn.get_result, None)] == [20000]
        assert shop.run("select pg_try_advisory_lock(2)") == [False]


def test_keepalives_follow_set_reset_and_the_roles_settings(shop, user):
    settings = ["set tcp_keepalives_idle to '1s'", "set tcp_keepalives_interval = 1", "set tcp_keepalives_count = 2"]
    web = user("web", "connect")
    shop.run(";".join(f"alter role web {setting}" for setting in settings), **web)
    cases = [({}, settings), (web, []), (web, ["set tcp_keepalives_idle = 900", "discard all"])]
    with ExitStack() as sessions:

        def vanish(node, login, statements, lock):
            session = sessions.enter_context(closing(shop.connect(node, **login)))
            for sql in [*statements, f"select pg_advisory_lock_shared({lock})"]:
                session.execute(sql)
            deafen(session)
            return session.info.backend_pid

        patient = vanish(1, web, ["set tcp_keepalives_idle = 900"], 11)
        for node in shop.roles()[:2]:
            for login, statements in cases:
                vanish(node, login, statements, 10)
        shop.run("set lock_timeout = '30s'; select pg_advisory_lock(10)")
        assert shop.run(f"select pg_terminate_backend({patient})", **web) == [True]


def test_a_session_is_idle_after_a_copy_in_the_extended_protocol(shop):
    b = shop.roles()[1]
    with closing(shop.connect(b)) as session, socket.socket(fileno=os.dup(session.fileno())) as raw:
        session.pgconn.exec_params(b"copy t from stdin", [])
        session.pgconn.put_copy_data(b"1\n")
        session.pgconn.put_copy_end()
        assert [result.command_tuples for result in iter(session.pgconn.get_result, None)] == [1]
        raw.shutdown(socket.SHUT_WR)
        raw.settimeout(30)
        assert b"C57P01" in raw.recv(1000)


def test_a_refusal_leaves_the_transaction_as_an_error_would(shop):
    def is_refused(sql):
        try:
            session.execute(sql)
        except errors.DiskFull:
            return True
        return False

    shop.run("insert into t values (1), (2)")
    shop.alter("--max-disk", "10mb")
    with shop.connect() as session:
        eventually("the quota", lambda: is_refused("insert into t select 3 where false"))
        for sql, status, rows in [
            ("begin; insert into t values (3); commit", TransactionStatus.INERROR, [1, 2]),
            ("delete from t; insert into t values (3)", TransactionStatus.IDLE, [1, 2]),
            ("begin; delete from t where id = 1; commit; insert into t values (3)", TransactionStatus.IDLE, [2]),
        ]:
            assert is_refused(sql)
            assert session.info.transaction_status == status
            session.execute("commit")
            assert shop.run("table t") == rows
