"""What the pytest files share. KINTSUGI names the binary, and a run uses the thousand ports from BASE_PORT."""

import json
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import boto3
import botocore.config
import pytest

from harness.local import LocalCluster
from harness.nodes import ENVIRONMENT, HOST, NODES, TIMEOUT, Cluster

ROOT = Path(__file__).resolve().parents[2]
BINARY = Path(os.environ.get("KINTSUGI", ROOT / ".build/debug/kintsugi")).absolute()
PORT = int(os.environ.get("BASE_PORT", "20000"))
PROXY_PORT = PORT + 900
PASSWORD = "secret"


def run(*words: object) -> tuple[int, Any]:
    """The exit status and the JSON of a `kintsugi` command."""
    command = [str(BINARY), *map(str, words), "--json"]
    done = subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True, timeout=TIMEOUT, check=False)
    assert done.stdout, done.stderr
    return done.returncode, json.loads(done.stdout)


class Command:
    """Runs `kintsugi`, and returns its JSON."""

    def __init__(self, *flags: object) -> None:
        self.flags = flags

    def __call__(self, *words: object) -> Any:
        code, answer = run(*words, *self.flags)
        assert code == 0, answer
        return answer

    def refusal(self, *words: object) -> str:
        code, answer = run(*words, *self.flags)
        assert code > 0, answer
        return str(answer["error"]["message"])

    def status(self) -> Any:
        return run("backup", "status", *self.flags)[1]


@contextmanager
def one_node(folder: Path, port: int, *flags: str) -> Iterator[Command]:
    with LocalCluster(BINARY, folder, port) as cluster:
        cluster.start(1, *flags)
        yield Command("--dir", folder)


@contextmanager
def three_nodes(folder: Path) -> Iterator[tuple[Cluster, Command]]:
    folder.mkdir()
    with Cluster(BINARY, folder, PORT) as cluster:
        cluster.start(*NODES)
        yield cluster, Command("--connect", ",".join(cluster.address(node, "redis") for node in NODES))


def s3_client(port: int, key: Any) -> Any:
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    return boto3.client(
        "s3",
        endpoint_url=f"http://{HOST}:{port}",
        aws_access_key_id=key["access_key"],
        aws_secret_access_key=key["secret_key"],
        region_name="eu-west-1",
        config=botocore.config.Config(retries={"total_max_attempts": 1}, proxies={}),
    )


def space(cluster: Cluster, words: str) -> Any:
    """Runs `kintsugi space`, and returns the space that it names."""
    answer = cluster.ask("space", *words.split())
    return answer["spaces"][0] if "spaces" in answer else answer.get("space")


def margin(cluster: Cluster, node: int) -> int:
    """What a node keeps of its disk for the log now. It shrinks as the journal grows."""
    reports = {each["id"]: each for each in cluster.ask("top")["nodes"]}
    return int(reports[node]["resources"]["disk_margin_bytes"])


def refusal(cluster: Cluster, words: str) -> str:
    """What a command says when it fails."""
    with pytest.raises(subprocess.CalledProcessError) as failure:
        cluster.say(*words.split())
    return str(failure.value.output)
