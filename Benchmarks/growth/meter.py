"""Measures one step: its duration, the nodes' processor time, and the delay to a neighbouring cache."""

import statistics
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from threading import Event

from growth import cache
from growth.processes import ProcessorClock
from growth.subject import persist
from harness.nodes import Cluster

NEIGHBOUR_PERIOD = 0.05


@dataclass(frozen=True)
class Cost:
    """All three are in seconds."""

    duration: float
    processor: float
    neighbour_wait: float


def typical(costs: Sequence[Cost]) -> Cost:
    """Returns the median of each figure."""
    return Cost(
        duration=statistics.median(cost.duration for cost in costs),
        processor=statistics.median(cost.processor for cost in costs),
        neighbour_wait=statistics.median(cost.neighbour_wait for cost in costs),
    )


def timed(action: Callable[[], object]) -> float:
    began = time.monotonic()
    action()
    return time.monotonic() - began


@contextmanager
def repeating(action: Callable[[], object], period: float) -> Iterator[list[float]]:
    """Runs an action on another thread, at most once in each period. Yields the list that collects its durations."""
    durations: list[float] = []
    is_over = Event()

    def repeat() -> None:
        durations.append(timed(action))
        while not is_over.wait(period - durations[-1]):
            durations.append(timed(action))

    with ThreadPoolExecutor() as pool:
        thread = pool.submit(repeat)
        try:
            yield durations
        finally:
            is_over.set()
        thread.result()


def measure(
    cluster: Cluster,
    node: int,
    action: Callable[[], object],
    times: int = 1,
    aftermath: Callable[[], object] = lambda: None,
) -> Cost:
    """Returns the median duration and the mean processor time of an action.

    Meanwhile a client writes to the cache `default` through `node`. The aftermath counts for all but the duration.
    """
    neighbour = cache.connect(cluster, node)

    def write_to_neighbour() -> None:
        persist(lambda: neighbour.set("neighbour", "value"))

    clock = ProcessorClock(cluster)
    with neighbour, repeating(write_to_neighbour, NEIGHBOUR_PERIOD) as waits:
        durations = [timed(action) for _ in range(times)]
        aftermath()
        processor = clock.seconds()
    return Cost(statistics.median(durations), processor / times, max(waits))
