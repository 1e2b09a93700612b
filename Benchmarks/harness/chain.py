"""A writer that sends each write only when the one before is acknowledged, across all kinds of space.

So a copy of one moment has an unbroken beginning of its steps.
"""

import itertools
import os
import threading
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import ExitStack, closing, suppress
from typing import Any, Self

import boto3
import botocore.config
import psycopg
import redis
from botocore.exceptions import BotoCoreError, ClientError
from redis.backoff import NoBackoff
from redis.retry import Retry

from harness.nodes import PORT_OFFSETS, TIMEOUT, eventually

# The options of `space create`.
SPACES = {
    "cache": ["--kind", "cache"],
    "sharded": ["--shards", "3"],
    "database": ["--kind", "database"],
    "stock": ["--kind", "postgres"],
    "files": ["--kind", "files"],
}
# Two steps in a row mostly go to different shards.
ROUTE = ("cache", "sharded", "sharded", "database", "files", "stock")
FAILURES = (redis.RedisError, psycopg.Error, BotoCoreError, ClientError)


def space_of(step: int) -> str:
    return ROUTE[step % len(ROUTE)]


def missing_steps(copy: Collection[int], original: Collection[int], excused: Collection[str] = ()) -> list[int]:
    """The original's steps that the copy lacks although it has a later one. Steps in excused spaces do not count."""
    last = max((step for step in copy if space_of(step) not in excused), default=-1)
    return sorted(step for step in set(original) - set(copy) if step < last and space_of(step) not in excused)


class Site:
    """Clients of one node, which connect when they are first used. `ask` runs a command, and returns its JSON."""

    def __init__(self, host: str, redis_port: int, ask: Callable[..., Any], password: str | None = None) -> None:
        self._host = host
        self._port = redis_port
        self._password = password
        self._numbers = {space["name"]: space.get("number") for space in ask("space", "list")["spaces"]}
        self._key = ask("files", "env")
        self._clients: dict[str, Any] = {}
        self._open = ExitStack()

    def close(self) -> None:
        self._clients = {}
        self._open.close()

    def prepare(self) -> None:
        for space in "database", "stock":
            self._client(space).execute("create table if not exists steps (chain text, step int)")

    def write(self, chain: str, step: int) -> None:
        space = space_of(step)
        client = self._client(space)
        if space == "files":
            client.put_object(Bucket=space, Key=f"{chain}/{step}", Body=b"x")
        elif space in ("database", "stock"):
            client.execute("insert into steps values (%s, %s)", [chain, step])
        else:
            client.set(f"{chain}/{step}", "x")

    def read(self, chain: str) -> set[int]:
        """From those of the spaces that exist."""
        return {step for space in SPACES if space in self._numbers for step in self._read(chain, space)}

    def _read(self, chain: str, space: str) -> list[int]:
        client = self._client(space)
        if space in ("database", "stock"):
            return [step for (step,) in client.execute("select step from steps where chain = %s", [chain])]
        if space == "files":
            pages = client.get_paginator("list_objects_v2").paginate(Bucket=space, Prefix=f"{chain}/")
            keys = [entry["Key"] for page in pages for entry in page.get("Contents", [])]
        else:
            keys = client.keys(f"{chain}/*")
        return [int(key.rpartition("/")[2]) for key in keys]

    def _client(self, space: str) -> Any:
        if space not in self._clients:
            self._clients[space] = self._open.enter_context(closing(self._connect(space)))
        return self._clients[space]

    def _connect(self, space: str) -> Any:
        if space == "files":
            os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
            session = boto3.Session(self._key["access_key"], self._key["secret_key"], region_name=self._key["region"])
            config = botocore.config.Config(retries={"total_max_attempts": 1}, proxies={})
            endpoint = f"http://{self._host}:{self._port + PORT_OFFSETS['s3']}"
            return session.client("s3", endpoint_url=endpoint, config=config)
        if space in ("database", "stock"):
            port = self._port + PORT_OFFSETS["postgres"]
            return psycopg.connect(
                host=self._host, port=port, dbname=space, password=self._password, autocommit=True, connect_timeout=30
            )
        options: dict[str, Any] = {"socket_timeout": 60, "retry": Retry(NoBackoff(), 0), "decode_responses": True}
        return redis.Redis(self._host, self._port, self._numbers[space], self._password, **options)


class Chain:
    """Writes within its `with` block. After an error it repeats the step at the next site."""

    def __init__(self, name: str, sites: Sequence[Site], pause: float = 0) -> None:
        self.name = name
        # When each step was first sent, and when it was acknowledged.
        self.times: list[tuple[float, float]] = []
        self._sites = sites
        self._pause = pause
        self._is_over = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def __enter__(self) -> Self:
        self._sites[0].prepare()
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._is_over.set()
        self._thread.join(TIMEOUT)

    def advance(self, rounds: int = 2) -> None:
        """Returns when every space has had so many more writes."""
        goal = len(self.times) + rounds * len(ROUTE)
        eventually("the chain to grow", lambda: len(self.times) >= goal)

    def _run(self) -> None:
        sites = itertools.cycle(self._sites)
        began = time.monotonic()
        while not self._is_over.wait(0.1):
            with closing(next(sites)) as site, suppress(*FAILURES):
                while not self._is_over.is_set():
                    site.write(self.name, len(self.times))
                    self.times.append((began, time.monotonic()))
                    self._is_over.wait(self._pause)
                    began = time.monotonic()


def excused_by(receipt: Mapping[str, Any]) -> set[str]:
    """The spaces that a restore or a recovery has said may be of another moment."""
    warnings = [warning for warning in receipt.get("warnings", []) if "of another moment" in warning]
    return {space for space in SPACES for warning in warnings if f"'{space}'" in warning}
