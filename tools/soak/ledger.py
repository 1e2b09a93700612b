"""Compares the ledger with the faults that were injected, and with what clients saw. Pure."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from judge import Finding, Span, Write

# The ledger has to list a wait of 1 s. A client also waits for its connection and its own thread.
FELT_SECONDS = 1.5
# A planned handover is no fault. It shows in the space's availability, and needs no incident unless it takes this long.
HANDOVER_SECONDS = 5
# If no node saw a fault, it is dated from the last sign of life.
BACKDATING_SECONDS = 1.5
DELAY_TOLERANCE = 0.2
DELAY_TOLERANCE_SECONDS = 0.05
CUT_CAUSES = {"isolated", "no answer", "link down"}
# Of a failover. They refer to the present.
MUTABLE_FIELDS = {"quarantine", "space_dropped"}


@dataclass(frozen=True)
class Strike(Span):
    """A fault as it was injected."""

    name: str
    nodes: Sequence[int]
    # Any of them is right. Empty if it needs no incident.
    causes: Collection[str]
    ends_process: bool = False
    # A wait that the large writes alone explain is not held against it, since that also occurs without any fault.
    may_be_harmless: bool = False


@dataclass(frozen=True)
class Episode:
    """One fault, or several that overlap, until the cluster has recovered."""

    # Oldest first.
    strikes: Sequence[Strike]
    writes: Sequence[Write]
    # Those that are new since the last episode.
    incidents: Sequence[Any]
    # The Unix time at which the clock of the strikes and writes read 0.
    epoch: float = 0
    stalls: Sequence[Span] = ()
    # An operator's commands, which may end SQL sessions without any fault.
    commands: Sequence[Span] = ()
    # How long a small write may wait behind the round's large ones, without any fault.
    queueing_seconds: float = 0
    # The node whose link is narrow. Large writes can congest it until the node stops answering.
    narrowed: int | None = None

    def detected(self, incident: Any) -> float:
        return datetime.fromisoformat(incident["detected"]).timestamp() - self.epoch

    def incidents_of(self, strike: Strike) -> list[Any]:
        return [incident for incident in self.incidents if strike in self.suspects(incident)]

    def suspects(self, incident: Any) -> list[Strike]:
        """The faults that explain it best."""
        reach = BACKDATING_SECONDS
        if incident["cause"] == "partition" and len(self.strikes) > 1:
            # A second fault that costs the majority turns the first one's incident into a partition of both nodes.
            reach = max(reach, (incident["repair_ms"] or 0) / 1000)
        begun = [each for each in self.strikes if each.began <= self.detected(incident) + reach]
        named = [each for each in begun if set(each.nodes) & set(nodes_of(incident))]
        return [each for each in named if incident["cause"] in each.causes] or named or begun[-1:]

    def victims(self, strike: Strike) -> list[Write]:
        felt = [write for write in self.writes if self._has_suffered(write) and self._culprit(write) == strike]
        if strike.causes and not strike.may_be_harmless:
            return felt
        if not strike.causes:
            felt = [write for write in felt if not any(map(write.overlaps, self._congestions(self.incidents)))]
        if strike.name == "drain":
            return [write for write in felt if write.seconds >= HANDOVER_SECONDS]
        # D leaves out waits for chunks, and no node sees a request that is still queued on its link.
        longest = FELT_SECONDS + self.queueing_seconds
        return [write for write in felt if write.seconds >= longest or not write.is_acknowledged]

    def cuts_congested_link(self, strike: Strike) -> bool:
        """A link that is out already cannot fail again, so its incident stands for the fault if it outlasts it."""
        if self.narrowed not in strike.nodes or CUT_CAUSES.isdisjoint(strike.causes):
            return False
        cuts = [incident for incident in self.incidents if incident["cause"] in CUT_CAUSES]
        return any(span.began <= strike.began and strike.ended <= span.ended for span in self._congestions(cuts))

    def _congestions(self, incidents: Sequence[Any]) -> Iterator[Span]:
        """As the ledger has recorded them."""
        for incident in incidents:
            if self.narrowed in nodes_of(incident) and incident["kind"] == "network" and incident["repair_ms"]:
                yield Span(self.detected(incident), self.detected(incident) + incident["repair_ms"] / 1000)

    def _has_suffered(self, write: Write) -> bool:
        if write.seconds >= FELT_SECONDS:
            return write.node is not None and not any(map(write.overlaps, self.stalls))
        return not write.is_acknowledged and not any(map(write.overlaps, self.commands))

    def _culprit(self, write: Write) -> Strike | None:
        during = [strike for strike in self.strikes if strike.overlaps(write)]
        if during and not any(strike.causes for strike in during):
            # A command can outlast a fault, from which the cluster is then still recovering.
            during += [strike for strike in self.strikes if strike.causes and strike.began <= write.began]

        def rank(strike: Strike) -> tuple[bool, bool, float]:
            # A hung PostgreSQL does nothing to its own node's clients that it does not do to all.
            return bool(strike.causes), write.node in strike.nodes and strike.name != "hung-backends", strike.began

        return max(during, key=rank, default=None)

    def delays(self) -> dict[int, tuple[float, float]]:
        """D and the clients' longest wait in seconds, at each node whose process has lived throughout."""
        dead = {node for strike in self.strikes if strike.ends_process for node in strike.nodes}
        delays = [incident["delay_ms"] for incident in self.incidents if self.suspects(incident)]
        return {
            node: (
                max((each.get(str(node), 0) / 1000 for each in delays), default=0),
                max(write.seconds for write in self.writes if write.node == node),
            )
            for node in sorted({write.node for write in self.writes if write.node is not None} - dead)
        }


def nodes_of(incident: Any) -> Sequence[int]:
    return incident["nodes"] or [incident["node"]]


def missing_faults(episode: Episode) -> Iterator[Finding]:
    """An incident of another node, or of an earlier fault, does not stand for a fault."""
    for strike in episode.strikes:
        is_recorded = episode.cuts_congested_link(strike) or any(
            incident["cause"] == "unexplained" or set(nodes_of(incident)) & set(strike.nodes)
            for incident in episode.incidents_of(strike)
        )
        if not is_recorded and (victims := episode.victims(strike)):
            failed = sum(not write.is_acknowledged for write in victims)
            longest = max(victims, key=lambda write: write.seconds)
            yield Finding(
                f"the ledger lacks {strike.name} at {list(strike.nodes)}, although {failed} writes failed "
                f"and the longest took {longest.seconds:.1f} s, at node {longest.node} "
                f"from {longest.began - strike.began:+.1f} s"
            )


class ClosedLines:
    """Remembers each closed incident, and reports each change once."""

    def __init__(self) -> None:
        self._lines: dict[int, Any] = {}
        self._reported: set[tuple[int, str]] = set()

    def check(self, ledger: Sequence[Any], is_current: bool) -> list[Finding]:
        """A ledger that is not current may be a lagging node's, which lacks closures."""
        shown = {each["id"]: each for each in ledger if each["id"] and (is_current or each["state"] == "closed")}
        findings = []
        for number, old in self._lines.items():
            if number in shown:
                change = "; ".join(_changes(old, shown[number]))
            else:
                change = "it is gone" if is_current else ""
            if change and (number, change) not in self._reported:
                self._reported.add((number, change))
                findings.append(Finding(f"closed incident {number} has changed: {change}"))
        closed = {number: each for number, each in shown.items() if each["state"] == "closed"}
        self._lines = closed if is_current else closed | self._lines
        return findings


def _changes(old: Any, new: Any) -> Iterator[str]:
    if old == new:
        return
    yield from _differences(old, new, ignored={"groups"})
    if len(old["groups"]) != len(new["groups"]):
        yield f"{len(old['groups'])} failovers -> {len(new['groups'])}"
        return
    for before, after in zip(old["groups"], new["groups"], strict=True):
        yield from _differences(before, after, ignored=MUTABLE_FIELDS)


def _differences(old: Mapping[str, Any], new: Mapping[str, Any], ignored: set[str]) -> list[str]:
    fields = sorted({*old, *new} - ignored)
    return [f"{each} {old.get(each)} -> {new.get(each)}" for each in fields if old.get(each) != new.get(each)]


class Targets:
    """How exact the ledger is. A miss does not fail the soak."""

    def __init__(self) -> None:
        self._counts = Counter[str]()

    def score(self, episode: Episode) -> list[tuple[Strike, str]]:
        """Returns the faults that miss a target, and how."""
        is_overlap = len(episode.strikes) > 1
        misses = []
        for strike in episode.strikes:
            incidents, is_felt = episode.incidents_of(strike), bool(episode.victims(strike))
            is_right = _is_right(strike, incidents, is_overlap)
            is_unnoticed = not (is_right or incidents or is_felt)
            self._counts.update(faults=1, overlapping=is_overlap, felt=is_felt, unnoticed=is_unnoticed)
            self._counts.update(right=is_right, right_overlapping=is_right and is_overlap)
            if not is_right:
                expected = " or ".join(strike.causes) or "no incident"
                misses.append((strike, f"expected {expected}" + ("" if is_felt else " (no client felt it)")))
        self._counts.update(stray=sum(not episode.suspects(each) for each in episode.incidents))
        # A wait during two faults belongs to both, so they are compared as one.
        if delays := episode.delays():
            stated, measured = map(max, zip(*delays.values(), strict=True))
            is_close = abs(stated - measured) <= max(DELAY_TOLERANCE * measured, DELAY_TOLERANCE_SECONDS)
            self._counts.update(timed=1, close=is_close)
            if not is_close:
                pairs = ", ".join(f"{d * 1000:.0f}/{wait * 1000:.0f} at {node}" for node, (d, wait) in delays.items())
                misses.append((episode.strikes[-1], f"D/clients in ms: {pairs}"))
        return misses

    def table(self) -> str:
        return (
            "{faults:d} faults, {overlapping:d} overlapping, {felt:d} felt by clients\n"
            "Exactly one incident, with the right cause and node: {right:d} of {faults:d} faults, "
            "and {right_overlapping:d} of the overlapping ones. {unnoticed:d} others were neither felt nor recorded\n"
            "D within 20% or 50 ms of the clients' longest wait: {close:d} of {timed:d} rounds\n"
            "Incidents between faults: {stray:d}"
        ).format_map(self._counts)


def _is_right(strike: Strike, incidents: Sequence[Any], is_overlap: bool) -> bool:
    """A fault of several nodes may have an incident for each."""
    if not strike.causes:
        return not incidents
    causes = [incident["cause"] for incident in incidents]
    named = sorted(node for incident in incidents for node in nodes_of(incident))
    # While the third node is away, nothing tells which end of the last link is at fault.
    if is_overlap and "isolated" in strike.causes and causes == ["link down"]:
        return set(strike.nodes) <= set(named)
    return set(causes) <= set(strike.causes) and named == sorted(strike.nodes)
