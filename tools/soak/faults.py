"""Faults. Each hits one node, or all, for the length of a `with` block."""

import contextlib
import shutil
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass
from itertools import product
from pathlib import Path
from random import Random

from harness.network import RoutedCluster, host
from harness.nodes import NODES, eventually
from harness.sickness import Disk, children, postmaster, stopped
from sizes import magnitude

BACKUP_DISK_MEGABYTES = 4000


@dataclass(frozen=True)
class Scene:
    cluster: RoutedCluster
    fault: "Fault"
    node: int
    random: Random
    # The seed no longer admits an empty disk.
    is_key_rotated: bool
    # For commands that must not help the cluster to recover. It is closed once the cluster is healthy.
    afterwards: ExitStack

    @property
    def neighbor(self) -> int:
        return self.node % len(NODES) + 1

    @property
    def nodes(self) -> list[int]:
        """Those that the fault hits."""
        return [(self.node - 1 + step) % len(NODES) + 1 for step in range(self.fault.width)]

    @property
    def healthy(self) -> list[int]:
        return [node for node in NODES if node not in self.nodes]

    @property
    def data(self) -> Path:
        return self.cluster.data(self.node)

    @property
    def disk(self) -> Disk:
        return self.cluster.disks[self.node]


Injection = Callable[[Scene], AbstractContextManager[None]]


@dataclass(frozen=True)
class Fault:
    inject: Injection
    # The ledger may give any of them. Empty if it needs no incident.
    causes: tuple[str, ...] = ()
    # How many nodes it hits. A link has two ends.
    width: int = 1
    ends_process: bool = False
    # It lasts until the cluster must have noticed an outage.
    is_long: bool = False
    # It need not delay anybody: the server may be a standby, or the disk only a little slow.
    may_be_harmless: bool = False
    # The node loses synced bytes.
    destroys: bool = False
    # A backup of all spaces has to succeed before the cluster is healthy again.
    backs_up: bool = False
    # No other command runs beside it.
    is_command: bool = False
    # The longest pause at healthy nodes, in seconds, by the fault model. None if it takes the majority.
    pause: float | None = 3
    # A command that has the node's data copied again. It comes after the round's load, which may fill the link.
    remedy: tuple[str, ...] = ()


def packets(*matches: str) -> Injection:
    """In a match, {node} stands for the node's address and {other} for that of the next node."""

    @contextmanager
    def inject(scene: Scene) -> Iterator[None]:
        scene.cluster.drop(*(match.format(node=host(scene.node), other=host(scene.neighbor)) for match in matches))
        try:
            yield
        finally:
            scene.cluster.drop()

    return inject


def downtime(end: Callable[[Scene], None]) -> Injection:
    @contextmanager
    def inject(scene: Scene) -> Iterator[None]:
        end(scene)
        yield
        scene.cluster.start(*(node for node in scene.nodes if node not in scene.cluster.running), waits=False)

    return inject


def empty_disk(scene: Scene) -> None:
    scene.cluster.stop(scene.node)
    for path in scene.data.iterdir():
        (shutil.rmtree if path.is_dir() else Path.unlink)(path)


def readmission(end: Callable[[Scene], None]) -> Injection:
    """A downtime after which the disk may lack the cluster's key."""

    @contextmanager
    def inject(scene: Scene) -> Iterator[None]:
        with downtime(end)(scene):
            yield
            if scene.is_key_rotated:
                (scene.cluster.folder / f"{scene.node}.join").unlink(missing_ok=True)
                scene.cluster.admit(scene.node)

    return inject


def delete_newest_segment(scene: Scene) -> None:
    scene.cluster.stop(scene.node)
    max((scene.data / "journal").glob("*.segment"), key=lambda path: path.stat().st_mtime).unlink()


def cut_power(scene: Scene) -> None:
    scene.cluster.power_off(scene.node)
    scene.disk.cut_power()


def lose_last_bytes(scene: Scene) -> None:
    """As a drive does that confirms what is only in its cache."""
    with scene.disk.forgetful():
        time.sleep(scene.random.uniform(2, 5))
        scene.cluster.power_off(scene.node)


@contextmanager
def delete_chunks(scene: Scene) -> Iterator[None]:
    for path in list(scene.data.glob("chunks/**/*")):
        if path.is_file():
            path.unlink(missing_ok=True)
    yield


@contextmanager
def drain(scene: Scene) -> Iterator[None]:
    scene.cluster.insist("node", "drain", scene.node, "--force")
    yield
    scene.cluster.insist("node", "drain", scene.node, "--undo")


@contextmanager
def scrub(scene: Scene) -> Iterator[None]:
    scene.cluster.insist("scrub", "--now", "--node", scene.node)
    yield


@contextmanager
def fill_all_disks(scene: Scene) -> Iterator[None]:
    with ExitStack() as stack:
        for disk in scene.cluster.disks.values():
            stack.enter_context(disk.kept_full())
        yield


def postgres_server(scene: Scene) -> int:
    """Of the oldest space: a restore makes others."""
    return postmaster(min((scene.data / "postgres").glob("[0-9]*"), key=lambda path: int(path.name)))


@contextmanager
def hang_postgres_workers(scene: Scene) -> Iterator[None]:
    with ExitStack() as stack:
        for child in children(postgres_server(scene)):
            with contextlib.suppress(ProcessLookupError):
                stack.enter_context(stopped(child))
        yield


@contextmanager
def hang_backup_target(scene: Scene) -> Iterator[None]:
    """A share that stops answering under a schedule."""
    cluster = scene.cluster
    share = Disk(cluster.folder / "share", BACKUP_DISK_MEGABYTES)
    scene.afterwards.callback(share.path.rmdir)
    scene.afterwards.enter_context(share)
    scene.afterwards.callback(cluster.insist, "backup", "unschedule")
    cluster.insist("backup", "schedule", share.path, "--every", "20s")
    eventually("the backup to begin", lambda: any(path.is_file() for path in share.path.rglob("*")))
    with share.frozen():
        yield
    scene.afterwards.callback(eventually, "a good backup", lambda: has_good_backup(cluster, share.path), 300)


def has_good_backup(cluster: RoutedCluster, target: Path) -> bool:
    time.sleep(2)
    return '"complete"' in cluster.run("backup", "list", str(target), "--json")


KILLED = ("killed", "restarted")
FAULTS = {
    "cut-off": Fault(packets("ip saddr {node}", "ip daddr {node}"), ("isolated",)),
    "deaf": Fault(packets("ip daddr {node}"), ("isolated",)),
    "mute": Fault(packets("ip saddr {node}"), ("isolated",)),
    "no-tcp": Fault(packets("ip saddr {node} meta l4proto tcp", "ip daddr {node} meta l4proto tcp"), ("no answer",)),
    "no-large-packets": Fault(packets("ip saddr {node} meta length > 600"), ("no answer",)),
    "broken-link": Fault(
        packets("ip saddr {node} ip daddr {other}", "ip saddr {other} ip daddr {node}"), ("link down",), width=2
    ),
    "freeze": Fault(lambda scene: stopped(scene.cluster.pid(scene.node)), ("silent", "stalled")),
    "kill": Fault(downtime(lambda scene: scene.cluster.kill(scene.node)), KILLED, ends_process=True),
    "kill-two": Fault(
        downtime(lambda scene: scene.cluster.kill(scene.node, scene.neighbor)),
        KILLED,
        width=2,
        ends_process=True,
        is_long=True,
        pause=None,
    ),
    "kill-all": Fault(
        downtime(lambda scene: scene.cluster.kill(*NODES)), ("all down",), width=3, ends_process=True, pause=None
    ),
    "restart": Fault(downtime(lambda scene: scene.cluster.stop(scene.node)), ("stopped",), ends_process=True),
    "new-disk": Fault(readmission(empty_disk), ("disk lost",), ends_process=True, destroys=True),
    "deleted-segment": Fault(downtime(delete_newest_segment), ("disk lost", "rot"), ends_process=True, destroys=True),
    "deleted-chunks": Fault(delete_chunks, ("rot",), remedy=("files", "repair", "files")),
    "drain": Fault(drain, is_command=True),
    "scrub": Fault(scrub, is_command=True),
    "full-disk": Fault(lambda scene: scene.disk.kept_full(), ("disk full",), is_long=True),
    "all-disks-full": Fault(fill_all_disks, ("disk full",), width=3, is_long=True, pause=None),
    "frozen-disk": Fault(lambda scene: scene.disk.frozen(), ("stuck disk",), is_long=True, pause=7),
    "slow-disk": Fault(
        lambda scene: scene.disk.slow(magnitude(scene.random, 0.03, 3)),
        ("slow disk", "stuck disk"),
        is_long=True,
        may_be_harmless=True,
        pause=12,
    ),
    "power-cut": Fault(downtime(cut_power), KILLED, ends_process=True),
    "lost-last-bytes": Fault(readmission(lose_last_bytes), ("disk lost",), ends_process=True, destroys=True),
    "hung-postmaster": Fault(
        lambda scene: stopped(postgres_server(scene)),
        ("postgres failed",),
        is_long=True,
        may_be_harmless=True,
        pause=15,
    ),
    "hung-backends": Fault(hang_postgres_workers, ("postgres failed",), is_long=True, may_be_harmless=True, pause=15),
    "hung-backup": Fault(hang_backup_target, backs_up=True, is_long=True),
}
MAINTENANCE = ("restart", "drain")
CUTS = ("cut-off", "deaf", "mute", "broken-link")
STOPS = ("kill", "freeze", "power-cut")


def overlaps(names: Sequence[str]) -> list[tuple[str, str]]:
    """The pairs of these faults in which the second can begin, at the next node, during the first.

    None destroys data, which no strategy survives at two nodes. The router makes one cut at a time.
    """
    pairs = [
        *product(MAINTENANCE + STOPS, CUTS + STOPS),
        *product(("full-disk", "frozen-disk", "hung-backends", *CUTS), STOPS),
    ]
    return [(first, second) for first, second in pairs if first in names and second in names]
