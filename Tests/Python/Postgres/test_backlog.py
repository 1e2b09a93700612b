"""Replies wait only for the WAL that they could depend on."""

import select
import time
from contextlib import closing, suppress

import psycopg
import pytest

from harness.nodes import eventually
from harness.postgres import Space


@pytest.fixture(scope="module")
def space(cluster):
    space = Space(cluster, "shop", "--set", "max_prepared_transactions=1", "--set", "autovacuum=off")
    space.run("create table item as select n || repeat('x', 400) body from generate_series(1, 4000) n")
    return space


@pytest.mark.parametrize(
    ("ending", "idle_seconds"),
    [("commit", 0), pytest.param("commit", 6.5, marks=pytest.mark.long), ("prepare transaction 'index'", 0)],
)
def test_reads_and_logins_pass_an_index_until_its_transaction_ends(space, ending, idle_seconds):
    def passes():
        a, b, c = space.roles()
        # The node's probe then has no reason to commit for 3 s. Only a commit that writes is replicated at once.
        space.run("comment on table item is 'busy'")
        with (
            # On a slow machine it commits before the index, or after 10 s without standbys. Replies then wait, and fail.
            suppress(psycopg.OperationalError),
            closing(space.connect(a)) as builder,
            closing(space.connect(b)) as reader,
            space.without_wal(a, b, c),
        ):
            builder.execute("begin; create index on item (body); select pg_sleep(0.5)")
            lag = "select min(pg_current_wal_flush_lsn() - flush_lsn) from pg_stat_replication"
            eventually("the backlog", lambda: space.run_directly(a, lag)[0] > 1_000_000)
            time.sleep(idle_seconds)
            assert reader.execute("table t").fetchall() == []
            assert [space.run("table t", node, connect_timeout=10) for node in (a, b)] == [[], []]
            builder.pgconn.send_query(ending.encode())
            state = f"select state from pg_stat_activity where pid = {builder.info.backend_pid}"
            eventually("the transaction's end", lambda: space.run_directly(a, state) == ["idle"])
            reader.pgconn.send_query(b"table t")
            assert select.select([builder, reader], [], [], 1)[0] == []
            return True
        return False

    assert any(passes() for _ in range(6))


@pytest.mark.long
def test_a_primary_with_backups_acknowledges_no_commit_beyond_max_lag(cluster):
    space = Space(cluster, "clicks", "--strategy", "primary-backup", "--min-copies", "2", "--max-lag", "1000,1mb,1s")
    space.run("create table click (body text)")
    a, b, c = space.roles()
    with closing(space.connect(a)) as writer:
        with space.without_wal(a, b, c):
            writer.execute("insert into click values ('within the bound')")
            writer.pgconn.send_query(b"insert into click select repeat('x', 1000) from generate_series(1, 2000)")
            eventually("the commit", lambda: space.run_directly(a, "select count(*) from click") == [2001])
            assert select.select([writer], [], [], 1)[0] == []
        assert writer.pgconn.get_result().command_status == b"INSERT 0 2000"
