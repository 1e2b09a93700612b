import os
import signal
from concurrent.futures import ThreadPoolExecutor, wait

import psycopg
import pytest
import redis

from harness.nodes import HOST, NODES, TIMEOUT, eventually
from harness.testing import PASSWORD, space


def connect(cluster, name, node, user="default", password=PASSWORD):
    port = cluster.port(node, "postgres")
    return psycopg.connect(host=HOST, port=port, dbname=name, user=user, password=password, autocommit=True)


def holders(cluster, name, role=None):
    copies = [(node["id"], group) for node in cluster.ask("status")["nodes"] for group in node["groups"]]
    return [node for node, group in copies if group["group"] == name and role in (None, group["role"])]


def test_a_relayed_session_has_its_users_rights_and_can_be_cancelled(cluster):
    (holder,) = space(cluster, "create relayed --kind database --copies 1")["nodes"]
    node = holder % 3 + 1
    session = connect(cluster, "relayed", node)
    session.execute("create table t (n int); insert into t values (1)")
    assert holders(cluster, "relayed") == [holder]

    password = cluster.ask("user", "add", "reader", "--space", "relayed", "--can", "read")["password"]
    reader = connect(cluster, "relayed", node, "reader", password)
    assert reader.execute("select n from t").fetchall() == [(1,)]
    with pytest.raises(psycopg.errors.InsufficientPrivilege):
        reader.execute("delete from t")
    cluster.ask("user", "remove", "reader")
    with pytest.raises(psycopg.OperationalError):
        reader.execute("select 1")

    with ThreadPoolExecutor() as pool:
        sleeping = pool.submit(session.execute, f"select pg_sleep({TIMEOUT})")
        while not wait([sleeping], 0.5).done:
            session.cancel()
        assert isinstance(sleeping.exception(), psycopg.errors.QueryCanceled)

    cluster.kill(holder)
    with pytest.raises(psycopg.OperationalError):
        session.execute("insert into t values (2)")
    cluster.start(holder)
    assert connect(cluster, "relayed", node).execute("select n from t").fetchall() == [(1,)]


@pytest.mark.long
def test_a_relayed_session_loses_its_locks_if_its_node_freezes(cluster):
    (holder,) = space(cluster, "create jobs --kind database --copies 1")["nodes"]
    node = holder % 3 + 1
    relayed, direct = connect(cluster, "jobs", node), connect(cluster, "jobs", holder)
    direct.execute("create table t (n int); insert into t values (1)")
    relayed.execute("begin; select pg_advisory_lock(1); select * from t for update skip locked")
    os.kill(cluster.pid(node), signal.SIGSTOP)
    try:
        eventually("the lock", lambda: direct.execute("select pg_try_advisory_lock(1)").fetchone()[0])
        direct.execute("delete from t")
    finally:
        os.kill(cluster.pid(node), signal.SIGCONT)
    with pytest.raises(psycopg.OperationalError):
        relayed.execute("commit")
    assert connect(cluster, "jobs", node).execute("select n from t").fetchall() == []


def test_a_copy_goes_after_its_transactions_and_can_return(cluster):
    space(cluster, "create moving --kind database")
    sessions = {node: connect(cluster, "moving", node) for node in NODES}
    sessions[1].execute("create table t (n int)")
    for session in sessions.values():
        session.execute("begin; select * from t")
    with ThreadPoolExecutor() as pool:
        altered = pool.submit(space, cluster, "alter moving --copies 1 --force")
        eventually("one voter", lambda: len(holders(cluster, "moving", "learner")) == 2)
        for node, session in sessions.items():
            session.execute(f"insert into t values ({node}); commit")
        (holder,) = altered.result()["nodes"]
    eventually("the deletion", lambda: holders(cluster, "moving") == [holder])
    with pytest.raises(psycopg.OperationalError):
        sessions[holder % 3 + 1].execute("select 1")

    space(cluster, "alter moving --copies 3")
    for node in NODES:
        connect(cluster, "moving", node).execute("update t set n = n + 10")
    assert sessions[holder].execute("select sum(n) from t").fetchone() == (96,)


def test_default_stays_on_its_nodes_through_a_restart(cluster):
    def count_everywhere():
        clients = [redis.Redis(HOST, cluster.port(node, "redis"), 5, PASSWORD, TIMEOUT) for node in NODES]
        assert all(client.info() for client in clients)
        return [client.incr("count") for client in clients]

    assert count_everywhere() == [1, 2, 3]
    nodes = space(cluster, "alter default --copies 1 --force")["nodes"]
    cluster.stop(*NODES)
    cluster.start(*NODES)
    assert count_everywhere() == [4, 5, 6]
    eventually("one copy", lambda: holders(cluster, "default") == nodes)
    space(cluster, "alter default --copies 3")
    cluster.kill(*nodes)
    cluster.start(*nodes)
    assert count_everywhere() == [7, 8, 9]
