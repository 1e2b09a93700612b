"""The manifests' probe and volumes. `make containers` runs their command lines."""

import http.client
import os
import shutil
import signal
import subprocess
from contextlib import closing, suppress
from pathlib import Path

import pytest
import redis
import yaml

from harness.nodes import HOST, NODES, Cluster, eventually
from harness.testing import BINARY, PORT, ROOT

FOLDER = ROOT / "packaging/containers"
POD = [*yaml.safe_load_all((FOLDER / "kubernetes.yaml").read_text())][-1]["spec"]["template"]["spec"]
SERVICES = [yaml.safe_load((FOLDER / "compose.yaml").read_text())["services"][f"kintsugi-{node}"] for node in NODES]
PROBE = POD["containers"][0]["readinessProbe"]["httpGet"]["path"]


def passes(cluster, node, path=PROBE):
    with suppress(OSError), closing(http.client.HTTPConnection(HOST, cluster.port(node, "console"))) as connection:
        connection.request("GET", path)
        return connection.getresponse().status == 200


def test_the_archive_has_room_for_a_replay():
    (mount,) = [each for each in POD["containers"][0]["volumeMounts"] if each["mountPath"] == "/var/tmp"]
    assert {"name": mount["name"], "emptyDir": {}} in POD["volumes"]
    assert all("/var/tmp" in service["volumes"] for service in SERVICES)


def test_another_node_may_go_once_a_wiped_one_is_ready(tmp_path):
    assert all(PROBE in service["healthcheck"]["test"][-1] for service in SERVICES)
    with Cluster(BINARY, tmp_path, PORT, ["--rebuild-rate", "1mb"]) as cluster:
        cluster.start(*NODES)
        cluster.ask("space", "create", "large")
        client = redis.Redis(HOST, cluster.port(1, "redis"), db=16, socket_timeout=None)
        for key in range(30):
            client.set(key, os.urandom(200_000))
        cluster.kill(3)
        shutil.rmtree(cluster.data(3))
        cluster.start(3, waits=False)
        eventually("the probe", lambda: passes(cluster, 3))
        cluster.kill(2)

        def write():
            with suppress(redis.RedisError):
                return client.set("after", 1)

        eventually("a write", write)


def test_a_majority_starts_from_cold_although_a_space_is_down(tmp_path):
    with Cluster(BINARY, tmp_path, PORT) as cluster:
        cluster.start(*NODES)
        cluster.ask("space", "create", "photos", "--kind", "files")
        cluster.ask("space", "create", "strict", "--kind", "postgres", "--min-copies", "3")
        cluster.stop(*NODES)
        cluster.start(1, 2, waits=False)
        eventually("two nodes", lambda: passes(cluster, 1) and passes(cluster, 2))
        cluster.start(3, waits=False)
        eventually("the third", lambda: passes(cluster, 3))


class Containers(Cluster):
    def _launcher(self, _node):
        return ["unshare", "--pid", "--kill-child", "--mount-proc"]


@pytest.mark.skipif(os.geteuid() != 0, reason="namespaces need root")
@pytest.mark.parametrize("disk_hangs", [False, True])
def test_a_crash_ends_process_1(tmp_path, disk_hangs):
    with Containers(BINARY, tmp_path, PORT) as cluster:
        cluster.founders = [1]
        cluster.start(1)
        if disk_hangs:
            (note,) = cluster.data(1).glob("*/next")
            note.unlink()
            os.mkfifo(note)
        node = int(subprocess.check_output(["pgrep", "--parent", str(cluster.pid(1))]))
        os.kill(node, signal.SIGABRT)
        eventually("the node's end", lambda: not Path(f"/proc/{node}").exists())
