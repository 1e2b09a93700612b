"""Commands report as verified only what the nodes have read."""

import subprocess

import pytest

from harness.nodes import NODES, Cluster
from harness.testing import BINARY, PORT


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(BINARY, tmp_path_factory.mktemp("repair"), PORT) as cluster:
        cluster.require_password("a long password for this test")
        cluster.start(*NODES)
        cluster.ask("space", "create", "data", "--kind", "files")
        yield cluster


def test_a_refused_scrub_is_no_success(cluster, tmp_path):
    user, password = "owner", tmp_path / "password"
    password.touch(0o600)
    password.write_text(cluster.ask("user", "add", user, "--space", "data", "--can", "admin")["password"])
    login = ["--connect", cluster.address(1, "redis"), "--user", user, "--password-file", str(password)]
    cluster.run("files", "check", "data", *login)
    with pytest.raises(subprocess.CalledProcessError):
        cluster.run("files", "repair", "data", *login)


def test_the_age_of_the_last_scrub_covers_all_nodes(cluster):
    assert "oldest_unverified_seconds" in cluster.ask("files", "repair", "data")
    cluster.stop(3)
    cluster.flags = ["--scrub-interval", "0"]
    cluster.start(3)
    assert "oldest_unverified_seconds" not in cluster.ask("files", "check", "data")
