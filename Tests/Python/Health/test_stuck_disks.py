"""The ledger accounts for an outage that no disk could record."""

import socket
import subprocess
import time
from datetime import UTC, datetime

import pytest

from harness.nodes import HOST, NODES, Cluster, eventually
from harness.testing import BINARY, PORT

SHIM = """
#include <errno.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>
static int hold(long call, int file) {
  while (access(getenv("STUCK"), F_OK) == 0) usleep(20000);
  if (access(getenv("FAILING"), F_OK) != 0) return syscall(call, file);
  errno = EIO;
  return -1;
}
int fsync(int file) { return hold(SYS_fsync, file); }
int fdatasync(int file) { return hold(SYS_fdatasync, file); }
"""


class StickyCluster(Cluster):
    """A node's syncs hang or fail between `spoil` and `release`."""

    def _launcher(self, node):
        flags = [f"{fault}={self.folder}/{fault}-{node}.fault" for fault in ("STUCK", "FAILING")]
        return ["env", f"LD_PRELOAD={self.folder}/shim.so", *flags]

    def spoil(self, nodes, fault, logged):
        with socket.create_connection((HOST, self.port(1, "redis"))) as client:
            for node in nodes:
                (self.folder / f"{fault}-{node}.fault").touch()
            client.sendall(b"SET key value\r\n")
            eventually("the faults", lambda: all(logged in self.log(node) for node in nodes))

    def release(self):
        for file in self.folder.glob("*.fault"):
            file.unlink()


@pytest.fixture
def cluster(tmp_path):
    words = ["clang", "-shared", "-fPIC", "-x", "c", "-", "-o", tmp_path / "shim.so"]
    subprocess.run(words, input=SHIM, text=True, check=True)
    with StickyCluster(BINARY, tmp_path, PORT) as cluster:
        cluster.start(*NODES)
        yield cluster


@pytest.mark.long
def test_stuck_disks_count_as_an_outage_after_all_nodes_restart(cluster):
    def beginnings():
        incidents = cluster.ask("incidents")["incidents"]
        return [each["occurred"]["after"] for each in incidents if each["cause"] == "all down" and each["closed"]]

    cluster.spoil(NODES, "STUCK", "stuck disk")
    time.sleep(2)
    amid_outage = datetime.now(UTC)
    time.sleep(3)
    for node in NODES:
        cluster.kill(node)
    cluster.release()
    cluster.start(*NODES)
    assert datetime.fromisoformat(min(eventually("the incident", beginnings))) < amid_outage


@pytest.mark.long
def test_postgres_is_without_service_while_its_standbys_disks_fail(cluster):
    def shop():
        return cluster.ask("space", "show", "shop")["space"]

    cluster.ask("space", "create", "shop", "--kind", "postgres")
    eventually("three copies", lambda: shop()["survives"] == 1)
    cluster.spoil(set(NODES) - {shop()["leader"]}, "FAILING", "i/o error")
    time.sleep(8)
    cluster.release()
    eventually("the nodes", cluster.is_up)
    assert shop()["availability"]["last_day"]["seconds_without_service"] > 4
