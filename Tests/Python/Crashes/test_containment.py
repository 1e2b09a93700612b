"""One request never stops the cluster: real processes trap, are restarted, and go on."""

import os
import re
import signal
import subprocess

import pytest
from supervision import FAILURES, Supervised, send

from harness import golden
from harness.nodes import NODES
from harness.spaces import Cache, open_all
from harness.testing import BINARY, PORT

COMMAND = "kintsugi-trap-command"


@pytest.fixture
def cluster(tmp_path):
    with Supervised(BINARY, tmp_path, PORT) as cluster:
        yield cluster


def leader(cluster):
    return next(space["leader"] for space in cluster.ask("space", "list")["spaces"] if space["name"] == "shop")


def quarantine(cluster):
    return cluster.ask("quarantine", "list")["items"]


@pytest.mark.parametrize(
    ("kind", "strategy"),
    [
        ("cache", "consensus"),
        ("database", "in-sync"),
        ("files", "consensus"),
        pytest.param("cache", "in-sync", marks=pytest.mark.long),
        pytest.param("cache", "primary-backup", marks=pytest.mark.long),
        pytest.param("database", "consensus", marks=pytest.mark.long),
        pytest.param("database", "primary-backup", marks=pytest.mark.long),
        pytest.param("files", "in-sync", marks=pytest.mark.long),
    ],
)
def test_a_command_that_traps_everywhere_goes_to_the_quarantine(cluster, kind, strategy):
    cluster.start(*NODES)
    space = cluster.space(kind, strategy)
    assert send(space, leader(cluster), COMMAND)
    [item] = cluster.until("the skip", lambda: quarantine(cluster))
    cluster.serves(space)
    assert (item["space"], item["writes"]) == ("shop", 1)
    # A primary's failover may truncate the command before any backup has run it.
    assert cluster.deaths == dict.fromkeys(NODES, 2) or strategy == "primary-backup"
    if kind != "database":
        assert COMMAND in cluster.until("its file", lambda: cluster.say("quarantine", "show", item["id"]))
    assert any("in space shop" in action for crash in cluster.incidents("crashed") for action in crash["actions"])

    # A release that no longer traps must not run it either. It would show as an object, a key or a table.
    cluster.trapping = set()
    cluster.kill(*NODES)
    cluster.start(*NODES)
    space.expect(4)
    if kind == "cache":
        assert [space.call(node, "DBSIZE") for node in NODES] == [1, 1, 1]
    elif kind == "database":
        assert send(space, 1, "harmless") is None


@pytest.mark.parametrize("trapping", [{3}, {2, 3}])
def test_halted_replicas_take_the_state_of_one_that_got_past(cluster, trapping):
    cluster.trapping = trapping
    cluster.start(*NODES)
    space = cluster.space()
    send(space, 1, COMMAND)
    cluster.until("the value", lambda: all(space.call(node, "GET", COMMAND) for node in NODES))
    cluster.serves(space)
    assert cluster.deaths == dict.fromkeys(trapping, 2)
    assert quarantine(cluster) == []


def halt_after_the_reply(cluster, restarted):
    """The command is acknowledged, and traps when these nodes replay it."""
    cluster.trapping = set()
    cluster.start(*NODES)
    space = cluster.space()
    assert send(space, 1, COMMAND) is None
    space.write(1, 3)
    space.expect(4)
    for node in set(NODES) - set(restarted):
        os.kill(cluster.pid(node), signal.SIGSTOP)
    cluster.trapping = set(NODES)
    cluster.kill(*restarted)
    cluster.start(*restarted, waits=False)
    cluster.until("the call for an operator", lambda: cluster.deaths.total() == 2 * len(restarted))
    cluster.until("the call for an operator", cluster.needs_operator)
    cluster.until("the other space", lambda: Cache(cluster).call(1, "SET", "other", "space"))
    assert "halted" in send(space, 1, "any")
    assert quarantine(cluster) == []
    return space


def test_an_acknowledged_command_waits_for_a_release_that_runs_it(cluster):
    space = halt_after_the_reply(cluster, NODES)
    cluster.trapping = {2, 3}
    cluster.stop(1)
    cluster.start(1, waits=False)
    cluster.serves(space, 4)
    assert [space.call(node, "GET", COMMAND) for node in NODES] == ["secret"] * 3


def test_an_operator_has_each_halted_replica_try_once_more(cluster):
    halt_after_the_reply(cluster, NODES)
    # Two halts already call for an operator, while the third node may still be starting.
    cluster.until("the first halts", lambda: "halted on nodes 1, 2 and 3" in cluster.say("status"))
    assert golden.expect("space retry", cluster.ask("space", "retry", "shop"))["nodes"] == list(NODES)
    cluster.until("the tries", lambda: cluster.deaths.total() == 3 * len(NODES))
    cluster.until("the halts", lambda: "halted on nodes 1, 2 and 3" in cluster.say("status"))
    assert cluster.deaths == dict.fromkeys(NODES, 3)
    assert quarantine(cluster) == []


def test_an_operator_skips_it_and_a_replica_that_had_run_it_rebuilds(cluster):
    space = halt_after_the_reply(cluster, (1, 2))
    with pytest.raises(subprocess.CalledProcessError):
        cluster.ask("space", "skip", "shop")
    assert golden.expect("space skip", cluster.ask("space", "skip", "shop", "--accept-loss"))["nodes"] == [1, 2]
    os.kill(cluster.pid(3), signal.SIGCONT)
    assert cluster.until("an answer of node 3", lambda: [space.call(3, "GET", COMMAND)]) == [None]
    cluster.serves(space, 4)
    assert cluster.incidents("rolled back")


def test_the_archive_leaves_a_skipped_command_out(cluster, tmp_path):
    cluster.start(*NODES)
    space = cluster.space()
    (tmp_path / "key").write_text(os.urandom(32).hex())
    (tmp_path / "key").chmod(0o600)
    (tmp_path / "archive").mkdir()
    target = (str(tmp_path / "archive"), "--key-file", str(tmp_path / "key"))
    cluster.ask("backup", "schedule", *target, "--continuous")

    def restore(name):
        cluster.ask("backup", "restore", *target, "--space", "shop", "--at", "latest", "--as", name)
        return next(space for space in open_all(cluster) if space.name == name)

    cluster.until("the base", lambda: restore("before"))
    send(space, leader(cluster), COMMAND)
    cluster.until("the skip", lambda: quarantine(cluster))
    cluster.serves(space)
    names = (f"after-{number}" for number in range(1000))
    copy = cluster.until("the last write", lambda: len((found := restore(next(names))).read(1)) == 4 and found)
    assert copy.call(1, "KEYS", "*") == ["items"]


@pytest.mark.parametrize(
    ("kind", "work"),
    [("cache", "read"), ("cache", "request"), ("database", "request"), ("files", "read"), ("files", "request")],
)
def test_a_request_that_has_killed_two_nodes_is_refused_by_all(cluster, kind, work):
    cluster.start(*NODES)
    space = cluster.space(kind)
    word = f"kintsugi-trap-{work}"
    for node in (1, 2):
        assert send(space, node, word, writes=False)
        cluster.until("the restart", lambda node=node: cluster.deaths[node] and space.read(node))
    cluster.until("the ban", lambda: all("crashed nodes are refused" in cluster.log(node) for node in NODES))
    crashes = [str(incident["id"]) for incident in cluster.incidents("crashed")]
    for node in NODES:
        assert re.search(r"see incident (\d+)", send(space, node, word, writes=False))[1] in crashes
    cluster.serves(space)
    assert cluster.deaths == {1: 1, 2: 1}


@pytest.mark.parametrize(("kind", "place"), [("database", 0), ("files", 0), ("files", 1), ("files", 2)])
def test_a_retried_write_is_refused_although_it_makes_another_command(cluster, kind, place):
    """The place counts from the leader. The last node to live gives up on its client before it crashes."""

    def write(node, word):
        if kind == "files":
            space.client(node).put_object(Bucket=space.name, Key=word, Body=body)
            return
        with space.connect(node) as session, session.transaction():
            session.execute(f"create table poison as select '{word}' as word, random() as number")

    cluster.start(*NODES)
    space, body = cluster.space(kind), os.urandom(300_000)
    with pytest.raises(FAILURES):
        write((leader(cluster) - 1 + place) % 3 + 1, COMMAND)
    cluster.until("the skip", lambda: quarantine(cluster))
    cluster.serves(space)
    for node in NODES:
        with pytest.raises(FAILURES, match="see incident"):
            write(node, COMMAND)
    write(1, "harmless")
    assert len(cluster.notes()) == 6
    assert kind == "files" or any("\nuser: " in note for note in cluster.notes())


def test_a_note_says_what_the_node_did_and_has_no_data(cluster):
    cluster.trapping = {1}
    cluster.start(*NODES)
    space = cluster.space()
    send(space, 1, COMMAND)
    note = cluster.until("the note", lambda: cluster.deaths and (cluster.data(1) / "crashes/run-1.txt").read_text())
    for line in ["release: ", "signal: ", "space: shop\n", "name: set\n", "user: default\n", "index: "]:
        assert f"\n{line}" in note
    assert COMMAND not in note and "secret" not in note
    frames = re.findall(r"\(\+(0x\w+)\)", note)
    assert "trap_on_purpose" in subprocess.check_output(["addr2line", "-fe", BINARY, *frames], text=True)
    cluster.until("both crashes", lambda: cluster.deaths[1] == 2 and space.read(1))
    command = [BINARY, "doctor", "--connect", cluster.address(1, "redis")]
    doctor = subprocess.run(command, capture_output=True, check=False)
    assert b"send the note" in doctor.stdout


def test_a_signal_from_outside_is_recorded_but_proves_nothing(cluster):
    cluster.trapping = set()
    cluster.start(*NODES)
    assert send(cluster.space(), 2, COMMAND) is None
    os.kill(cluster.pid(2), signal.SIGABRT)
    [crash] = cluster.until("the incident", lambda: cluster.incidents("crashed"))
    assert "node 2 took SIGABRT" in crash["actions"]
    [note] = cluster.notes()
    assert "\nreach:" not in note and "\nwork:" not in note


def test_a_timeout_beyond_the_clock_is_no_crash(cluster):
    cluster.start(*NODES)
    space = cluster.space("database")
    with space.connect(1) as session:
        for setting in ("lock", "statement", "idle_in_transaction_session"):
            session.execute(f"set {setting}_timeout = '2147483646h'")
        with session.transaction():
            session.execute("insert into items (item) values (3)")
    space.expect(4)
