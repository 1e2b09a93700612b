"""What all sections of a run share."""

import os
import signal
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path

from growth.processes import family

ROOT = Path(__file__).resolve().parents[2]
# `tools/setup.sh figures` installs these.
POSTGRES = max(Path("/usr/lib/postgresql").glob("*/bin"), default=Path("/usr/bin"))
VALKEY = ROOT / ".build/valkey/bin/valkey-server"
WEED = ROOT / ".build/seaweedfs/bin/weed"
# Each section has a network of its own.
BASE_PORT = 20000

# The figures of each round, by names of the form ROW/COLUMN.
Samples = dict[str, list[float]]
# Measures one figure.
Turn = Callable[[], float]


class Fault(StrEnum):
    KILL = "kill"
    FREEZE = "freeze"
    STOP = "stop"

    def strike(self, pid: int) -> None:
        """A kill or a freeze also meets the descendants, as a machine's failure does. A planned stop leaves them to it."""
        if self is Fault.STOP:
            os.kill(pid, signal.SIGTERM)
        else:
            send_to_family(pid, signal.SIGKILL if self is Fault.KILL else signal.SIGSTOP)


def send_to_family(pid: int, number: signal.Signals) -> None:
    for member in family(pid):
        with suppress(ProcessLookupError):
            os.kill(member, number)


@dataclass(frozen=True)
class Run:
    """One section's part of a run."""

    kintsugi: Path
    # An empty folder, which other users can enter.
    folder: Path
    most_rounds: int
    # The size of the cache whose memory and restart are measured.
    keys: int
    # By `time.monotonic`.
    deadline: float

    def rounds(self) -> Iterator[int]:
        """There is always one round. Another begins only if one of the mean length would end before the deadline."""
        began = time.monotonic()
        for number in range(self.most_rounds):
            now = time.monotonic()
            if number > 0 and now + (now - began) / number > self.deadline:
                return
            yield number

    def alternate(self, turns: dict[str, Turn]) -> Samples:
        """Takes all turns in each round, so that a change of the machine's speed meets all candidates."""
        samples: Samples = defaultdict(list)
        for number in self.rounds():
            for name in reversed(turns) if number % 2 else turns:
                samples[name].append(turns[name]())
        return samples
