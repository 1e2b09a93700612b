"""One round after another: aim at a node, inject a fault, await the recovery, and judge what happened."""

import argparse
import subprocess
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, nullcontext
from random import Random

from audit import Audit
from commands import COMMANDS, Command, Restore, RotateKey
from faults import FAULTS, Scene
from harness.network import RoutedCluster
from harness.nodes import NODES, Failure
from judge import OUTAGE_SECONDS, RECOVERY_SECONDS, Finding, History, Span, judge_account
from pairs import TRIES, Pairs
from report import Findings, Pauses, say
from stores import KINDS, SPACES, kinds_in
from watch import Watch
from writers import Writer

SHORT_SECONDS = (2, 14)
LONG_SECONDS = (OUTAGE_SECONDS + RECOVERY_SECONDS + 10, OUTAGE_SECONDS + RECOVERY_SECONDS + 20)


class Rounds:
    def __init__(
        self, cluster: RoutedCluster, writers: Sequence[Writer], watch: Watch, options: argparse.Namespace
    ) -> None:
        self.findings = Findings()
        self.faults = Pairs(KINDS, options.faults)
        self.commands = Pairs(KINDS, options.commands)
        self._cluster = cluster
        self._writers = writers
        self._watch = watch
        self._options = options
        self._random = Random(options.seed)
        self._audit = Audit(cluster, writers, options.strategy)
        self._pauses = Pauses()
        self._title = "at the start"
        self._is_key_rotated = False
        self._unwatched: list[Span] = []
        self._judged_samples = 0
        self._verdicts = Counter[str]()
        self._samples_in_outages = 0

    def run(self) -> None:
        with self._reporting():
            self._recover()
            while self._options.all_pairs and (self.faults.due() or self.commands.due()):
                self._round()
            deadline = time.monotonic() + self._options.minutes * 60
            while time.monotonic() < deadline:
                self._round()
        self._judge_account()
        self._title = "at the end"
        for writer in self._writers:
            writer.stop()
        with self._reporting():
            self._report(*self._audit.check_all())
        if self._options.all_pairs and (missed := self.faults.missed() + self.commands.missed()):
            self._report(Finding(f"{len(missed)} pairs are not covered, such as {missed[0]}"))

    def summary(self) -> str:
        verdicts = ", ".join(f"{count} {verdict or 'unanswered'}" for verdict, count in self._verdicts.items())
        parts = [
            self._pauses.table(),
            self._audit.table(),
            f"Rounds that covered each pair\n{self.faults.table('fault')}\n{self.commands.table('command')}",
            f"Verdicts: {verdicts}; {self._samples_in_outages} in outages. {len(self._watch.stalls)} stalls",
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

    def _draw_command(self) -> str | None:
        is_wanted = self._random.random() < 1 / 3 or self.commands.due()
        return self.commands.draw(self._random) if self._options.commands and is_wanted else None

    def _round(self) -> None:
        fault = self.faults.draw(self._random)
        command = None if FAULTS[fault].is_command else self._draw_command()
        node = self._random.choice(NODES)
        self._title = f"{fault} at node {node}" + (f" during {command}" if command else "")
        self._is_key_rotated |= command is not None and COMMANDS[command] is RotateKey
        # A generator of its own, so that the seed gives the same rounds whatever happens in them.
        random = Random(self._random.random())
        scene = Scene(self._cluster, FAULTS[fault], node, random, self._is_key_rotated, ExitStack())
        operator = COMMANDS[command](scene, self._writers, self._options.strategy) if command else None
        began = time.monotonic()
        led: list[str] = []
        commanded: list[str] = []
        with self._reporting():
            if operator:
                operator.prepare()
            leading = self._aim(scene, fault)
            span = self._strike(scene, fault, operator)
            led = leading
            commanded = operator.spaces_during(span) if operator else []
        self._revive()
        if operator and operator.runs:
            with self._reporting():
                operator.finish()
        if isinstance(operator, Restore):
            self._unwatched.append(Span(began, time.monotonic()))
        self._recover()
        with self._reporting():
            scene.afterwards.close()
        self._judge_account()
        with self._reporting():
            self._report(*self._audit.check(node, scene.fault.destroys))
        self.faults.record(fault, kinds_in(led))
        if command:
            self.commands.record(command, kinds_in(commanded))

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

    def _strike(self, scene: Scene, fault: str, operator: Command | None) -> Span:
        is_long = scene.random.random() < 1 / 8 or scene.fault.is_long
        seconds = scene.random.uniform(*self._options.seconds or (LONG_SECONDS if is_long else SHORT_SECONDS))
        say(f"{self._title}, for {seconds:.0f} s")
        with operator.under_way() if operator else nullcontext():
            began = time.monotonic()
            with scene.fault.inject(scene):
                # So that every kind meets even a fault that is shorter than its clients' pauses.
                for writer in self._writers:
                    writer.hurry()
                time.sleep(seconds)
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

    def _recover(self) -> None:
        """Raises a Failure, which ends the soak, only if not even a restart brings the clients back."""
        began = time.monotonic()
        with self._reporting():
            self._await_clients()
            self._await(lambda: "" if self._watch.is_healthy(began) else "the cluster is not Healthy")
            self._await(lambda: "" if self._cluster.is_up() else "a node is not up")
            say(f"healthy after {time.monotonic() - began:.0f} s")
            return
        say("restarting all nodes")
        self._revive()
        self._cluster.kill(*NODES)
        self._cluster.start(*NODES)
        self._await_clients()

    def _await_clients(self) -> None:
        began = time.monotonic()
        for writer in self._writers:
            writer.go_home()

        def complaint() -> str:
            unserved = [writer for writer in self._writers if not writer.is_served(began)]
            names = ", ".join(writer.client.name for writer in unserved)
            return f"no write of {names} is acknowledged ({unserved[0].last_error})" if unserved else ""

        self._await(complaint)

    def _await(self, complaint: Callable[[], str]) -> None:
        began = time.monotonic()
        while text := complaint():
            if exits := self._cluster.exits():
                raise Failure(f"{text}, and node {min(exits)} has ended")
            if self._watch.seconds_awake(began) > self._options.patience:
                raise Failure(f"after {self._options.patience:.0f} s without a fault, {text}")
            time.sleep(0.5)

    def _judge_account(self) -> None:
        samples = self._watch.samples[self._judged_samples :]
        if not samples:
            return
        self._judged_samples += len(samples)
        now = time.monotonic()
        since = samples[0].began - 2 * OUTAGE_SECONDS
        moving = [writer for writer in self._writers if writer.moves]
        writes = {kind: [each for one in moving if one.kind == kind for each in one.writes(since)] for kind in KINDS}
        history = History(writes, samples, list(self._watch.stalls), self._unwatched, now)
        self._verdicts.update(sample.verdict for sample in samples)
        self._samples_in_outages += sum(bool(sample.status and history.failing(sample)) for sample in samples)
        self._report(*judge_account(history))
