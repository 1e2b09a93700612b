"""Backups with real nodes and clients. Needs Benchmarks on PYTHONPATH.

The S3 target is a second Kintsugi, or SeaweedFS if WEED names its binary.
"""

import json
import os
import subprocess
from contextlib import contextmanager
from pathlib import Path

import boto3
import botocore.config
import pytest
from botocore.exceptions import BotoCoreError, ClientError

from harness.nodes import ENVIRONMENT, HOST, NODES, TIMEOUT, Cluster, eventually

BINARY = Path(os.environ.get("KINTSUGI", Path(__file__).parents[2] / ".build/debug/kintsugi")).absolute()
PORT = int(os.environ.get("BASE_PORT", "24020"))


def run(*words):
    words = [BINARY, *map(str, words), "--json"]
    done = subprocess.run(words, env=ENVIRONMENT, capture_output=True, text=True, timeout=TIMEOUT, check=False)
    assert done.stdout, done.stderr
    return done.returncode, json.loads(done.stdout)


class Command:
    """Runs `kintsugi`, and returns its JSON."""

    def __init__(self, *flags):
        self.flags = flags

    def __call__(self, *words):
        code, answer = run(*words, *self.flags)
        assert code == 0, answer
        return answer

    def refusal(self, *words):
        code, answer = run(*words, *self.flags)
        assert code > 0, answer
        return answer["error"]["message"]

    def status(self):
        return run("backup", "status", *self.flags)[1]


@contextmanager
def one_node(folder, port, *flags):
    command = Command("--dir", folder)
    try:
        command("cluster", "start", "--nodes", 1, "--base-port", port, *flags)
        yield command
    finally:
        subprocess.run([BINARY, "cluster", "stop", "--dir", folder], env=ENVIRONMENT, check=False)


@contextmanager
def three_nodes(folder):
    folder.mkdir()
    with Cluster(BINARY, folder, PORT) as cluster:
        cluster.start(*NODES)
        yield cluster, Command("--connect", ",".join(cluster.address(node, "redis") for node in NODES))


def s3_client(port, key):
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    return boto3.client(
        "s3",
        endpoint_url=f"http://{HOST}:{port}",
        aws_access_key_id=key["access_key"],
        aws_secret_access_key=key["secret_key"],
        region_name="eu-west-1",
        config=botocore.config.Config(retries={"total_max_attempts": 1}, proxies={}),
    )


@contextmanager
def second_kintsugi(folder):
    with one_node(folder / "k", PORT + 10) as command:
        yield PORT + 311, command("files", "env")


@contextmanager
def seaweedfs(folder):
    key = {"access_key": "backups", "secret_key": os.urandom(16).hex()}
    credentials = [{"accessKey": key["access_key"], "secretKey": key["secret_key"]}]
    identity = {"name": "backups", "credentials": credentials, "actions": ["Admin", "Read", "Write", "List"]}
    (folder / "s3.json").write_text(json.dumps({"identities": [identity]}))
    words = [os.environ["WEED"], "server", "-dir=.", f"-ip={HOST}", f"-ip.bind={HOST}", "-s3", "-s3.config=s3.json"]
    words += ["-master.volumeSizeLimitMB=64", "-volume.max=64", "-master.telemetry=false", "-s3.port.iceberg=0"]
    for offset, part in enumerate(["s3", "master", "volume", "filer"]):
        words += [f"-{part}.port={PORT + 900 + offset}", f"-{part}.port.grpc={PORT + 910 + offset}"]
    with (folder / "log").open("w") as log, subprocess.Popen(words, cwd=folder, stdout=log, stderr=log) as server:
        try:
            yield PORT + 900, key
        finally:
            server.kill()


@pytest.fixture
def vault(tmp_path_factory, monkeypatch):
    """A client of the server that has the bucket `vault`. Commands find that server in their environment."""
    with (seaweedfs if os.environ.get("WEED") else second_kintsugi)(tmp_path_factory.mktemp("vault")) as (port, key):
        client = s3_client(port, key)

        def create_bucket():
            try:
                return client.create_bucket(Bucket="vault")
            except (BotoCoreError, ClientError):
                return None

        eventually("the S3 server", create_bucket)
        monkeypatch.setitem(ENVIRONMENT, "AWS_ENDPOINT_URL_S3", f"http://{HOST}:{port}")
        monkeypatch.setitem(ENVIRONMENT, "AWS_ACCESS_KEY_ID", key["access_key"])
        monkeypatch.setitem(ENVIRONMENT, "AWS_SECRET_ACCESS_KEY", key["secret_key"])
        monkeypatch.setitem(ENVIRONMENT, "AWS_SESSION_TOKEN", "")
        yield client


@pytest.fixture
def key(tmp_path):
    (tmp_path / "key").write_text(os.urandom(32).hex() + "\n")
    return "--key-file", tmp_path / "key"
