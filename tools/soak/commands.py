"""An operator's commands that are under way when a fault strikes. They may fail, but have to end and do no harm."""

import itertools
import json
import os
import shutil
import subprocess
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import Any, NamedTuple

from faults import Scene
from harness.nodes import NODES, Failure, eventually
from judge import Span
from moments import MomentCheck
from stores import KINDS, SPACES, strategy_of
from writers import Writer, read_all

COMMAND_SECONDS = 600


class Job(NamedTuple):
    """Command lines that concern these spaces, and are run in turn until the fault is over."""

    spaces: Sequence[str]
    lines: Sequence[Sequence[object]]


class Run(NamedTuple):
    job: Job
    span: Span
    has_succeeded: bool


class Command(ABC):
    def __init__(self, scene: Scene, writers: Sequence[Writer], strategy: str) -> None:
        self.runs: list[Run] = []
        self._scene = scene
        self._cluster = scene.cluster
        self._writers = writers
        self._strategy = strategy

    def prepare(self) -> None:
        """While the cluster is sound."""

    @abstractmethod
    def jobs(self) -> list[Job]: ...

    @abstractmethod
    def finish(self) -> None:
        """After the fault: completes or undoes the work, and raises a Failure if its result is wrong."""

    @contextmanager
    def under_way(self) -> Iterator[None]:
        is_over = threading.Event()
        jobs = self.jobs()
        # The node that was asked may be the one that fails.
        node = self._scene.random.choice(NODES)
        with ThreadPoolExecutor(len(jobs)) as pool:
            futures = [pool.submit(self._repeat, job, node, is_over) for job in jobs]
            try:
                time.sleep(self._scene.random.uniform(0.1, 1.5))
                yield
            finally:
                is_over.set()
            for future in futures:
                future.result()

    def spaces_during(self, fault: Span) -> list[str]:
        return [space for run in self.runs if run.span.overlaps(fault) for space in run.job.spaces]

    def _repeat(self, job: Job, node: int, is_over: threading.Event) -> None:
        for count, words in enumerate(itertools.cycle(job.lines)):
            began = time.monotonic()
            result = self._cluster.attempt(*words, at=node, seconds=COMMAND_SECONDS)
            self.runs.append(Run(job, Span(began, time.monotonic()), result.returncode == 0))
            line = " ".join(map(str, words))
            with (self._cluster.folder / "commands.log").open("a") as log:
                log.write(
                    f"{time.strftime('%X')} {line} at {node}: {result.returncode}\n{result.stdout}{result.stderr}"
                )
            if result.returncode < 0:
                raise Failure(f"`{line}` died of signal {-result.returncode}")
            if result.returncode:
                node = node % len(NODES) + 1
            # Without a pause at first, so that the fault strikes in the middle of a command.
            if is_over.wait(min(count / 4, 5)):
                return


class Drain(Command):
    """Of the next node, so that the fault takes away a second voter, or of the faulty one."""

    def prepare(self) -> None:
        scene = self._scene
        # No cluster survives the loss of one of its two voters' disks.
        self._node = scene.node if scene.fault.destroys else scene.random.choice([scene.node, scene.neighbor])

    def jobs(self) -> list[Job]:
        return [Job(list(SPACES), [["node", "drain", self._node, option] for option in ("--force", "--undo")])]

    def finish(self) -> None:
        self._cluster.insist("node", "drain", self._node, "--undo")


class Alter(Command):
    def _lines(self, space: str) -> list[list[str]]:
        usual = strategy_of(space, self._strategy)
        other = "consensus" if usual == "in-sync" else "in-sync"
        return [["space", "alter", space, "--strategy", strategy] for strategy in (other, usual)]

    def jobs(self) -> list[Job]:
        return [Job([space], self._lines(space)) for space in SPACES]

    def finish(self) -> None:
        for space in SPACES:
            self._cluster.insist(*self._lines(space)[-1])


class Leases(Command):
    """Spaces go back and forth between reads by quorum and by lease, and keep the lease."""

    def prepare(self) -> None:
        self._spaces = [space for space in SPACES if strategy_of(space, self._strategy) != "primary-backup"]

    def jobs(self) -> list[Job]:
        return [
            Job([space], [["space", "alter", space, "--reads", mode] for mode in ("lease", "quorum")])
            for space in SPACES
        ]

    def finish(self) -> None:
        for space in self._spaces:
            self._cluster.insist("space", "alter", space, "--reads", "lease")


class Backup(Command):
    def prepare(self) -> None:
        self._target = self._cluster.folder / "backups"
        shutil.rmtree(self._target, ignore_errors=True)
        self._moments = MomentCheck(self._cluster, self._scene.afterwards)

    def jobs(self) -> list[Job]:
        return [Job(list(SPACES), [["backup", "create", self._target]])]

    def finish(self) -> None:
        # It builds on whatever the interrupted ones have left.
        self._cluster.insist("backup", "create", self._target)
        try:
            self._cluster.run("backup", "verify", str(self._target))
        except subprocess.CalledProcessError as error:
            raise Failure(f"the backups do not verify: {error.output}") from None
        self._check_moment()

    def _check_moment(self) -> None:
        """Of one backup that the fault may have met. Restoring them all would take too long."""
        listed = json.loads(self._cluster.run("backup", "list", str(self._target), "--json"))["backups"]
        complete = [backup["id"] for backup in listed if backup["state"] == "complete"]
        self._moments.check_backup([self._target], self._scene.random.choice(complete[:-1] or complete))


class Restore(Backup):
    """Each space is restored beside the live one."""

    def prepare(self) -> None:
        super().prepare()
        self._saved = read_all({writer: writer.store for writer in self._writers}, self._scene.node)
        self._cluster.insist("backup", "create", self._target)

    def jobs(self) -> list[Job]:
        restore = ["backup", "restore", self._target, "--replace"]
        return [Job([space], [[*restore, "--space", space, "--as", f"{space}-copy"]]) for space in SPACES]

    def finish(self) -> None:
        try:
            for job in self.jobs():
                if not any(run.job == job and run.has_succeeded for run in self.runs):
                    self._cluster.insist(*job.lines[0])
            self._compare()
        finally:
            eventually("the restored spaces to be dropped", self._drop_copies)
        self._check_moment()

    def _compare(self) -> None:
        spaces = self._cluster.spaces()
        if absent := [space for space in SPACES if f"{space}-copy" not in spaces]:
            raise Failure(f"the restored copies of {', '.join(absent)} do not exist")
        copies = {kind: store(self._cluster, spaces[f"{store.space}-copy"]) for kind, store in KINDS.items()}
        restored = read_all({writer: copies[writer.kind] for writer in self._writers}, self._scene.node)
        if lost := [item for writer, items in restored.items() for item in set(self._saved[writer]) - set(items)]:
            raise Failure(f"the restored spaces lack {len(lost)} items, such as {min(lost)}")

    def _drop_copies(self) -> bool:
        copies = [name for name in self._cluster.spaces() if "-copy" in name]
        for name in copies:
            self._cluster.attempt("space", "drop", name, "--yes", "--force", at=self._scene.node)
        return not copies


class Rewind(Restore):
    """The cluster archives throughout the fault, and each space is restored to a moment before it."""

    def prepare(self) -> None:
        Backup.prepare(self)
        key = self._cluster.folder / "archive.key"
        key.write_text(os.urandom(32).hex())
        self._archive: list[object] = [self._target, "--key-file", key]
        self._gaps = self._count_gaps()
        self._cluster.insist("backup", "schedule", *self._archive, "--continuous")
        eventually("the first bases", lambda: self._periods(time.time() - 10), 300)
        self._save()

    def _save(self) -> dict[str, int]:
        """Notes what the spaces hold now. Returns how many periods each has, once the archive has that moment."""
        self._saved = read_all({writer: writer.store for writer in self._writers}, self._scene.node)
        moment = time.time() + 0.1
        self._moment = datetime.fromtimestamp(moment, UTC).isoformat()
        return eventually("the archive to catch up", lambda: self._periods(moment), 300)

    def _ask(self, *words: str) -> Any:
        return json.loads(self._cluster.attempt(*words, "--json", at=self._scene.node).stdout or "{}")

    def _periods(self, moment: float) -> dict[str, int]:
        rows = self._ask("backup", "status").get("archive", {}).get("spaces", [])
        periods = {row["name"]: row["periods"] for row in rows if row["state"] == "archiving" and row["periods"]}
        has_moment = all(space in periods and periods[space][-1]["until_ms"] > moment * 1000 for space in SPACES)
        return {space: len(periods[space]) for space in SPACES} if has_moment else {}

    def _check_moment(self) -> None:
        self._moments.check_recovery(self._archive)

    def _count_gaps(self) -> int:
        return sum(incident["cause"] == "archive gap" for incident in self._ask("incidents")["incidents"])

    def jobs(self) -> list[Job]:
        restore = ["backup", "restore", *self._archive, "--at", self._moment, "--replace"]
        return [Job([space], [[*restore, "--space", space, "--as", f"{space}-copy"]]) for space in SPACES]

    def finish(self) -> None:
        try:
            super().finish()
            has_gap = max(self._save().values()) > 1
            if has_gap and self._count_gaps() == self._gaps:
                raise Failure("the archive has a gap that the ledger lacks")
        finally:
            self._cluster.insist("backup", "unschedule")
        # Now through the fault, which the replay has to cross.
        super().finish()


class RotateKey(Command):
    def jobs(self) -> list[Job]:
        return [Job(list(SPACES), [["key", "rotate"]])]

    def finish(self) -> None:
        self._cluster.insist("key", "rotate")


COMMANDS: dict[str, type[Command]] = {
    "drain": Drain,
    "alter": Alter,
    "leases": Leases,
    "backup": Backup,
    "restore": Restore,
    "rewind": Rewind,
    "rotate-key": RotateKey,
}
