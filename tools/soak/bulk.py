"""Large writes that are under way when a fault strikes. Each has to be there whole, or not at all."""

import contextlib
import hashlib
import io
import time
from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import botocore.exceptions
import psycopg
import redis

from harness.network import RoutedCluster
from harness.nodes import Failure, eventually
from judge import Finding, Write
from sizes import LARGEST_CACHE_WRITE, Scale
from stores import READ_SECONDS, Bucket, Database, connect_cache, connect_sql, deadline, s3_clients

CLIENT_ERRORS = (redis.RedisError, psycopg.Error, botocore.exceptions.BotoCoreError, botocore.exceptions.ClientError)
# Small values would otherwise keep the client busy, and not the nodes.
MOST_TRANSACTIONS = 300
MOST_KEYS = 1000
PROBED_CACHES = 6


def contents(name: object, size: int) -> bytes:
    return hashlib.shake_128(str(name).encode()).digest(size)


class BulkWrite(ABC):
    def __init__(self, cluster: RoutedCluster, info: Any) -> None:
        """`info` is its space, as in `space list`."""
        self._cluster = cluster
        self._info = info
        self.is_acknowledged = False

    @abstractmethod
    def _write(self, node: int) -> None: ...

    @abstractmethod
    def _read(self, node: int) -> list[bool | None]:
        """Whether each part is right, or None if it is absent."""

    @abstractmethod
    def _delete(self, node: int) -> None: ...

    def send(self, node: int) -> None:
        with contextlib.suppress(*CLIENT_ERRORS):
            self._write(node)
            self.is_acknowledged = True

    def check_and_delete(self, node: int) -> list[Finding]:
        name = self._info["name"]
        try:
            parts = set(self._read(node))
            self._delete(node)
        except CLIENT_ERRORS as error:
            raise Failure(f"node {node} cannot read or delete a large write to {name}: {error!r:.200}") from None
        may_be_absent = not self.is_acknowledged or self._info["strategy"] == "primary-backup"
        if parts == {True} or (parts == {None} and may_be_absent):
            return []
        return [Finding(f"a large write to {name} is {'lost' if parts == {None} else 'torn or wrong'}")]


class CacheTransaction(BulkWrite):
    def __init__(self, cluster: RoutedCluster, info: Any, keys: Sequence[str], size: int) -> None:
        super().__init__(cluster, info)
        self._keys = keys
        self._size = size

    def _connect(self, node: int) -> Any:
        return connect_cache(node, self._info["number"], READ_SECONDS, decodes=False)

    def _write(self, node: int) -> None:
        with self._connect(node) as cache, cache.pipeline() as transaction:
            for key in self._keys:
                transaction.set(key, contents(key, self._size))
            transaction.execute()

    def _read(self, node: int) -> list[bool | None]:
        with self._connect(node) as cache:
            found = zip(self._keys, cache.mget(self._keys), strict=True)
        return [None if value is None else value == contents(key, self._size) for key, value in found]

    def _delete(self, node: int) -> None:
        with self._connect(node) as cache:
            cache.delete(*self._keys)


class SQLTransaction(BulkWrite):
    def __init__(self, cluster: RoutedCluster, info: Any, table: str, size: int) -> None:
        super().__init__(cluster, info)
        self._table = table
        self._rows = size // 1000
        self._run(cluster.running[0], f"create table {table} (id integer, line text)")

    def _run(self, node: int, statement: str) -> Any:
        with connect_sql(node, self._info["name"]) as session, deadline(session, READ_SECONDS):
            cursor = session.execute(statement.encode())
            return cursor.fetchone() if cursor.description else None

    def _write(self, node: int) -> None:
        self._run(
            node, f"insert into {self._table} select n, repeat('x', 1000) from generate_series(1, {self._rows}) n"
        )

    def _read(self, node: int) -> list[bool | None]:
        found = self._run(node, f"select count(*), count(distinct id), min(line), max(line) from {self._table}")
        return [found == (self._rows, self._rows, "x" * 1000, "x" * 1000) if found[0] else None]

    def _delete(self, node: int) -> None:
        self._run(node, f"drop table {self._table}")


class Upload(BulkWrite):
    def __init__(self, cluster: RoutedCluster, info: Any, key: str, size: int) -> None:
        super().__init__(cluster, info)
        self._clients = s3_clients(cluster, READ_SECONDS)
        self._place = {"Bucket": info["name"], "Key": key}
        self._body = contents(key, size)

    def _write(self, node: int) -> None:
        self._clients[node].upload_fileobj(io.BytesIO(self._body), **self._place)

    def _read(self, node: int) -> list[bool | None]:
        try:
            return [self._clients[node].get_object(**self._place)["Body"].read() == self._body]
        except self._clients[node].exceptions.NoSuchKey:
            return [None]

    def _delete(self, node: int) -> None:
        self._clients[node].delete_object(**self._place)


class Bulk:
    """Keeps as many further caches as each round has drawn. Every third is idle."""

    def __init__(self, cluster: RoutedCluster, strategy: str, stores: Sequence[object]) -> None:
        self._cluster = cluster
        self._strategy = strategy
        self._databases = sorted({store.space for store in stores if isinstance(store, Database)})
        self._has_bucket = any(isinstance(store, Bucket) for store in stores)
        self._round = 0
        self._caches: list[Any] = []
        # The writes of each go one after another.
        self._clients: list[Sequence[BulkWrite]] = []

    def prepare(self, scale: Scale) -> None:
        self._round += 1
        name = f"bulk{self._round}"
        spaces = self._keep_caches(scale.caches)
        self._clients = [self._cache_writes(name, scale)]
        try:
            for space in self._databases:
                self._clients.append([SQLTransaction(self._cluster, spaces[space], name, scale.transaction_bytes)])
        except psycopg.Error as error:
            raise Failure(f"no table can be created: {error}") from None
        if self._has_bucket:
            self._clients.append([Upload(self._cluster, spaces[Bucket.space], name, scale.object_bytes)])

    @contextlib.contextmanager
    def under_way(self, node: int) -> Iterator[None]:
        """Writes that have not begun by the end of the block are left out."""
        is_over = False

        def send(writes: Sequence[BulkWrite]) -> None:
            for write in writes:
                if not is_over:
                    write.send(node)

        with ThreadPoolExecutor() as pool:
            clients = pool.map(send, self._clients)
            try:
                yield
            finally:
                is_over = True
            list(clients)

    def probe(self, node: int, seconds: float) -> dict[str, list[Write]]:
        """Writes to some caches that have been idle, until each has answered or the time is up."""

        def probe(info: Any) -> list[Write]:
            began = time.monotonic()
            with connect_cache(node, info["number"], seconds) as cache:
                while time.monotonic() - began < seconds:
                    with contextlib.suppress(redis.RedisError):
                        cache.set("probe", "")
                        return [Write(began, time.monotonic(), True, node)]
                    time.sleep(0.1)
            return [Write(began, time.monotonic(), False, node)]

        idle = self._caches[1::3][:PROBED_CACHES]
        with ThreadPoolExecutor(PROBED_CACHES) as pool:
            return dict(zip((f"the idle {info['name']}" for info in idle), pool.map(probe, idle), strict=True))

    def check(self, node: int) -> list[Finding]:
        writes, self._clients = [write for client in self._clients for write in client], []
        return [finding for write in writes for finding in write.check_and_delete(node)]

    def progress(self) -> str:
        writes = [write for client in self._clients for write in client]
        return f"{sum(write.is_acknowledged for write in writes)} of {len(writes)} large writes were acknowledged"

    def _keep_caches(self, count: int) -> dict[str, Any]:
        names = [f"tenant-{number}" for number in range(count)]
        spaces = self._cluster.spaces()
        settings = ["KIND", "cache", "STRATEGY", self._strategy]
        requests = [["CREATE", name, *settings] for name in names if name not in spaces]
        requests += [["DROP", name] for name in spaces if name.startswith("tenant-") and name not in names]
        # Starting a command for each would take minutes.
        with connect_cache(self._cluster.running[0], 0, READ_SECONDS) as admin, ThreadPoolExecutor(4) as pool:
            try:
                list(pool.map(lambda words: admin.execute_command("KINTSUGI", "SPACE", *words), requests))
            except redis.RedisError as error:
                raise Failure(f"a cache cannot be created or dropped: {error}") from None
        eventually("the new caches", self._cluster.is_up)
        spaces = self._cluster.spaces()
        self._caches = [spaces[name] for name in names]
        return spaces

    def _cache_writes(self, name: str, scale: Scale) -> list[BulkWrite]:
        """The first has the drawn sizes. The others fill the caches, with larger values if need be."""
        busy = [info for place, info in enumerate(self._caches) if place % 3 != 1]
        writes: list[BulkWrite] = []
        size, left = scale.value_bytes, scale.cache_bytes
        while left > 0:
            count = min(MOST_KEYS, max(1, min(scale.transaction_bytes, LARGEST_CACHE_WRITE, left) // size))
            keys = [f"{name}.{len(writes)}.{number}" for number in range(count)]
            writes.append(CacheTransaction(self._cluster, busy[len(writes) % len(busy)], keys, size))
            size, left = max(size, scale.cache_bytes // MOST_TRANSACTIONS), left - count * size
        return writes
