"""Each kind of client as a store of items. No write is idempotent but an S3 PUT, so one that is applied twice shows."""

import contextlib
import functools
import hashlib
import os
import socket
import subprocess
import threading
from abc import ABC, abstractmethod
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import boto3
import botocore.config
import psycopg
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from harness import chain
from harness.network import PASSWORD, RoutedCluster, host, port
from harness.nodes import NODES

WRITE_SECONDS = 8
READ_SECONDS = 60
SPACES = chain.SPACES


def strategy_of(space: str, strategy: str) -> str:
    """A space of files cannot have primary-backup."""
    return "in-sync" if (space, strategy) == ("files", "primary-backup") else strategy


class Client(NamedTuple):
    name: str
    home: int

    def item(self, number: int) -> str:
        return f"{self.name}-{number:07}"


class Store(ABC):
    # The space that the soak writes to.
    space: str
    # Seconds between a client's writes.
    pause: float

    def __init__(self, cluster: RoutedCluster, info: Any) -> None:
        """`info` is that space, or a restored copy, as in `space list`."""
        self._cluster = cluster
        self._info = info

    def prepare(self) -> None:
        """Once, before the first write."""

    def forget(self) -> None:
        """Makes the next reads check again what earlier ones found intact."""

    @abstractmethod
    def write(self, node: int, client: Client, number: int) -> None:
        """Returns once the item is acknowledged."""

    @abstractmethod
    def read(self, node: int, client: Client) -> list[str]:
        """The client's intact items, as often as they are stored."""


def connect_cache(node: int, number: int, timeout: float, decodes: bool = True) -> Any:
    options: dict[str, Any] = {"socket_timeout": timeout, "retry": Retry(NoBackoff(), 0), "decode_responses": decodes}
    return redis.Redis(host(node), port("redis"), number, PASSWORD, **options)


class Cache(Store):
    space = "cache"
    pause = 0.2
    lists = 1

    def __init__(self, cluster: RoutedCluster, info: Any) -> None:
        super().__init__(cluster, info)
        self._writers = {node: connect_cache(node, info["number"], WRITE_SECONDS) for node in NODES}

    def write(self, node: int, client: Client, number: int) -> None:
        # For packets that a link with a low MTU loses.
        padding = " " * 1500 if number % 5 == 0 else ""
        self._writers[node].rpush(f"{client.name}.{number % self.lists}", client.item(number) + padding)

    def read(self, node: int, client: Client) -> list[str]:
        with connect_cache(node, self._info["number"], READ_SECONDS) as reader:
            return [item.strip() for key in range(self.lists) for item in reader.lrange(f"{client.name}.{key}", 0, -1)]


class ShardedCache(Cache):
    space = "sharded"
    pause = 0.5
    lists = 8

    def write(self, node: int, client: Client, number: int) -> None:
        # Replicas compare their states, so they have to free these fields alike through every fault.
        self._writers[node].hsetex(f"{client.name}.recent", client.item(number), "", px=2000)
        super().write(node, client, number)


def connect_sql(node: int, space: str) -> psycopg.Connection[Any]:
    url = f"postgresql://soak:{PASSWORD}@{host(node)}:{port('postgres')}/{space}"
    return psycopg.connect(url, autocommit=True, connect_timeout=WRITE_SECONDS)


@contextlib.contextmanager
def deadline(session: psycopg.Connection[Any], seconds: float) -> Iterator[None]:
    """The driver would wait for a frozen node for ever."""
    with socket.socket(fileno=os.dup(session.fileno())) as line:

        def hang_up() -> None:
            with contextlib.suppress(OSError):
                line.shutdown(socket.SHUT_RDWR)

        timer = threading.Timer(seconds, hang_up)
        timer.start()
        try:
            yield
        finally:
            timer.cancel()
            timer.join()


class Database(Store):
    space = "database"
    pause = 0.5

    def __init__(self, cluster: RoutedCluster, info: Any) -> None:
        super().__init__(cluster, info)
        self._sessions: dict[tuple[Client, int], psycopg.Connection[Any]] = {}

    def _connect(self, node: int) -> psycopg.Connection[Any]:
        return connect_sql(node, self._info["name"])

    def prepare(self) -> None:
        with self._connect(NODES[0]) as session:
            session.execute("create table if not exists items (writer text, item text)")

    def write(self, node: int, client: Client, number: int) -> None:
        session = self._sessions.pop((client, node), None) or self._connect(node)
        try:
            with deadline(session, WRITE_SECONDS):
                session.execute("insert into items values (%s, %s)", [client.name, client.item(number)])
        except psycopg.Error:
            session.close()
            raise
        self._sessions[client, node] = session

    def read(self, node: int, client: Client) -> list[str]:
        with self._connect(node) as session, deadline(session, READ_SECONDS):
            return [row[0] for row in session.execute("select item from items where writer = %s", [client.name])]


class Postgres(Database):
    space = "stock"


@functools.cache
def s3_clients(cluster: RoutedCluster, timeout: float) -> dict[int, Any]:
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    key = cluster.ask("files", "env")
    session = boto3.Session(key["access_key"], key["secret_key"], region_name=key["region"])
    config = botocore.config.Config(
        retries={"total_max_attempts": 1}, connect_timeout=timeout, read_timeout=timeout, proxies={}
    )
    return {
        node: session.client("s3", endpoint_url=f"http://{cluster.address(node, 's3')}", config=config)
        for node in NODES
    }


class Bucket(Store):
    space = "files"

    def __init__(self, cluster: RoutedCluster, info: Any) -> None:
        super().__init__(cluster, info)
        self._clients = s3_clients(cluster, WRITE_SECONDS)

    def _get(self, node: int, key: str) -> bytes:
        return bytes(self._clients[node].get_object(Bucket=self._info["name"], Key=key)["Body"].read())


class SmallObjects(Bucket):
    pause = 2
    size = 2000

    def __init__(self, cluster: RoutedCluster, info: Any) -> None:
        super().__init__(cluster, info)
        self._intact: set[str] = set()

    def _body(self, item: str) -> bytes:
        return hashlib.shake_128(item.encode()).digest(self.size)

    def forget(self) -> None:
        self._intact.clear()

    def write(self, node: int, client: Client, number: int) -> None:
        item = client.item(number)
        self._clients[node].put_object(Bucket=self._info["name"], Key=item, Body=self._body(item))

    def read(self, node: int, client: Client) -> list[str]:
        listing = self._clients[node].get_paginator("list_objects_v2")
        pages = listing.paginate(Bucket=self._info["name"], Prefix=f"{client.name}-")
        keys = [entry["Key"] for page in pages for entry in page.get("Contents", [])]
        for key in keys:
            if key not in self._intact and self._get(node, key) == self._body(key):
                self._intact.add(key)
        return [key for key in keys if key in self._intact]


class LargeObjects(SmallObjects):
    """Their contents go to chunks, and not through the log."""

    pause = 4
    size = 70_000


class Mount(Bucket):
    """Appends lines to a file. It reads them back through S3, so that the mount's cache plays no part."""

    pause = 1.5
    _mounts: dict[int, Path]

    def prepare(self) -> None:
        self._mounts = {node: self._cluster.mount(self.space, node) for node in NODES}

    def write(self, node: int, client: Client, number: int) -> None:
        # By another process: a child that inherited the open file would wait for the mount when it closes it.
        words = ["dd", f"of={self._mounts[client.home] / client.name}", "oflag=append", "conv=notrunc,fsync"]
        done = subprocess.run(words, input=f"{client.item(number)}\n", capture_output=True, text=True, check=False)
        if done.returncode:
            raise OSError(done.stderr.partition("\n")[0])

    def read(self, node: int, client: Client) -> list[str]:
        return self._get(node, client.name).decode(errors="replace").split()


KINDS: dict[str, type[Store]] = {
    "cache": Cache,
    "sharded-cache": ShardedCache,
    "database": Database,
    "postgres": Postgres,
    "small-objects": SmallObjects,
    "large-objects": LargeObjects,
    "mount": Mount,
}


def kinds_in(spaces: list[str]) -> list[str]:
    return [kind for kind, store in KINDS.items() if store.space in spaces]
