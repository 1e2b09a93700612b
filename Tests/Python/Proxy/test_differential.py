"""The differential test against redis-server, through `kintsugi proxy` and a real node."""

import subprocess

import pytest

from harness.nodes import ENVIRONMENT, Cluster
from harness.proxy import Proxy
from harness.testing import BINARY, PORT, PROXY_PORT, ROOT

BUNDLES = [ROOT / ".build" / folder / "kintsugiPackageTests.xctest" for folder in ("tested/release", "debug")]


@pytest.mark.long
def test_replies_through_the_proxy_are_those_of_redis(tmp_path):
    built = [bundle for bundle in BUNDLES if bundle.exists()]
    if not built:
        pytest.skip("the Swift tests are not built")
    bundle = max(built, key=lambda path: path.stat().st_mtime)
    with Cluster(BINARY, tmp_path, PORT) as cluster:
        cluster.founders = [1]
        cluster.start(1)
        cluster.say("connect", "--proxy", "--output", str(tmp_path / "proxy.conf"))
        with Proxy(BINARY, tmp_path / "proxy.conf", PROXY_PORT):
            words = [bundle, "--testing-library", "swift-testing", "--filter", "repliesThroughAProxyAreTheSameBytes"]
            environment = ENVIRONMENT | {"DIFFERENTIAL_PROXY_PORT": str(PROXY_PORT)}
            done = subprocess.run(words, env=environment, capture_output=True, text=True, check=False)
    assert "repliesThroughAProxyAreTheSameBytes() passed" in done.stdout + done.stderr, done.stdout + done.stderr
