"""A rolling upgrade with everything in use at once: each kind, a mount of the old release, and a continuous schedule."""

import io
import os

import pytest
from archiving import Items, archived, every_kind, loaded, moment, progress
from upgrade.rolling import binary_of

from harness.mounts import mounted
from harness.nodes import NODES, Cluster, eventually
from harness.testing import BINARY, PORT, Command

pytestmark = [pytest.mark.long, pytest.mark.skipif(os.geteuid() != 0, reason="mounts need root")]

RELEASES = {"0.8.0": os.environ.get("RELEASE_8", "52979747"), "0.9.0": os.environ.get("RELEASE_9", "66e21a5c")}


class Lines(Items):
    """Synced appends to one open file. Any error ends the load, and so fails the test."""

    def __init__(self, path):
        self.path = path

    def connect(self, _):
        return io.FileIO(self.path, "a")

    def write(self, file, item):
        file.write(b"%d\n" % item)
        os.fsync(file)


@pytest.mark.parametrize("strategy", ["consensus", "in-sync", "primary-backup"])
@pytest.mark.parametrize("release", RELEASES)
def test_nothing_is_lost_and_each_step_can_be_restored(tmp_path, key, release, strategy):
    target = (tmp_path / "vault", *key)
    with Cluster(binary_of(RELEASES[release]), tmp_path, PORT) as cluster:
        cluster.start(*NODES)
        ports = [cluster.port(node, "redis") for node in NODES]
        kintsugi = Command("--connect", ",".join(cluster.address(node, "redis") for node in NODES))
        spaces = every_kind(kintsugi, strategy)
        names = [space.name for space in spaces]
        cluster.ask("space", "create", "data", "--kind", "files")
        cluster.ask("backup", "schedule", *map(str, target), "--continuous", "--every", "1h")
        archived(kintsugi, *names)
        steps = []
        with mounted(cluster, "old", NODES) as mount, loaded([*spaces, Lines(mount / "lines")], ports) as loads:
            cluster.binary = BINARY
            for node in NODES:
                progress(loads, 20)
                cluster.stop(node)
                progress(loads, 20)
                cluster.start(node)
                eventually("health", lambda: "\nHealthy" in "\n" + cluster.say("status"))
                progress(loads, 20)
                steps.append(([set(load.acknowledged) for load in loads], moment()))
                if node == NODES[0]:
                    assert "carts" in kintsugi("backup", "create", tmp_path / "mixed")["other_moment"]
            nodes = cluster.ask("node", "list")
            assert {node["version"] for node in nodes["nodes"]} == {nodes["version"]}
        with mounted(cluster, "new", NODES) as mount:
            assert list(map(int, (mount / "lines").read_text().split())) == list(loads[-1].acknowledged)
        archived(kintsugi, *names)
        for index, space in enumerate(spaces):
            for port in ports:
                assert space.read(port) == set(loads[index].acknowledged)
            for step, (before, at) in enumerate(steps):
                copy = type(space)(kintsugi, f"{space.name}{step}")
                kintsugi("backup", "restore", *target, "--space", space.name, "--at", at, "--as", copy.name)
                assert before[index] <= copy.read(ports[0])
