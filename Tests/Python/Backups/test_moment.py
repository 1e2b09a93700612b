"""If a backup or a recovery has a write, it has every write that was acknowledged before that one was sent."""

import base64
import shutil
import struct
import subprocess
import threading
import time
from contextlib import ExitStack, closing, contextmanager

import psycopg
import pytest
import redis
from archiving import archived, serving

from harness.chain import SPACES, Chain, Site, excused_by, missing_steps
from harness.nodes import ENVIRONMENT, HOST, NODES, TIMEOUT, eventually
from harness.testing import BINARY, PORT, Command, one_node, three_nodes

SIDE = PORT + 20
CHOSEN = [word for space in SPACES for word in ("--space", space)]


@pytest.fixture(scope="module")
def live(tmp_path_factory):
    with three_nodes(tmp_path_factory.mktemp("moment") / "live") as (cluster, kintsugi):
        for space, options in SPACES.items():
            kintsugi("space", "create", space, *options)
        yield cluster, kintsugi


@contextmanager
def chained(kintsugi, name, nodes=NODES):
    """One chain through each node, without pauses."""
    with ExitStack() as stack:
        chains = [stack.enter_context(Chain(f"{name}{node}", [Site(HOST, PORT + node, kintsugi)])) for node in nodes]
        for chain in chains:
            chain.advance()
        yield chains


def steps(kintsugi, chains):
    with closing(Site(HOST, SIDE + 1, kintsugi)) as site:
        return [site.read(chain.name) for chain in chains]


def assert_unbroken(copies):
    for copy in copies:
        assert len(copy) > 6
        assert missing_steps(copy, range(max(copy))) == []


def backup_of_one_moment(kintsugi, target, *options):
    """On a busy machine a node may miss the hold, which the backup then says."""

    def attempt():
        backup = kintsugi("backup", "create", target, *options)
        return backup if not backup.get("other_moment") else None

    return eventually("a backup of one moment", attempt)


def stock(port=PORT + 1):
    return psycopg.connect(host=HOST, port=port + 200, dbname="stock", autocommit=True)


def leftovers(cluster, kintsugi):
    files = [path for node in NODES for path in cluster.data(node).glob("snapshots/pin-*")]
    return files + kintsugi("files", "snapshot", "files")["snapshots"]


def test_a_backup_has_an_unbroken_beginning_of_every_chain(live, tmp_path):
    cluster, kintsugi = live
    with chained(kintsugi, "backup") as chains:
        backup = backup_of_one_moment(kintsugi, tmp_path / "vault")
    with one_node(tmp_path / "new", SIDE) as new:
        assert new("backup", "restore", tmp_path / "vault", "--id", backup["id"], *CHOSEN)["warnings"] == []
        assert_unbroken(steps(new, chains))
    eventually("the pins to go", lambda: not leftovers(cluster, kintsugi))


def test_a_recovery_has_an_unbroken_beginning_of_every_chain(live, tmp_path, key):
    _, kintsugi = live
    target = (tmp_path / "vault", *key)
    kintsugi("backup", "schedule", *target, "--continuous")

    def recover(name, *options):
        shutil.rmtree(tmp_path / name, ignore_errors=True)
        return Command()(
            "recover", "--dir", tmp_path / name, "--from", *target, "--accept-loss", "--no-fence", *options
        )

    def recovery_of_one_moment():
        receipt = recover("new")
        is_cut = any("--at latest" in warning for warning in receipt["warnings"])
        return receipt if is_cut and not excused_by(receipt) else None

    try:
        archived(kintsugi, "default", *SPACES)
        with chained(kintsugi, "recovery") as chains:
            archived(kintsugi, *SPACES)
            receipt = eventually("a recovery that has left something out", recovery_of_one_moment)
    finally:
        kintsugi("backup", "unschedule")
    new = Command("--connect", f"{HOST}:{SIDE + 1}")
    with serving(tmp_path, receipt, SIDE + 1):
        assert_unbroken(steps(new, chains))
    receipt = recover("whole", "--at", "latest")
    assert receipt["warnings"] == []
    with serving(tmp_path, receipt, SIDE + 1):
        assert steps(new, chains) == [set(range(len(chain.times))) for chain in chains]


def test_nodes_end_a_hold_that_nobody_releases(live):
    _, kintsugi = live

    def ask(node, request):
        with redis.Redis(HOST, PORT + node) as client:
            return client.execute_command("KINTSUGI", "BACKUP", "ARCHIVE", base64.b64encode(b"\x08" + request))

    # The logs and the WAL of the first spaces' first shards, for an hour.
    streams = [struct.pack("<Q?", space << 32, is_wal) for space in range(1, 12) for is_wal in (False, True)]
    hold = struct.pack("<BQI", 3, 7, len(streams)) + b"".join(streams) + struct.pack("<QI", 3600 * 10**9, 0)
    with closing(Site(HOST, PORT + 1, kintsugi)) as site:
        site.prepare()
        # To the cache, the embedded database, the bucket and PostgreSQL.
        for step in 0, 3, 4, 5:
            site.write("held", step)
            began = time.monotonic()
            for node in NODES:
                ask(node, hold)
            site.write("held", step)
            assert 0.7 < time.monotonic() - began < 30
            eventually("all holds to be over", lambda began=began: time.monotonic() - began > 0.9)
            for node in NODES:
                ask(node, struct.pack("<BQ", 4, 7))


def test_a_table_that_is_truncated_during_the_backup_keeps_its_rows(live, tmp_path):
    """Each transaction empties the table and fills it again, so it has a row at every moment."""
    _, kintsugi = live
    is_over = threading.Event()

    def refill():
        with stock() as session:
            while not is_over.wait(0.001):
                session.execute("truncate latest; insert into latest values (1)")

    with stock() as session:
        session.execute("create table latest as select 1 as id")
    writer = threading.Thread(target=refill)
    writer.start()
    try:
        backup = backup_of_one_moment(kintsugi, tmp_path / "vault", "--space", "stock", "--space", "cache")
    finally:
        is_over.set()
        writer.join()
    with one_node(tmp_path / "new", SIDE) as new:
        new("backup", "restore", tmp_path / "vault", "--id", backup["id"])
        with stock(SIDE + 1) as session:
            assert session.execute("select * from latest").fetchall() == [(1,)]


def test_a_space_that_cannot_join_is_saved_later_and_named(live, tmp_path):
    cluster, kintsugi = live
    words = [BINARY, "backup", "create", tmp_path / "vault", *kintsugi.flags]
    waiting = "select pid from pg_stat_activity where application_name like 'pg_dump%'"
    with stock() as session, stock() as observer:
        session.execute("create table busy (id int)")
        earlier = set(observer.execute(waiting))
        dumps = set()
        session.execute("begin; lock table busy")
        with subprocess.Popen(words, env=ENVIRONMENT, stderr=subprocess.PIPE, text=True) as backup:
            eventually("a second dump", lambda: dumps.update(observer.execute(waiting)) or len(dumps - earlier) > 1)
            session.execute("commit")
            output = backup.communicate(timeout=TIMEOUT)[1]
    assert backup.returncode == 0
    assert "stock" in excused_by({"warnings": [output]})
    assert "stock" in kintsugi("backup", "list", tmp_path / "vault")["backups"][0]["other_moment"]
    assert "of another moment: " in cluster.run("backup", "list", str(tmp_path / "vault"))
    with one_node(tmp_path / "new", SIDE) as new:
        assert "stock" in excused_by(
            new("backup", "restore", tmp_path / "vault", "--space", "stock", "--space", "cache")
        )


@pytest.mark.long
def test_a_node_that_hangs_or_is_dead_does_not_cost_the_moment(live, tmp_path):
    cluster, _ = live
    cluster.suspend(3)
    survivors = Command("--connect", f"{HOST}:{PORT + 1}")
    with chained(survivors, "hung", nodes=(1, 2)) as chains:
        backup = backup_of_one_moment(survivors, tmp_path / "vault")
    cluster.kill(3)
    cluster.start(3)
    with one_node(tmp_path / "new", SIDE) as new:
        new("backup", "restore", tmp_path / "vault", "--id", backup["id"], *CHOSEN)
        assert_unbroken(steps(new, chains))
