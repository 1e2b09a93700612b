"""Builds the scheduler of docs/scheduler.md outside the checkout, runs its test, and kills its nodes with SIGKILL.

The package depends on the last commit of this repository, by a git URL.
"""

import argparse
import shutil
import subprocess
import tempfile
from pathlib import Path

from harness.nodes import NODES, Failure, eventually

ROOT = Path(__file__).resolve().parents[2]
BASE_PORT = 24020


def build(folder: Path) -> Path:
    remote, package = folder / "kintsugi.git", folder / "Scheduler"
    subprocess.run(["git", "clone", "--quiet", "--bare", ROOT, remote], check=True)
    commit = subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=ROOT, text=True).strip()
    shutil.copytree(ROOT / "Examples/Scheduler", package, ignore=shutil.ignore_patterns(".build"))
    manifest = package / "Package.swift"
    dependency = f'url: "{remote.as_uri()}", revision: "{commit}"'
    manifest.write_text(manifest.read_text().replace('name: "kintsugi", path: "../.."', dependency))
    subprocess.run(["swift", "test", "-debug-info-format", "none"], cwd=package, check=True)
    return package / ".build/debug/Scheduler"


class Schedulers:
    def __init__(self, binary: Path, folder: Path) -> None:
        self.binary = binary
        self.folder = folder
        self.processes: dict[int, subprocess.Popen[bytes]] = {}

    def start_all(self) -> None:
        for node in NODES:
            with (self.folder / f"{node}.out").open("w") as output:
                self.processes[node] = subprocess.Popen(
                    [self.binary, str(node)], cwd=self.folder, stdin=subprocess.PIPE, stdout=output, bufsize=0
                )
        eventually("the nodes", lambda: len(self.printed("ready")) == len(NODES))

    def printed(self, line: str) -> list[int]:
        return [node for node in self.processes if line in (self.folder / f"{node}.out").read_text().splitlines()]

    def wait_for(self, line: str) -> int:
        eventually(f"`{line}`", lambda: self.printed(line))
        return self.printed(line)[0]

    def type(self, node: int, line: str) -> None:
        keyboard = self.processes[node].stdin
        assert keyboard
        keyboard.write(f"{line}\n".encode())

    def kill(self, *nodes: int) -> None:
        for node in nodes:
            with self.processes.pop(node) as process:
                process.kill()


def run(binary: Path, folder: Path) -> None:
    subprocess.run([binary, "init", str(BASE_PORT)], cwd=folder, check=True)
    nodes = Schedulers(binary, folder)
    try:
        nodes.start_all()
        nodes.type(1, "add backup 3600\nadd report 0")
        nodes.wait_for("added report")
        victim = nodes.wait_for("running report")
        nodes.kill(victim)
        print(f"node {victim} was killed during a job, and node {nodes.wait_for('finished report')} finished it")
        nodes.kill(*nodes.processes)
        nodes.start_all()
        nodes.type(victim, "list")
        nodes.wait_for('pending ["backup"], done ["report"]')
        print("all nodes were killed, and no job was lost")
    finally:
        nodes.kill(*nodes.processes)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--scheduler", type=Path, metavar="PATH", help="run this binary instead of building one")
    binary = parser.parse_args().scheduler
    guide = (ROOT / "docs/scheduler.md").read_text()
    for source in (ROOT / "Examples/Scheduler").glob("[ST]*/*/*.swift"):
        if source.read_text() not in guide:
            raise Failure(f"docs/scheduler.md does not show the current {source.name}")
    with tempfile.TemporaryDirectory(prefix="kintsugi-example-") as folder:
        run(binary.resolve() if binary else build(Path(folder)), Path(folder))


if __name__ == "__main__":
    main()
