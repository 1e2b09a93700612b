import subprocess

import pytest

from harness.nodes import ENVIRONMENT, NODES, Cluster, eventually
from harness.spaces import Cache
from harness.testing import BINARY, PORT


@pytest.mark.parametrize("strategy", ["in-sync", "primary-backup"])
def test_default_is_recovered_before_the_catalog_has_a_snapshot(tmp_path, strategy):
    with Cluster(BINARY, tmp_path, PORT) as cluster:
        peers = ",".join(f"{node}={cluster.address(node, 'peer')}" for node in NODES)
        cluster.run("init", "--peers", peers, "--strategy", strategy, "--out", tmp_path / "cluster.seed")
        cluster.start(*NODES)
        Cache(cluster).write(1, 0)
        cluster.stop(*NODES)
    cluster.run("recover", "--dir", tmp_path / "new", "--survivors", *(tmp_path / str(node) for node in NODES))
    words = [BINARY, "serve", "--dir", tmp_path / "new", "--redis-listen", cluster.address(1, "redis")]
    for item in 1, 2:
        with (tmp_path / "1.log").open("w") as log, subprocess.Popen(words, env=ENVIRONMENT, stdout=log) as node:
            try:
                eventually("the new node", lambda: "ready node=" in cluster.log(1))
                Cache(cluster).write(1, item)
                assert Cache(cluster).read(1) == list(range(item + 1))
            finally:
                node.kill()
