"""A disk that fails while a starting node looks through its chunks loses none of them."""

import os
import subprocess

import pytest

from harness.nodes import ENVIRONMENT, Cluster, eventually
from harness.spaces import Bucket
from harness.testing import BINARY, PORT

SHIM = """
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#define NEXT(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

static int fails(int listing, off_t offset) {
    static int failures;
    char thread[16];
    prctl(PR_GET_NAME, thread);
    if (!strstr(thread, "chunks") || !(WHEN)) return 0;
    failures++;
    return errno = EIO;
}

DIR *opendir(const char *path) { return fails(1, -1) ? NULL : NEXT(opendir)(path); }
ssize_t pread(int fd, void *to, size_t count, off_t at) { return fails(0, at) ? -1 : NEXT(pread)(fd, to, count, at); }
"""


@pytest.mark.long
@pytest.mark.parametrize(
    ("when", "passes"),
    [("listing && !failures", True), ("!listing && !failures", True), ("!listing", False), ("offset == 0", False)],
)
def test_the_only_copy_outlives_a_read_error(tmp_path, monkeypatch, when, passes):
    shim, body = str(tmp_path / "shim.so"), os.urandom(100_000)
    words = ["cc", "-shared", "-fPIC", f"-DWHEN={when}", "-xc", "-", "-o", shim]
    subprocess.run(words, input=SHIM, text=True, check=True)
    with Cluster(BINARY, tmp_path, PORT) as cluster:
        cluster.founders = [1]
        cluster.start(1)
        cluster.ask("space", "create", "data", "--kind", "files")
        s3 = Bucket(cluster, "data").client(1)
        for key in ("kept", "deleted"):
            s3.put_object(Bucket="data", Key=key, Body=body)
        cluster.stop(1)
        with monkeypatch.context() as patch:
            patch.setitem(ENVIRONMENT, "LD_PRELOAD", shim)
            cluster.start(1)
        s3.put_object(Bucket="data", Key="new", Body=body)
        if not passes:
            s3.delete_object(Bucket="data", Key="deleted")
            s3.delete_object(Bucket="data", Key="new")
            newest = max((cluster.data(1) / "chunks").glob("*.chunks"))
            with newest.open("rb") as segment:
                eventually("the deleted chunks to go", lambda: os.pread(segment.fileno(), 1, 0) == b"\0")
            cluster.stop(1)
            cluster.start(1)
        assert s3.get_object(Bucket="data", Key="kept")["Body"].read() == body
