"""Three nodes, each with a network namespace and a small disk of its own. Needs root.

The caller's namespace routes between the nodes, and has the clients.
"""

import contextlib
import ctypes
import itertools
import json
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NoReturn, Self

from harness.nodes import ENVIRONMENT, NODES, PORT_OFFSETS, TIMEOUT, Cluster, Failure, eventually
from harness.sickness import Disk

PASSWORD = "soak"
BASE_PORT = 7000
LOOPBACK_MTU = 65536
CLONE_NEWNS = 0x20000
CLONE_NEWPID = 0x20000000
CLONE_NEWNET = 0x40000000
PR_SET_PDEATHSIG = 1
# A process that waits for a frozen disk cannot be killed, and would keep the namespaces and their mounts for ever.
THAW_AT_END_OF_INPUT = 'cat; for image in "$0"/*.img; do fsfreeze --unfreeze "${image%.img}"; rm "$image"; done'


def host(node: int) -> str:
    return f"10.77.{node}.2"


def port(protocol: str) -> int:
    return BASE_PORT + PORT_OFFSETS[protocol]


def run(*words: object) -> str:
    return subprocess.run([str(word) for word in words], check=True, stdout=subprocess.PIPE, text=True).stdout


def _call_libc(function: str, *arguments: int) -> None:
    if getattr(ctypes.CDLL(None, use_errno=True), function)(*arguments):
        raise OSError(ctypes.get_errno(), f"{function} failed; this needs root")


def _exit_with(child: int) -> NoReturn:
    """Meanwhile reaps orphans: PostgreSQL does not start while its predecessor is a zombie."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    while True:
        pid, status = os.wait()
        if pid == child:
            os._exit(os.WEXITSTATUS(status) if os.WIFEXITED(status) else 1)


def isolate(folder: Path) -> None:
    """Goes on in new namespaces. However the program ends, its processes, mounts and disks in `folder` end with it.

    Call it before any thread starts.
    """
    sys.stdout.flush()
    _call_libc("unshare", CLONE_NEWNS | CLONE_NEWNET)
    run("mount", "--make-rprivate", "/")
    reading, writing = os.pipe()
    subprocess.Popen(
        ["sh", "-c", THAW_AT_END_OF_INPUT, folder], stdin=reading, stderr=subprocess.DEVNULL, start_new_session=True
    )
    _call_libc("unshare", CLONE_NEWPID)
    if init := os.fork():
        os.close(writing)
        _exit_with(init)
    _call_libc("prctl", PR_SET_PDEATHSIG, signal.SIGKILL)
    if program := os.fork():
        _exit_with(program)
    os.close(writing)
    run("mount", "-t", "proc", "proc", "/proc")


@contextlib.contextmanager
def own_network(mtu: int = 1500) -> Iterator[None]:
    """This thread and its children have a loopback of their own, by default with an Ethernet's packet size."""
    with Path("/proc/thread-self/ns/net").open() as usual:
        _call_libc("unshare", CLONE_NEWNET)
        try:
            run("ip", "link", "set", "lo", "up", "mtu", mtu)
            yield
        finally:
            _call_libc("setns", usual.fileno(), CLONE_NEWNET)


@contextlib.contextmanager
def network_of(namespace: Path) -> Iterator[None]:
    """This thread and its children are in an existing network."""
    with Path("/proc/thread-self/ns/net").open() as usual, namespace.open() as other:
        _call_libc("setns", other.fileno(), CLONE_NEWNET)
        try:
            yield
        finally:
            _call_libc("setns", usual.fileno(), CLONE_NEWNET)


def _make_network() -> None:
    Path("/run/netns").mkdir(exist_ok=True)
    run("mount", "-t", "tmpfs", "none", "/run/netns")
    run("ip", "link", "set", "lo", "up")
    Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
    for node in NODES:
        name, router = f"node{node}", f"10.77.{node}.1"
        run("ip", "netns", "add", name)
        run("ip", "link", "add", name, "type", "veth", "peer", "name", "eth0", "netns", name)
        run("ip", "address", "add", f"{router}/24", "dev", name)
        run("ip", "link", "set", name, "up")
        run("ip", "-n", name, "address", "add", f"{host(node)}/24", "dev", "eth0")
        run("ip", "-n", name, "link", "set", "eth0", "up")
        run("ip", "-n", name, "link", "set", "lo", "up")
        run("ip", "-n", name, "route", "add", "10.77.0.0/16", "via", router)


class RoutedCluster(Cluster):
    """For use after `isolate`. Leaving its `with` block deletes the disks, and keeps PostgreSQL's logs."""

    def __init__(self, binary: Path, folder: Path, disk_megabytes: int) -> None:
        super().__init__(binary.absolute(), folder, BASE_PORT)
        # As in production, so that clients see an outage as errors.
        self.request_timeout = "5s"
        self.require_password(PASSWORD)
        self.disks = {node: Disk(self.data(node), disk_megabytes) for node in NODES}
        self._resources = contextlib.ExitStack()

    def __enter__(self) -> Self:
        _make_network()
        for disk in self.disks.values():
            self._resources.enter_context(disk)
        return self

    def __exit__(self, error: object, *_: object) -> None:
        with self._resources:
            super().__exit__(error)
            for log in self.folder.glob("?/postgres/*/postgres.log"):
                shutil.copy(log, self.folder / "-".join(log.relative_to(self.folder).parts))

    def port(self, node: int, protocol: str) -> int:
        return port(protocol)

    def address(self, node: int, protocol: str) -> str:
        return f"{host(node)}:{port(protocol)}"

    def _launcher(self, node: int) -> list[str]:
        # In a session of its own, as a service is: Ctrl-C is for the caller.
        return ["setsid", "nsenter", f"--net=/run/netns/node{node}"]

    def exits(self) -> dict[int, int]:
        """The exit status of each node that has ended by itself."""
        return {node: code for node, process in self._processes.items() if (code := process.poll()) is not None}

    def power_off(self, node: int) -> None:
        """Kills the node, and all that it has started."""

        def kill_survivors() -> list[str]:
            pids = run("ip", "netns", "pids", f"node{node}").split()
            for pid in pids:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(int(pid), signal.SIGKILL)
            return pids

        eventually(f"the processes of node {node} to end", lambda: not kill_survivors())
        self.kill(node)

    def drop(self, *matches: str) -> None:
        """Drops the packets between nodes that match one of these nftables expressions, and no others."""
        rules = "".join(f"{match} drop; " for match in matches)
        run("nft", f"flush ruleset; table ip soak {{ chain cut {{ type filter hook forward priority 0; {rules}}}; }}")

    @contextlib.contextmanager
    def narrowed(self, node: int, megabits: int) -> Iterator[None]:
        """Limits the node's link in each direction."""
        ends = {f"node{node}": ["tc"], "eth0": ["tc", "-n", f"node{node}"]}
        limit = ["tbf", "rate", f"{megabits}mbit", "burst", f"{max(16, megabits)}kb", "latency", "20ms"]
        with contextlib.ExitStack() as stack:
            for device, tc in ends.items():
                run(*tc, "qdisc", "add", "dev", device, "root", *limit)
                stack.callback(run, *tc, "qdisc", "del", "dev", device, "root")
            yield

    def attempt(self, *words: object, at: int, seconds: float = TIMEOUT) -> subprocess.CompletedProcess[str]:
        """Runs a command, which may fail but has to end."""
        command = [str(self.binary), *map(str, words), "--connect", self.address(at, "redis"), *self._login]
        try:
            return subprocess.run(
                command,
                env=ENVIRONMENT,
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                timeout=seconds,
                check=False,
            )
        except subprocess.TimeoutExpired:
            raise Failure(f"`{' '.join(map(str, words))}` did not end within {seconds:.0f} s") from None

    def insist(self, *words: object) -> str:
        """Repeats a command at one node after another until it succeeds, and returns its output."""
        nodes = itertools.cycle(self.running)
        results = []

        def succeeds() -> bool:
            results.append(self.attempt(*words, at=next(nodes), seconds=5 * TIMEOUT))
            return results[-1].returncode == 0

        try:
            eventually(f"`{' '.join(map(str, words))}` to succeed", succeeds)
        except Failure as error:
            raise Failure(f"{error}: {''.join(last.stdout + last.stderr for last in results[-1:])}") from None
        return results[-1].stdout

    def ask(self, *words: str) -> Any:
        return json.loads(self.insist(*words, "--json"))

    def spaces(self) -> dict[str, Any]:
        return {space["name"]: space for space in self.ask("space", "list")["spaces"]}

    def mount(self, space: str, first: int) -> Path:
        """Mounts a space through all nodes, beginning with one."""
        path = self.folder / f"mount{first}"
        path.mkdir()
        key = self.ask("files", "env")
        endpoints = ",".join(f"http://{self.address(node, 's3')}" for node in NODES[first - 1 :] + NODES[: first - 1])
        with path.with_suffix(".log").open("ab") as log:
            process = subprocess.Popen(
                [self.binary, "mount", space, path, "--foreground", "--endpoint", endpoints],
                env=ENVIRONMENT | {"AWS_ACCESS_KEY_ID": key["access_key"], "AWS_SECRET_ACCESS_KEY": key["secret_key"]},
                stdout=log,
                stderr=log,
            )
        self._resources.callback(process.kill)
        eventually("the mount", path.is_mount)
        self._resources.callback(run, "umount", "--lazy", path)
        return path
