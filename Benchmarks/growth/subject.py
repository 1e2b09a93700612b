"""What the steps need of the space that they measure."""

import hashlib
import os
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import TypeVar

import botocore.exceptions
import psycopg
import redis

from harness.nodes import NODES, Cluster, Failure

# The signer of `objects.py` knows only a bucket of this name.
SPACE = "photos"
STEP_TIMEOUT = 600
RETRY_PAUSE = 0.002
SAMPLED_ITEMS = 50
CLIENT_ERRORS = (
    redis.RedisError,
    psycopg.OperationalError,
    botocore.exceptions.BotoCoreError,
    botocore.exceptions.ClientError,
)
Result = TypeVar("Result")


def persist(request: Callable[[], Result]) -> Result:
    """Repeats a request until it succeeds. The pause grows with the wait, so that retries load the nodes little."""
    began = time.monotonic()
    while True:
        try:
            return request()
        except CLIENT_ERRORS as error:
            waited = time.monotonic() - began
            if waited > STEP_TIMEOUT:
                raise Failure(f"a request failed for {STEP_TIMEOUT} s: {error}") from error
            time.sleep(RETRY_PAUSE + waited / 50)


def contents(number: int, size: int) -> bytes:
    """Returns bytes that depend only on the number, and do not compress."""
    return hashlib.shake_128(b"%d" % number).digest(size)


class Subject(ABC):
    """A space with numbered *items*, which give it its size and never change, and a few *notes*, which steps write."""

    # The value of `space create --kind`.
    kind: str
    # What the table calls the items.
    unit: str
    item_bytes: int
    # The number of items at the larger size.
    full_count: int
    small_write_bytes = 100

    def __init__(self, cluster: Cluster, count: int) -> None:
        self.cluster = cluster
        self.count = count
        self._notes: dict[int, bytes] = {}
        cluster.ask("space", "create", SPACE, "--kind", self.kind)

    @abstractmethod
    def fill(self, node: int) -> None:
        """Stores all items."""

    @abstractmethod
    def _is_intact(self, node: int, item: int) -> bool:
        """Reads an item, and compares it with what `fill` stored."""

    @abstractmethod
    def _put_note(self, node: int, note: int, value: bytes) -> None:
        """Returns once the note is acknowledged."""

    @abstractmethod
    def _get_note(self, node: int, note: int) -> bytes | None:
        """Returns None if the note is missing."""

    def write(self, node: int, note: int, size: int | None = None) -> None:
        """Gives a note a new value, and remembers that for `verify`."""
        value = os.urandom(size or self.small_write_bytes)
        persist(lambda: self._put_note(node, note, value))
        self._notes[note] = value

    def check_item(self, node: int, item: int) -> None:
        if not persist(lambda: self._is_intact(node, item)):
            raise Failure(f"item {item} is wrong or missing at node {node}")

    def check_note(self, node: int, note: int) -> None:
        if persist(lambda: self._get_note(node, note)) != self._notes[note]:
            raise Failure(f"note {note} is wrong or missing at node {node}")

    def verify(self) -> None:
        """Reads every note, and an even sample of the items, through every node."""
        stride = max(1, self.count // SAMPLED_ITEMS)
        for node in NODES:
            for item in range(self.count - 1, -1, -stride):
                self.check_item(node, item)
            for note in self._notes:
                self.check_note(node, note)
