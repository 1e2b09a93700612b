"""S3 clients of `kintsugi proxy` that never retry see no error while nodes fail."""

import hashlib
import http.client
import signal
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from random import Random

import pytest
from botocore.exceptions import BotoCoreError, ClientError

from harness.nodes import HOST, NODES, TIMEOUT, eventually
from harness.proxy import strike
from harness.sickness import stopped
from harness.testing import s3_client, space

MIB = 1 << 20
# More than the sockets and the proxy buffer.
LARGE = Random(1).randbytes(24 * MIB)


@pytest.fixture(scope="module")
def listeners():
    return ("s3",)


def client_of(proxy):
    settings = proxy.settings
    return s3_client(proxy.s3_port, {"access_key": settings["access-key"], "secret_key": settings["secret-key"]})


@pytest.fixture
def s3(proxy):
    return client_of(proxy)


def versioned_bucket(s3, name):
    s3.create_bucket(Bucket=name)
    s3.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
    return name


def history(s3, bucket, key):
    """The IDs of the key's versions and of its delete markers, each oldest first."""
    pages = list(s3.get_paginator("list_object_versions").paginate(Bucket=bucket, Prefix=key))
    return tuple(
        [item["VersionId"] for page in pages for item in page.get(kind, [])][::-1]
        for kind in ("Versions", "DeleteMarkers")
    )


def leader(cluster, bucket):
    def find():
        return next(each.get("leader") for each in cluster.ask("space", "list")["spaces"] if each["name"] == bucket)

    return eventually("a leader", find)


class Application:
    """Each part has a thread, and repeats its step until it is stopped."""

    def __init__(self, s3, bucket):
        self._s3 = s3
        self._bucket = bucket
        self._stop = threading.Event()
        self._versions = []
        self._markers = []
        s3.put_object(Bucket=bucket, Key="large", Body=LARGE)
        steps = [self._compete, self._version, self._upload, self._download, self._use_a_bucket]
        self._rounds = {step.__name__: 0 for step in steps}
        self._pool = ThreadPoolExecutor(len(steps) + 2)
        self._parts = [self._pool.submit(self._repeat, step) for step in steps]

    def _repeat(self, step):
        while not self._stop.wait(0.05):
            step(self._rounds[step.__name__])
            self._rounds[step.__name__] += 1

    def _compete(self, number):
        def wins(name):
            try:
                self._s3.put_object(Bucket=self._bucket, Key=f"lock/{number}", Body=name, IfNoneMatch="*")
            except ClientError as error:
                if error.response["Error"]["Code"] != "PreconditionFailed":
                    raise
                return None
            return name

        winners = list(filter(None, self._pool.map(wins, [b"one", b"two"])))
        assert winners == [self._s3.get_object(Bucket=self._bucket, Key=f"lock/{number}")["Body"].read()]

    def _version(self, number):
        target = {"Bucket": self._bucket, "Key": "counted"}
        self._versions.append(self._s3.put_object(**target, Body=b"%d" % number)["VersionId"])
        self._versions.append(self._s3.copy_object(**target, CopySource=f"{self._bucket}/large")["VersionId"])
        self._markers.append(self._s3.delete_object(**target)["VersionId"])
        deleted = self._s3.delete_objects(Bucket=self._bucket, Delete={"Objects": [{"Key": "counted"}]})["Deleted"]
        self._markers.append(deleted[0]["DeleteMarkerVersionId"])

    def _upload(self, number):
        target = {"Bucket": self._bucket, "Key": "joined"}
        upload = self._s3.create_multipart_upload(**target)["UploadId"]
        bodies = [LARGE[number : number + 5 * MIB], b"%d" % number]
        parts = []
        for part, body in enumerate(bodies, 1):
            tag = self._s3.upload_part(**target, UploadId=upload, PartNumber=part, Body=body)["ETag"]
            parts.append({"PartNumber": part, "ETag": tag})
        done = self._s3.complete_multipart_upload(**target, UploadId=upload, MultipartUpload={"Parts": parts})
        assert self._s3.get_object(**target)["Body"].read() == b"".join(bodies)
        # The disks would fill otherwise.
        self._s3.delete_object(**target, VersionId=done["VersionId"])
        self._s3.abort_multipart_upload(**target, UploadId=self._s3.create_multipart_upload(**target)["UploadId"])

    def _download(self, number):
        answer = self._s3.get_object(Bucket=self._bucket, Key="large", Range=f"bytes={number}-")
        assert hashlib.md5(answer["Body"].read()).digest() == hashlib.md5(LARGE[number:]).digest()

    def _use_a_bucket(self, number):
        name = f"{self._bucket}-passing"
        self._s3.create_bucket(Bucket=name)
        self._s3.put_object(Bucket=name, Key="key", Body=b"", IfNoneMatch="*")
        self._s3.delete_object(Bucket=name, Key="key")
        self._s3.delete_bucket(Bucket=name)

    def _progress(self):
        for part in self._parts:
            if part.done():
                part.result()
        return list(self._rounds.values())

    def await_progress(self):
        before = self._progress()
        eventually("progress", lambda: all(new > old for new, old in zip(self._progress(), before, strict=True)))

    def stop(self):
        self._stop.set()

    def finish(self):
        self.stop()
        for part in self._parts:
            part.result(TIMEOUT)
        assert history(self._s3, self._bucket, "counted") == (self._versions, self._markers)
        assert history(self._s3, self._bucket, "joined") == ([], [])
        assert len(history(self._s3, self._bucket, "lock/")[0]) == self._rounds["_compete"]
        assert "Uploads" not in self._s3.list_multipart_uploads(Bucket=self._bucket)
        assert f"{self._bucket}-passing" not in [each["Name"] for each in self._s3.list_buckets()["Buckets"]]


def survive(cluster, s3, bucket, faults, choose):
    application = Application(s3, versioned_bucket(s3, bucket))
    try:
        for fault in faults:
            application.await_progress()
            strike(cluster, fault, choose(), application.await_progress)
        application.finish()
    finally:
        application.stop()


def test_an_application_survives_the_faults_of_its_node(cluster, proxy, s3):
    survive(cluster, s3, "shop", ["kill", "freeze", "stop"], lambda: leader(cluster, "shop"))
    assert proxy.metric("reconnections_total") > 0


@pytest.mark.long
@pytest.mark.parametrize(("strategy", "count"), [("consensus", 70), ("in-sync", 30)])
def test_an_application_survives_many_faults(cluster, s3, strategy, count):
    space(cluster, f"create {strategy} --kind files --strategy {strategy}")
    random = Random(strategy)
    faults = random.choices(["kill", "kill", "freeze", "stop"], k=count)
    survive(cluster, s3, strategy, faults, lambda: random.choice([leader(cluster, strategy), random.choice(NODES)]))


def serving_node(answer):
    return int(answer["ResponseMetadata"]["RequestId"].split("-")[0])


def test_a_put_in_a_frozen_nodes_socket_does_not_run_when_it_wakes(cluster, s3):
    target = {"Bucket": versioned_bucket(s3, "frozen"), "Key": "key"}
    node = leader(cluster, "frozen")
    eventually("the leader to be preferred", lambda: serving_node(s3.head_bucket(Bucket="frozen")) == node)
    with stopped(cluster.pid(node)):
        # A body would wait for the node's permission.
        marker = s3.delete_object(**target)["VersionId"]
        version = s3.put_object(**target, Body=b"later")["VersionId"]
    eventually("the node to be up", cluster.is_up)
    assert history(s3, "frozen", "key") == ([version], [marker])


def test_a_dropped_bucket_is_created_again_while_a_node_fails(cluster, s3):
    s3.create_bucket(Bucket="again")
    # This leaves the proxy with a lane of the dropped bucket.
    s3.delete_bucket(Bucket="again")

    def first_choice():
        with pytest.raises(ClientError) as missing:
            s3.head_bucket(Bucket="again")
        return serving_node(missing.value.response)

    # The proxy prefers the dropped bucket's leader for a second.
    time.sleep(2)
    strike(cluster, "freeze", first_choice(), lambda: s3.create_bucket(Bucket="again"))
    s3.head_bucket(Bucket="again")


def test_a_download_goes_on_in_its_version_or_is_cut_off(cluster, s3):
    versioned_bucket(s3, "films")
    first = s3.put_object(Bucket="films", Key="kept", Body=LARGE)["VersionId"]
    lost = s3.copy_object(Bucket="films", Key="lost", CopySource="films/kept")["VersionId"]
    node = leader(cluster, "films")
    eventually("the leader to be preferred", lambda: serving_node(s3.head_bucket(Bucket="films")) == node)
    kept = s3.get_object(Bucket="films", Key="kept", Range="bytes=5-")
    cut = s3.get_object(Bucket="films", Key="lost")
    assert (kept["VersionId"], serving_node(kept), serving_node(cut)) == (first, node, node)
    for key in ("kept", "lost"):
        s3.put_object(Bucket="films", Key=key, Body=LARGE[::-1])
    s3.delete_object(Bucket="films", Key="lost", VersionId=lost)

    def read_on():
        assert hashlib.md5(kept["Body"].read()).digest() == hashlib.md5(LARGE[5:]).digest()
        with pytest.raises(BotoCoreError):
            cut["Body"].read()

    strike(cluster, "kill", node, read_on)


def test_a_stopping_proxy_answers_the_request_that_has_begun(proxy, s3):
    s3.create_bucket(Bucket="drained")
    url = s3.generate_presigned_url("put_object", {"Bucket": "drained", "Key": "key"})
    connection = http.client.HTTPConnection(HOST, proxy.s3_port, timeout=TIMEOUT)
    connection.request(
        "PUT", url.split(str(proxy.s3_port), 1)[1], headers={"Content-Length": "4", "Expect": "100-continue"}
    )
    assert connection.sock.recv(100).startswith(b"HTTP/1.1 100 ")
    proxy.process.send_signal(signal.SIGTERM)
    eventually("the listener to close", lambda: not is_listening(proxy.s3_port))
    connection.send(b"body")
    answer = connection.getresponse()
    assert (answer.status, answer.getheader("connection")) == (200, "close")
    assert proxy.process.wait(TIMEOUT) == 0


def is_listening(port):
    try:
        socket.create_connection((HOST, port)).close()
    except ConnectionError:
        return False
    return True


@pytest.mark.long
def test_a_request_is_given_up_without_any_node(cluster, s3):
    s3.create_bucket(Bucket="alone")
    cluster.kill(*NODES)
    try:
        with pytest.raises(ClientError, match="ServiceUnavailable"):
            s3.put_object(Bucket="alone", Key="key", Body=b"")
    finally:
        cluster.start(*NODES)
    assert "Contents" not in s3.list_objects_v2(Bucket="alone")
