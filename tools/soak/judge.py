"""Compares the cluster's account of itself with what its clients saw. Pure: times are seconds on any one clock."""

import math
import re
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import groupby, pairwise
from typing import Any, NamedTuple

VERDICTS = ("Healthy", "Degraded", "Unavailable")
# After so long an outage, the cluster has to know.
OUTAGE_SECONDS = 20
# After so long a time of refusals at one node, the verdict has to say so.
REFUSAL_SECONDS = 5
# A refused client tries again within this time. Nothing is known of a longer one between two attempts.
RETRY_SECONDS = 1.5
# A client can take this long to notice that an outage is over.
RECOVERY_SECONDS = 10
# A shorter "Unavailable" may be true of an election, through which the clients' requests waited.
FALSE_ALARM_SECONDS = 5
# A client whose write took longer was not being served.
SLOW_SECONDS = 3
# Stalls that add up to less do not explain an outage.
EXCUSING_STALL_SECONDS = 5
# Added to the bound of each pause, because the nodes and their clients share one machine.
MARGIN_SECONDS = 4


@dataclass(frozen=True)
class Span:
    began: float
    ended: float

    @property
    def seconds(self) -> float:
        return self.ended - self.began

    def overlaps(self, other: "Span") -> bool:
        return self.began <= other.ended and other.began <= self.ended


@dataclass(frozen=True)
class Write(Span):
    """One that is still waiting is not acknowledged, and ends at the time of judging."""

    is_acknowledged: bool
    # None for a mount, which chooses its own nodes and sends several requests.
    node: int | None = None


@dataclass(frozen=True)
class Sample(Span):
    """What `kintsugi status`, and then `kintsugi incidents`, said at one node."""

    node: int
    # Empty if no node answered.
    status: str
    # None if no node answered.
    incidents: Sequence[Any] | None

    @property
    def verdict(self) -> str:
        return re.split(r"\W", self.status, maxsplit=1)[0]


@dataclass(frozen=True)
class Finding:
    text: str
    # The evidence, if it is not simply the latest.
    sample: Sample | None = None


@dataclass(frozen=True)
class Refusal(Span):
    """From the first to the last of a series of attempts at one node, all of which failed."""

    kind: str
    node: int


def refusals(writes: Mapping[str, Sequence[Write]]) -> list[Refusal]:
    """A series ends when its last attempt begins, because a client may wait on a connection that a past fault broke."""
    found = []
    for kind, of_kind in writes.items():
        for node in sorted({write.node for write in of_kind if write.node is not None}):
            attempts = sorted((write for write in of_kind if write.node == node), key=lambda write: write.began)
            failures = [list(run) for is_ok, run in groupby(attempts, lambda each: each.is_acknowledged) if not is_ok]
            for failed in failures:
                for series in _joined(failed, RETRY_SECONDS):
                    last = max(write.began for write in failed if write.began <= series.ended)
                    found.append(Refusal(series.began, last, kind, node))
    return found


@dataclass(frozen=True)
class History:
    # By kind, of the clients that move to another node after an error.
    writes: Mapping[str, Sequence[Write]]
    samples: Sequence[Sample]
    # The machine was too busy to run the clients and the observer.
    stalls: Sequence[Span]
    # There was a space without clients, which may really have been unavailable.
    unwatched: Sequence[Span]
    now: float
    # By kind, also of the clients that stay at their node.
    all_writes: Mapping[str, Sequence[Write]] = field(default_factory=dict)

    @cached_property
    def _refusals(self) -> list[Refusal]:
        return refusals(self.all_writes)

    def refused(self, sample: Sample) -> list[Refusal]:
        """Those that had lasted long enough when this sample began, and went on after it."""
        window = Span(sample.began - REFUSAL_SECONDS, sample.ended)
        if any(stall.overlaps(window) for stall in self.stalls):
            return []
        return [each for each in self._refusals if each.began <= window.began and window.ended <= each.ended]

    def failing(self, sample: Sample) -> list[str]:
        """The kinds whose clients failed from long before this sample until well after it."""
        window = Span(sample.began - OUTAGE_SECONDS, sample.ended + RECOVERY_SECONDS)
        stalled = sum(stall.ended - stall.began for stall in self.stalls if stall.overlaps(window))
        if window.ended > self.now or stalled > EXCUSING_STALL_SECONDS:
            return []
        return [kind for kind, writes in self.writes.items() if _fail_throughout(writes, window)]

    def are_all_served(self, window: Span) -> bool:
        if any(span.overlaps(window) for span in (*self.stalls, *self.unwatched)):
            return False
        return all(_succeed_throughout(writes, window) for writes in self.writes.values())


def _fail_throughout(writes: Sequence[Write], window: Span) -> bool:
    last_served = max(
        (write.ended for write in writes if write.is_acknowledged and write.ended <= window.ended), default=-math.inf
    )
    return any(last_served <= write.began <= window.began for write in writes)


def _succeed_throughout(writes: Sequence[Write], window: Span) -> bool:
    during = [write for write in writes if write.overlaps(window)]
    return bool(during) and all(each.is_acknowledged and each.ended - each.began <= SLOW_SECONDS for each in during)


def judge_account(history: History) -> list[Finding]:
    """The first breach of each rule."""
    rules = (_unknown_verdicts, _false_health, _unreported_refusals, _unrecorded_outages, _false_alarms)
    return [finding for rule in rules if (finding := next(rule(history), None))]


def _unknown_verdicts(history: History) -> Iterator[Finding]:
    for sample in history.samples:
        if sample.status and sample.verdict not in VERDICTS:
            yield Finding("the status begins with no verdict", sample)


def _false_health(history: History) -> Iterator[Finding]:
    for sample in history.samples:
        if sample.verdict == "Healthy" and (kinds := history.failing(sample)):
            yield Finding(f"Healthy, although the clients of {', '.join(kinds)} had failed for 20 s", sample)


def _unreported_refusals(history: History) -> Iterator[Finding]:
    for sample in history.samples:
        for refusal in history.refused(sample) if sample.verdict == "Healthy" else []:
            seconds = sample.began - refusal.began
            yield Finding(
                f"Healthy, although node {refusal.node} had refused {refusal.kind} for {seconds:.0f} s", sample
            )


def _unrecorded_outages(history: History) -> Iterator[Finding]:
    for sample in history.samples:
        if sample.incidents is None or any(incident["state"] == "open" for incident in sample.incidents):
            continue
        if kinds := history.failing(sample):
            yield Finding(
                f"no incident is open, although the clients of {', '.join(kinds)} had failed for 20 s", sample
            )


def _false_alarms(history: History) -> Iterator[Finding]:
    for verdict, group in groupby(history.samples, lambda sample: sample.verdict):
        alarms = list(group) if verdict == "Unavailable" else []
        for first in alarms:
            last = next((each for each in alarms if each.began >= first.ended + FALSE_ALARM_SECONDS), None)
            if last and history.are_all_served(Span(first.began, last.ended)):
                yield Finding(f"Unavailable for {last.ended - first.began:.0f} s, while all clients were served", first)


def longest_outage(writes: Sequence[Write], healthy: Collection[int]) -> Span:
    """The longest time in which writes to healthy nodes waited or failed, and no node acknowledged any."""
    acknowledged = sorted(write.ended for write in writes if write.is_acknowledged)
    tried = [write for write in writes if write.node in healthy]
    outages = [Span(0, 0)]
    for after, until in pairwise([-math.inf, *acknowledged, math.inf]):
        if waiting := [write for write in tried if write.began < until and write.ended > after]:
            outages += [Span(max(after, each.began), min(until, each.ended)) for each in _joined(waiting, SLOW_SECONDS)]
    return max(outages, key=lambda outage: outage.seconds)


def _joined(spans: Sequence[Span], gap: float) -> list[Span]:
    """Nothing is known of a longer time between two attempts."""
    joined: list[Span] = []
    for span in sorted(spans, key=lambda span: span.began):
        if joined and span.began - joined[-1].ended <= gap:
            joined[-1] = Span(joined[-1].began, max(joined[-1].ended, span.ended))
        else:
            joined.append(span)
    return joined


def judge_pauses(
    writes: Mapping[str, Sequence[Write]], healthy: Collection[int], bound: float, stalls: Sequence[Span]
) -> Iterator[Finding]:
    """Whatever the verdict and the ledger have said."""
    for kind, each in writes.items():
        outage = longest_outage(each, healthy)
        if outage.seconds - sum(stall.seconds for stall in stalls if stall.overlaps(outage)) > bound:
            yield Finding(f"healthy nodes did not serve {kind} for {outage.seconds:.1f} s; the bound is {bound:.1f} s")


class Failover(NamedTuple):
    group: str
    era: int
    term: int


def admitted_losses(ledger: Sequence[Any]) -> dict[Failover, float]:
    """How many lost writes the ledger allows for."""

    def bound(group: Any) -> float:
        if group["writes_lost"] is not None:
            return float(group["writes_lost"])
        # PostgreSQL's bound is in bytes.
        return math.inf if group.get("wal_bytes_lost_max") else float(group["writes_lost_max"])

    groups = [group for incident in ledger for group in incident["groups"]]
    return {Failover(group["group"], group["era"], group["term"]): bound(group) for group in groups}


@dataclass(frozen=True)
class Loss:
    """Acknowledged items of one space that have gone."""

    space: str
    items: Collection[str]
    quarantined: Collection[str]
    # Those of the space that the ledger has gained since the items were last checked.
    failovers: Collection[Failover]
    # The space's strategy may lose writes, if it keeps them in the quarantine.
    may_quarantine: bool
    # It may, and cannot show them.
    may_vanish: bool


def judge_loss(loss: Loss) -> list[Finding]:
    vanished = [item for item in loss.items if item not in loss.quarantined]
    forbidden = [] if loss.may_vanish else vanished if loss.may_quarantine else list(loss.items)
    return [Finding(f"{loss.space} lost {len(forbidden)} acknowledged writes: {_some(forbidden)}")] if forbidden else []


def judge_admission(loss: Loss, admitted: Mapping[Failover, float]) -> list[Finding]:
    """Writes in the quarantine are lost too."""
    count = sum(admitted.get(failover, 0) for failover in loss.failovers)
    text = f"the ledger admits {count:.0f} lost writes of {loss.space}, but {len(loss.items)} are gone"
    return [Finding(f"{text}: {_some(loss.items)}")] if len(loss.items) > count else []


def doubled(items: Sequence[str]) -> set[str]:
    return {item for item, count in Counter(items).items() if count > 1}


def _some(items: Collection[str]) -> str:
    return " ".join(sorted(items)[:5])


def is_copying_steadily(samples: Sequence[Sample], seconds: float) -> bool:
    """Whether a node has received a copy for so long, which has never begun again, and has grown in both halves.

    A catch-up hides the size of the copy and shares its link, so its time counts once it has ended. Only the sizes
    that were shown are judged.
    """
    sizes: list[float] = []
    for sample in reversed([each for each in samples if each.status]):
        if copy := re.search(r"is receiving a copy: ([\d.]+) ([KMG])iB", sample.status):
            sizes.insert(0, float(copy[1]) * 1024 ** "KMG".index(copy[2]))
        elif not (sizes and "is catching up" in sample.status):
            break
        if samples[-1].began - sample.began >= seconds:
            return sizes == sorted(sizes) and sizes[0] < sizes[len(sizes) // 2] < sizes[-1]
    return False
