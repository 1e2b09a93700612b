"""What `make applications` prints."""

import time
from collections import defaultdict
from collections.abc import Sequence

from applications.verdict import Tally

LABEL_WIDTH = 40
CELL_WIDTH = 18


def clock(moment: float) -> str:
    """In UTC, as in the nodes' logs."""
    return time.strftime("%X", time.gmtime(moment))


def say(text: str) -> None:
    print(clock(time.time()), text, flush=True)


def describe(tally: Tally) -> str:
    return f"{tally.failed} of {tally.actions}, {tally.longest_wait:.1f} s"


class Report:
    """One route's figures and findings. Repeated faults share a row."""

    def __init__(self, route: str, applications: Sequence[str]) -> None:
        self.findings: list[str] = []
        self._route = route
        self._applications = applications
        self._tallies: dict[str, dict[str, Tally]] = defaultdict(lambda: defaultdict(Tally))
        self._job_delays: dict[str, float] = defaultdict(float)

    def add_tally(self, fault: str, application: str, tally: Tally) -> None:
        self._tallies[fault][application] += tally

    def add_job_delay(self, fault: str, seconds: float) -> None:
        self._job_delays[fault] = max(self._job_delays[fault], seconds)

    def add_finding(self, text: str) -> None:
        say(f"FINDING {text}")
        self.findings.append(text)

    def text(self) -> str:
        lines = [f"Through the {self._route}: failed actions, and the longest wait"]
        lines.append(_row("fault", [*self._applications, "slowest job"]))
        for fault, tallies in self._tallies.items():
            cells = [describe(tallies[application]) for application in self._applications]
            cells.append(f"{self._job_delays[fault]:.1f} s" if fault in self._job_delays else "-")
            lines.append(_row(fault, cells))
        lines += [f"FINDING {finding}" for finding in self.findings]
        return "\n".join(lines)


def _row(label: str, cells: Sequence[str]) -> str:
    return label.ljust(LABEL_WIDTH) + "".join(cell.rjust(CELL_WIDTH) for cell in cells)
