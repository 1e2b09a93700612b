"""A cache of strings."""

from functools import partial

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from growth.subject import SPACE, Subject, contents, persist
from harness.nodes import HOST, NODES, TIMEOUT, Cluster

BATCH_KEYS = 1000


def connect(cluster: Cluster, node: int, number: int = 0) -> redis.Redis:
    """Returns a client that reconnects when it is next used, and repeats no request."""
    port = cluster.port(node, "redis")
    return redis.Redis(HOST, port, number, socket_timeout=TIMEOUT, retry=Retry(NoBackoff(), 0))


class Cache(Subject):
    kind = "cache"
    unit = "keys"
    item_bytes = 1000
    full_count = 2_000_000

    def __init__(self, cluster: Cluster, count: int) -> None:
        super().__init__(cluster, count)
        number = cluster.ask("space", "show", SPACE)["space"]["number"]
        self._clients = {node: connect(cluster, node, number) for node in NODES}

    def fill(self, node: int) -> None:
        for first in range(0, self.count, BATCH_KEYS):
            items = range(first, min(first + BATCH_KEYS, self.count))
            batch = {f"item:{item}": contents(item, self.item_bytes) for item in items}
            persist(partial(self._clients[node].mset, batch))

    def _is_intact(self, node: int, item: int) -> bool:
        return self._clients[node].get(f"item:{item}") == contents(item, self.item_bytes)

    def _put_note(self, node: int, note: int, value: bytes) -> None:
        self._clients[node].set(f"note:{note}", value)

    def _get_note(self, node: int, note: int) -> bytes | None:
        value = self._clients[node].get(f"note:{note}")
        return value if isinstance(value, bytes) else None
