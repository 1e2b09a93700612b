"""One file that programs on two machines use at once."""

import contextlib
import fcntl
import mmap
import os
import sqlite3
import subprocess
import sys

import pytest

from harness.mounts import mounted
from harness.testing import three_nodes

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="mounts need root")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with three_nodes(tmp_path_factory.mktemp("one-file") / "nodes") as (cluster, kintsugi):
        kintsugi("space", "create", "data", "--kind", "files")
        yield cluster


@pytest.fixture(scope="module")
def mounts(cluster):
    with mounted(cluster, "a", [1, 2, 3]) as one, mounted(cluster, "b", [2, 3, 1]) as other:
        yield one, other


def connect(path):
    return contextlib.closing(sqlite3.connect(path, isolation_level=None))


@pytest.mark.skipif(tuple(map(int, os.uname().release.split(".")[:2])) < (6, 6), reason="needs Linux 6.6")
def test_a_follower_of_a_shared_log_gets_each_line_once(mounts):
    here, there = (mount / "log" for mount in mounts)
    followed = b""
    with here.open("ab", buffering=0) as own, there.open("ab", buffering=0) as other, here.open("rb", 0) as follower:
        for number in range(10):
            own.write(b"here %d\n" % number)
            followed += follower.read()
            other.write(b"there %d\n" % number)
            os.fsync(other)
        own.write(b"end\n")
        os.fsync(own)
        followed += follower.read()
    assert here.read_bytes().startswith(followed)
    assert followed.count(b"\n") >= 10


def test_the_second_machine_that_uses_a_file_as_shared_memory_gets_an_error(mounts):
    here, there = (mount / "mapped" for mount in mounts)
    here.write_bytes(bytes(4096))
    with here.open("r+b") as own, mmap.mmap(own.fileno(), 0) as memory, there.open("r+b") as other:
        fcntl.lockf(own, fcntl.LOCK_EX)
        memory[0] = 1
        fcntl.lockf(own, fcntl.LOCK_SH)
        with pytest.raises(OSError, match="busy"):
            fcntl.lockf(other, fcntl.LOCK_SH)


def test_of_two_mappings_that_change_one_page_without_a_lock_one_gets_an_error(mounts):
    paths = [mount / "one page" for mount in mounts]
    paths[0].write_bytes(bytes(4096))
    synced = []
    with (
        contextlib.suppress(OSError),
        paths[0].open("r+b") as own,
        paths[1].open("r+b") as other,
        mmap.mmap(own.fileno(), 0) as first,
        mmap.mmap(other.fileno(), 0) as second,
    ):
        first[0] = second[1] = 1
        for offset, mapping in enumerate([first, second]):
            mapping.flush()
            synced.append(offset)
    assert synced == [0]
    assert [path.read_bytes()[:2] for path in paths] == [b"\1\0"] * 2


def test_a_database_in_wal_mode_is_used_by_one_machine_at_a_time(mounts):
    here, there = (mount / "wal.db" for mount in mounts)
    with connect(here) as first:
        first.execute("pragma journal_mode = wal")
        first.execute("create table numbers (number)")
        with connect(there) as second, pytest.raises(sqlite3.OperationalError):
            second.execute("pragma busy_timeout = 0").execute("insert into numbers values (2)")
        first.execute("insert into numbers values (1)")
    with connect(there) as second:
        second.execute("insert into numbers values (3)")
        assert second.execute("select * from numbers").fetchall() == [(1,), (3,)]


SHORT_SESSIONS = """
import contextlib, sqlite3, sys, time
for number in range(int(sys.argv[2]), 40, 2):
    with contextlib.closing(sqlite3.connect(sys.argv[1], isolation_level=None)) as session:
        with contextlib.suppress(sqlite3.OperationalError):
            session.execute("insert into numbers values (?)", [number])
            print(number)
    time.sleep(0.05)
"""


def test_a_database_in_wal_mode_that_keeps_changing_hands_loses_no_commit(mounts):
    paths = [mount / "handed.db" for mount in mounts]
    with connect(paths[0]) as session:
        session.execute("pragma journal_mode = wal")
        session.execute("create table numbers (number)")
    commands = [[sys.executable, "-c", SHORT_SESSIONS, path, str(first)] for first, path in enumerate(paths)]
    writers = [subprocess.Popen(command, stdout=subprocess.PIPE) for command in commands]
    acknowledged = {int(line) for writer in writers for line in writer.communicate()[0].split()}
    with connect(paths[0]) as session:
        stored = {number for (number,) in session.execute("select * from numbers")}
    assert {number % 2 for number in acknowledged} == {0, 1}
    assert acknowledged <= stored


def test_a_database_in_rollback_mode_is_shared(mounts):
    with connect(mounts[0] / "plain.db") as first, connect(mounts[1] / "plain.db") as second:
        first.execute("create table numbers (number)")
        for number, session in enumerate([first, second] * 3):
            session.execute("insert into numbers values (?)", [number])
        assert first.execute("select sum(number) from numbers").fetchall() == [(15,)]


def test_the_root_keeps_its_owner_also_in_a_backup(cluster, tmp_path):
    cluster.ask("space", "create", "private", "--kind", "files")
    with mounted(cluster, "first", [1], space="private") as root:
        os.chown(root, 1000, 1001)
        root.chmod(0o750)
    cluster.ask("backup", "create", str(tmp_path), "--space", "private")
    cluster.ask("backup", "restore", str(tmp_path), "--space", "private", "--as", "copy")
    for space in ("private", "copy"):
        with mounted(cluster, space, [2], space=space) as root:
            status = root.stat()
            assert (status.st_uid, status.st_gid, status.st_mode) == (1000, 1001, 0o40750)
