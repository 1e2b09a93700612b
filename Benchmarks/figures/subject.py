"""The cluster that is measured, either plain or as the manual recommends it."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

import objects
import peers
from figures.run import BASE_PORT, POSTGRES, Run
from growth import processes
from harness.nodes import NODES, Cluster, eventually


class Subject(Cluster):
    """A secure one has its own certificate authority and a password, and its clients use a node that does not lead."""

    def __init__(self, run: Run, is_secure: bool) -> None:
        folder = run.folder / ("secure" if is_secure else "plain")
        folder.mkdir()
        super().__init__(run.kintsugi, folder, BASE_PORT + 10 * is_secure, ["--postgres-bin", str(POSTGRES)])
        # Commands go to this node, which must not be frozen or down.
        self.contact = NODES[0]
        self.login = peers.Login(folder / "ca.pem", folder / "password") if is_secure else None
        if self.login:
            self.require_password("figures")
            seed = str(folder / "cluster.seed")
            self.run("init", "--tls", "--peers", ",".join(self.address(node, "peer") for node in NODES), "--out", seed)
            self.login.authority.write_text(self.run("ca", "--seed", seed))

    def _target(self) -> list[str]:
        tls = ["--tls-ca", str(self.login.authority)] if self.login else []
        return ["--connect", self.address(self.contact, "redis"), *self._login, *tls]

    def leader(self, space: str) -> int:
        return int(eventually(f"a leader of {space}", lambda: peers.space_info(self, space).get("leader")))

    def entry(self, space: str) -> int:
        """The node that the space's clients use."""
        leader = self.leader(space)
        return leader % len(NODES) + 1 if self.login else leader

    def await_standbys(self, space: str) -> None:
        def is_whole() -> bool:
            copies = peers.space_info(self, space).get("postgres", {}).get("copies", [])
            return sorted(copy["state"] for copy in copies) == ["primary", "standby", "standby"]

        eventually("PostgreSQL's standbys", is_whole)

    def create_target(self, kind: str) -> peers.Target:
        """Creates a cache or a database."""
        target = peers.create_space(self, kind, "quorum")
        space = f"{kind}_quorum"
        if kind == "postgres":
            self.await_standbys(space)
        protocol = "redis" if kind == "cache" else "postgres"
        return replace(target, port=lambda: self.port(self.entry(space), protocol), login=self.login)

    def s3(self, node: int) -> objects.Server:
        key = self.ask("files", "env")
        authority = str(self.login.authority) if self.login else None
        return objects.Server(self.address(node, "s3"), key["access_key"], key["secret_key"], authority)

    def mount(self, space: str) -> None:
        """At `mount` in the cluster's folder."""
        (self.folder / "mount").mkdir()
        self.run("mount", space, str(self.folder / "mount"), *self._target())


@contextmanager
def started(run: Run, is_secure: bool = False) -> Iterator[Subject]:
    with Subject(run, is_secure) as cluster:
        cluster.start(*NODES)
        cluster.ask("cluster", "balance", "off")
        yield cluster
        processes.kill(cluster, *cluster.running)
