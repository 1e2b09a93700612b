"""A node whose peers have gone silent sends its clients away."""

import time

import pytest
from botocore.exceptions import ClientError

from harness.nodes import NODES, Cluster
from harness.sickness import stopped
from harness.spaces import Bucket
from harness.testing import BINARY, PORT

# For how long a node waits for another to store a chunk.
CHUNK_TIMEOUT = 10
IN_CHUNKS = 1


def test_an_upload_does_not_wait_for_its_chunks_timeout(tmp_path):
    with Cluster(BINARY, tmp_path, PORT) as cluster:
        cluster.start(*NODES)
        cluster.ask("space", "create", "files", "--kind", "files")
        bucket = Bucket(cluster, "files")
        for node in (*NODES, 1):
            bucket.write(node, IN_CHUNKS)
        with stopped(cluster.pid(2)), stopped(cluster.pid(3)):
            # A thread that still runs could store the chunk, and the outcome would be unknown.
            cluster.suspend(2)
            cluster.suspend(3)
            began = time.monotonic()
            with pytest.raises(ClientError) as refusal:
                bucket.write(1, IN_CHUNKS)
            assert time.monotonic() - began < CHUNK_TIMEOUT
        assert refusal.value.response["ResponseMetadata"]["HTTPStatusCode"] == 503
