"""Upgrades a cluster node by node under load, and fails on any client error, lost write or duplicate write.

There is one writer for each kind and strategy. As behind a load balancer, they leave a node before it stops.
"""

import argparse
import subprocess
import tempfile
import threading
from pathlib import Path

from harness.nodes import NODES, Cluster, Failure, eventually
from harness.spaces import Space, create_all, has_spaces

ROOT = Path(__file__).resolve().parents[2]
WRITES_PER_PHASE = 20


class Writer(threading.Thread):
    def __init__(self, space: Space) -> None:
        super().__init__(daemon=True)
        self.space = space
        self.nodes = list(NODES)
        self.acknowledged = 0
        self.is_over = threading.Event()
        self.error: Exception | None = None

    def run(self) -> None:
        try:
            while not self.is_over.wait(0.02):
                nodes = self.nodes
                self.space.write(nodes[self.acknowledged % len(nodes)], self.acknowledged)
                self.acknowledged += 1
        except Exception as error:  # noqa: BLE001 - `progress` raises it on the main thread.
            self.error = error

    def progress(self) -> int:
        if self.error:
            raise Failure(f"a client of {self.space.name} saw an error") from self.error
        return self.acknowledged

    def await_writes(self, count: int) -> None:
        eventually(f"write {count} to {self.space.name}", lambda: self.progress() >= count)


def write_through(nodes: list[int], writers: list[Writer]) -> None:
    for writer in writers:
        writer.nodes = nodes
    goals = {writer: writer.progress() + WRITES_PER_PHASE for writer in writers}
    for writer, goal in goals.items():
        writer.await_writes(goal)


def binary_of(release: str) -> Path:
    if Path(release).is_file():
        return Path(release).resolve()
    words = ["git", "rev-parse", "--verify", "--short=12", "--end-of-options", f"{release}^{{commit}}"]
    commit = subprocess.check_output(words, cwd=ROOT, text=True).strip()
    folder = ROOT / ".build/releases" / commit
    binary = folder.with_name(f"kintsugi-{commit}")
    if binary.exists():
        return binary
    folder.mkdir(parents=True, exist_ok=True)
    archive = subprocess.check_output(["git", "archive", commit], cwd=ROOT)
    subprocess.run(["tar", "-x"], input=archive, cwd=folder, check=True)
    subprocess.run(["swift", "build", "-debug-info-format", "none", "--product", "kintsugi"], cwd=folder, check=True)
    return (folder / ".build/debug/kintsugi").rename(binary)


def upgrade(cluster: Cluster, new: Path) -> None:
    if not has_spaces(cluster):
        raise SystemExit("This release has no rolling upgrade: stop all nodes, and upgrade them all at once.")
    cluster.start(*NODES)
    writers = [Writer(space) for space in create_all(cluster)]
    for writer in writers:
        writer.start()
    before = cluster.ask("node", "list")["version"]
    cluster.binary = new
    for node in NODES:
        others = [other for other in NODES if other != node]
        write_through(others, writers)
        cluster.stop(node)
        write_through(others, writers)
        cluster.start(node)
        write_through(list(NODES), writers)
        print(f"node {node} is upgraded", flush=True)
    after = max(node["version"] for node in cluster.ask("node", "list")["nodes"])
    eventually(f"protocol version {after}", lambda: cluster.ask("node", "list")["version"] == after)
    write_through(list(NODES), writers)
    for writer in writers:
        writer.is_over.set()
    for writer in writers:
        writer.join()
        writer.space.expect(writer.progress())
    total = sum(writer.acknowledged for writer in writers)
    print(f"protocol version {before} to {after}: {total} writes to {len(writers)} spaces, no error and no loss")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--from", dest="old", required=True, metavar="COMMIT|PATH", help="a commit to build, or a binary"
    )
    parser.add_argument("--kintsugi", required=True, type=Path, metavar="PATH", help="the new binary")
    parser.add_argument("--base-port", type=int, default=24010)
    options = parser.parse_args()
    with (
        tempfile.TemporaryDirectory(prefix="kintsugi-upgrade-") as folder,
        # Frequent checkpoints make old and new nodes compare their states.
        Cluster(binary_of(options.old), Path(folder), options.base_port, ["--checkpoint-seconds", "2"]) as cluster,
    ):
        upgrade(cluster, options.kintsugi)


if __name__ == "__main__":
    main()
