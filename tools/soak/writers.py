"""Clients that write numbered items, each of them once, and remember which were acknowledged.

No write is idempotent but an S3 PUT, so a write that is applied twice shows. After an error a client goes on with its next
item at the next node.
"""

import hashlib
import subprocess
import threading
import time
from abc import ABC, abstractmethod
from itertools import pairwise
from pathlib import Path
from typing import Any

import boto3
import botocore.config
import psycopg
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from cluster import NODES, PASSWORD, POSTGRES_PORT, REDIS_PORT, S3_PORT, address

TIMEOUT = 8


class Writer(ABC):
    protocol: str
    pause = 0.1

    def __init__(self, node: int, moves: bool = True) -> None:
        self.node = node
        self.moves = moves
        self.name = f"{self.protocol}{node}{'' if moves else 'fixed'}"
        self.acknowledged: dict[str, float] = {}
        self.errors = 0
        self._is_over = False
        self._thread = threading.Thread(target=self._run, daemon=True)

    @abstractmethod
    def write(self, item: str) -> None:
        """Returns once the item is acknowledged."""

    @abstractmethod
    def read(self, node: int) -> list[str]:
        """This writer's items that are stored, as often as they are stored."""

    def start(self) -> None:
        self._thread.start()

    def stop(self) -> None:
        self._is_over = True
        self._thread.join()

    def longest_pause(self, start: float, end: float) -> float:
        times = [start, *(at for at in list(self.acknowledged.values()) if start < at < end), end]
        return max(later - earlier for earlier, later in pairwise(times))

    def _run(self) -> None:
        number = 0
        while not self._is_over:
            number += 1
            item = f"{self.name}-{number:07}"
            try:
                self.write(item)
                self.acknowledged[item] = time.monotonic()
            except Exception:  # noqa: BLE001 - Whatever went wrong, the item was not acknowledged.
                self.errors += 1
                if self.moves:
                    self.node = self.node % len(NODES) + 1
            time.sleep(self.pause)


class RedisWriter(Writer):
    protocol = "redis"

    def __init__(self, node: int, database: int, moves: bool = True) -> None:
        super().__init__(node, moves)
        self._clients: dict[int, Any] = {
            node: redis.Redis(
                address(node),
                REDIS_PORT,
                database,
                PASSWORD,
                socket_timeout=TIMEOUT,
                retry=Retry(NoBackoff(), 0),
                decode_responses=True,
            )
            for node in NODES
        }

    def write(self, item: str) -> None:
        # The padding makes packets that a link with a low MTU loses.
        self._clients[self.node].rpush(self.name, item + " " * 1500)

    def read(self, node: int) -> list[str]:
        return [item.strip() for item in self._clients[node].lrange(self.name, 0, -1)]


class PostgresWriter(Writer):
    protocol = "sql"
    pause = 0.25

    def __init__(self, node: int, database: str) -> None:
        super().__init__(node)
        self._database = database
        self._connection: psycopg.Connection[tuple[Any, ...]] | None = None
        with self._connect(node) as connection:
            connection.execute("create table if not exists items (writer text, item text)")

    def _connect(self, node: int) -> psycopg.Connection[tuple[Any, ...]]:
        return psycopg.connect(
            host=address(node),
            port=POSTGRES_PORT,
            dbname=self._database,
            user="soak",
            password=PASSWORD,
            autocommit=True,
            connect_timeout=TIMEOUT,
        )

    def write(self, item: str) -> None:
        connection, self._connection = self._connection or self._connect(self.node), None
        try:
            connection.execute("insert into items values (%s, %s)", [self.name, item])
        except psycopg.Error:
            connection.close()
            raise
        self._connection = connection

    def read(self, node: int) -> list[str]:
        with self._connect(node) as connection:
            return [row[0] for row in connection.execute("select item from items where writer = %s", [self.name])]


class S3Writer(Writer):
    protocol = "s3"
    pause = 1

    def __init__(self, node: int, bucket: str, keys: tuple[str, str]) -> None:
        super().__init__(node)
        self._bucket = bucket
        config = botocore.config.Config(
            retries={"total_max_attempts": 1},
            connect_timeout=TIMEOUT,
            read_timeout=TIMEOUT,
            proxies={},
            s3={"addressing_style": "path"},
        )
        self._clients = {
            node: boto3.client(
                "s3",
                endpoint_url=f"http://{address(node)}:{S3_PORT}",
                aws_access_key_id=keys[0],
                aws_secret_access_key=keys[1],
                region_name="us-east-1",
                config=config,
            )
            for node in NODES
        }

    @staticmethod
    def _body(item: str) -> bytes:
        """Every other object is large enough to be stored in chunks."""
        return hashlib.shake_128(item.encode()).digest(100_000 if int(item[-1]) % 2 else 200)

    def write(self, item: str) -> None:
        self._clients[self.node].put_object(Bucket=self._bucket, Key=item, Body=self._body(item))

    def read(self, node: int) -> list[str]:
        listing = self._clients[node].get_paginator("list_objects_v2")
        pages = listing.paginate(Bucket=self._bucket, Prefix=f"{self.name}-")
        keys = [entry["Key"] for page in pages for entry in page.get("Contents", [])]
        return [key for key in keys if self.get(node, key) == self._body(key)]

    def get(self, node: int, key: str) -> bytes:
        return bytes(self._clients[node].get_object(Bucket=self._bucket, Key=key)["Body"].read())


class MountWriter(Writer):
    """Appends lines to a file. It reads them back through S3, so that the mount's cache plays no part."""

    protocol = "mount"
    pause = 0.5

    def __init__(self, node: int, mount: Path, reader: S3Writer) -> None:
        super().__init__(node)
        self._path = mount / self.name
        self._reader = reader

    def write(self, item: str) -> None:
        # By another process: a child that inherited the open file would wait for the mount when it closes it.
        words = ["dd", f"of={self._path}", "oflag=append", "conv=notrunc,fsync"]
        subprocess.run(words, input=f"{item}\n".encode(), capture_output=True, check=True)

    def read(self, node: int) -> list[str]:
        return self._reader.get(node, self.name).decode().split()
