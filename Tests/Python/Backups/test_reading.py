"""How much a backup of a bucket asks of the cluster."""

import random
import subprocess
from types import SimpleNamespace

import pytest
from restoring import Space, build_shim

from harness.nodes import ENVIRONMENT, TIMEOUT
from harness.testing import BINARY, PORT, one_node

MIB = 1 << 20

# Counts a program's calls of `send` and the bytes that it receives, and prints both when the program ends.
METER = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdio.h>
#include <sys/types.h>

static _Atomic long sends, received;

ssize_t send(int socket, const void *bytes, size_t count, int flags) {
    ssize_t (*next)(int, const void *, size_t, int) = dlsym(RTLD_NEXT, "send");
    sends++;
    return next(socket, bytes, count, flags);
}

ssize_t recv(int socket, void *bytes, size_t count, int flags) {
    ssize_t (*next)(int, void *, size_t, int) = dlsym(RTLD_NEXT, "recv");
    ssize_t result = next(socket, bytes, count, flags);
    if (result > 0) received += result;
    return result;
}

__attribute__((destructor)) static void report(void) { fprintf(stderr, " %ld %ld", sends, received); }
"""


@pytest.fixture(scope="module")
def meter(tmp_path_factory):
    return build_shim(tmp_path_factory.mktemp("meter"), METER)


def back_up(kintsugi, meter, target):
    command = [BINARY, "backup", "create", target, *kintsugi.flags]
    environment = ENVIRONMENT | {"LD_PRELOAD": str(meter)}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=TIMEOUT, check=True)
    requests, reply_bytes = map(int, done.stderr.split()[-2:])
    return SimpleNamespace(requests=requests, reply_bytes=reply_bytes)


def restored(kintsugi, target):
    Space(kintsugi, "media").write({})
    kintsugi("backup", "restore", target, "--space", "media", "--replace")
    return Space(kintsugi, "media").read()


def test_a_backup_reads_only_the_large_files_that_have_changed(tmp_path, meter):
    draw = random.Random(1).randbytes
    files = {"kept": draw(5 * MIB + 1), "also/kept": draw(3 * MIB), "replaced": draw(MIB), "small": draw(100)}
    with one_node(tmp_path / "k", PORT) as kintsugi:
        bucket = Space.create(kintsugi, "media", "files", files)
        assert back_up(kintsugi, meter, tmp_path / "b").reply_bytes > 9 * MIB
        files["replaced"] = draw(MIB)
        bucket.s3.put_object(Bucket="media", Key="replaced", Body=files["replaced"])
        assert MIB < back_up(kintsugi, meter, tmp_path / "b").reply_bytes < 2 * MIB
        assert back_up(kintsugi, meter, tmp_path / "b").reply_bytes < MIB

        # The latest backup owns what it shares.
        for earlier in kintsugi("backup", "list", tmp_path / "b")["backups"][:-1]:
            kintsugi("backup", "remove", tmp_path / "b", "--id", earlier["id"])
        assert restored(kintsugi, tmp_path / "b") == files


def test_a_backup_reads_an_unchanged_file_again_if_its_earlier_copy_is_damaged(tmp_path, meter):
    files = {"film": random.Random(2).randbytes(4 * MIB)}
    with one_node(tmp_path / "k", PORT) as kintsugi:
        Space.create(kintsugi, "media", "files", files)
        back_up(kintsugi, meter, tmp_path / "b")
        pack = max((path for path in (tmp_path / "b").rglob("*") if path.is_file()), key=lambda p: p.stat().st_size)
        with pack.open("r+b") as file:
            file.seek(2 * MIB)
            file.write(bytes(100))
        assert back_up(kintsugi, meter, tmp_path / "b").reply_bytes > 4 * MIB
        assert restored(kintsugi, tmp_path / "b") == files


def test_a_backup_reads_many_small_files_with_each_request(tmp_path, meter):
    draw = random.Random(3).randbytes
    files = {f"note{number}": draw(number) for number in range(100)}
    # These fill a reply to its limit.
    files |= {f"page{number}": draw((64 << 10) - 1) for number in range(70)}
    with one_node(tmp_path / "k", PORT) as kintsugi:
        Space.create(kintsugi, "media", "files", files)
        traffic = back_up(kintsugi, meter, tmp_path / "b")
        assert traffic.requests < len(files) / 2
        assert traffic.reply_bytes > sum(map(len, files.values()))
        assert restored(kintsugi, tmp_path / "b") == files
