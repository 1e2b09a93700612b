"""The package, and fresh hosts in namespaces on which to install it."""

import subprocess

import pytest

from harness.nodes import ENVIRONMENT, TIMEOUT
from harness.testing import BINARY, ROOT


@pytest.fixture(scope="session")
def release(tmp_path_factory):
    folder = tmp_path_factory.mktemp("dist")
    make = ["make", "release", f"BINARY={BINARY}", f"DIST={folder}"]
    subprocess.run(make, cwd=ROOT, env=ENVIRONMENT | {"FAST": "1", "MAKEFLAGS": ""}, check=True)
    return folder


@pytest.fixture
def ssh(release, tmp_path):
    def run(host, script):
        command = [tmp_path / "ssh", host, "set -eo pipefail\n" + script]
        return subprocess.run(command, input="", capture_output=True, text=True, timeout=2 * TIMEOUT, check=False)

    command = [ROOT / "tools/manual/hosts.sh", tmp_path, *release.glob("*.deb")]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as hosts:
        try:
            assert hosts.stdout.readline().startswith("ready")
            yield run
        finally:
            hosts.terminate()
