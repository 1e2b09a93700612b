"""Reads the ledger after each round, has it judged, and announces the faults that miss a target."""

import json
import time
from collections.abc import Sequence
from typing import Any

from harness.network import RoutedCluster
from judge import Finding, Span
from ledger import ClosedLines, Episode, Strike, Targets, missing_faults
from report import clock, outline, say
from watch import Watch
from writers import Writer

# For the last incident to close, or a missing one to appear, once the cluster is healthy.
SETTLING_SECONDS = 12


class Review:
    def __init__(self, cluster: RoutedCluster, writers: Sequence[Writer], watch: Watch) -> None:
        self.targets = Targets()
        self._cluster = cluster
        self._writers = writers
        self._watch = watch
        self._closed = ClosedLines()
        self._known: set[int] = set()
        self._judged_samples = 0

    def check(
        self,
        strikes: Sequence[Strike],
        commands: Sequence[Span],
        queueing_seconds: float = 0,
        narrowed: int | None = None,
    ) -> list[Finding]:
        """Once the cluster has recovered."""
        began = time.monotonic()
        since = strikes[0].began if strikes else began
        writes = [write for writer in self._writers for write in writer.finished_writes(since) if strikes]
        samples = self._watch.samples[self._judged_samples :]
        self._judged_samples += len(samples)
        findings = [each for sample in samples for each in self._closed.check(sample.incidents or [], is_current=False)]
        while True:
            time.sleep(1)
            ledger = self._cluster.ask("incidents")["incidents"]
            new = [incident for incident in ledger if incident["id"] not in self._known]
            epoch = time.time() - time.monotonic()
            episode = Episode(strikes, writes, new, epoch, self._watch.stalls, commands, queueing_seconds, narrowed)
            missing = list(missing_faults(episode))
            is_settled = not missing and all(incident["state"] == "closed" for incident in new)
            if is_settled or self._watch.seconds_awake(began) > SETTLING_SECONDS:
                break
        self._known |= {incident["id"] for incident in new if incident["id"]}
        self._announce(episode)
        self._keep(ledger)
        return findings + missing + self._closed.check(ledger, is_current=True)

    def _announce(self, episode: Episode) -> None:
        def title(strike: Strike) -> str:
            return f"{strike.name} at {list(strike.nodes)} from {clock(strike.began)} for {strike.seconds:.1f} s"

        for strike, miss in self.targets.score(episode):
            others = "".join(f", with {title(other)}" for other in episode.strikes if other != strike)
            got = " | ".join(map(outline, episode.incidents_of(strike))) or "nothing"
            say(f"MISS {title(strike)}{others}: {miss}; got {got}")
        for incident in episode.incidents:
            if not episode.suspects(incident):
                say(f"MISS no fault; got {outline(incident)}")

    def _keep(self, ledger: Sequence[Any]) -> None:
        (self._cluster.folder / "incidents.json").write_text(json.dumps(ledger))
