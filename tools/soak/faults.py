"""Faults and operator commands. Each hits one node for some seconds, and is over when it returns."""

import shutil
import signal
import time
from collections.abc import Callable

from cluster import NODES, Cluster, address

Fault = Callable[[Cluster, int, float], None]


def packets(*matches: str) -> Fault:
    """In a match, {node} stands for the node's address and {other} for that of the next node."""

    def fault(cluster: Cluster, node: int, seconds: float) -> None:
        cluster.drop(*(match.format(node=address(node), other=address(node % len(NODES) + 1)) for match in matches))
        time.sleep(seconds)
        cluster.drop()

    return fault


def downtime(how: signal.Signals, damage: Callable[[Cluster, int], None] | None = None) -> Fault:
    def fault(cluster: Cluster, node: int, seconds: float) -> None:
        cluster.stop(node, how)
        if damage:
            damage(cluster, node)
        time.sleep(seconds)
        cluster.start(node)

    return fault


def freeze(cluster: Cluster, node: int, seconds: float) -> None:
    cluster.processes[node].send_signal(signal.SIGSTOP)
    time.sleep(seconds)
    cluster.processes[node].send_signal(signal.SIGCONT)


def kill_all(cluster: Cluster, _node: int, _seconds: float) -> None:
    for node in NODES:
        cluster.stop(node, signal.SIGKILL)
    for node in NODES:
        cluster.start(node)


def empty_disk(cluster: Cluster, node: int) -> None:
    shutil.rmtree(cluster.data(node))


def delete_newest_segment(cluster: Cluster, node: int) -> None:
    segments = [path for path in (cluster.data(node) / "journal").iterdir() if not path.name.startswith("head")]
    max(segments, key=lambda path: path.stat().st_mtime).unlink()


def delete_chunks(cluster: Cluster, node: int, _seconds: float) -> None:
    for path in list(cluster.data(node).glob("chunks/**/*")):
        if path.is_file():
            path.unlink(missing_ok=True)
    cluster.insist("files", "repair", "files")


def drain(cluster: Cluster, node: int, seconds: float) -> None:
    cluster.insist("node", "drain", node, "--force")
    time.sleep(seconds)
    cluster.insist("node", "drain", node, "--undo")


def scrub(cluster: Cluster, node: int, _seconds: float) -> None:
    cluster.insist("scrub", "--now", "--node", node)


FAULTS: dict[str, Fault] = {
    "cut-off": packets("ip saddr {node}", "ip daddr {node}"),
    "deaf": packets("ip daddr {node}"),
    "mute": packets("ip saddr {node}"),
    "no-tcp": packets("ip saddr {node} meta l4proto tcp", "ip daddr {node} meta l4proto tcp"),
    "no-large-packets": packets("ip saddr {node} meta length > 600"),
    "broken-link": packets("ip saddr {node} ip daddr {other}", "ip saddr {other} ip daddr {node}"),
    "freeze": freeze,
    "kill": downtime(signal.SIGKILL),
    "kill-all": kill_all,
    "restart": downtime(signal.SIGTERM),
    "new-disk": downtime(signal.SIGTERM, empty_disk),
    "deleted-segment": downtime(signal.SIGTERM, delete_newest_segment),
    "deleted-chunks": delete_chunks,
    "drain": drain,
    "scrub": scrub,
}
