"""Prints the costs at both sizes as Markdown, and names the steps that grew though they should not."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from growth.meter import Cost
from growth.steps import Step

CONSTANT_STEPS = (Step.FAILOVER, Step.WRITE, Step.STATUS)
ALLOWED_RATIO = 1.5
COLUMNS = ("Kind", "Step", "Seconds", "At 10×", "Ratio", "CPU seconds", "At 10×", "Ratio", "Neighbour's wait", "At 10×")


@dataclass
class Outcome:
    """What was measured at one size. After a failure, the later steps are missing."""

    size: str
    costs: dict[Step, Cost] = field(default_factory=dict)
    failure: str | None = None


@dataclass
class Comparison:
    kind: str
    small: Outcome
    large: Outcome

    def pairs(self) -> Iterator[tuple[Step, Cost, Cost]]:
        for step, small in self.small.costs.items():
            if large := self.large.costs.get(step):
                yield step, small, large

    def faults(self) -> Iterator[str]:
        for outcome in (self.small, self.large):
            if outcome.failure:
                yield f"{self.kind}, {outcome.size}: {outcome.failure}"
        for step, small, large in self.pairs():
            ratio = large.duration / small.duration
            if step in CONSTANT_STEPS and ratio > ALLOWED_RATIO:
                yield f"{self.kind}: {step} takes {ratio:.2f} times as long; the target is {ALLOWED_RATIO}"


def _seconds(value: float) -> str:
    return f"{value:.0f}" if value >= 100 else f"{value:.3g}"


def _growth(small: float, large: float) -> list[str]:
    ratio = f"{large / small:.1f}" if small > 0 else ""
    return [_seconds(small), _seconds(large), ratio]


def _row(cells: Sequence[str]) -> str:
    return "| " + " | ".join(cells) + " |"


def lines(comparisons: Sequence[Comparison]) -> Iterator[str]:
    yield _row(COLUMNS)
    yield "|---" * len(COLUMNS) + "|"
    for comparison in comparisons:
        for step, small, large in comparison.pairs():
            durations = _growth(small.duration, large.duration)
            processor = _growth(small.processor, large.processor)
            waits = [_seconds(small.neighbour_wait), _seconds(large.neighbour_wait)]
            yield _row([comparison.kind, step, *durations, *processor, *waits])
    yield ""
    for comparison in comparisons:
        yield f"- {comparison.kind}: {comparison.small.size}, and {comparison.large.size}"
    yield ""
    faults = [fault for comparison in comparisons for fault in comparison.faults()]
    for fault in faults:
        yield f"- **{fault}**"
    if not faults:
        yield f"No failover, write or status takes more than {ALLOWED_RATIO} times as long at ten times the size."
