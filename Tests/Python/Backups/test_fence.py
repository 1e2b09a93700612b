"""The hosts that were lost come back after `recover`."""

import shutil
import subprocess
from contextlib import contextmanager, suppress

import pytest
import redis

from harness.nodes import ENVIRONMENT, HOST, NODES, TIMEOUT, Cluster, eventually
from harness.testing import BINARY, PORT, Command, run

CONFIRMED = ["--accept-loss", "--stopped"]


def ask(node, *words):
    with suppress(redis.RedisError), redis.Redis(HOST, PORT + node, socket_timeout=5) as client:
        return client.execute_command(*words)
    return None


def kintsugi(*words):
    command = [BINARY, *map(str, words)]
    return subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True, timeout=TIMEOUT, check=False)


@contextmanager
def serving(log, *words):
    command = [BINARY, "serve", *map(str, words)]
    with log.open("w") as file, subprocess.Popen(command, env=ENVIRONMENT, stdout=file, stderr=file) as node:
        try:
            yield node
        finally:
            node.kill()


def old_node(cluster, node):
    return serving(cluster.folder / f"{node}.log", "--dir", cluster.data(node))


@contextmanager
def recovered(cluster, survivor, *flags):
    """The new node has the survivor's ports."""
    new = cluster.folder / "new"
    code, receipt = run("recover", "--dir", new, "--survivors", cluster.data(survivor), *flags)
    assert code == 0, receipt
    with serving(cluster.folder / "new.log", "--dir", new):
        eventually("the recovered node", lambda: ask(survivor, "GET", "before"))
        yield Command("--connect", cluster.address(survivor, "redis"))


@pytest.fixture
def cluster(tmp_path):
    """All of its nodes are stopped."""
    with Cluster(BINARY, tmp_path, PORT) as cluster:
        cluster.start(*NODES)
        assert ask(1, "SET", "before", 1)
        assert all(ask(node, "GET", "before") for node in NODES)
        cluster.stop(*NODES)
        yield cluster


def test_old_hosts_stop_and_rejoin_by_one_command(cluster, tmp_path):
    with recovered(cluster, 1, *CONFIRMED) as command:
        with old_node(cluster, 2) as second, old_node(cluster, 3) as third:
            assert [second.wait(TIMEOUT), third.wait(TIMEOUT)] == [73, 73]
        assert "ready node=" not in cluster.log(2) + cluster.log(3)
        assert "kintsugi setup" in cluster.log(2)

        etc = tmp_path / "etc"
        etc.mkdir()
        shutil.copy(tmp_path / "cluster.seed", etc)
        (etc / "node.yaml").write_text(f"node: 2\ndir: {cluster.data(2)}\nseed: {etc}/cluster.seed\n")
        # The old cluster's seed moves nothing.
        kintsugi("setup", "--seed", tmp_path / "cluster.seed", "--node", 2, "--into", etc)
        assert not list(cluster.data(2).glob("lost-*"))

        command("node", "add", f"4={cluster.address(2, 'peer')}", "--out", tmp_path / "join")
        setup = kintsugi("setup", "--seed", tmp_path / "join", "--node", 4, "--into", etc)
        assert setup.returncode == 0, setup.stderr
        assert len(list(cluster.data(2).glob("lost-before-*/journal"))) == 1
        with serving(tmp_path / "4.log", "--config", etc / "node.yaml", "--redis-listen", cluster.address(2, "redis")):
            eventually("the host to rejoin", lambda: ask(2, "GET", "before"))

    again = kintsugi("serve", "--dir", cluster.data(3))
    assert (again.returncode, "is fenced" in again.stderr) == (73, True)


def test_old_hosts_that_came_first_stop_until_the_fence_is_lifted(cluster):
    # Node 3 is the one that dials the others, so they have to keep calling by themselves.
    with old_node(cluster, 1) as first, old_node(cluster, 2) as second:
        eventually("the old cluster", lambda: ask(1, "SET", "meanwhile", 1))
        with recovered(cluster, 3, *CONFIRMED) as command:
            assert [first.wait(TIMEOUT), second.wait(TIMEOUT)] == [73, 73]
            eventually("the incident", lambda: "was fenced" in str(command("incidents")["incidents"]))
            assert [kintsugi("unfence", "--dir", cluster.data(node)).returncode for node in (1, 2, 3)] == [0, 0, 1]
            with old_node(cluster, 1), old_node(cluster, 2):
                eventually("the old cluster", lambda: ask(2, "GET", "meanwhile"))


def test_status_does_not_advise_starting_a_mistakenly_recovered_host(cluster):
    def status():
        return kintsugi("status", "--connect", cluster.address(1, "redis")).stdout

    with recovered(cluster, 3, *CONFIRMED), old_node(cluster, 1) as first, old_node(cluster, 2) as second:
        assert [first.wait(TIMEOUT), second.wait(TIMEOUT)] == [73, 73]
    for node in (1, 2):
        kintsugi("unfence", "--dir", cluster.data(node))
    with old_node(cluster, 1), old_node(cluster, 2):
        eventually("the old cluster", lambda: ask(1, "GET", "before"))
        eventually("the warning", lambda: "Keep node 3 stopped" in status())
        assert "Start node 3" not in status()
        with old_node(cluster, 3):
            eventually("the host to rejoin", lambda: status().startswith("Healthy"))
    with old_node(cluster, 1), old_node(cluster, 2):
        eventually("the usual advice", lambda: "Start node 3" in status())


def test_a_fenced_node_tells_its_peers(cluster):
    # Only node 2 knows where the recovered node is.
    elsewhere = cluster.address(4, "peer")
    run("recover", "--dir", cluster.folder / "new", "--survivors", cluster.data(1), *CONFIRMED)
    second = ["--dir", cluster.data(2), "--peer-find", f"1={elsewhere}"]
    with serving(cluster.folder / "2.log", *second), old_node(cluster, 3) as third:
        eventually("the old cluster", lambda: ask(3, "GET", "before"))
        with serving(cluster.folder / "new.log", "--dir", cluster.folder / "new", "--peer-listen", elsewhere):
            assert third.wait(TIMEOUT) == 73


def test_a_rehearsals_directory_does_not_lead_to_the_node_that_has_its_port(cluster):
    new = cluster.folder / "new"
    assert run("recover", "--dir", new, "--survivors", cluster.data(1))[0] == 0
    cluster.start(*NODES)
    refused = kintsugi("space", "create", "mistake", "--dir", new)
    assert refused.returncode == 69 and "another node" in refused.stderr
    assert "mistake" not in kintsugi("space", "list", "--dir", cluster.data(1)).stdout


def test_a_rehearsal_fences_nobody(cluster):
    with recovered(cluster, 1, "--accept-loss"), old_node(cluster, 2), old_node(cluster, 3):
        eventually("a call", lambda: "a peer is refused" in (cluster.folder / "new.log").read_text())
        eventually("the old cluster", lambda: ask(2, "SET", "after", 1))
