"""What the soak prints."""

import time
from collections import defaultdict
from collections.abc import Sequence
from typing import Any

from judge import Finding, Sample, Span
from ledger import nodes_of
from stores import KINDS
from writers import Writer

SHOWN_INCIDENTS = 8


def clock(moment: float) -> str:
    """A time of the monotonic clock, in UTC as in the nodes' logs."""
    return time.strftime("%X", time.gmtime(time.time() - time.monotonic() + moment))


def say(text: str) -> None:
    print(clock(time.monotonic()), text, flush=True)


def describe(incident: Any) -> str:
    losses = "".join(f"; {group['group']} lost {group['writes_lost']}" for group in incident["groups"])
    what = f"{incident['cause']} at node {incident['node']}"
    return f"incident {incident['id']}, {incident['detected']}: {what}, {incident['state']}{losses}"


def outline(incident: Any) -> str:
    what = f"#{incident['id']} {incident['cause']} at {nodes_of(incident)}"
    times = "-".join(moment[11:-1] for moment in (incident["detected"], incident["closed"]) if moment)
    delay = max(incident["delay_ms"].values(), default=0)
    return f"{what} {times} {incident['state']}, D {delay:.0f} ms, {incident.get('refused_requests', 0)} refused"


class Findings:
    """Each is announced at once, and listed with its evidence at the end."""

    def __init__(self) -> None:
        self.entries: list[str] = []

    def add(self, during: str, finding: Finding, samples: Sequence[Sample]) -> None:
        moment = finding.sample.began if finding.sample else time.monotonic()
        say(f"FINDING {finding.text}")
        lines = [f"{clock(moment)} {during}: {finding.text}"]
        if sample := finding.sample or next((each for each in reversed(samples) if each.status), None):
            lines += [f"at {clock(sample.began)}, node {sample.node} said:", *sample.status.splitlines()]
            ledger = sorted(sample.incidents or [], key=lambda each: (each["state"] != "closed", each["detected"]))
            lines += map(describe, ledger[-SHOWN_INCIDENTS:])
        self.entries.append("\n    ".join(lines))


class Pauses:
    """The longest pause between acknowledged writes under each fault."""

    COLUMNS = ("healthy", *KINDS)

    def __init__(self) -> None:
        self._seconds: dict[str, dict[str, float]] = defaultdict(lambda: defaultdict(float))

    def record(self, fault: str, span: Span, writers: Sequence[Writer], faulty: Sequence[int]) -> None:
        row = self._seconds[fault]
        for writer in writers:
            if writer.moves or writer.node not in faulty:
                column = writer.kind if writer.moves else "healthy"
                row[column] = max(row[column], writer.longest_pause(span))

    def table(self) -> str:
        lines = [
            "Longest pause between acknowledged writes, in seconds: at healthy nodes, and for clients that move on"
        ]
        lines.append(f"{'fault':18}" + "".join(f"{column:>15}" for column in self.COLUMNS))
        for fault, row in sorted(self._seconds.items()):
            lines.append(f"{fault:18}" + "".join(f"{row[column]:15.1f}" for column in self.COLUMNS))
        return "\n".join(lines)
