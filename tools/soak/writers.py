"""Clients that write numbered items, each of them once, and remember which were acknowledged."""

import bisect
import itertools
import threading
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor

from harness.nodes import NODES, TIMEOUT, Failure
from judge import Span, Write
from stores import Client, Mount, Store


class Writer:
    """After an error it goes on with its next item, and at the next node if it moves."""

    def __init__(self, kind: str, store: Store, home: int, load: float, moves: bool = True) -> None:
        self.kind = kind
        self.store = store
        self.client = Client(f"{kind}{home}{'' if moves else 'fixed'}", home)
        self.node = home
        self.moves = moves
        self.acknowledged: list[str] = []
        self.errors = 0
        self.last_error = ""
        self._pause = store.pause / load
        self._writes: list[Write] = []
        self._waiting_since: float | None = None
        self._is_over = False
        self._is_due = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def start(self) -> None:
        self._thread.start()

    def stop(self) -> None:
        self._is_over = True
        self._is_due.set()
        self._thread.join(TIMEOUT)

    def go_home(self) -> None:
        """And writes there without a pause."""
        self.node = self.client.home
        self.hurry()

    def hurry(self) -> None:
        """Begins the next write at once."""
        self._is_due.set()

    def writes(self, since: float) -> list[Write]:
        began = self._waiting_since
        waiting = [] if began is None else [Write(began, time.monotonic(), is_acknowledged=False)]
        return self.finished_writes(since) + waiting

    def finished_writes(self, since: float) -> list[Write]:
        return self._writes[bisect.bisect_left(self._writes, since, key=lambda write: write.ended) :]

    def is_served(self, since: float) -> bool:
        recent = itertools.takewhile(lambda write: write.began >= since, reversed(self._writes))
        return any(write.is_acknowledged for write in recent)

    def seconds_refused(self) -> float:
        """For how long its writes have been failing."""
        failed = list(itertools.takewhile(lambda write: not write.is_acknowledged, reversed(self._writes)))
        return time.monotonic() - failed[-1].began if failed else 0

    def longest_pause(self, span: Span) -> float:
        times = [write.ended for write in self.writes(span.began) if write.is_acknowledged and write.ended < span.ended]
        return max(later - earlier for earlier, later in itertools.pairwise([span.began, *times, span.ended]))

    def _run(self) -> None:
        for number in itertools.count(1):
            began = time.monotonic()
            self._waiting_since = began
            node = None if isinstance(self.store, Mount) else self.node
            is_acknowledged = self._write(number)
            self._writes.append(Write(began, time.monotonic(), is_acknowledged, node))
            self._waiting_since = None
            self._is_due.wait(self._pause if is_acknowledged else min(self._pause, 1))
            self._is_due.clear()
            if self._is_over:
                return

    def _write(self, number: int) -> bool:
        try:
            self.store.write(self.node, self.client, number)
        except Exception as error:  # noqa: BLE001 - Whatever went wrong, the item was not acknowledged.
            self.errors += 1
            self.last_error = f"node {self.node}: {error!r:.200}"
            if self.moves:
                self.node = self.node % len(NODES) + 1
            return False
        self.acknowledged.append(self.client.item(number))
        return True


def read_all(stores: Mapping[Writer, Store], node: int) -> dict[Writer, Sequence[str]]:
    """Each writer's items in that store."""

    def read(writer: Writer) -> Sequence[str]:
        deadline = time.monotonic() + TIMEOUT
        while True:
            try:
                return stores[writer].read(node, writer.client)
            except Exception as error:
                if time.monotonic() > deadline:
                    raise Failure(f"node {node} cannot read the items of {writer.client.name}: {error!r}") from error
                time.sleep(1)

    with ThreadPoolExecutor(4) as pool:
        return dict(zip(stores, pool.map(read, stores), strict=True))
