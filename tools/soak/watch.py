"""Keeps asking the cluster for its verdict and its incidents, and notes when the machine is too busy to judge."""

import contextlib
import json
import re
import subprocess
import threading
import time
from collections.abc import Sequence
from typing import Any, Self

from harness.network import RoutedCluster
from harness.nodes import NODES, Failure
from judge import REFUSAL_SECONDS, Sample, Span
from writers import Writer

PAUSE_SECONDS = 2
ANSWER_SECONDS = 30
STALL_SECONDS = 1.5
URGENT_PAUSE_SECONDS = 0.5


class Watch:
    def __init__(
        self, cluster: RoutedCluster, writers: Sequence[Writer], planted_verdict: str | None, pause: float
    ) -> None:
        self.samples: list[Sample] = []
        self.stalls: list[Span] = []
        self._cluster = cluster
        self._writers = writers
        self._planted_verdict = planted_verdict
        self._pause = pause
        self._is_due = threading.Event()
        self._is_over = threading.Event()

    def __enter__(self) -> Self:
        for work in self._ask_in_turn, self._note_stalls, self._follow_refusals:
            threading.Thread(target=work, daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._is_over.set()

    def hurry(self) -> None:
        """Takes the next sample at once."""
        self._is_due.set()

    def is_healthy(self, since: float) -> bool:
        return any(sample.began >= since and sample.verdict == "Healthy" for sample in self.samples[-1:])

    def seconds_awake(self, since: float) -> float:
        return time.monotonic() - since - sum(each.ended - each.began for each in self.stalls if each.began >= since)

    def _note_stalls(self) -> None:
        """A busy machine still wakes a sleeper on time, so this also times a little work that needs no cluster."""
        due = time.monotonic() + PAUSE_SECONDS
        while not self._is_over.wait(PAUSE_SECONDS):
            subprocess.run([self._cluster.binary, "--version"], capture_output=True, check=False)
            now = time.monotonic()
            if now - due > STALL_SECONDS:
                self.stalls.append(Span(due, now))
            due = now + PAUSE_SECONDS

    def _follow_refusals(self) -> None:
        """The verdict is owed from the moment at which a node has refused a client for long enough."""
        while not self._is_over.wait(URGENT_PAUSE_SECONDS):
            if any(not writer.moves and writer.seconds_refused() >= REFUSAL_SECONDS for writer in self._writers):
                self.hurry()

    def _ask_in_turn(self) -> None:
        node = NODES[0]
        while not self._is_over.is_set():
            began = time.monotonic()
            status = self._status(node)
            incidents = self._incidents(node) if status else None
            sample = Sample(began, time.monotonic(), node, status, incidents)
            self.samples.append(sample)
            # A false alarm has to last, and may be this node's alone.
            if sample.verdict != "Unavailable":
                node = node % len(NODES) + 1
            self._is_due.clear()
            self._is_due.wait(self._pause)

    def _output(self, *words: str, at: int) -> str:
        with contextlib.suppress(Failure):
            return self._cluster.attempt(*words, at=at, seconds=ANSWER_SECONDS).stdout
        return ""

    def _status(self, node: int) -> str:
        status = self._output("status", at=node)
        return re.sub(r"^\w+", self._planted_verdict, status) if self._planted_verdict else status

    def _incidents(self, node: int) -> Sequence[Any] | None:
        incidents: Sequence[Any] | None = json.loads(self._output("incidents", "--json", at=node) or "{}").get(
            "incidents"
        )
        # Most samples share one ledger in memory.
        known = self.samples[-1].incidents if self.samples else None
        return known if incidents == known else incidents
