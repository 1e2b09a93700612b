"""Sound disks that one statement keeps busy for longer than any timeout."""

import contextlib
import os

import pytest

from harness.nodes import NODES
from harness.sickness import THROTTLE, Disk

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(not os.access(THROTTLE, os.W_OK), reason="needs root, and version 1 of the blkio controller"),
]


@pytest.fixture(scope="module")
def disks(folder):
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(Disk(folder / str(node), 2000)) for node in NODES]


def test_a_rewrite_outlasts_the_timeouts(cluster, disks, shop):
    shop.run("create table wide as select repeat('x', 1000) from generate_series(1, 250000)")
    nodes = shop.roles()
    servers = [shop.postmaster(node) for node in nodes]
    os.sync()
    with contextlib.ExitStack() as stack:
        for disk in disks:
            stack.enter_context(disk.throttled(12 << 20))
        shop.run("vacuum full wide", nodes[1])
        for node in nodes:
            shop.run_directly(node, "checkpoint")
        shop.run("insert into t values (1)", nodes[1])
    assert shop.roles() == nodes
    assert [shop.postmaster(node) for node in nodes] == servers
    assert "stuck disk" not in [incident["cause"] for incident in cluster.ask("incidents")["incidents"]]
