"""A space of any kind as a store of numbered items. No client retries, so every error shows."""

import hashlib
import os
from abc import ABC, abstractmethod
from typing import Any

import boto3
import botocore.config
import psycopg
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from harness.nodes import HOST, NODES, TIMEOUT, Cluster, Failure

KINDS = ("cache", "database", "files")
STRATEGIES = ("consensus", "in-sync", "primary-backup")


class Space(ABC):
    def __init__(self, cluster: Cluster, name: str) -> None:
        self.cluster = cluster
        self.name = name

    @abstractmethod
    def write(self, node: int, item: int) -> None:
        """Returns once the item is acknowledged."""

    @abstractmethod
    def read(self, node: int) -> list[int]:
        """The intact items, as often as they are stored."""

    def expect(self, count: int) -> None:
        """Every node must have exactly the items from 0 to count - 1."""
        for node in NODES:
            if (found := self.read(node)) != list(range(count)):
                raise Failure(f"{self.name} should have {count} items, and node {node} has {found}")


class Cache(Space):
    def __init__(self, cluster: Cluster, name: str = "default", number: int = 0) -> None:
        super().__init__(cluster, name)
        self._number = number

    def call(self, node: int, *words: str) -> Any:
        """The reply as it came, in RESP2."""
        port, retry = self.cluster.port(node, "redis"), Retry(NoBackoff(), 0)
        client: Any = redis.Redis(
            HOST, port, self._number, socket_timeout=TIMEOUT, retry=retry, decode_responses=True, protocol=2
        )
        client.response_callbacks.clear()
        with client:
            return client.execute_command(*words)

    def write(self, node: int, item: int) -> None:
        self.call(node, "APPEND", "items", f"{item} ")

    def read(self, node: int) -> list[int]:
        return [int(item) for item in (self.call(node, "GET", "items") or "").split()]


class Database(Space):
    def connect(self, node: int) -> psycopg.Connection[tuple[Any, ...]]:
        port = self.cluster.port(node, "postgres")
        return psycopg.connect(host=HOST, port=port, dbname=self.name, user="harness", autocommit=True)

    def write(self, node: int, item: int) -> None:
        with self.connect(node) as connection:
            if item == 0:
                connection.execute("create table items (id serial primary key, item integer)")
            connection.execute("insert into items (item) values (%s)", [item])

    def read(self, node: int) -> list[int]:
        with self.connect(node) as connection:
            return [row[0] for row in connection.execute("select item from items order by id")]


class Bucket(Space):
    def __init__(self, cluster: Cluster, name: str) -> None:
        super().__init__(cluster, name)
        os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
        key = cluster.ask("files", "env")
        config = botocore.config.Config(retries={"total_max_attempts": 1}, read_timeout=TIMEOUT, proxies={})
        self._clients = {
            node: boto3.client(
                "s3",
                endpoint_url=f"http://{cluster.address(node, 's3')}",
                aws_access_key_id=key["access_key"],
                aws_secret_access_key=key["secret_key"],
                region_name=key["region"],
                config=config,
            )
            for node in NODES
        }

    def client(self, node: int) -> Any:
        return self._clients[node]

    @staticmethod
    def _body(item: int) -> bytes:
        """Every other object is large enough to be stored in chunks. Recorded releases hold these bytes."""
        return hashlib.sha256(str(item).encode()).digest() * (4000 if item % 2 else 4)

    def write(self, node: int, item: int) -> None:
        self._clients[node].put_object(Bucket=self.name, Key=f"{item:07}", Body=self._body(item))

    def read(self, node: int) -> list[int]:
        client = self._clients[node]
        pages = client.get_paginator("list_objects_v2").paginate(Bucket=self.name)
        keys = [entry["Key"] for page in pages for entry in page.get("Contents", [])]
        bodies = ((int(key), client.get_object(Bucket=self.name, Key=key)["Body"].read()) for key in keys)
        return [item for item, body in bodies if body == self._body(item)]


def has_spaces(cluster: Cluster) -> bool:
    """Release b23c1a7 has only the cache `default`, with strings."""
    return "\n  space " in cluster.run("--help")


def open_all(cluster: Cluster) -> list[Space]:
    return [
        Cache(cluster, space["name"], space["number"])
        if space["kind"] == "cache"
        else (Database if space["kind"] == "database" else Bucket)(cluster, space["name"])
        for space in cluster.ask("space", "list")["spaces"]
    ]


def create_all(cluster: Cluster) -> list[Space]:
    """`default`, and a space for each kind and strategy that the binary has."""
    if not has_spaces(cluster):
        return [Cache(cluster)]
    for kind in KINDS:
        for strategy in STRATEGIES:
            if (kind, strategy) != ("files", "primary-backup"):  # No release offers this pair.
                cluster.ask("space", "create", f"{kind}-{strategy}", "--kind", kind, "--strategy", strategy)
    return open_all(cluster)
