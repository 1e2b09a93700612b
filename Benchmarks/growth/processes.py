"""The nodes' processes, with their descendants, such as those of stock PostgreSQL."""

import os
import time
from contextlib import suppress
from pathlib import Path

from harness.nodes import Cluster, eventually

TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")


def _stat(pid: int) -> list[str]:
    """Returns the fields of proc_pid_stat(5) from the third on, or none if the process is gone."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    except OSError:
        return []


def family(pid: int) -> list[int]:
    """Returns a process and its descendants."""
    members = [pid]
    with suppress(OSError):
        for thread in os.listdir(f"/proc/{pid}/task"):
            with suppress(OSError):
                for child in Path(f"/proc/{pid}/task/{thread}/children").read_text().split():
                    members += family(int(child))
    return members


def _seconds_used(pid: int) -> float:
    """Includes the children that have exited."""
    ticks_of_children = sum(map(int, _stat(pid)[13:15]))
    # This is the clock that clock_getcpuclockid(3) returns. It is finer than a tick.
    clock = ~pid << 3 | 2
    try:
        return time.clock_gettime(clock) + ticks_of_children / TICKS_PER_SECOND
    except OSError:
        return 0


def _has_exited(pid: int) -> bool:
    fields = _stat(pid)
    return not fields or fields[0] == "Z"


def kill(cluster: Cluster, *nodes: int) -> None:
    """Kills nodes, and waits until their descendants have followed them."""
    members = [member for node in nodes for member in family(cluster.pid(node))]
    cluster.kill(*nodes)
    eventually("the nodes' descendants to exit", lambda: all(map(_has_exited, members)))


class ProcessorClock:
    """Counts processor time from its creation on. A node that is killed meanwhile does not count."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._start = self._read()

    def _read(self) -> dict[int, float]:
        pids = map(self._cluster.pid, self._cluster.running)
        return {pid: sum(map(_seconds_used, family(pid))) for pid in pids}

    def seconds(self) -> float:
        return sum(used - self._start.get(pid, 0) for pid, used in self._read().items())
