"""Backups with real nodes and clients.

The S3 target is a second Kintsugi, or SeaweedFS if WEED names its binary.
"""

import json
import os
import subprocess
from contextlib import contextmanager

import pytest
from botocore.exceptions import BotoCoreError, ClientError

from harness.nodes import ENVIRONMENT, HOST, eventually
from harness.testing import PORT, one_node, s3_client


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
