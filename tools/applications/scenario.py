"""Takes the applications through the faults, on one site and by one route."""

import contextlib
import time
from collections.abc import Collection, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from applications import routes
from applications.application import Application
from applications.faults import NODE_FAULTS
from applications.hosts import BACKUPS, DATA, Site
from applications.report import say
from applications.verdict import Promise
from applications.watch import Watch
from harness.nodes import NODES, eventually

FAULTS = ("upgrade", "restart", *NODE_FAULTS, "new-disk", "restore")
# The kinds of spaces that a node leads when it meets a fault. Each role falls to another node.
ROLES = {"primary": ("postgres", "cache", "files"), "leader": ("cache", "files"), "follower": ()}
# A fault lasts until the applications work without the node, but at least so long, so that it is detected.
FAULT_SECONDS = 6


class Scenario:
    def __init__(self, site: Site, watch: Watch, binary: Path) -> None:
        self._site = site
        self._watch = watch
        self._binary = binary
        self._has_proxy = not site.has_floating_address
        self._at_planned_stops = Promise.MOVABLE_SESSIONS if self._has_proxy else Promise.NONE
        self._applications = [users.application for users in watch.loads]

    def run(self, faults: Collection[str], earlier_binary: Path, rounds: int) -> None:
        """With an upgrade among the faults, the cluster begins on `earlier_binary`."""
        if "upgrade" in faults:
            for node in NODES:
                self._site.install_binary(node, earlier_binary)
        self._site.start_cluster()
        self._install_applications(is_on_earlier_release="upgrade" in faults and not self._has_proxy)
        if "upgrade" in faults:
            with self._applications_running(), self._watch.load():
                self._upgrade()
        # After an upgrade, the applications start again with what the new release prints.
        with self._applications_running():
            with self._watch.load():
                for _ in range(rounds):
                    self._meet_faults(faults)
                backup_began = self._back_up() if "restore" in faults else None
            self._watch.check_jobs(are_guaranteed=self._has_proxy)
            self._watch.check_items("after the faults")
        if backup_began is not None:
            self._lose_site()
            self._restore(backup_began)

    def _install_applications(self, is_on_earlier_release: bool) -> None:
        say("installing the applications")
        for application in self._applications:
            self._site.add_user(application.name, application.spaces)
        with ThreadPoolExecutor() as pool:
            list(pool.map(partial(self._install, is_on_earlier_release=is_on_earlier_release), self._applications))

    def _install(self, application: Application, is_on_earlier_release: bool) -> None:
        with self._connected(application):
            if is_on_earlier_release:
                application.adapt_to_earlier_release()
            application.install()

    @contextlib.contextmanager
    def _connected(self, application: Application) -> Iterator[None]:
        """Gives the application its way to the cluster, and stops it afterwards."""
        with contextlib.ExitStack() as stack:
            if self._has_proxy:
                application.variables = stack.enter_context(routes.proxy(self._site, application, self._binary))
            else:
                application.variables = routes.printed_variables(self._site, application)
            stack.callback(application.stop)
            yield

    @contextlib.contextmanager
    def _applications_running(self) -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            for application in self._applications:
                stack.enter_context(self._connected(application))
                application.launch()
            for application in self._applications:
                application.await_start()
            yield

    def _meet_faults(self, faults: Collection[str]) -> None:
        if "restart" in faults:
            self._restart()
        for fault in NODE_FAULTS:
            if fault in faults:
                self._strike_each_node(fault)
        if "new-disk" in faults:
            self._replace_disk()

    def _upgrade(self) -> None:
        with self._watch.during("rolling upgrade", self._at_planned_stops):
            for node in NODES:
                self._site.remove_binary(node)
                self._site.run(node, "systemctl restart kintsugi; systemctl restart kintsugi-address")
                self._site.await_health()

    def _restart(self) -> None:
        with self._watch.during("rolling restart", self._at_planned_stops):
            for node in NODES:
                self._site.run(node, "systemctl restart kintsugi")
                self._site.await_health()

    def _strike_each_node(self, fault: str) -> None:
        remaining = list(NODES)
        for role, kinds in ROLES.items():
            # The address's holder goes first, because the other nodes have no clients.
            holders = [node for node in self._site.holders() if node in remaining]
            node = (holders or remaining)[0]
            remaining.remove(node)
            self._make_leader(node, kinds)
            label = f"{fault} of a {role}" + (" with the address" if holders else "")
            promise = Promise.ALL if self._has_proxy and "postgres" not in kinds else Promise.NONE
            with self._watch.during(label, promise):
                say(f"  node {node}")
                with NODE_FAULTS[fault](self._site, node):
                    time.sleep(FAULT_SECONDS)
                    self._watch.await_recovery("while the node is away")
                self._site.await_health()

    def _make_leader(self, node: int, kinds: Collection[str]) -> None:
        """Has the node lead the applications' spaces of these kinds, and the next node their other spaces."""
        next_node = node % len(NODES) + 1
        with self._watch.during("transfer of leaders", Promise.MOVABLE_SESSIONS):
            for application in self._applications:
                for kind, space in application.spaces.items():
                    self._site.kintsugi("transfer", "--group", space, "--to", node if kind in kinds else next_node)
            self._site.await_health()

    def _replace_disk(self) -> None:
        node = (self._site.holders() or NODES)[0]
        self._make_leader(node, ROLES["primary"])
        with self._watch.during("new disk for a primary", self._at_planned_stops):
            self._site.run(node, f"systemctl stop kintsugi; find {DATA} -mindepth 1 -delete; systemctl start kintsugi")
            self._site.await_health()
            eventually("the disk's incident to close", self._is_disk_replaced)

    def _is_disk_replaced(self) -> bool:
        incidents = self._site.ask("incidents")["incidents"]
        states = {incident["state"] for incident in incidents if incident["cause"] == "disk lost"}
        return states == {"closed"}

    def _back_up(self) -> float:
        """Returns when it began. Users also delete files meanwhile, so rows and files match only at a common moment."""
        self._site.run(NODES[0], f"chown kintsugi {BACKUPS}; umask 077; openssl rand -hex 32 > backup.key")
        with self._watch.during("backup", Promise.ALL):
            for users in self._watch.loads:
                users.are_deleting = "files" in users.application.kinds
            began = time.time()
            self._site.kintsugi("backup", "create", BACKUPS, "--key-file", "backup.key")
            for users in self._watch.loads:
                users.are_deleting = False
        return began

    def _lose_site(self) -> None:
        """Only the backups and the operator's own files remain."""
        say("losing the site")
        for node in NODES:
            self._site.power_off(node)
        self._site.keep_logs()
        for node in NODES:
            self._site.run(node, f"find {DATA} -mindepth 1 -delete; rm -r /etc/kintsugi /var/log/kintsugi*.log")
            self._site.reconnect(node)

    def _restore(self, backup_began: float) -> None:
        """The applications have to start again, because the new cluster has another certificate authority."""
        self._site.start_cluster()
        self._site.kintsugi("backup", "restore", BACKUPS, "--key-file", "backup.key")
        for users in self._watch.loads:
            users.forget_after(backup_began)
        with self._applications_running():
            self._watch.check_items("after the restore")
            with self._watch.load("after the restore"):
                pass
            self._watch.check_items("after further use")
