"""Compares what the spaces hold with what was acknowledged. Each lost or doubled item is reported once."""

from collections import Counter
from collections.abc import Mapping, Sequence

from harness.network import RoutedCluster
from harness.nodes import NODES
from judge import Failover, Finding, Loss, admitted_losses, doubled, judge_admission, judge_loss
from stores import SPACES, Postgres, strategy_of
from writers import Writer, read_all


class Audit:
    def __init__(self, cluster: RoutedCluster, writers: Sequence[Writer], strategy: str) -> None:
        self._cluster = cluster
        self._writers = writers
        self._strategy = strategy
        self._failovers = set(admitted_losses(cluster.ask("incidents")["incidents"]))
        # Judged again at each check, because the ledger may narrow a loss too far.
        self._admitted: list[Loss] = []
        self._gone: set[str] = set()
        self._doubled: set[str] = set()
        self._quarantined: set[str] = set()
        # All that the quarantine has shown.
        self._shown = ""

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

    def empty_quarantine(self) -> None:
        """Keeps a copy. The cluster is not Healthy until an operator has dealt with these writes."""
        for item in self._cluster.ask("quarantine", "list")["items"]:
            self._shown += self._cluster.insist("quarantine", "show", item["id"], "--json")
            self._cluster.insist("quarantine", "drop", item["id"])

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
        admitted = admitted_losses(self._cluster.ask("incidents")["incidents"])
        failovers = set(admitted) - self._failovers
        self._failovers |= failovers
        for space in SPACES:
            writers = [writer for writer in self._writers if writer.store.space == space]
            if gone := {item for each in writers for item in acknowledged[each] - set(stored[each])} - self._gone:
                self._admitted.append(self._explain(space, gone, failovers, were_bytes_destroyed))
                findings += judge_loss(self._admitted[-1])
        for loss in list(self._admitted):
            if denials := judge_admission(loss, admitted):
                findings += denials
                self._admitted.remove(loss)
        return findings

    def _explain(self, space: str, gone: set[str], failovers: set[Failover], were_bytes_destroyed: bool) -> Loss:
        self.empty_quarantine()
        self._gone |= gone
        self._quarantined |= {item for item in gone if item in self._shown}
        info = self._cluster.spaces()[space]
        groups = {group["name"] for group in info.get("shards", [info])}
        may_lose = strategy_of(space, self._strategy) == "primary-backup"
        return Loss(
            space,
            gone,
            self._quarantined,
            failovers=[failover for failover in failovers if failover.group in groups],
            may_quarantine=may_lose,
            # PostgreSQL's quarantine is WAL, which shows no items.
            may_vanish=may_lose and (were_bytes_destroyed or space == Postgres.space),
        )
