"""Waits for the states of a cluster in which a step begins or ends."""

import subprocess
import time
from typing import Any

from growth.processes import ProcessorClock
from growth.subject import SPACE, STEP_TIMEOUT
from harness.nodes import NODES, Cluster, eventually

# The nodes are quiet if together they use less than this share of a core, for this many seconds.
# The share leaves room for the writes to the neighbouring cache.
QUIET_SHARE = 0.25
QUIET_SECONDS = 2
QUIET_TIMEOUT = 40
REPLAYED_LAG_BYTES = 1_000_000


def _describe_space(cluster: Cluster) -> Any:
    return cluster.ask("space", "show", SPACE)["space"]


def _is_current(node: Any) -> bool:
    if node["state"] != "up" or node.get("catch_up"):
        return False
    if node.get("chunks", {}).get("missing"):
        return False
    roles = {group["group"]: group["role"] for group in node["groups"]}
    return roles.get(SPACE) in ("leader", "primary", "follower")


def _is_whole(cluster: Cluster) -> bool:
    try:
        status = cluster.ask("status")
        if status.get("health") != "healthy" or not all(map(_is_current, status["nodes"])):
            return False
        space = _describe_space(cluster)
    except subprocess.CalledProcessError:
        return False
    copies = space.get("postgres", {}).get("copies", [])
    return space["survives"] == 1 and all(copy["state"] in ("primary", "standby") for copy in copies)


def wait_until_whole(cluster: Cluster) -> None:
    """Returns when every node has all data, and the space survives a failure again."""
    eventually("the nodes to listen", lambda: all("ready node=" in cluster.log(node) for node in NODES), STEP_TIMEOUT)
    eventually("every node to have all data", lambda: _is_whole(cluster), STEP_TIMEOUT)


def wait_for_checkpoints(cluster: Cluster) -> None:
    """An idle node paces a large checkpoint over minutes, so processor time does not show whether one runs."""
    eventually("checkpoints to end", lambda: not any(cluster.folder.glob("?/snapshots/*.part")), STEP_TIMEOUT)


def wait_for_standbys(cluster: Cluster) -> None:
    """PostgreSQL's standbys go on replaying for a while after the last write has been acknowledged."""

    def have_replayed() -> bool:
        copies = _describe_space(cluster).get("postgres", {}).get("copies", [])
        return all(copy.get("replay_lag_bytes", 0) < REPLAYED_LAG_BYTES for copy in copies)

    eventually("the standbys to replay", have_replayed, STEP_TIMEOUT)


def wait_until_quiet(cluster: Cluster) -> None:
    """Lets late work end. If the nodes stay busy, the idle step shows that."""
    for _ in range(QUIET_TIMEOUT // QUIET_SECONDS):
        clock = ProcessorClock(cluster)
        time.sleep(QUIET_SECONDS)
        if clock.seconds() < QUIET_SHARE * QUIET_SECONDS:
            return


def gather_leaders(cluster: Cluster) -> int:
    """Makes the space's leader lead the other groups too, so that both sizes meet one arrangement. Returns it."""
    leader: int = _describe_space(cluster)["leader"]
    for group in ("system", "default"):
        cluster.ask("transfer", "--group", group, "--to", str(leader))
    return leader
