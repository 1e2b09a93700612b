"""What the client libraries of Go and Java rely on."""

from concurrent.futures import ThreadPoolExecutor

import pytest
import redis

from harness.nodes import HOST, NODES, TIMEOUT, eventually
from harness.testing import PASSWORD, space


def connect(cluster, node, number=0):
    return redis.Redis(HOST, cluster.port(node, "redis"), number, PASSWORD, socket_timeout=TIMEOUT)


def test_the_plain_port_takes_their_first_words(cluster):
    client = connect(cluster, 1)
    assert client.readonly() and client.readwrite()
    assert client.execute_command("CLIENT", "CAPA", "redirect") == b"OK"
    assert client.module_list() == []


@pytest.mark.parametrize("copies", [1, 3])
def test_wait_reaches_the_replicas_that_a_master_counts(cluster, copies):
    space(cluster, f"create locks{copies} --copies {copies} --shards 2")
    for node in NODES:
        client = redis.Redis(HOST, cluster.port(node, "cluster"), username=f"locks{copies}", password=PASSWORD)
        eventually("the count", lambda client=client: client.info()["connected_slaves"] == copies - 1)
        client.flushall()
        assert client.wait(copies - 1, int(TIMEOUT * 1000)) == copies - 1


def test_an_entry_wakes_every_reader_and_one_consumer_of_each_group(cluster):
    client = connect(cluster, 1)
    with ThreadPoolExecutor(5) as pool:
        readers = [pool.submit(client.xread, {"news": "0"}, block=30_000) for _ in range(2)]
        for group in "ab":
            client.xgroup_create("news", group, mkstream=True)
        for group in "aab":
            readers.append(pool.submit(client.xreadgroup, group, "ada", {"news": ">"}, block=30_000))
            eventually("the reader", lambda: client.info("clients")["blocked_clients"] == len(readers))
        client.xadd("news", {"a": 1})
        assert all(readers[at].result() for at in (0, 1, 4))
        eventually("one to be left", lambda: client.info("clients")["blocked_clients"] == 1)
        client.delete("news")
        assert sorted(str(one.exception())[:7] for one in readers[2:4]) == ["NOGROUP", "None"]


def test_a_consumer_that_polls_is_not_idle(cluster):
    client = connect(cluster, 2)
    client.xgroup_create("jobs", "workers", mkstream=True)

    def poll():
        client.xreadgroup("workers", "ada", {"jobs": ">"})
        (consumer,) = client.xinfo_consumers("jobs", "workers")
        return consumer

    assert poll()["inactive"] == -1
    client.xadd("jobs", {"a": 1})
    eventually("the times to part", lambda: (consumer := poll())["inactive"] > consumer["idle"] + 100)


def test_a_transaction_that_reads_is_answered_while_writes_are_refused(cluster):
    client = connect(cluster, 1, space(cluster, "create prices --min-copies 3")["number"])
    client.set("price", 42)
    cluster.kill(3)

    def is_refused():
        writer = redis.Connection(
            HOST, cluster.port(1, "redis"), db=client.get_connection_kwargs()["db"], password=PASSWORD
        )
        writer.send_command("SET", "other", 1)
        try:
            return writer.can_read(1) and not writer.read_response()
        except redis.ResponseError as error:
            return "NOREPLICAS" in str(error)

    eventually("a refusal", is_refused)
    assert client.pipeline().pttl("price").ping().get("price").execute() == [-1, True, b"42"]
    cluster.start(3)


def test_an_expired_key_holds_up_no_other_read_while_nothing_can_be_committed(cluster):
    number = space(cluster, "create tokens --strategy in-sync --min-copies 3")["number"]
    client = connect(cluster, 1, number)
    client.set("lasting", 1)
    client.set("brief", 1, ex=10)
    cluster.kill(3)

    def refusal():
        try:
            client.get("brief")
        except redis.ResponseError as error:
            return str(error)

    assert "expiry" in eventually("the key to expire", refusal)
    assert client.get("lasting") == b"1"
    cluster.start(3)


def test_an_acknowledgement_wakes_no_consumer(cluster):
    client = connect(cluster, 1)
    client.xgroup_create("mail", "senders", mkstream=True)
    first = client.xadd("mail", {"a": 1})
    client.xreadgroup("senders", "ada", {"mail": ">"})
    with ThreadPoolExecutor() as pool:
        reader = pool.submit(client.xreadgroup, "senders", "bo", {"mail": ">"}, block=30_000)
        eventually("the poll", lambda: len(client.xinfo_consumers("mail", "senders")) == 2)
        # Another poll would create the consumer again.
        client.xgroup_delconsumer("mail", "senders", "bo")
        client.xack("mail", "senders", first)
        client.set("later", 1)
        assert len(client.xinfo_consumers("mail", "senders")) == 1
        client.xadd("mail", {"a": 2})
        assert reader.result()
