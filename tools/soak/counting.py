"""Clients that count upwards in a space, through each of their nodes in turn. The first error or wrong count ends one."""

import os
import random
import threading
import time
from abc import ABC, abstractmethod
from typing import Any

import boto3
import botocore.config
import psycopg
import redis
from botocore.exceptions import BotoCoreError, ClientError
from redis.backoff import NoBackoff
from redis.retry import Retry

from harness.nodes import HOST, Failure


class Counting(threading.Thread, ABC):
    def __init__(self, ports: list[int]) -> None:
        super().__init__(daemon=True)
        self.ports = ports
        self.pause = 0.0
        self.count = 0
        self.longest_wait = 0.0
        self.problem: str | None = None

    @abstractmethod
    def write(self, port: int) -> bool:
        """Returns whether the space had all earlier writes, once each."""

    def run(self) -> None:
        while True:
            began = time.monotonic()
            try:
                if not self.write(self.ports[self.count % len(self.ports)]):
                    raise Failure("a wrong count")
            except (Failure, redis.RedisError, psycopg.Error, BotoCoreError, ClientError) as error:
                self.problem = f"{type(self).__name__} got {error!r} after {self.count}"
                return
            self.count += 1
            self.longest_wait = max(self.longest_wait, time.monotonic() - began)
            time.sleep(self.pause)


class CountingKeys(Counting):
    def __init__(self, ports: list[int], number: int, keys: int) -> None:
        super().__init__(ports)
        self.keys = keys
        self.clients = {
            port: redis.Redis(HOST, port, number, socket_timeout=30, retry=Retry(NoBackoff(), 0)) for port in ports
        }

    def write(self, port: int) -> bool:
        rounds, key = divmod(self.count, self.keys)
        return self.clients[port].incr(f"count{key}") == rounds + 1


class CountingRows(Counting):
    """A session ends when its copy moves or dies. The next one has to work."""

    def __init__(self, ports: list[int], name: str) -> None:
        super().__init__(ports)
        self.database = name
        self.ended = 0
        self.sessions = {port: self.connect(port) for port in ports}
        self.sessions[ports[0]].execute("create table counter as select 0 as n")

    def connect(self, port: int) -> psycopg.Connection[tuple[Any, ...]]:
        return psycopg.connect(host=HOST, port=port, dbname=self.database, user="soak", autocommit=True)

    def write(self, port: int) -> bool:
        try:
            rows = self.sessions[port].execute("update counter set n = n + 1 returning n")
        except psycopg.OperationalError:
            if not self.sessions[port].closed:
                raise
            self.ended += 1
            self.sessions[port] = self.connect(port)
            rows = self.sessions[port].execute("update counter set n = n + (n = %s)::int returning n", [self.count])
        return rows.fetchone() == (self.count + 1,)


class CountingObjects(Counting):
    def __init__(self, ports: list[int], name: str, key: dict[str, str]) -> None:
        super().__init__(ports)
        os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
        self.bucket = name
        session = boto3.Session(key["access_key"], key["secret_key"], region_name=key["region"])
        config = botocore.config.Config(retries={"total_max_attempts": 1}, proxies={})
        self.clients = {
            port: session.client("s3", endpoint_url=f"http://{HOST}:{port}", config=config) for port in ports
        }

    @staticmethod
    def body(number: int) -> bytes:
        """Large enough for a chunk."""
        return random.Random(number).randbytes(100_000)

    def is_intact(self, number: int, port: int) -> bool:
        stored: bytes = self.clients[port].get_object(Bucket=self.bucket, Key=str(number))["Body"].read()
        return stored == self.body(number)

    def write(self, port: int) -> bool:
        self.clients[port].put_object(Bucket=self.bucket, Key=str(self.count), Body=self.body(self.count))
        return self.is_intact(random.randint(0, self.count), port)

    def check(self) -> None:
        for number in range(self.count):
            if not self.is_intact(number, self.ports[0]):
                raise Failure(f"object {number} is damaged")
