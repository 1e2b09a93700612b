"""A client that writes in a thread of its own through faults, and notes when each write was acknowledged."""

import contextlib
import http.client
import itertools
import threading
import time
from collections.abc import Callable
from typing import Any, Self

import botocore.exceptions
import psycopg
import redis

from harness.nodes import Failure, eventually

ERRORS = (
    psycopg.Error,
    redis.RedisError,
    botocore.exceptions.BotoCoreError,
    botocore.exceptions.ClientError,
    http.client.HTTPException,
    OSError,
    Failure,
)
# Writes one item through a node.
Write = Callable[[int], None]


def inserts(connect: Callable[[int], psycopg.Connection[Any]]) -> Write:
    """Into the table `items`. A session is kept until it fails."""
    sessions: dict[int, psycopg.Connection[Any]] = {}

    def write(node: int) -> None:
        session = sessions.pop(node, None) or connect(node)
        with contextlib.ExitStack() as after_failure:
            after_failure.callback(session.close)
            session.execute("insert into items values (1)")
            after_failure.pop_all()
        sessions[node] = session

    return write


class Writer:
    """Writes until its `with` block ends. After an error it takes the next of its nodes."""

    def __init__(self, write: Write, nodes: list[int], pause: float) -> None:
        self.acknowledged: list[float] = []
        self.failed: list[float] = []
        self._is_over = threading.Event()
        self._thread = threading.Thread(target=self._run, args=[write, nodes, pause], daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        self.await_write()
        return self

    def __exit__(self, *_: object) -> None:
        self._is_over.set()
        self._thread.join()

    def await_write(self) -> None:
        wanted = len(self.acknowledged) + 3
        eventually("a write", lambda: len(self.acknowledged) >= wanted)

    def await_recovery(self) -> tuple[float, float]:
        """When it got its first error, and when its next write was acknowledged."""
        failed = eventually("an error", lambda: self.failed)[0]
        self.await_write()
        return failed, min(moment for moment in self.acknowledged if moment > failed)

    def longest_pause(self) -> float:
        return max(later - earlier for earlier, later in itertools.pairwise(self.acknowledged))

    def _run(self, write: Write, nodes: list[int], pause: float) -> None:
        while not self._is_over.wait(pause):
            try:
                write(nodes[len(self.failed) % len(nodes)])
                self.acknowledged.append(time.time())
            except ERRORS:
                self.failed.append(time.time())
