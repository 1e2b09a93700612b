"""S3 requests pass through `kintsugi proxy` unchanged, and nodes take its tickets only as far as its user may go."""

import base64
import hashlib
import hmac
import http.client
import re
import zlib
from random import Random
from urllib.parse import urlsplit

import pytest
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.exceptions import ClientError

from harness.local import LocalCluster
from harness.nodes import HOST, NODES, TIMEOUT, eventually
from harness.proxy import Proxy
from harness.testing import BINARY, PORT, PROXY_PORT, s3_client, space

MIB = 1 << 20
NOTE = "kintsugi-proxy"


@pytest.fixture(scope="module")
def listeners():
    return ("s3",)


@pytest.fixture(scope="module")
def master(cluster):
    return cluster.ask("files", "env")


@pytest.fixture
def s3(proxy, master):
    return s3_client(proxy.s3_port, master)


@pytest.fixture
def direct(cluster, master):
    return s3_client(cluster.port(1, "s3"), master)


def exchange(port, method, target, body=None, headers=None):
    connection = http.client.HTTPConnection(HOST, port, timeout=TIMEOUT)
    try:
        connection.request(method, target, body, headers or {})
        answer = connection.getresponse()
        return answer.status, {name.lower(): value for name, value in answer.getheaders()}, answer.read()
    finally:
        connection.close()


def target_of(url):
    parts = urlsplit(url)
    return f"{parts.path}?{parts.query}"


def add_user(cluster, name, bucket, right, folder):
    """Returns the proxy's file, and the user's S3 key."""
    password = cluster.ask("user", "add", name, "--space", bucket, "--can", right)["password"]
    (folder / "password").write_text(password)
    file = folder / f"{name}.conf"
    login = ["--user", name, "--password-file", str(folder / "password"), "--connect", cluster.address(1, "redis")]
    cluster.run("connect", *login, "--proxy", "--output", str(file))
    settings = dict(re.findall(r"^(\w+)-key: (.*)$", file.read_text(), re.MULTILINE))
    return file, {"access_key": settings["access"], "secret_key": settings["secret"]}


# Through the proxy


def test_requests_of_every_form_pass(proxy, s3):
    s3.create_bucket(Bucket="forms", ACL="public-read")
    assert len(s3.get_bucket_acl(Bucket="forms")["Grants"]) == 2
    body = Random(1).randbytes(3 * MIB)
    s3.put_object(Bucket="forms", Key="a ü+b", Body=body, Metadata={"colour": "blue"})
    head = s3.head_object(Bucket="forms", Key="a ü+b")
    assert (head["ContentLength"], head["Metadata"]) == (len(body), {"colour": "blue"})
    assert NOTE not in s3.get_object(Bucket="forms", Key="a ü+b")["ResponseMetadata"]["HTTPHeaders"]
    assert s3.get_object(Bucket="forms", Key="a ü+b", Range="bytes=-100000")["Body"].read() == body[-100000:]
    with pytest.raises(ClientError, match="304"):
        s3.get_object(Bucket="forms", Key="a ü+b", IfNoneMatch=head["ETag"])
    with pytest.raises(ClientError, match="NoSuchBucket"):
        s3.put_object(Bucket="absent", Key="key", Body=body)

    link = target_of(s3.generate_presigned_url("put_object", {"Bucket": "forms", "Key": "chunked"}))
    assert exchange(proxy.s3_port, "PUT", link, iter([b"one", body, b"two"]))[0] == 200
    link = target_of(s3.generate_presigned_url("get_object", {"Bucket": "forms", "Key": "chunked"}))
    assert exchange(proxy.s3_port, "GET", link)[2] == b"one" + body + b"two"

    form = s3.generate_presigned_post("forms", "posted")["fields"]
    fields = "".join(f'--x\r\nContent-Disposition: form-data; name="{n}"\r\n\r\n{v}\r\n' for n, v in form.items())
    fields += '--x\r\nContent-Disposition: form-data; name="file"; filename="a"\r\n\r\ntext\r\n'
    kind = {"Content-Type": "multipart/form-data; boundary=x"}
    status, headers, _ = exchange(proxy.s3_port, "POST", "/forms", f"{fields}--x--\r\n", kind)
    assert (status, headers["location"]) == (204, f"http://{HOST}:{proxy.s3_port}/forms/posted")


def test_a_signed_stream_passes_with_its_trailer(proxy, s3, master):
    def sha256(data):
        return hashlib.sha256(data).hexdigest()

    s3.create_bucket(Bucket="streams")
    body = Random(4).randbytes(200_000)
    fields = {"x-amz-decoded-content-length": str(len(body)), "x-amz-trailer": "x-amz-checksum-crc32"}
    request = AWSRequest("PUT", f"http://{HOST}:{proxy.s3_port}/streams/key", fields)
    signer = S3SigV4Auth(Credentials(master["access_key"], master["secret_key"]), "s3", "eu-west-1")
    signer.payload = lambda _: "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER"
    signer.add_auth(request)
    signatures = [request.headers["Authorization"].rsplit("=", 1)[1]]

    def sign(kind, *digests):
        lines = [f"AWS4-HMAC-SHA256-{kind}", request.context["timestamp"], signer.credential_scope(request)]
        signatures.append(signer.signature("\n".join([*lines, signatures[-1], *digests]), request))
        return signatures[-1]

    stream = b""
    for chunk in (body[:70_000], body[70_000:], b""):
        stream += f"{len(chunk):x};chunk-signature={sign('PAYLOAD', sha256(b''), sha256(chunk))}\r\n".encode()
        stream += chunk and chunk + b"\r\n"
    trailer = b"x-amz-checksum-crc32:" + base64.b64encode(zlib.crc32(body).to_bytes(4))
    signature = sign("TRAILER", sha256(trailer + b"\n"))
    stream += trailer + f"\r\nx-amz-trailer-signature:{signature}\r\n\r\n".encode()
    assert exchange(proxy.s3_port, "PUT", "/streams/key", stream, dict(request.headers))[0] == 200
    assert s3.get_object(Bucket="streams", Key="key")["Body"].read() == body


def test_a_cluster_with_tls_is_served_in_plain_text(tmp_path):
    with LocalCluster(BINARY, tmp_path / "cluster", PORT + 20) as local:
        local.start(1, "--tls")
        local.say("connect", "--proxy", "--output", tmp_path / "local.conf")
        with Proxy(BINARY, tmp_path / "local.conf", PROXY_PORT) as proxy:
            key = {"access_key": proxy.settings["access-key"], "secret_key": proxy.settings["secret-key"]}
            s3 = s3_client(proxy.s3_port, key)
            body = Random(5).randbytes(MIB)
            s3.create_bucket(Bucket="sealed")
            s3.put_object(Bucket="sealed", Key="key", Body=body)
            assert s3.get_object(Bucket="sealed", Key="key")["Body"].read() == body


@pytest.mark.long
def test_a_body_that_is_too_large_to_keep_streams_through(s3):
    s3.create_bucket(Bucket="huge")
    body = Random(2).randbytes(MIB) * 66
    assert s3.put_object(Bucket="huge", Key="key", Body=body)["ETag"] == f'"{hashlib.md5(body).hexdigest()}"'


def test_a_bucket_of_the_same_name_gets_new_lanes(s3, direct):
    for _ in range(2):
        direct.create_bucket(Bucket="again")
        s3.put_object(Bucket="again", Key="key", Body=b"", IfNoneMatch="*")
        s3.delete_object(Bucket="again", Key="key")
        direct.delete_bucket(Bucket="again")


def test_the_proxy_adds_no_right_and_ends_with_its_user(cluster, master, direct, tmp_path):
    for bucket in ("own", "foreign"):
        direct.create_bucket(Bucket=bucket)
        direct.put_object(Bucket=bucket, Key="key", Body=b"secret")
    file, key = add_user(cluster, "shop", "own", "write", tmp_path)
    with Proxy(BINARY, file, PROXY_PORT) as proxy:
        user, administrator = s3_client(proxy.s3_port, key), s3_client(proxy.s3_port, master)
        user.put_object(Bucket="own", Key="new", Body=b"")
        assert exchange(proxy.s3_port, "GET", "/own/key")[0] == 403
        assert exchange(proxy.s3_port, "PUT", "/own/key", b"x" * MIB)[0] == 403
        assert exchange(proxy.s3_port, "GET", "/own/key", headers={NOTE: "x"})[0] == 400
        with pytest.raises(ClientError, match="AccessDenied"):
            user.get_object(Bucket="foreign", Key="key")
        # Another key reads by its own right, but takes no lane where the proxy's user may not write.
        assert administrator.get_object(Bucket="foreign", Key="key")["Body"].read() == b"secret"
        with pytest.raises(ClientError, match="AccessDenied"):
            administrator.delete_object(Bucket="foreign", Key="key")

        cluster.ask("user", "remove", "shop")
        for client in (user, administrator):
            with pytest.raises(ClientError, match="InvalidAccessKeyId"):
                client.get_object(Bucket="own", Key="key")


# In the proxy's place


class Request:
    """One signed request, which can be sent to any node with any note."""

    def __init__(self, cluster, key, method, target, body=b"", headers=None):
        self._cluster = cluster
        self._key = key
        self._parts = (method, target, body)
        request = AWSRequest(method, f"http://localhost{target}", headers or {}, body)
        S3SigV4Auth(Credentials(key["access_key"], key["secret_key"]), "s3", "eu-west-1").add_auth(request)
        self._headers = {name.lower(): value for name, value in request.headers.items()}
        self._headers |= {"host": "localhost", "content-length": str(len(body))}

    def send(self, note, node=1, signer=None):
        signer = signer or self._key
        method, target, body = self._parts
        values = [self._headers.get(name, "") for name in ("host", "authorization", "content-length", "content-type")]
        digest = hashlib.sha256("\n".join([method, target, *values]).encode()).digest()
        message = f"{NOTE}\n{note}\n{digest[8:16].hex()}{digest[:8].hex()}"
        code = hmac.new(signer["secret_key"].encode(), message.encode(), "sha256").hexdigest()
        headers = self._headers | {NOTE: f"{signer['access_key']} {code} {note}"}

        def served():
            answer = exchange(self._cluster.port(node, "s3"), method, target, body, headers)
            return None if answer[1].get(NOTE, "").startswith("unavailable") else answer

        status, fields, document = eventually("the node to serve", served)
        return (
            status,
            {name: value for name, value in fields.items() if name not in ("date", "x-amz-request-id")},
            document,
        )


def open_lane(cluster, key, bucket):
    return Request(cluster, key, "OPTIONS", f"/{bucket}").send("open")[1][NOTE].removeprefix("lane ").rsplit(" ", 1)[0]


def change(lane, number=1, attempt=1):
    return f"change {lane} {number} {attempt} false"


def test_each_change_gets_its_first_answer_and_no_late_copy_runs(cluster, master, direct):
    direct.create_bucket(Bucket="once")
    lane = open_lane(cluster, master, "once")
    sent = []

    def state():
        listing = direct.list_object_versions(Bucket="once")
        uploads = direct.list_multipart_uploads(Bucket="once").get("Uploads")
        return listing.get("Versions"), listing.get("DeleteMarkers"), uploads

    def twice(method, target, body=b"", headers=None, between=lambda: None):
        request = Request(cluster, master, method, f"/once{target}", body, headers)
        sent.append(request)
        first = request.send(change(lane, len(sent)))
        assert first[0] in (200, 204), first
        between()
        before = state()
        assert request.send(change(lane, len(sent), attempt=2), node=2) == first
        assert state() == before
        return first

    def remove_source():
        version = direct.head_object(Bucket="once", Key="source")["VersionId"]
        direct.delete_object(Bucket="once", Key="source", VersionId=version)

    def upload(key):
        return re.search(r"<UploadId>(\w+)", twice("POST", f"/{key}?uploads=")[2].decode())[1]

    tags = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
    twice("PUT", "?versioning=", b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
    twice("PUT", "?tagging=", tags, between=lambda: direct.delete_bucket_tagging(Bucket="once"))
    twice("PUT", "/source", b"x" * MIB, {"If-None-Match": "*"})
    twice("PUT", "/copy", headers={"x-amz-copy-source": "once/source"}, between=remove_source)
    twice("PUT", "/copy?tagging=", tags, between=lambda: direct.put_object(Bucket="once", Key="copy", Body=b"new"))
    tag = direct.put_object(Bucket="once", Key="other", Body=b"")["ETag"]
    objects = f"<Object><Key>other</Key><ETag>{tag}</ETag></Object><Object><Key>gone</Key></Object>"
    assert twice("POST", "?delete=", f"<Delete>{objects}</Delete>".encode())[2].count(b"<Deleted>") == 2
    twice("DELETE", "/other")
    joined = upload("joined")
    tag = twice("PUT", f"/joined?partNumber=1&uploadId={joined}", b"part")[1]["etag"]
    parts = (
        f"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{tag}</ETag></Part></CompleteMultipartUpload>"
    )
    twice(
        "POST",
        f"/joined?uploadId={joined}",
        parts.encode(),
        between=lambda: direct.delete_object(Bucket="once", Key="joined"),
    )
    twice("DELETE", f"/aborted?uploadId={upload('aborted')}")

    before = state()
    for number, request in enumerate(sent, 1):
        assert request.send(change(lane, number), node=3)[0] >= 400
    assert state() == before
    assert direct.get_object_tagging(Bucket="once", Key="copy")["TagSet"] == []
    with pytest.raises(ClientError, match="NoSuchTagSet"):
        direct.get_bucket_tagging(Bucket="once")


def test_no_late_copy_creates_or_deletes_a_bucket(cluster, master, direct):
    def exists():
        return "passing" in [each["Name"] for each in direct.list_buckets()["Buckets"]]

    outside = open_lane(cluster, master, "passing")
    create = Request(cluster, master, "PUT", "/passing")
    assert [create.send(change(outside, attempt=node), node)[0] for node in (1, 2)] == [200, 200]
    lane = open_lane(cluster, master, "passing")
    delete = Request(cluster, master, "DELETE", "/passing")
    assert [delete.send(change(lane, attempt=node), node)[0] for node in (1, 2)] == [204, 204]

    assert create.send(change(outside), node=2)[1][NOTE] == "stale"
    assert create.send(change(outside, attempt=3), node=2)[0] == 500
    assert not exists()
    direct.create_bucket(Bucket="passing")
    assert delete.send(change(lane), node=2)[1][NOTE] == "stale"
    assert delete.send(change(lane, attempt=3), node=2)[0] == 500
    assert exists()


def test_an_answer_goes_only_to_its_own_user_key_and_request(cluster, master, direct, tmp_path):
    direct.create_bucket(Bucket="shared")
    keys = {name: add_user(cluster, name, "shared", "write", tmp_path)[1] for name in ("ann", "bob")}
    reader = add_user(cluster, "reader", "shared", "read", tmp_path)[1]
    lane = open_lane(cluster, keys["ann"], "shared")
    request = Request(cluster, keys["ann"], "POST", "/shared/key?uploads=")
    first = request.send(change(lane))
    again = change(lane, attempt=2)

    assert request.send(again, signer=keys["bob"])[0] == 500
    assert request.send(change(lane, 2), signer=keys["ann"] | {"secret_key": "guessed"})[0] == 403
    assert Request(cluster, keys["bob"], "POST", "/shared/key?uploads=").send(again, signer=keys["ann"])[0] == 500
    assert Request(cluster, keys["ann"], "POST", "/shared/other?uploads=").send(again)[0] == 500
    assert open_lane(cluster, reader, "shared").startswith("outside")
    for note in ("", "change in", change(lane, -1), change(lane, attempt=1 << 40), "resume 1 2 3 4 5"):
        assert request.send(note)[0] == 400
    assert request.send(again) == first
    assert len(direct.list_multipart_uploads(Bucket="shared")["Uploads"]) == 1


def test_a_resumption_stays_within_what_was_signed(cluster, master, direct, tmp_path):
    direct.create_bucket(Bucket="ranges")
    space(cluster, "create elsewhere --kind files")
    direct.put_bucket_versioning(Bucket="ranges", VersioningConfiguration={"Status": "Enabled"})
    stranger = add_user(cluster, "stranger", "elsewhere", "write", tmp_path)[1]
    body = Random(3).randbytes(MIB)
    direct.put_object(Bucket="ranges", Key="key", Body=body)
    request = Request(cluster, master, "GET", "/ranges/key", headers={"Range": "bytes=10-100009"})
    mark = request.send("plain")[1][NOTE].removeprefix("download ")
    direct.put_object(Bucket="ranges", Key="key", Body=body[::-1])

    for node in NODES:
        eventually("the rest", lambda node=node: request.send(f"resume {mark} 99000", node)[2] == body[99010:100010])
    assert request.send(f"resume {mark} 100000")[0] == 412
    # Whoever holds a link to the current version gets no earlier one with it.
    assert request.send(f"resume {mark} 0", signer=stranger)[0] == 412
