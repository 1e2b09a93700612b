"""The driver of the S3 port. An operation gets its required parameters, and some of the others."""

import http.client
import json
import os
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from fuzz.draw import KIB, MIB
from fuzz.driver import QUOTA, Contents, Driver, brief, digest
from harness.nodes import NODES

ON_OBJECTS = (
    *("put_object", "get_object", "get_object", "head_object", "copy_object", "get_object_attributes"),
    *("put_object_tagging", "get_object_tagging", "delete_object_tagging", "put_object_acl", "get_object_acl"),
    *("list_objects", "list_objects_v2", "list_object_versions", "list_multipart_uploads"),
)
ON_BUCKETS = (
    *("list_buckets", "head_bucket", "get_bucket_location"),
    *(f"{verb}_bucket_{name}" for verb in ("put", "get") for name in ("acl", "versioning", "lifecycle_configuration")),
    *(f"{verb}_bucket_{name}" for verb in ("put", "get", "delete") for name in ("cors", "tagging", "policy")),
    "delete_bucket_lifecycle",
)
# Optional for the client, but the point of the operations that have them.
ALWAYS = ("Body", "ACL", "LifecycleConfiguration")
SMALLEST_PART = 5 * MIB
# Each item of an object's metadata is a header of the response, and Python refuses over 100 headers.
vars(http.client)["_MAXHEADERS"] = 1000


class S3Driver(Driver):
    port = "s3"

    def prepare(self) -> None:
        self._names = ("files-consensus", "files-in-sync")
        for name in self._names:
            flags = ("--kind", "files", "--strategy", name.removeprefix("files-"), "--max-disk", QUOTA)
            self.cluster.ask("space", "create", name, *flags)
        os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
        key = self.cluster.ask("files", "env")
        session = boto3.Session(key["access_key"], key["secret_key"], region_name=key["region"])
        config = Config(retries={"total_max_attempts": 1}, read_timeout=None, proxies={})
        self._clients = {
            node: session.client("s3", endpoint_url=f"http://{self.cluster.address(node, 's3')}", config=config)
            for node in NODES
        }
        self._written: dict[str, Any] = {}
        self._makers = self._parameters()

    def converse(self, node: int) -> None:
        self._bucket, self._key = self.draw.choice(self._names), self._any_key()
        self._written = self._upload() if self.draw.chance(0.3) else self._call("put_object")
        for operation in self.draw.choices(ON_OBJECTS, k=8) + self.draw.choices(ON_BUCKETS, k=2):
            if operation in ("put_object_tagging", "put_bucket_tagging"):
                self._call(operation, Tagging={"TagSet": self._tags()})
            elif operation == "copy_object":
                self._call(operation, Key=self._any_key())
            else:
                self._call(operation)
        if self.draw.chance():
            self._call(self.draw.choice(("delete_object", "delete_objects")))
        if self.draw.chance(0.05):
            self._make_room()

    def _call(self, operation: str, **given: object) -> Any:
        """The response, which is empty after an error."""
        client = self._clients[self._node]
        shape = client.meta.service_model.operation_model(client.meta.method_to_api_mapping[operation]).input_shape
        for name in shape.members:
            share = 0.05 if "If" in name else 0.25
            is_wanted = name in shape.required_members or name in ALWAYS or self.draw.chance(share)
            if is_wanted and name in self._makers and name not in given:
                self.draw.begin_request()
                given[name] = self._makers[name]()
        given = {name: value for name, value in given.items() if value is not None}
        self.sending([operation, given])
        try:
            response = getattr(client, operation)(**given)
            if "Body" in response:
                with response["Body"] as body:
                    body.read(self.draw.choice((None, None, 1)))
        except ClientError as error:
            self.heard(error.response["Error"]["Code"])
        except BotoCoreError as error:
            self.heard(type(error).__name__)
        else:
            self.heard()
            return response
        return {}

    def _upload(self) -> Any:
        upload = {"UploadId": self._call("create_multipart_upload", ChecksumAlgorithm=None).get("UploadId", "none")}
        numbers = sorted({self.draw.up_to(9999) + 1 for _ in range(self.draw.choices((1, 2, 3), (12, 2, 1))[0])})
        parts = []
        for number in numbers:
            if number == numbers[-1] and self.draw.chance(0.3):
                self._call("put_object")
                part = self._call("upload_part_copy", PartNumber=number, **upload).get("CopyPartResult", {})
            else:
                padding = bytes(0 if number == numbers[-1] else SMALLEST_PART - 1)
                part = self._call("upload_part", PartNumber=number, Body=padding + self.draw.blob(16 * MIB), **upload)
            parts.append({"PartNumber": number, "ETag": part.get("ETag", "none")})
        self._call("list_parts", **upload)
        if self.draw.chance(0.9) and (
            done := self._call("complete_multipart_upload", MultipartUpload={"Parts": parts}, **upload)
        ):
            return done
        self._call("abort_multipart_upload", **upload)
        return self._call("put_object")

    def _make_room(self) -> None:
        page = self._call("list_object_versions", Prefix=None, MaxKeys=None)
        if versions := page.get("Versions", []) + page.get("DeleteMarkers", []):
            objects = [{"Key": each["Key"], "VersionId": each["VersionId"]} for each in versions]
            self._call("delete_objects", Delete={"Objects": objects})

    def _any_key(self) -> str:
        return self.draw.choice(("a", "a/", "a/b", "k" + self.draw.text(1023, "ab///.é +%&<😀")))

    def _list(self, limit: int, make: Callable[[int], object]) -> list[Any]:
        with self.draw.items(limit) as count:
            return [make(index) for index in range(count)]

    def _tags(self) -> list[Any]:
        return self._list(
            10, lambda index: {"Key": f"{index}{self.draw.letters(127)}", "Value": self.draw.letters(256)}
        )

    def _rule(self, index: int) -> object:
        """No rule takes effect within a day, so the contents hold still while they are compared."""
        draw, days = self.draw, self.draw.natural() or 1
        filters = ({"Prefix": draw.text(KIB)}, {"ObjectSizeLessThan": draw.natural()}, {"And": {"Tags": self._tags()}})
        actions: tuple[dict[str, object], ...] = (
            {"Expiration": {"Days": days}},
            {"NoncurrentVersionExpiration": {"NoncurrentDays": days, "NewerNoncurrentVersions": draw.up_to(99) + 1}},
            {"AbortIncompleteMultipartUpload": {"DaysAfterInitiation": days}, "Filter": {}},
        )
        name = f"{index}{draw.letters(254)}"
        return {"ID": name, "Status": "Enabled", "Filter": draw.choice(filters), **draw.choice(actions)}

    def _grant(self, _: int) -> object:
        resource = f"arn:aws:s3:::{self._bucket}/{self.draw.text(20 * KIB, 'a/*')}*"
        return {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": resource}

    def _cors(self, _: int) -> object:
        return {"AllowedMethods": ["GET"], "AllowedOrigins": ["*"], "MaxAgeSeconds": self.draw.natural()}

    def _range(self) -> str:
        first, last = sorted((self.draw.natural(64), self.draw.natural(64)))
        return "bytes=" + self.draw.choice((f"{first}-{last}", f"0-{last}", f"0-{last}", f"{first}-", f"-{last}"))

    def _parameters(self) -> dict[str, Callable[[], object]]:
        draw = self.draw
        makers: dict[str, Callable[[], object]] = {
            "Bucket": lambda: self._bucket,
            "Key": lambda: self._key,
            "Body": lambda: draw.blob(128 * MIB),
            "CopySource": lambda: {"Bucket": self._bucket, "Key": self._key},
            "VersionId": lambda: self._written.get("VersionId", "null"),
            "IfMatch CopySourceIfMatch": lambda: self._written.get("ETag"),
            "IfNoneMatch": lambda: "*",
            "IfModifiedSince IfUnmodifiedSince Expires": lambda: datetime.fromtimestamp(draw.natural(37), UTC),
            "Range CopySourceRange": self._range,
            "PartNumber": lambda: draw.choice((None, 1, draw.natural())),
            "MaxKeys MaxUploads MaxParts PartNumberMarker": draw.natural,
            "MaxBuckets": lambda: draw.natural() or 1,
            "Prefix Marker KeyMarker StartAfter": self._any_key,
            "Delimiter": lambda: draw.choice(("/", draw.text(KIB))),
            "ACL": lambda: draw.choice(("private", "public-read")),
            "ChecksumAlgorithm": lambda: draw.choice(("CRC32", "SHA1", "SHA256")),
            "ContentType CacheControl ResponseContentDisposition": lambda: draw.letters(64 * KIB),
            "Metadata": lambda: dict(self._list(90, lambda index: (f"m{index}", draw.letters(2 * KIB)))),
            "MetadataDirective": lambda: "REPLACE",
            "ObjectAttributes": lambda: draw.sample(("ETag", "Checksum", "ObjectParts", "ObjectSize"), 3),
            "Delete": lambda: {"Objects": self._list(1000, lambda _: {"Key": self._any_key()})},
            "VersioningConfiguration": lambda: {"Status": draw.choice(("Enabled", "Suspended"))},
            "LifecycleConfiguration": lambda: {"Rules": self._list(100, self._rule)},
            "CORSConfiguration": lambda: {"CORSRules": self._list(100, self._cors)},
            "Policy": lambda: json.dumps({"Statement": self._list(200, self._grant)}),
        }
        return {name: make for names, make in makers.items() for name in names.split()}

    def contents(self, node: int) -> Contents:
        client = self._clients[node]
        found: Contents = {}
        for bucket in self._names:
            for page in client.get_paginator("list_object_versions").paginate(Bucket=bucket):
                for marker in page.get("DeleteMarkers", []):
                    found[brief([bucket, marker["Key"], marker["VersionId"]])] = "deleted"
                for version in page.get("Versions", []):
                    stored = client.get_object(Bucket=bucket, Key=version["Key"], VersionId=version["VersionId"])
                    facts = (digest(stored["Body"].read()), stored["ETag"], sorted(stored["Metadata"].items()))
                    found[brief([bucket, version["Key"], version["VersionId"]])] = digest(facts)
                    self.heard()
        return found
