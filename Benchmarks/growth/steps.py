"""The steps that are measured, on one cluster with a space of one size."""

import os
import shutil
import signal
import time
from collections.abc import Callable, Collection, Iterator
from enum import StrEnum
from itertools import cycle
from pathlib import Path

from growth import health, processes
from growth.meter import Cost, measure, repeating, typical
from growth.subject import SPACE, STEP_TIMEOUT, Subject
from harness.nodes import NODES, Failure

NOTES = 20
SMALL_WRITES = 200
STATUS_CALLS = 15
FAILOVERS = 7
# A disk is replaced under 4 MB/s of writes.
LOAD_BYTES = 200_000
LOAD_PERIOD = 0.05
BACKUP_TIMEOUT = 3 * STEP_TIMEOUT


class Step(StrEnum):
    FILL = "fill"
    IDLE = "idle"
    WRITE = "one write"
    STATUS = "status"
    FIRST_BACKUP = "first backup"
    SECOND_BACKUP = "second backup"
    SCRUB = "scrub"
    FAILOVER = "failover"
    RESTART = "restart"
    REPLACED_DISK = "replaced disk"
    DROP = "drop"


def evict_from_page_cache(folder: Path) -> None:
    """Makes the next start read from the disk, as after a power cut."""
    for path in filter(Path.is_file, folder.rglob("*")):
        with path.open("rb") as file:
            os.fdatasync(file)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


class Trial:
    def __init__(self, subject: Subject, idle_seconds: float) -> None:
        self._subject = subject
        self._cluster = subject.cluster
        self._idle_seconds = idle_seconds
        self._backups = self._cluster.folder / "backups"
        self._notes = cycle(range(NOTES))
        self._leader = NODES[0]

    def run(self, skipped: Collection[Step]) -> Iterator[tuple[Step, Cost]]:
        steps: dict[Step, Callable[[], Cost]] = {
            Step.FILL: self._fill,
            Step.IDLE: self._idle,
            Step.WRITE: self._write,
            Step.STATUS: self._status,
            Step.FIRST_BACKUP: self._back_up,
            Step.SECOND_BACKUP: self._back_up_again,
            Step.SCRUB: self._scrub,
            Step.FAILOVER: self._fail_over,
            Step.RESTART: self._restart,
            Step.REPLACED_DISK: self._replace_disk,
            Step.DROP: self._drop,
        }
        for step, perform in steps.items():
            if step not in skipped:
                self._prepare()
                yield step, perform()

    def _prepare(self) -> None:
        health.wait_until_whole(self._cluster)
        self._leader = health.gather_leaders(self._cluster)

    def _settle(self) -> None:
        health.wait_until_quiet(self._cluster)

    def _followers(self) -> list[int]:
        return [node for node in NODES if node != self._leader]

    def _write_note(self, node: int, size: int | None = None) -> None:
        self._subject.write(node, next(self._notes), size)

    def _fill(self) -> Cost:
        cost = measure(self._cluster, self._leader, lambda: self._subject.fill(self._leader))
        self._settle()
        return cost

    def _idle(self) -> Cost:
        health.wait_for_standbys(self._cluster)
        health.wait_for_checkpoints(self._cluster)
        return measure(self._cluster, self._leader, lambda: time.sleep(self._idle_seconds))

    def _write(self) -> Cost:
        health.wait_for_checkpoints(self._cluster)
        return measure(self._cluster, self._leader, lambda: self._write_note(self._leader), SMALL_WRITES)

    def _status(self) -> Cost:
        health.wait_for_checkpoints(self._cluster)
        return measure(self._cluster, self._leader, lambda: self._cluster.say("status"), STATUS_CALLS)

    def _back_up(self) -> Cost:
        def back_up() -> None:
            self._cluster.say("backup", "create", str(self._backups), "--max-rate", "0", seconds=BACKUP_TIMEOUT)

        return measure(self._cluster, self._leader, back_up)

    def _back_up_again(self) -> Cost:
        """Only the notes have changed since the first backup."""
        for _ in range(NOTES):
            self._write_note(self._leader)
        cost = self._back_up()
        shutil.rmtree(self._backups)
        return cost

    def _scrub(self) -> Cost:
        cost = measure(self._cluster, self._leader, lambda: self._cluster.say("scrub", "--now", seconds=STEP_TIMEOUT))
        if any(node["damaged"] for node in self._cluster.ask("scrub")["nodes"]):
            raise Failure("the scrub found corrupt data")
        return cost

    def _fail_over(self) -> Cost:
        costs = [self._fail_over_once() for _ in range(FAILOVERS)]
        self._subject.verify()
        return typical(costs)

    def _fail_over_once(self) -> Cost:
        """Lasts from the leader's kill until a write through another node is acknowledged."""
        victim = self._leader
        survivor = self._followers()[0]
        self._write_note(survivor)
        self._settle()

        def fail_over() -> None:
            # `Cluster.kill` would wait until the kernel has freed the node's memory.
            os.kill(self._cluster.pid(victim), signal.SIGKILL)
            self._write_note(survivor)

        cost = measure(self._cluster, survivor, fail_over, aftermath=lambda: self._cluster.kill(victim))
        self._cluster.start(victim, waits=False)
        self._prepare()
        return cost

    def _restart(self) -> Cost:
        """Lasts from the start of all nodes until a read and a write have succeeded."""
        node = self._leader
        processes.kill(self._cluster, *NODES)
        evict_from_page_cache(self._cluster.folder)

        def restart() -> None:
            self._cluster.start(*NODES, waits=False)
            self._subject.check_item(node, self._subject.count - 1)
            self._write_note(node)

        cost = measure(self._cluster, node, restart)
        self._subject.verify()
        return cost

    def _replace_disk(self) -> Cost:
        """Lasts from a follower's start with an empty directory until it has all data."""
        victim = self._followers()[-1]
        self._settle()
        processes.kill(self._cluster, victim)
        shutil.rmtree(self._cluster.data(victim))

        def rebuild() -> None:
            self._cluster.start(victim, waits=False)
            health.wait_until_whole(self._cluster)

        with repeating(lambda: self._write_note(self._leader, LOAD_BYTES), LOAD_PERIOD):
            cost = measure(self._cluster, self._leader, rebuild)
        self._subject.verify()
        return cost

    def _drop(self) -> Cost:
        def drop() -> None:
            self._cluster.say("space", "drop", SPACE, "--yes", seconds=STEP_TIMEOUT)

        self._settle()
        return measure(self._cluster, self._leader, drop, aftermath=self._settle)
