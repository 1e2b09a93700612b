"""Spaces on some of the nodes, with real nodes and clients. Needs Benchmarks on PYTHONPATH."""

import os
from pathlib import Path

import pytest

from harness.nodes import NODES, Cluster

BINARY = Path(os.environ.get("KINTSUGI", Path(__file__).parents[2] / ".build/debug/kintsugi"))
PASSWORD = "scale"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    port = int(os.environ.get("BASE_PORT", "24050"))
    with Cluster(BINARY, tmp_path_factory.mktemp("scale"), port, ["--checkpoint-seconds", "2"]) as cluster:
        cluster.listeners = ["cluster"]
        cluster.require_password(PASSWORD)
        cluster.start(*NODES)
        cluster.ask("cluster", "balance", "off")
        yield cluster


def space(cluster, words):
    answer = cluster.ask("space", *words.split())
    return answer["spaces"][0] if "spaces" in answer else answer.get("space")
