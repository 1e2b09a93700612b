"""Clients of `kintsugi proxy` that never retry see no error while nodes fail."""

import threading
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from random import Random
from typing import Any

import pytest
import redis

from harness.nodes import HOST, NODES, TIMEOUT, Cluster, eventually
from harness.proxy import Proxy, strike
from harness.sickness import stopped
from harness.testing import PASSWORD, space

# A worker that has this job stops, and so does the subscriber at this message.
LAST_JOB = b"last"


class Application:
    """Counts in four ways, works off a queue, and listens to a channel. Each part has a thread."""

    def __init__(self, proxy: Proxy, database: int) -> None:
        self._proxy = proxy
        self._database = database
        self._stop = threading.Event()
        self._rounds: dict[str, int] = {}
        self._done: list[bytes] = []
        self._heard: list[int] = []
        self._subscriber = self._client()
        self._subscriber.connection.send_command("SUBSCRIBE", "news")
        self._subscriber.connection.read_response(push_request=True)
        self._pool = ThreadPoolExecutor(10)
        steps = [self._increment, self._pipeline, self._transaction, self._script, self._push, self._publish]
        self._senders = [self._pool.submit(self._repeat, step) for step in steps]
        self._receivers: list[Future[None]] = [self._pool.submit(part) for part in (self._work, self._work, self._hear)]

    def _client(self) -> Any:
        return self._proxy.client(db=self._database)

    def _repeat(self, step: Callable[[Any, int], None]) -> None:
        client = self._client()
        rounds = 0
        while not self._stop.wait(0.005):
            rounds += 1
            step(client, rounds)
            self._rounds[step.__name__] = rounds

    def _increment(self, client: Any, number: int) -> None:
        assert client.incr("plain") == number

    def _pipeline(self, client: Any, number: int) -> None:
        keys = {f"{name}:{number}": 1 for name in "abcdef"}
        pipeline = client.pipeline(transaction=False).get("piped").incr("piped").mset(keys).delete(*keys)
        before, after, _, removed = pipeline.execute()
        assert (int(before or 0), after, removed) == (number - 1, number, len(keys))

    def _transaction(self, client: Any, number: int) -> None:
        assert client.pipeline().incr("{t}:one").incrby("{t}:two", 2).execute() == [number, 2 * number]

    def _script(self, client: Any, number: int) -> None:
        assert client.eval("return redis.call('INCR', KEYS[1])", 1, "scripted") == number

    def _push(self, client: Any, number: int) -> None:
        client.lpush("jobs", number)

    def _publish(self, client: Any, number: int) -> None:
        client.publish("news", number)

    def _work(self) -> None:
        client = self._client()
        while (job := client.brpop("jobs")[1]) != LAST_JOB:
            self._done.append(job)

    def _hear(self) -> None:
        while (message := self._subscriber.connection.read_response(push_request=True)[2]) != LAST_JOB:
            self._heard.append(int(message))

    def _progress(self) -> list[int]:
        for part in self._senders + self._receivers:
            if part.done():
                part.result()
        return [len(self._done), len(self._heard), *self._rounds.values()]

    def await_progress(self) -> None:
        """Returns when every part has done something more."""
        eventually("all parts to begin", lambda: len(self._progress()) == len(self._senders) + 2)
        before = self._progress()
        eventually("progress", lambda: all(new > old + 1 for new, old in zip(self._progress(), before, strict=True)))

    def stop(self) -> None:
        self._stop.set()

    def finish(self) -> None:
        self.stop()
        for part in self._senders:
            part.result(TIMEOUT)
        self._client().lpush("jobs", LAST_JOB, LAST_JOB)
        self._client().publish("news", LAST_JOB)
        for part in self._receivers:
            part.result(TIMEOUT)
        assert sorted(map(int, self._done)) == list(range(1, self._rounds["_push"] + 1))
        assert self._heard == list(range(1, self._rounds["_publish"] + 1))


def used_node(cluster: Cluster, proxy: Proxy) -> int:
    return next(node for node in NODES if cluster.port(node, "redis") == proxy.node_port)


def survive(cluster: Cluster, proxy: Proxy, database: int, faults: list[str], choose: Callable[[], int]) -> None:
    application = Application(proxy, database)
    try:
        for fault in faults:
            application.await_progress()
            strike(cluster, fault, choose(), application.await_progress)
        application.finish()
    finally:
        application.stop()


def test_an_application_survives_the_faults_of_its_node(cluster: Cluster, proxy: Proxy) -> None:
    survive(cluster, proxy, 1, ["kill", "freeze", "stop"], lambda: used_node(cluster, proxy))
    assert proxy.metric("node_changes_total") >= 3


@pytest.mark.long
@pytest.mark.parametrize(
    ("name", "options", "count"),
    [("whole", "", 50), ("synced", "--strategy in-sync", 25), ("split", "--shards 3", 25)],
)
def test_an_application_survives_many_faults(
    cluster: Cluster, proxy: Proxy, name: str, options: str, count: int
) -> None:
    database = space(cluster, f"create {name} {options}")["number"]
    random = Random(name)
    faults = random.choices(["kill", "kill", "freeze", "stop"], k=count)
    survive(cluster, proxy, database, faults, lambda: random.choice([used_node(cluster, proxy), random.choice(NODES)]))


def test_a_connection_keeps_its_state_and_a_watch_stays_safe(cluster: Cluster, proxy: Proxy) -> None:
    def ask(client: Any, *words: str) -> Any:
        client.connection.send_command(*words)
        return client.connection.read_response(push_request=True)

    plain, watching = (proxy.client(db=2, protocol=3, client_name="shop") for _ in range(2))
    ask(watching, "WATCH", "watched")
    for client in (plain, watching):
        ask(client, "MULTI")
        ask(client, "HSET", "hash", "field", "value")
        ask(client, "HGETALL", "hash")
    proxy.client(db=2).set("watched", "changed")

    def go_on() -> None:
        assert ask(watching, "EXEC") is None
        assert ask(plain, "EXEC") == [1, {b"field": b"value"}]
        assert b" name=shop " in ask(plain, "CLIENT", "INFO")
        assert proxy.client(db=2).exists("hash")

    strike(cluster, "kill", used_node(cluster, proxy), go_on)


def test_a_write_in_a_frozen_nodes_socket_does_not_run_again_when_it_wakes(cluster: Cluster, proxy: Proxy) -> None:
    client = proxy.client(db=3)
    assert client.incr("counter") == 1
    node = used_node(cluster, proxy)
    with stopped(cluster.pid(node)):
        assert client.incr("counter") == 2
    eventually("the node to be up", cluster.is_up)
    assert client.incr("counter") == 3


def test_a_reader_at_a_streams_end_misses_nothing_when_its_node_fails(cluster: Cluster, proxy: Proxy) -> None:
    client = proxy.client(db=4)
    client.xadd("events", {"old": 1})
    node = used_node(cluster, proxy)
    other = redis.Redis(HOST, cluster.port(node % len(NODES) + 1, "redis"), db=4, password=PASSWORD)
    with ThreadPoolExecutor() as pool:
        read = pool.submit(proxy.client(db=4, protocol=2).xread, {"events": "$"}, block=0)
        eventually("the reader to wait", lambda: client.info()["blocked_clients"])
        # This read follows the reader's first attempt.
        client.xlen("events")
        with proxy.suspended():
            cluster.kill(node)
            added = other.xadd("events", {"new": 1})
        cluster.start(node)
        assert read.result(TIMEOUT) == [[b"events", [(added, {b"new": b"1"})]]]


def test_a_blocking_pop_times_out(proxy: Proxy) -> None:
    begun = time.monotonic()
    assert proxy.client().brpop("empty", 0.2) is None
    assert time.monotonic() - begun >= 0.2
