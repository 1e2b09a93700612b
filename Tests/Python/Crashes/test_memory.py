"""A lack of memory is not a bad request. Nodes get a limit on their data segment, or kill themselves as the kernel would."""

import os
import re
import resource
import subprocess

import pytest
import redis
from supervision import Supervised, send

from harness import golden
from harness.nodes import NODES
from harness.spaces import Cache
from harness.testing import BINARY, PORT

KILL = "kintsugi-trap-kill"


@pytest.fixture
def cluster(tmp_path):
    with Supervised(BINARY, tmp_path, PORT) as cluster:
        cluster.start(*NODES)
        yield cluster


def first_of_a_node(cluster, field):
    return next((item for node in cluster.ask("status")["nodes"] for item in node.get(field, [])), None)


def leave_little_memory(pid):
    with open(f"/proc/{pid}/status") as status:
        used = int(re.search(r"VmData:\s*(\d+) kB", status.read())[1]) << 10
    resource.prlimit(pid, resource.RLIMIT_DATA, (used + (8 << 20), resource.RLIM_INFINITY))


def test_a_node_that_runs_out_of_memory_bans_a_read_only_for_itself(cluster):
    def error_of_read(node):
        """Its reply is too large to fit into the memory that the node has freed."""
        try:
            space.call(node, "MGET", *["prices"] * 48)
        except redis.RedisError as error:
            return str(error)
        return None

    space, size = cluster.space(), 1 << 20
    space.call(1, "SETRANGE", "prices", size - 1, "x")
    for deaths in (1, 2):
        cluster.until("the value", lambda: space.call(3, "STRLEN", "prices") == size)
        leave_little_memory(cluster.pid(3))
        assert error_of_read(3)
        cluster.until("the restart", lambda deaths=deaths: cluster.deaths[3] == deaths and space.read(3))
    assert any("\ncause: memory\n" in note for note in cluster.notes())
    cluster.until("the ban", lambda: "crashed nodes are refused" in cluster.log(3))
    assert [error_of_read(node) for node in (1, 2)] == [None, None]

    def advised_incident():
        """The two crashes may become one incident, until they are over. The error has to follow that."""
        if any(incident["state"] != "closed" for incident in cluster.incidents("crashed")):
            return None
        number = re.search(r"node 3 has run out of memory.*see incident (\d+)", error_of_read(3))[1]
        return number if f"kintsugi unban {number}" in cluster.say("status") else None

    incident = cluster.until("the advice", advised_incident)
    golden.expect("status (a ban)", cluster.until("the ban's status", lambda: first_of_a_node(cluster, "bans")))
    [ban] = golden.expect("unban", cluster.ask("unban", incident))["lifted"]
    assert ban["node"] == 3
    cluster.until("the read", lambda: error_of_read(3) is None)
    with pytest.raises(subprocess.CalledProcessError):
        cluster.ask("unban", incident)


def halt_for_memory(cluster):
    """No signal handler runs, and so no replica can prove anything."""
    space = cluster.space()
    (cluster.folder / KILL).touch()
    assert send(space, 1, KILL)
    cluster.until("every replica to halt", lambda: "halted on nodes 1, 2 and 3" in cluster.say("status"))
    status = cluster.say("status")
    assert "memory has run out" in status
    golden.expect("status (a halt)", cluster.until("the halt's status", lambda: first_of_a_node(cluster, "halted")))
    assert status.index("kintsugi space retry shop") < status.index("kintsugi space skip shop --accept-loss")
    return space


def test_an_operator_skips_a_command_at_which_every_replica_is_killed(cluster):
    space = halt_for_memory(cluster)
    assert all("\ncause: killed\n" in note and "\nspace: shop\n" in note for note in cluster.notes())
    cluster.until("the other space", lambda: Cache(cluster).call(1, "SET", "other", "space"))
    cluster.until("the skip", lambda: cluster.ask("space", "skip", "shop", "--accept-loss"))
    cluster.serves(space)
    assert [space.call(node, "GET", KILL) for node in NODES] == [None] * 3
    # The next start is an ordinary one.
    cluster.until("the replays' end", lambda: not list(cluster.folder.glob("*/crashes/replay")))


@pytest.mark.long
def test_replicas_that_halted_for_memory_try_again_by_themselves(cluster):
    space = halt_for_memory(cluster)
    os.remove(cluster.folder / KILL)
    cluster.serves(space)
    assert [space.call(node, "GET", KILL) for node in NODES] == ["secret"] * 3
    assert cluster.ask("quarantine", "list")["items"] == []
