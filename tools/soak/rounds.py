"""One round after another: aim at a node, inject a fault or two, await the recovery, and judge what happened."""

import argparse
import subprocess
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import replace
from random import Random

from audit import Audit
from bulk import Bulk
from commands import COMMANDS, Backup, Command, Restore, RotateKey
from faults import FAULTS, MAINTENANCE, Scene, overlaps
from harness.network import RoutedCluster
from harness.nodes import NODES, Failure
from judge import (
    MARGIN_SECONDS,
    OUTAGE_SECONDS,
    RECOVERY_SECONDS,
    Finding,
    History,
    Span,
    Write,
    is_copying_steadily,
    judge_account,
    judge_pauses,
)
from ledger import Strike
from pairs import TRIES, Pairs
from report import Findings, Pauses, say
from review import Review
from sizes import MEGABYTE, Scale, draw_scale, magnitude
from stores import KINDS, SPACES, kinds_in
from watch import Watch
from writers import Writer

SHORT_SECONDS = (2, 14)
LONG_SECONDS = (OUTAGE_SECONDS + RECOVERY_SECONDS + 10, OUTAGE_SECONDS + RECOVERY_SECONDS + 20)
# Between the beginnings of two overlapping faults, and between their ends.
STAGGER_SECONDS = (2, 3)


def has_rewound_for(seconds: float) -> bool:
    """Whether one pg_rewind has run for so long. It copies all WAL, and `status` does not show its progress.

    A node ends a pg_rewind that is silent, and the soak's PID namespace has no other cluster.
    """
    command = ["pgrep", "--exact", "--older", str(round(seconds)), "pg_rewind"]
    return subprocess.run(command, stdout=subprocess.DEVNULL, check=False).returncode == 0


class Rounds:
    def __init__(
        self, cluster: RoutedCluster, writers: Sequence[Writer], watch: Watch, options: argparse.Namespace
    ) -> None:
        self.findings = Findings()
        self.faults = Pairs(options.kinds, options.faults)
        self.commands = Pairs(options.kinds, options.commands)
        self._cluster = cluster
        self._writers = writers
        self._watch = watch
        self._options = options
        self._random = Random(options.seed)
        self._audit = Audit(cluster, writers, options.strategy)
        self._review = Review(cluster, writers, watch)
        self._bulk = Bulk(cluster, options.strategy, [writer.store for writer in writers])
        self._strikes: list[Strike] = []
        self._drawn = 0
        self._overlapping = 0
        self._pauses = Pauses()
        self._title = "at the start"
        self._is_key_rotated = False
        self._unwatched: list[Span] = []
        self._judged_samples = 0
        self._verdicts = Counter[str]()
        self._samples_in_outages = 0
        self._samples_in_refusals = 0

    def run(self) -> None:
        with self._reporting():
            self._recover()
            deadline = time.monotonic() + self._options.minutes * 60
            while self._options.all_pairs and (self.faults.due() or self.commands.due()):
                self._round()
            while time.monotonic() < deadline or self._drawn < self._options.count:
                self._round()
        self._judge_account()
        self._title = "at the end"
        for writer in self._writers:
            writer.stop()
        with self._reporting():
            self._report(*self._audit.check_all())
            self._report(*self._review.check([], []))
        if self._options.all_pairs and (missed := self.faults.missed() + self.commands.missed()):
            self._report(Finding(f"{len(missed)} pairs are not covered, such as {missed[0]}"))

    def summary(self) -> str:
        verdicts = ", ".join(f"{count} {verdict or 'unanswered'}" for verdict, count in self._verdicts.items())
        parts = [
            self._pauses.table(),
            self._audit.table(),
            f"Rounds that covered each pair\n{self.faults.table('fault')}\n{self.commands.table('command')}",
            self._review.targets.table(),
            (
                f"Verdicts: {verdicts}; {self._samples_in_outages} in outages, "
                f"{self._samples_in_refusals} while a node refused. {len(self._watch.stalls)} stalls"
            ),
        ]
        return "\n\n".join(parts + self.findings.entries)

    def _report(self, *findings: Finding) -> None:
        for finding in findings:
            self.findings.add(self._title, finding, self._watch.samples)

    @contextmanager
    def _reporting(self) -> Iterator[None]:
        """A failure ends the block as a finding."""
        try:
            yield
        except (Failure, OSError, subprocess.SubprocessError) as error:
            self._report(Finding(str(error).strip()))

    def _draw_command(self, fault: str) -> str | None:
        is_wanted = self._random.random() < 1 / 3 or self.commands.due()
        command = self.commands.draw(self._random) if self._options.commands and is_wanted else None
        # Copying every space takes minutes once they have grown. Such commands repeat only after the pairs.
        is_covering = self._options.all_pairs and self.faults.due()
        if command and is_covering and not self.commands.due() and issubclass(COMMANDS[command], Backup):
            return None
        # Both set the cluster's only schedule.
        return None if (fault, command) == ("hung-backup", "rewind") else command

    def _draw_overlap(self) -> tuple[str, str] | None:
        """For a third of the faults. Every other pair begins with maintenance."""
        pairs = overlaps(self._options.faults)
        if not pairs or 3 * self._overlapping >= self._drawn:
            return None
        wants_maintenance = self._overlapping % 4 == 0
        self._overlapping += 2
        return self._random.choice([pair for pair in pairs if (pair[0] in MAINTENANCE) == wants_maintenance] or pairs)

    def _draw_scale(self, scene: Scene, operator: Command | None) -> Scale:
        copies_all = scene.fault.destroys or scene.fault.remedy or scene.fault.backs_up or isinstance(operator, Backup)
        copied = sum(space["bytes"] for space in self._cluster.spaces().values()) if copies_all else 0
        scale = draw_scale(scene.random, self._options.largest * MEGABYTE, copied)
        return replace(scale, value_bytes=min(scale.value_bytes, self._options.largest_value))

    def _round(self) -> None:
        earlier, fault = self._draw_overlap() or (None, self.faults.draw(self._random))
        self._drawn += 2 if earlier else 1
        self._strikes = []
        command = None if earlier or FAULTS[fault].is_command else self._draw_command(fault)
        node = self._random.choice(NODES)
        self._title = f"{fault} at node {node}" + (f" during {earlier or command}" if earlier or command else "")
        self._is_key_rotated |= command is not None and COMMANDS[command] is RotateKey
        # A generator of its own, so that the seed gives the same rounds whatever happens in them.
        random = Random(self._random.random())
        scene = Scene(self._cluster, FAULTS[fault], node, random, self._is_key_rotated, ExitStack())
        operator = COMMANDS[command](scene, self._writers, self._options.strategy) if command else None
        began = time.monotonic()
        led: list[str] = []
        commanded: list[str] = []
        scale = None if self._options.plain else self._draw_scale(scene, operator)
        bound = None
        if scale and scene.fault.pause and not (earlier or operator):
            bound = scene.fault.pause + scale.queueing_seconds + MARGIN_SECONDS
        with ExitStack() as until_recovered:
            with self._reporting():
                if scale:
                    self._bulk.prepare(scale)
                if operator:
                    operator.prepare()
                leading = self._aim(scene, fault)
                with self._loaded(scene, scale, until_recovered) if scale else nullcontext():
                    span = (
                        self._overlap(scene, fault, earlier) if earlier else self._strike(scene, fault, operator, bound)
                    )
                led = leading
                commanded = operator.spaces_during(span) if operator else []
            self._revive()
            if operator and operator.runs:
                # It would take backups through the narrow link.
                until_recovered.close()
                with self._reporting():
                    operator.finish()
            if isinstance(operator, Restore):
                self._unwatched.append(Span(began, time.monotonic()))
            if scene.fault.remedy:
                with self._reporting():
                    self._cluster.insist(*scene.fault.remedy)
            self._recover(until_recovered.close)
        if bound and self._strikes:
            self._report(*judge_pauses(self._writes(self._strikes[0].began), scene.healthy, bound, self._watch.stalls))
        with self._reporting():
            scene.afterwards.close()
        self._judge_account()
        with self._reporting():
            strikes = sorted(self._strikes, key=lambda strike: strike.began)
            planned: list[Span] = [strike for strike in strikes if FAULTS[strike.name].is_command]
            commands = [Span(began, time.monotonic())] if operator else planned
            queueing_seconds, narrowed = (scale.queueing_seconds, node) if scale else (0, None)
            self._report(*self._review.check(strikes, commands, queueing_seconds, narrowed))
        with self._reporting():
            self._report(*self._audit.check(node, scene.fault.destroys))
        with self._reporting():
            self._report(*self._bulk.check(node))
        if not earlier:
            self.faults.record(fault, kinds_in(led))
        if command:
            self.commands.record(command, kinds_in(commanded))

    @contextmanager
    def _loaded(self, scene: Scene, scale: Scale, until_recovered: ExitStack) -> Iterator[None]:
        say(str(scale))
        until_recovered.enter_context(self._cluster.narrowed(scene.node, scale.megabits))
        with self._bulk.under_way(scene.random.choice(scene.healthy or NODES)):
            time.sleep(magnitude(scene.random, 0.01, 2))
            yield
        say(self._bulk.progress())

    def _aim(self, scene: Scene, fault: str) -> list[str]:
        """Returns the spaces that the node leads. Once a pair is covered, the fault may also hit a follower."""
        lacking = {KINDS[kind].space for kind in self.faults.lacking(fault)}
        wanted = [space for space in SPACES if scene.random.random() < 2 / 3 or space in lacking]

        def transfer(group: str) -> None:
            self._cluster.attempt("transfer", "--group", group, "--to", scene.node, at=scene.node)

        if scene.random.random() < 1 / 2:
            transfer("system")
        spaces = self._cluster.spaces()
        for _ in range(TRIES):
            elsewhere = [spaces[space] for space in wanted if spaces[space].get("leader") != scene.node]
            with ThreadPoolExecutor() as pool:
                # The leader of a sharded cache is that of its first shard.
                list(pool.map(transfer, [info.get("shards", [info])[0]["name"] for info in elsewhere]))
            self._await_clients()
            spaces = self._cluster.spaces()
            if all(spaces[space].get("leader") == scene.node for space in wanted):
                break
        return [space for space in SPACES if spaces[space].get("leader") == scene.node]

    @contextmanager
    def _injected(self, scene: Scene, name: str) -> Iterator[None]:
        began, fault = time.monotonic(), scene.fault
        with fault.inject(scene):
            # So that every kind meets even a fault that is shorter than its clients' pauses.
            for writer in self._writers:
                writer.hurry()
            yield
        self._strikes.append(
            Strike(began, time.monotonic(), name, scene.nodes, fault.causes, fault.ends_process, fault.may_be_harmless)
        )

    def _lengths(self, scene: Scene) -> Sequence[float]:
        """Empty unless an option has set them."""
        return (scene.fault.is_long and self._options.long_seconds) or self._options.seconds or ()

    def _overlap(self, scene: Scene, fault: str, earlier: str) -> Span:
        """The earlier fault hits the nodes before the scene's. Either may end first, but a command needs a majority."""
        other = replace(scene, fault=FAULTS[earlier], node=NODES[scene.node - 1 - FAULTS[earlier].width])
        seconds = scene.random.uniform(*self._lengths(other) or SHORT_SECONDS)
        say(f"{self._title} at node {other.node}, for {seconds:.0f} s")
        began = time.monotonic()
        with ExitStack() as first, ExitStack() as second:
            first.enter_context(self._injected(other, earlier))
            time.sleep(scene.random.uniform(*STAGGER_SECONDS))
            second.enter_context(self._injected(scene, fault))
            time.sleep(seconds)
            (second if other.fault.is_command else scene.random.choice([first, second])).close()
            time.sleep(scene.random.uniform(*STAGGER_SECONDS))
        return Span(began, time.monotonic())

    def _strike(self, scene: Scene, fault: str, operator: Command | None, bound: float | None) -> Span:
        is_long = scene.random.random() < 1 / 8 or scene.fault.is_long
        seconds = scene.random.uniform(*self._lengths(scene) or (LONG_SECONDS if is_long else SHORT_SECONDS))
        say(f"{self._title}, for {seconds:.0f} s")
        with operator.under_way() if operator else nullcontext():
            began = time.monotonic()
            with self._injected(scene, fault):
                time.sleep(seconds)
                if bound:
                    probes = self._bulk.probe(scene.healthy[0], bound + MARGIN_SECONDS)
                    self._report(*judge_pauses(probes, scene.healthy, bound, self._watch.stalls))
                span = Span(began, time.monotonic())
        pause, kind = max((writer.longest_pause(span), writer.kind) for writer in self._writers if writer.moves)
        say(f"the longest pause was {pause:.0f} s, for {kind}")
        if not operator:
            # A broken link has two ends, and either may be the one that turns its clients away.
            faulty = [scene.node, scene.neighbor] if fault in ("broken-link", "kill-two") else [scene.node]
            self._pauses.record(fault, span, self._writers, faulty)
        return span

    def _revive(self) -> None:
        """Starts the nodes that have ended by themselves, or that a failed round has left down."""
        for node, code in self._cluster.exits().items():
            last_words = self._cluster.log(node).strip().rpartition("\n")[2]
            self._report(Finding(f"node {node} ended by itself with {code}: {last_words}"))
            self._cluster.kill(node)
        self._cluster.start(*(node for node in NODES if node not in self._cluster.running), waits=False)

    def _recover(self, widen_links: Callable[[], None] = lambda: None) -> None:
        """Raises a Failure, which ends the soak, only if not even a restart brings the clients back."""
        began = time.monotonic()
        with self._reporting():
            self._await_clients()
            self._await(lambda: self._ill_health(began, widen_links), pause=0.7)
            self._await(lambda: "" if self._cluster.is_up() else "a node is not up")
            say(f"healthy after {time.monotonic() - began:.0f} s")
            return
        say("restarting all nodes")
        widen_links()
        self._revive()
        self._cluster.kill(*NODES)
        self._cluster.start(*NODES)
        self._await_clients()

    def _ill_health(self, since: float, widen_links: Callable[[], None]) -> str:
        if self._watch.is_healthy(since):
            return ""
        if any("kintsugi quarantine list" in sample.status for sample in self._watch.samples[-1:]):
            self._audit.empty_quarantine()
        # Even an empty PostgreSQL takes over ten minutes to clone through the narrowest link, beside the clients.
        seconds = self._options.patience / 2
        if is_copying_steadily(self._watch.samples, seconds) or has_rewound_for(seconds):
            widen_links()
        self._watch.hurry()
        lines = [line for sample in self._watch.samples[-1:] for line in sample.status.splitlines()]
        return " ".join(["the cluster is not Healthy.", *(line for line in lines if line.endswith("."))])

    def _await_clients(self) -> None:
        began = time.monotonic()
        for writer in self._writers:
            writer.go_home()

        def complaint() -> str:
            unserved = [writer for writer in self._writers if not writer.is_served(began)]
            names = ", ".join(writer.client.name for writer in unserved)
            return f"no write of {names} is acknowledged ({unserved[0].last_error})" if unserved else ""

        self._await(complaint, pause=0.1)

    def _await(self, complaint: Callable[[], str], pause: float = 0.5) -> None:
        began = time.monotonic()
        while text := complaint():
            if exits := self._cluster.exits():
                raise Failure(f"{text}, and node {min(exits)} has ended")
            if self._watch.seconds_awake(began) > self._options.patience:
                raise Failure(f"after {self._options.patience:.0f} s without a fault, {text}")
            time.sleep(pause)

    def _writes(self, since: float) -> dict[str, list[Write]]:
        """By kind, of the clients that move."""
        moving = [writer for writer in self._writers if writer.moves]
        kinds = self._options.kinds
        return {kind: [each for one in moving if one.kind == kind for each in one.writes(since)] for kind in kinds}

    def _judge_account(self) -> None:
        samples = self._watch.samples[self._judged_samples :]
        if not samples:
            return
        self._judged_samples += len(samples)
        now = time.monotonic()
        since = samples[0].began - 2 * OUTAGE_SECONDS
        all_writes = {
            kind: [each for one in self._writers if one.kind == kind for each in one.finished_writes(since)]
            for kind in self._options.kinds
        }
        history = History(self._writes(since), samples, list(self._watch.stalls), self._unwatched, now, all_writes)
        self._samples_in_refusals += sum(bool(sample.status and history.refused(sample)) for sample in samples)
        self._verdicts.update(sample.verdict for sample in samples)
        self._samples_in_outages += sum(bool(sample.status and history.failing(sample)) for sample in samples)
        self._report(*judge_account(history))
