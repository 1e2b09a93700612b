"""Spaces on some of the nodes, with real nodes and clients. Needs Benchmarks on PYTHONPATH."""

import os
import subprocess
from pathlib import Path

import pytest

from harness.nodes import NODES, Cluster

BINARY = Path(os.environ.get("KINTSUGI", Path(__file__).parents[2] / ".build/debug/kintsugi"))
BASE_PORT = int(os.environ.get("BASE_PORT", "24050"))
PASSWORD = "scale"


@pytest.fixture(scope="module")
def flags():
    return ["--checkpoint-seconds", "2"]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, flags):
    with Cluster(BINARY, tmp_path_factory.mktemp("scale"), BASE_PORT, flags) as cluster:
        cluster.listeners = ["cluster"]
        cluster.require_password(PASSWORD)
        cluster.start(*NODES)
        cluster.ask("cluster", "balance", "off")
        yield cluster


def space(cluster, words):
    answer = cluster.ask("space", *words.split())
    return answer["spaces"][0] if "spaces" in answer else answer.get("space")


def refusal(cluster, words):
    """What a command says when it fails."""
    with pytest.raises(subprocess.CalledProcessError) as failure:
        cluster.say(*words.split())
    return failure.value.output
