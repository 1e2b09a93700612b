"""A bucket holds more than the memory, and more than one disk."""

import json
import random
import shutil
import subprocess

import pytest

from harness.nodes import NODES, Cluster, eventually
from harness.spaces import Bucket
from harness.testing import BINARY, PORT, space

OBJECT_BYTES = 60_000


@pytest.fixture
def cluster(tmp_path):
    with Cluster(BINARY, tmp_path, PORT) as cluster:
        cluster.start(*NODES)
        yield cluster


def body(key):
    return random.Random(key).randbytes(OBJECT_BYTES)


def disk_bytes(cluster):
    total = 0
    for node in NODES:
        answer = cluster.run("files", "df", "--json", "--connect", cluster.address(node, "redis"))
        total += json.loads(answer)["spaces"][0]["disk_bytes"]
    return total


def test_small_objects_leave_memory_for_two_of_three_disks(cluster):
    space(cluster, "create media --kind files")
    bucket, keys = Bucket(cluster, "media"), range(200)
    size = len(keys) * OBJECT_BYTES
    for key in keys:
        bucket.client(1).put_object(Bucket="media", Key=str(key), Body=body(key))
    eventually("the packing", lambda: cluster.ask("space", "list")["spaces"][-1]["bytes"] < size / 8)
    eventually("three copies", lambda: disk_bytes(cluster) > 2.7 * size)

    with pytest.raises(subprocess.CalledProcessError):
        space(cluster, "alter media --copies 4")
    assert space(cluster, "alter media --copies 2 --force")["copies"] == 2
    eventually("two copies", lambda: disk_bytes(cluster) < 2.1 * size)

    for node in (2, 3):
        cluster.kill(node)
        shutil.rmtree(cluster.folder / str(node))
        cluster.start(node)
    for key in keys:
        assert bucket.client(3).get_object(Bucket="media", Key=str(key))["Body"].read() == body(key)

    bucket.client(1).delete_objects(Bucket="media", Delete={"Objects": [{"Key": str(key)} for key in keys if key % 10]})
    eventually("the compaction", lambda: disk_bytes(cluster) < 0.7 * size)
    for key in keys[::10]:
        assert bucket.client(2).get_object(Bucket="media", Key=str(key))["Body"].read() == body(key)
