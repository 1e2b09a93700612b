"""Checks that a backup or a recovery is of one moment, on a node beside the cluster."""

import json
import shutil
import subprocess
import uuid
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from typing import Any

from harness.chain import FAILURES, SPACES, Chain, Site, excused_by, missing_steps
from harness.local import LocalCluster
from harness.network import PASSWORD, RoutedCluster, host, port
from harness.nodes import ENVIRONMENT, HOST, NODES, Failure, eventually

SIDE_PORT = 21001
SECONDS = 600
PAUSE_SECONDS = 0.02


class MomentCheck:
    """Its chain grows until `until` closes."""

    def __init__(self, cluster: RoutedCluster, until: ExitStack) -> None:
        self._cluster = cluster
        self._folder = cluster.folder / "side"
        chain = Chain(f"chain-{uuid.uuid4().hex[:8]}", [self._site(node) for node in NODES], PAUSE_SECONDS)
        self._chain = until.enter_context(chain)
        self._chain.advance()

    def check_backup(self, target: Sequence[object], backup: str) -> None:
        shutil.rmtree(self._folder, ignore_errors=True)
        with LocalCluster(self._cluster.binary, self._folder, SIDE_PORT - 1) as side:
            side.start(1)
            spaces = [word for space in SPACES for word in ("--space", space)]
            self._compare(f"backup {backup}", self._ask("backup", "restore", *target, "--id", backup, *spaces))

    def check_recovery(self, target: Sequence[object]) -> None:
        shutil.rmtree(self._folder, ignore_errors=True)
        receipt = self._run("recover", "--dir", self._folder, "--from", *target, "--accept-loss", "--no-fence")
        with self._serving(receipt["node"]):
            self._compare("the recovery", receipt)

    def _site(self, node: int) -> Site:
        return Site(host(node), port("redis"), self._cluster.ask, PASSWORD)

    def _compare(self, subject: str, receipt: Any) -> None:
        copy = self._steps(Site(HOST, SIDE_PORT, self._ask))
        # Under primary-backup a failover may have broken the chain itself.
        original = self._steps(self._site(self._cluster.running[0]))
        excused = excused_by(receipt) | set(receipt.get("missing", []))
        if missing := missing_steps(copy, original, excused):
            raise Failure(f"{subject} lacks step {missing[0]} of {self._chain.name}, but has later ones: {receipt}")

    def _steps(self, site: Site) -> set[int]:
        def attempt() -> list[set[int]]:
            try:
                with closing(site):
                    return [site.read(self._chain.name)]
            except FAILURES:
                return []

        return eventually("the chain's steps", attempt)[0]

    def _ask(self, *words: object) -> Any:
        return self._run(*words, "--connect", f"{HOST}:{SIDE_PORT}")

    def _run(self, *words: object) -> Any:
        command = [str(self._cluster.binary), *map(str, words), "--json"]
        done = subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True, timeout=SECONDS, check=False)
        if done.returncode:
            raise Failure(f"`{' '.join(command[1:])}` failed: {done.stdout}{done.stderr}")
        return json.loads(done.stdout)

    @contextmanager
    def _serving(self, number: int) -> Iterator[None]:
        words = [self._cluster.binary, "serve", "--dir", self._folder, "--node", number]
        words += ["--redis-listen", f"{HOST}:{SIDE_PORT}", "--peer-advertise", f"{HOST}:{SIDE_PORT + 100}"]
        log = self._cluster.folder / "side.log"
        with (
            log.open("w") as output,
            subprocess.Popen(list(map(str, words)), env=ENVIRONMENT, stdout=output, stderr=output) as node,
        ):
            try:
                eventually("the node beside the cluster", lambda: "ready node=" in log.read_text(errors="replace"))
                yield
            finally:
                node.terminate()
