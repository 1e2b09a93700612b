"""A node that has missed the deletion of a bucket does not say that it exists."""

import contextlib
import http.client
from urllib.parse import urlsplit

from harness.nodes import TIMEOUT, eventually
from harness.sickness import stopped
from harness.spaces import Bucket
from harness.testing import three_nodes

# The node may learn of the deletion before it reads the request, so one round proves little.
ROUNDS = 3


def status_after_a_missed_deletion(cluster, awake, late, method, operation):
    eventually("all nodes", cluster.is_up)
    awake.create_bucket(Bucket="passing")
    late.list_objects_v2(Bucket="passing")
    url = urlsplit(late.generate_presigned_url(operation, {"Bucket": "passing"}))
    with contextlib.closing(http.client.HTTPConnection(url.netloc, timeout=TIMEOUT)) as link:
        with stopped(cluster.pid(3)):
            awake.delete_bucket(Bucket="passing")
            link.request(method, f"{url.path}?{url.query}")
        return link.getresponse().status


def test_a_bucket_is_missing_and_can_be_made_again(tmp_path):
    with three_nodes(tmp_path / "nodes") as (cluster, kintsugi):
        kintsugi("space", "create", "data", "--kind", "files")
        clients = Bucket(cluster, "data")
        awake, late = clients.client(1), clients.client(3)
        for _ in range(ROUNDS):
            assert status_after_a_missed_deletion(cluster, awake, late, "HEAD", "head_bucket") == 404
            assert status_after_a_missed_deletion(cluster, awake, late, "PUT", "create_bucket") == 200
            assert awake.list_objects_v2(Bucket="passing")["KeyCount"] == 0
