"""Blocking commands are first come, first served, whatever the node."""

from concurrent.futures import ThreadPoolExecutor

import pytest
import redis

from harness.nodes import HOST, NODES, TIMEOUT, eventually
from harness.sickness import stopped
from harness.testing import PASSWORD, space


def connect(cluster, node, number):
    return redis.Redis(HOST, cluster.port(node, "redis"), number, PASSWORD, socket_timeout=2 * TIMEOUT, retry=None)


def work(client):
    """Its write and its pop go into the log together, so a worker that has seen the write comes after it."""
    return client.pipeline(transaction=False).incr("{jobs}:workers").blpop("jobs", TIMEOUT).execute()[1]


def line_up(cluster, pool, number, nodes):
    workers = []
    for node in nodes:
        client = connect(cluster, node, number)
        workers.append(pool.submit(work, client))
        eventually("the worker", lambda client=client: client.get("{jobs}:workers") == b"%d" % len(workers))
    return workers


@pytest.mark.parametrize(("name", "options"), [("all", ""), ("one", "--copies 1"), ("split", "--copies 2 --shards 2")])
def test_jobs_go_to_workers_in_the_order_of_their_arrival(cluster, name, options):
    number = space(cluster, f"create {name} {options}")["number"]
    with ThreadPoolExecutor(6) as pool:
        workers = line_up(cluster, pool, number, (3, 3, 1, 2, 2, 1))
        client = connect(cluster, 1, number)
        for job in range(len(workers)):
            client.rpush("jobs", job)
            eventually("the job to be taken", lambda: not client.exists("jobs"))
        assert [int(worker.result()[1]) for worker in workers] == list(range(6))


def test_the_turn_of_a_frozen_leader_passes_on(cluster):
    number = space(cluster, "create frozen")["number"]
    groups = [(node["id"], group) for node in cluster.ask("status")["nodes"] for group in node["groups"]]
    leader = next((node for node, group in groups if group["group"] == "frozen" and group["role"] == "leader"), 1)
    other = leader % len(NODES) + 1
    with ThreadPoolExecutor(3) as pool:
        first, second, third = line_up(cluster, pool, number, (leader, leader, other))
        client = connect(cluster, other, number)
        with stopped(cluster.pid(leader)):
            client.rpush("jobs", "a")
            assert third.result()[1] == b"a"
        client.rpush("jobs", "b", "c")
        assert {first.result()[1], second.result()[1]} == {b"b", b"c"}
