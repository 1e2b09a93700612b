"""What S3 and mounts show of the same files, and what S3 says of the nodes' volumes."""

import contextlib
import os
import subprocess
import time

import pytest
from botocore.exceptions import ClientError

from harness.nodes import NODES, Cluster, eventually
from harness.spaces import Bucket
from harness.testing import BINARY, PORT, three_nodes

ENCRYPTED = ["--encrypted-volume", "on"]


@contextlib.contextmanager
def mounted(cluster, name, folder):
    folder.mkdir()
    subprocess.run([BINARY, "mount", name, folder, "--connect", cluster.address(1, "redis")], check=True)
    try:
        yield folder
    finally:
        subprocess.run(["umount", "--lazy", folder], check=True)


@pytest.mark.skipif(os.geteuid() != 0, reason="mounts need root")
def test_s3_and_mounts_agree_also_after_a_restore(tmp_path):
    with three_nodes(tmp_path / "nodes") as (cluster, kintsugi):
        for name in ["data", "vault"]:
            kintsugi("space", "create", name, "--kind", "files")
        s3 = Bucket(cluster, "data").client(2)

        def times(bucket):
            return {entry["Key"]: entry["LastModified"] for entry in s3.list_objects_v2(Bucket=bucket)["Contents"]}

        def attributes(root):
            statuses = {name: (root / name).stat() for name in ["moved", "new/file", "home"]}
            return {name: (each.st_mtime_ns, each.st_mode, each.st_uid) for name, each in statuses.items()}

        for key in ["file", "old/file"]:
            s3.put_object(Bucket="data", Key=key, Body=b"text")
        written = times("data")
        with mounted(cluster, "data", tmp_path / "data") as data:
            (data / "ledger").write_text("monday")
            s3.copy_object(Bucket="vault", Key="ledger", CopySource="data/ledger")
            (data / "ledger").write_text("tuesday")
            os.link(data / "ledger", data / "link")
            s3.copy_object(Bucket="data", Key="ledger", CopySource="vault/ledger")
            assert s3.get_object(Bucket="data", Key="link")["Body"].read() == b"tuesday"

            (data / "home").mkdir(0o700)
            os.chown(data / "home", 1234, 1234)
            (data / "home/letter").touch()
            s3.delete_object(Bucket="data", Key="home/")
            # If-Modified-Since counts whole seconds, and a mount may keep attributes for one.
            time.sleep(1.1)
            mtime = (data / "file").stat().st_mtime_ns
            (data / "file").rename(data / "moved")
            (data / "old").rename(data / "new")
            for key in ["moved", "new/file"]:
                s3.get_object(Bucket="data", Key=key, IfModifiedSince=written["old/file"])
            shown = attributes(data)
            assert shown["moved"][0] == mtime
            assert shown["home"][1:] == (0o40700, 1234)

        kintsugi("backup", "create", tmp_path / "backups")
        kintsugi("backup", "restore", tmp_path / "backups", "--space", "data", "--as", "restored")
        assert times("restored") == times("data")
        with mounted(cluster, "restored", tmp_path / "restored") as restored:
            assert attributes(restored) == shown


def test_aes256_needs_the_setting_on_every_node(tmp_path):
    with three_nodes(tmp_path / "nodes") as (cluster, kintsugi):
        kintsugi("space", "create", "state", "--kind", "files")
        bucket = Bucket(cluster, "state")

        def restart(flags, *nodes):
            cluster.kill(*nodes)
            cluster.flags = flags
            cluster.start(*nodes)

        def put(node):
            return bucket.client(node).put_object(Bucket="state", Key="a", ServerSideEncryption="AES256")

        def reported(node):
            return bucket.client(node).head_object(Bucket="state", Key="a").get("ServerSideEncryption")

        restart(ENCRYPTED, 1, 2)
        for node in [1, 3]:
            with pytest.raises(ClientError, match="encrypted-volume=on, which node 3 lacks"):
                put(node)
        restart(ENCRYPTED, 3)
        assert [put(node)["ServerSideEncryption"] for node in NODES] == ["AES256"] * 3

        cluster.kill(3)
        restart(ENCRYPTED, 1)
        assert put(1)["ServerSideEncryption"] == reported(1) == "AES256"

        cluster.flags = []
        cluster.start(3)
        eventually("the claim to end", lambda: not any(reported(node) for node in NODES))


@pytest.fixture
def page(tmp_path):
    with Cluster(BINARY, tmp_path, PORT, ENCRYPTED) as cluster:
        cluster.start(*NODES)
        cluster.ask("space", "create", "data", "--kind", "files")
        s3, name = Bucket(cluster, "data").client(1), {"Bucket": "data", "Key": "page"}
        s3.put_object(**name, Body=b"text", CacheControl="max-age=60")
        yield s3, name


def test_a_copy_onto_itself_needs_only_one_change(page):
    s3, name = page
    with pytest.raises(ClientError, match="InvalidRequest"):
        s3.copy_object(**name, CopySource=name)
    for change in [{"StorageClass": "STANDARD"}, {"ServerSideEncryption": "AES256"}, {"WebsiteRedirectLocation": "/a"}]:
        s3.copy_object(**name, CopySource=name, **change)
    found = s3.get_object(**name)
    assert [found["Body"].read(), found["CacheControl"], found["WebsiteRedirectLocation"]] == [
        b"text",
        "max-age=60",
        "/a",
    ]


def test_not_modified_says_how_long_to_cache(page):
    s3, name = page
    with pytest.raises(ClientError, match="304") as answer:
        s3.get_object(**name, IfNoneMatch=s3.head_object(**name)["ETag"])
    assert answer.value.response["ResponseMetadata"]["HTTPHeaders"]["cache-control"] == "max-age=60"


def test_an_ordinary_object_completes_no_upload(page):
    s3, name = page
    with pytest.raises(ClientError, match="NoSuchUpload"):
        s3.complete_multipart_upload(**name, UploadId="0", MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": "x"}]})
