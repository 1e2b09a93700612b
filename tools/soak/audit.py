"""Compares what the spaces hold with what was acknowledged. Each lost or doubled item is reported once."""

import json
from collections import Counter
from collections.abc import Mapping, Sequence

from harness.network import RoutedCluster
from harness.nodes import NODES
from judge import Finding, Loss, admitted_losses, doubled, judge_loss
from stores import SPACES, Postgres, strategy_of
from writers import Writer, read_all


class Audit:
    def __init__(self, cluster: RoutedCluster, writers: Sequence[Writer], strategy: str) -> None:
        self._cluster = cluster
        self._writers = writers
        self._strategy = strategy
        self._ledger = cluster.ask("incidents")["incidents"]
        self._gone: set[str] = set()
        self._doubled: set[str] = set()
        self._quarantined: set[str] = set()

    def check(self, node: int, were_bytes_destroyed: bool) -> list[Finding]:
        """While the writers go on. It reads the contents of new objects only."""
        acknowledged = {writer: set(writer.acknowledged) for writer in self._writers}
        return self._judge(acknowledged, self._read(node), were_bytes_destroyed)

    def check_all(self) -> list[Finding]:
        """Every byte through every node, once the writers have stopped."""
        acknowledged = {writer: set(writer.acknowledged) for writer in self._writers}
        findings = []
        copies = []
        for node in NODES:
            for writer in self._writers:
                writer.store.forget()
            copies.append(self._read(node))
            findings += self._judge(acknowledged, copies[-1], were_bytes_destroyed=False)
        for writer in self._writers:
            if any(Counter(copy[writer]) != Counter(copies[0][writer]) for copy in copies):
                findings.append(Finding(f"the nodes differ in the items of {writer.client.name}"))
        return findings

    def table(self) -> str:
        def row(writer: Writer) -> str:
            items = set(writer.acknowledged)
            return (
                f"{writer.client.name:18}{len(items):6} acknowledged, {writer.errors} errors, "
                f"{len(items & self._quarantined)} quarantined, {len(items & self._gone - self._quarantined)} lost, "
                f"{len(items & self._doubled)} doubled"
            )

        return "\n".join(map(row, self._writers))

    def _read(self, node: int) -> dict[Writer, Sequence[str]]:
        return read_all({writer: writer.store for writer in self._writers}, node)

    def _judge(
        self,
        acknowledged: Mapping[Writer, set[str]],
        stored: Mapping[Writer, Sequence[str]],
        were_bytes_destroyed: bool,
    ) -> list[Finding]:
        findings = []
        if twice := {item for items in stored.values() for item in doubled(items)} - self._doubled:
            self._doubled |= twice
            findings.append(Finding(f"{len(twice)} writes took effect twice, such as {min(twice)}"))
        ledger = self._cluster.ask("incidents")["incidents"]
        admitted = admitted_losses(self._ledger, ledger)
        self._ledger = ledger
        for space in SPACES:
            writers = [writer for writer in self._writers if writer.store.space == space]
            if gone := {item for each in writers for item in acknowledged[each] - set(stored[each])} - self._gone:
                findings += judge_loss(self._explain(space, gone, admitted, were_bytes_destroyed))
        return findings

    def _explain(self, space: str, gone: set[str], admitted: Mapping[str, float], were_bytes_destroyed: bool) -> Loss:
        items = self._cluster.ask("quarantine", "list")["items"]
        quarantine = json.dumps([self._cluster.ask("quarantine", "show", item["id"]) for item in items])
        self._gone |= gone
        self._quarantined |= {item for item in gone if item in quarantine}
        info = self._cluster.spaces()[space]
        may_lose = strategy_of(space, self._strategy) == "primary-backup"
        return Loss(
            space,
            gone,
            self._quarantined,
            admitted=sum(admitted.get(group["name"], 0) for group in info.get("shards", [info])),
            may_quarantine=may_lose,
            # PostgreSQL's quarantine is WAL, which shows no items.
            may_vanish=may_lose and (were_bytes_destroyed or space == Postgres.space),
        )
