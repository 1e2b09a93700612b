"""Three real nodes, each in a network namespace of its own. This namespace routes between them and has the clients."""

import json
import os
import signal
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

NODES = (1, 2, 3)
PASSWORD = "soak"
REDIS_PORT, PEER_PORT, POSTGRES_PORT, S3_PORT = 7000, 7100, 7200, 7300


class Stuck(Exception):
    """The cluster did not reach a state in time."""


def address(node: int) -> str:
    return f"10.77.{node}.2"


def run(*words: str | int | Path) -> str:
    return subprocess.run([str(word) for word in words], check=True, stdout=subprocess.PIPE, text=True).stdout


def wait_until(what: str, condition: Callable[[], object], seconds: float = 180) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            raise Stuck(f"not within {seconds:.0f} s: {what}")
        time.sleep(0.2)


class Cluster:
    def __init__(self, program: Path, directory: Path) -> None:
        self.program = program
        self.directory = directory
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self.password_file = directory / "password"
        self.password_file.write_text(PASSWORD)
        self.password_file.chmod(0o600)
        self._make_network()
        peers = ",".join(f"{node}={address(node)}:{PEER_PORT}" for node in NODES)
        run(program, "init", "--out", directory / "seed", "--peers", peers)
        for node in NODES:
            self.start(node)
        self.wait_until_up()

    @staticmethod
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
            run("ip", "-n", name, "address", "add", f"{address(node)}/24", "dev", "eth0")
            run("ip", "-n", name, "link", "set", "eth0", "up")
            run("ip", "-n", name, "link", "set", "lo", "up")
            run("ip", "-n", name, "route", "add", "10.77.0.0/16", "via", router)

    def close(self) -> None:
        for path in self.directory.glob("mount?"):
            run("umount", "--lazy", path)
        for node in NODES:
            self.stop(node, signal.SIGKILL)

    def data(self, node: int) -> Path:
        return self.directory / f"node{node}"

    def start(self, node: int) -> None:
        words = ["nsenter", f"--net=/run/netns/node{node}", str(self.program), "serve", "--node", str(node)]
        words += ["--dir", str(self.data(node)), "--seed", str(self.directory / "seed")]
        words += ["--redis-listen", f"{address(node)}:{REDIS_PORT}", "--password-file", str(self.password_file)]
        with (self.directory / f"node{node}.log").open("ab") as log:
            self.processes[node] = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def stop(self, node: int, how: signal.Signals) -> None:
        self.processes[node].send_signal(how)
        self.processes[node].wait(60)

    def drop(self, *matches: str) -> None:
        """Drops the packets between nodes that match one of these nftables expressions, and no others."""
        rules = "".join(f"{match} drop; " for match in matches)
        run("nft", f"flush ruleset; table ip soak {{ chain cut {{ type filter hook forward priority 0; {rules}}}; }}")

    def command(self, *words: str | int, at: int = 1) -> subprocess.CompletedProcess[str]:
        target = ["--connect", f"{address(at)}:{REDIS_PORT}", "--password-file", str(self.password_file)]
        return subprocess.run(
            [str(self.program), *map(str, words), *target],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )

    def insist(self, *words: str | int) -> str:
        """Repeats a command until it succeeds, and returns its output."""
        outputs: list[str] = []

        def succeeds() -> bool:
            result = self.command(*words)
            outputs.append(result.stdout + result.stderr * (result.returncode != 0))
            return result.returncode == 0

        try:
            wait_until(" ".join(map(str, words)), succeeds, 60)
        except Stuck as error:
            raise Stuck(f"{error}: {outputs[-1]}") from None
        return outputs[-1]

    def ask(self, *words: str | int) -> Any:
        return json.loads(self.insist(*words, "--json"))

    def wait_until_up(self) -> None:
        def is_up() -> bool:
            for node, process in self.processes.items():
                if process.poll() is not None:
                    raise Stuck(f"node {node} ended by itself with {process.returncode}")
            result = self.command("status", "--check", "--json")
            nodes = json.loads(result.stdout)["nodes"] if result.returncode == 0 else []
            return [node["state"] for node in nodes] == ["up"] * len(NODES)

        wait_until("all nodes are up", is_up)

    def mount(self, space: str, first: int, keys: tuple[str, str]) -> Path:
        """Mounts a space through all nodes, beginning with one. The mount ends with this process's namespaces."""
        path = self.directory / f"mount{first}"
        path.mkdir()
        nodes = NODES[first - 1 :] + NODES[: first - 1]
        endpoints = ",".join(f"http://{address(node)}:{S3_PORT}" for node in nodes)
        with (self.directory / f"mount{first}.log").open("ab") as log:
            subprocess.Popen(
                [str(self.program), "mount", space, str(path), "--foreground", "--endpoint", endpoints],
                env={**os.environ, "AWS_ACCESS_KEY_ID": keys[0], "AWS_SECRET_ACCESS_KEY": keys[1]},
                stdout=log,
                stderr=log,
            )
        wait_until("the space is mounted", path.is_mount)
        return path
