"""A full bucket refuses writes and nothing else, and what is deleted or overwritten gives its room back."""

import contextlib
import itertools
import json
import os
import random
import shutil
import sqlite3
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis
from botocore.exceptions import ClientError

from harness.nodes import HOST, NODES, Cluster, eventually
from harness.spaces import Bucket, Cache
from harness.testing import BINARY, PORT, margin, space

MIB = 1 << 20
DISK_BYTES = 320 * MIB
# Four segments and max-memory, at most an eighth of the disk. The journal may take half of it.
MARGIN = DISK_BYTES // 8
THUMBNAIL_BYTES = 60_000

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="mounts need root")


@contextlib.contextmanager
def mounted(*command):
    command[-1].mkdir()
    subprocess.run(command, check=True)
    try:
        yield command[-1]
    finally:
        subprocess.run(["umount", "--lazy", command[-1]], check=True)


@contextlib.contextmanager
def on_small_disks(folder, nodes=NODES, checkpoint="4mb", segment="4mb"):
    flags = ["--max-memory", "64mb", "--checkpoint-bytes", checkpoint, "--journal-segment-bytes", segment]
    with contextlib.ExitStack() as stack:
        for node in nodes:
            options = f"size={DISK_BYTES},mode=700"
            stack.enter_context(mounted("mount", "-t", "tmpfs", "-o", options, "none", folder / str(node)))
        cluster = stack.enter_context(Cluster(BINARY, folder, PORT, flags))
        cluster.founders = nodes
        cluster.start(*nodes)
        yield cluster


def mount(cluster, name):
    return mounted(BINARY, "mount", "--connect", cluster.address(1, "redis"), name, cluster.folder / "mount")


def free(cluster, node):
    return shutil.disk_usage(cluster.folder / str(node)).free


def fill(cluster, node, leaving):
    with (cluster.folder / str(node) / "filler").open("w") as file:
        os.posix_fallocate(file.fileno(), 0, free(cluster, node) - leaving)


def body(key, size=THUMBNAIL_BYTES):
    return random.Random(key).randbytes(size)


def put(s3, key, size=THUMBNAIL_BYTES):
    """The HTTP status."""
    try:
        s3.put_object(Bucket="photos", Key=str(key), Body=body(key, size))
    except ClientError as error:
        return error.response["ResponseMetadata"]["HTTPStatusCode"]
    return 200


def put_until_full(s3):
    """Returns the keys that were stored."""
    keys = itertools.count()

    def work(_):
        stored = []
        while (status := put(s3, key := next(keys))) != 507:
            assert key < 1000, "the bucket is never full"
            if status == 200:
                stored.append(key)
        return stored

    with ThreadPoolExecutor(8) as pool:
        return sorted(itertools.chain(*pool.map(work, range(8))))


def disk_bytes(cluster):
    return cluster.ask("files", "df")["spaces"][0]["disk_bytes"]


# Deleting a third leaves no pack half empty.
@pytest.mark.parametrize("deleted_of_12", [9, pytest.param(4, marks=pytest.mark.long)])
def test_thumbnails_leave_the_margin_and_give_their_room_back(tmp_path, deleted_of_12):
    with on_small_disks(tmp_path) as cluster:
        space(cluster, "create photos --kind files")
        s3 = Bucket(cluster, "photos").client(1)
        # The node that takes the writes has room itself.
        for node in (2, 3):
            fill(cluster, node, leaving=MARGIN + 36 * MIB)
        stored = put_until_full(s3)
        assert min(free(cluster, node) for node in NODES) > MARGIN // 2
        assert cluster.ask("space", "list")["spaces"][-1]["bytes"] < 5 * MIB
        Cache(cluster).write(1, 1)

        for node in (2, 3):
            (cluster.folder / str(node) / "filler").unlink()
            fill(cluster, node, leaving=margin(cluster, node))
        eventually("a refusal", lambda: put(s3, "more") == 507)
        with mount(cluster, "photos") as folder:
            assert (folder / str(stored[0])).read_bytes() == body(stored[0])
            with pytest.raises(OSError, match="No space"):
                (folder / "note").write_text("more")
            (folder / str(stored.pop())).unlink()

        before = disk_bytes(cluster)
        doomed = [key for key in stored if key * 5 % 12 < deleted_of_12]
        s3.delete_objects(Bucket="photos", Delete={"Objects": [{"Key": str(key)} for key in doomed]})
        eventually("the compaction", lambda: disk_bytes(cluster) < before * (14 - deleted_of_12) // 12)
        eventually("room", lambda: put(s3, "new", MIB) == 200)
        for key in set(stored) - set(doomed):
            assert s3.get_object(Bucket="photos", Key=str(key))["Body"].read() == body(key)


def test_a_bucket_takes_objects_after_the_journal_has_grown(tmp_path):
    with on_small_disks(tmp_path, checkpoint="64mb", segment="16mb") as cluster:
        space(cluster, "create photos --kind files")
        s3 = Bucket(cluster, "photos").client(1)
        for node in NODES:
            fill(cluster, node, leaving=MARGIN + 8 * MIB)
        before = free(cluster, 1)
        with redis.Redis(HOST, cluster.port(1, "redis")) as cache:
            for _ in range(10):
                cache.set("blob", os.urandom(MIB))
        eventually("another segment", lambda: all(free(cluster, node) < before - 15 * MIB for node in NODES))
        eventually("room", lambda: all(put(s3, "new", MIB) == 200 for _ in range(2)))


def test_uploads_that_keep_failing_are_one_incident_and_never_healthy(tmp_path):
    with on_small_disks(tmp_path) as cluster:
        space(cluster, "create photos --kind files")
        s3 = Bucket(cluster, "photos").client(1)
        for node in NODES:
            fill(cluster, node, leaving=MARGIN + 7 * MIB)
        eventually("the verdict", lambda: put(s3, "film", 12 * MIB) == 507 and "photos" in cluster.say("status"))
        for _ in range(3):
            eventually("the upload to be cleared away", lambda: disk_bytes(cluster) < MIB)
            assert not cluster.say("status").startswith("Healthy")
            assert put(s3, "film", 12 * MIB) == 507
        nodes = [each["node"] for each in cluster.ask("incidents")["incidents"] if each["cause"] == "disk full"]
        assert len(nodes) == len(set(nodes))


def test_a_shortage_stays_one_open_incident_through_restarts(tmp_path):
    def states():
        incidents = cluster.ask("incidents")["incidents"]
        return sorted((each["node"], each["state"]) for each in incidents if each["cause"] == "disk full")

    def stops():
        return [each["state"] for each in cluster.ask("incidents")["incidents"] if each["cause"] == "stopped"]

    with on_small_disks(tmp_path, segment="1mb") as cluster:
        space(cluster, "create photos --kind files")
        fill(cluster, 2, leaving=MARGIN // 2)
        eventually("the incident", lambda: states() == [(2, "open")])
        for count in (1, 2):
            cluster.stop(2)
            cluster.start(2)
            eventually("the node to be back", lambda count=count: stops() == ["closed"] * count)
            assert states() == [(2, "open")]
        (cluster.folder / "2" / "filler").unlink()
        eventually("its end", lambda: states() == [(2, "closed")])


def test_a_bucket_is_full_if_only_a_node_that_is_down_could_complete_its_majority(tmp_path):
    with on_small_disks(tmp_path) as cluster:
        space(cluster, "create photos --kind files")
        s3 = Bucket(cluster, "photos").client(2)
        assert put(s3, "first", MIB) == 200
        fill(cluster, 3, leaving=MARGIN // 2)
        cluster.kill(1)
        eventually("the verdict", lambda: "photos has no room" in cluster.say("status"))
        assert put(s3, "second", MIB) == 507


def test_a_mount_gives_back_room_and_works_at_the_quota(tmp_path):
    with Cluster(BINARY, tmp_path, PORT) as cluster:
        cluster.start(*NODES)
        space(cluster, "create photos --kind files")
        with mount(cluster, "photos") as folder:
            for key in range(8):
                (folder / str(key)).write_bytes(body(key, MIB))
                os.truncate(folder / str(key), 7)
            with contextlib.closing(sqlite3.connect(folder / "db", isolation_level=None)) as database:
                database.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, value BLOB)")
                database.execute(f"INSERT INTO t VALUES {','.join(['(NULL, randomblob(3000))'] * 250)}")
                for first in range(0, 250, 25):
                    database.execute("UPDATE t SET value = randomblob(3000) WHERE id > ?", [first])
            contents = (folder / "db").read_bytes()
            eventually("the compaction", lambda: disk_bytes(cluster) < 2 * len(contents) + MIB // 2)

        (cluster.folder / "mount").rmdir()
        cluster.kill(*NODES)
        cluster.start(*NODES)
        space(cluster, "alter photos --maxmemory 1kb")
        with mount(cluster, "photos") as folder:
            assert (folder / "db").read_bytes() == contents
            for key in range(8):
                assert (folder / str(key)).read_bytes() == body(key, MIB)[:7]
                (folder / str(key)).unlink()


@pytest.mark.long
def test_writers_go_around_two_failed_disks_of_five(tmp_path):
    with on_small_disks(tmp_path, range(1, 6)) as cluster:
        space(cluster, "create photos --kind files --copies 3")
        s3 = Bucket(cluster, "photos").client(1)
        eventually("the first object", lambda: put(s3, "first", MIB) == 200)
        eventually("the slots", lambda: space(cluster, "show photos")["settled"])
        for node in (4, 5):
            chunks = cluster.data(node) / "chunks"
            chunks.rename(chunks.with_name("unreachable"))
            chunks.touch()
        for key in range(3):
            assert put(s3, key, 6 * MIB) == 200
            assert s3.get_object(Bucket="photos", Key=str(key))["Body"].read() == body(key, 6 * MIB)


def stored_bytes(cluster, nodes):
    usage = (cluster.run("files", "df", "--json", "--connect", cluster.address(node, "redis")) for node in nodes)
    return sum(json.loads(answer)["spaces"][0]["disk_bytes"] for answer in usage)


def test_writers_and_moves_go_around_two_full_disks_of_five(tmp_path):
    with on_small_disks(tmp_path, range(1, 6)) as cluster:
        space(cluster, "create photos --kind files --copies 3")
        s3 = Bucket(cluster, "photos").client(1)
        eventually("the first object", lambda: put(s3, "first", MIB) == 200)
        # Otherwise it is a race whether a disk is filled before or after its copy arrives.
        eventually("its copies", lambda: stored_bytes(cluster, range(1, 6)) >= 3 * MIB)
        for node in (4, 5):
            fill(cluster, node, leaving=margin(cluster, node) - MIB)
        assert [put(s3, key, 4 * MIB) for key in range(4)] == [200] * 4
        assert put(s3, "small") == 200

        space(cluster, "alter photos --copies 2 --force")
        eventually("the move", lambda: stored_bytes(cluster, range(1, 6)) < 2.3 * 17 * MIB)
        for key in range(4):
            assert s3.get_object(Bucket="photos", Key=str(key))["Body"].read() == body(key, 4 * MIB)


@pytest.mark.long
def test_a_full_disk_that_lacks_chunks_does_not_hold_up_a_move_to_fewer_copies(tmp_path):
    with on_small_disks(tmp_path, range(1, 6)) as cluster:
        space(cluster, "create photos --kind files --copies 3")
        s3 = Bucket(cluster, "photos").client(1)
        eventually("the first object", lambda: put(s3, "first", MIB) == 200)
        eventually("the slots", lambda: space(cluster, "show photos")["settled"])
        # Node 5 misses its share of these objects, and has no room to fetch it when it returns.
        # A margin shrinks as the journal grows, so the disk is filled well into it.
        leaving = margin(cluster, 5) - 10 * MIB
        cluster.kill(5)
        for key in range(16):
            eventually("an object", lambda key=key: put(s3, key, MIB) == 200)
        fill(cluster, 5, leaving)
        cluster.start(5, waits=False)
        eventually("node 5 to lack chunks", lambda: "missing chunks cannot be stored" in cluster.log(5))

        space(cluster, "alter photos --copies 2 --force")
        eventually("the surplus to go", lambda: stored_bytes(cluster, range(1, 6)) < 2.3 * 17 * MIB)
        cluster.kill(2)
        for key in range(16):
            assert s3.get_object(Bucket="photos", Key=str(key))["Body"].read() == body(key, MIB)
