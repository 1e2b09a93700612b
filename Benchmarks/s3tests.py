#!/usr/bin/env python3
"""ceph's tests of S3 against three nodes: `Benchmarks/s3tests.py FOLDER [PROGRAM] [pytest's words …]`.

FOLDER is a clone of github.com/ceph/s3-tests, with what its requirements.txt names installed. What is left out is in LEFT_OUT, with
the reason. Ends with pytest's code."""

import os
import subprocess
import sys
import tempfile

from files import BUCKET, Cluster

# A part of the test's name, or a mark, and why it is not run.
LEFT_OUT = {
    "there is no object lock": r"object_lock",
    "there is no encryption by the server": r"encrypt|sse|copy_enc",
    "there is no logging": r"logging",
    "there are no other places to store in": r"cloud_|storage_class|target_by_bucket|restore|transition",
    "all buckets have one owner": r"iam_|nonowner|not_owned_bucket|tenant|usage|access_bucket|recreate_.*_acl"
    r"|bucket_owner|object_writer|upload_owner|policy_multipart|policy_upload_part_copy",
    "the only ACLs are private and public-read": r"acl_grant|acl_(read|write|revoke|full_control)|policy_acl$"
    r"|canned_(publicreadwrite|authenticatedread|bucketowner)",
    "it needs public-read-write": r"post_object_.*(anonymous|success_)|anon_put_write|test_100_continue$",
    "without a signature, all that is not public is a 403": r"(raw_get|delete_key)_bucket_gone|list_buckets_anonymous",
    "policies only let everybody read their own bucket": r"policy_(another|set_condition|get_obj|put_obj)"
    r"|tags_.*_public|bucket_with_policy|with_policy_prefix",
    "there is no public access block, and no policy status": r"_(put|delete)_public_block|public_block_deny"
    r"|block_public|ignore_public|policy_status",
    "a filter with several terms needs And": r"lifecycle_expiration_(size|(versioned_|noncur_)?tags)",
    "it needs days that last seconds": r"test_lifecycle(v2|_noncur|_deletemarker|_multipart)?_expiration"
    r"($|_versioning|_newer|_with_days)",
    "rules run at once, before the test has counted its objects": r"lifecycle_expiration_date",
    "each field of a form needs a condition": r"post_object_upload_checksum",
    "x-amz-delete-marker is sent only if true": r"delete_marker_(nonversioned|expiration)",
    "only a preflight names the allowed methods": r"cors_origin",
    "Signature Version 2 is only for links and forms": r"cors_presigned_.*_v2",
    "ceph's own": r"unordered|appendobject|bucket_head_extended",
    "S3 itself has no such conditions": r"put_object_ifnonmatch_(good|failed)$|current_(object_)?if_"
    r"|delete_objects?_(version_)?if_match",
    "S3 answers as Kintsugi does, says its documentation": r"expires_out|authenticated_expired|object_checksum_"
    r"|put_object_if_match|resend_first|prefix_unreadable$",
    "keys may have any bytes": r"object_read_unreadable",
    "the client writes headers as UTF-8 and reads them as Latin-1": r"set_get_unicode_metadata",
    "there are no torrents": r"torrent",
}

CONFIGURATION = """
[DEFAULT]
host = {host}
port = {port}
is_secure = False
[fixtures]
bucket prefix = k-{{random}}-
iam name prefix = s3-tests-
iam path prefix = /s3-tests/
[s3 main]
{user}
[s3 alt]
{user}
[s3 tenant]
tenant = none
{user}
[iam]
{user}
[iam root]
{user}
[iam alt root]
{user}
"""

PLUGIN = """
import functools
import re

LEFT_OUT = {left_out!r}

def pytest_collection_modifyitems(config, items):
    # Before and after each test it makes four clients, which takes longer than the test.
    import s3tests.functional as common
    for name in ["get_client", "get_alt_client", "get_tenant_client", "get_iam_client"]:
        setattr(common, name, functools.cache(getattr(common, name)))
    counts, kept = {{}}, []
    for item in items:
        words = [item.originalname] + [mark.name for mark in item.iter_markers()]
        reasons = [reason for reason, pattern in LEFT_OUT.items() if any(re.search(pattern, word) for word in words)]
        if reasons:
            counts[reasons[0]] = counts.get(reasons[0], 0) + 1
        else:
            kept.append(item)
    items[:] = kept
    for reason, count in counts.items():
        print(f"left out {{count}}: {{reason}}")
"""


def main():
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    folder = os.path.abspath(sys.argv[1])
    program = os.path.abspath(sys.argv[2] if len(sys.argv) > 2 else ".build/release/kintsugi")
    with tempfile.TemporaryDirectory() as directory:
        cluster = Cluster(program, os.path.join(directory, "cluster"))
        try:
            # Some tests count all buckets.
            cluster.client(1).delete_bucket(Bucket=BUCKET)
            host, port = cluster.nodes[1].rsplit(":", 1)
            user = "\n".join(
                [
                    "display_name = kintsugi",
                    "user_id = kintsugi",
                    "email = none@example.com",
                    f"access_key = {cluster.key['access_key']}",
                    f"secret_key = {cluster.key['secret_key']}",
                ]
            )
            with open(os.path.join(directory, "s3tests.conf"), "w", encoding="utf-8") as file:
                file.write(CONFIGURATION.format(host=host, port=port, user=user))
            with open(os.path.join(directory, "left_out.py"), "w", encoding="utf-8") as file:
                file.write(PLUGIN.format(left_out=LEFT_OUT))
            words = sys.argv[3:] or ["s3tests/functional/test_s3.py", "-q", "--tb=line", "--no-header"]
            environment = os.environ | {"S3TEST_CONF": os.path.join(directory, "s3tests.conf"), "PYTHONPATH": directory}
            command = [sys.executable, "-m", "pytest", "-p", "left_out", "-W", "ignore", *words]
            return subprocess.run(command, cwd=folder, env=environment, check=False).returncode
        finally:
            cluster.run("cluster", "stop")


if __name__ == "__main__":
    sys.exit(main())
