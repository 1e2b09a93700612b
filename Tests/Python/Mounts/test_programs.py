"""Several programs at once, on two mounts and S3, over the same three names, and then on one file.

A seed fixes the calls, but not how they interleave. SEED is the first one, and MINUTES the length of the long run.
"""

import contextlib
import errno
import itertools
import mmap
import os
import random
import shutil
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest
import shared_files
from file_model import LINE_BYTES, LOOSE, READS, Call, unexplained

from harness.mounts import mounted
from harness.spaces import Bucket
from harness.testing import three_nodes

NAMES = "abc"
CHANGES = ["append", "append", "rename", "rename", "link", "unlink", "truncate", "put", "delete"]
PROGRAMS = 5
FIRST_SEED = int(os.environ.get("SEED", "1"))

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="mounts need root")


def plan(seed):
    """Phases, each a list of programs that run at once, each a list of calls."""
    chance = random.Random(seed)
    numbers = itertools.count()

    def call(kinds, name=None, mount=None):
        kind, name = chance.choice(kinds), name or chance.choice(NAMES)
        mount = chance.randrange(2) if mount is None else mount
        other = chance.choice(NAMES.replace(name, "")) if kind in ("rename", "link") else ""
        line = b"%03d " % next(numbers) * (LINE_BYTES // 4) if kind in ("append", "put") else b""
        return Call("s3" if kind in ("put", "delete", "get") else mount, kind, name, other, line)

    yield [[call(["append", "put"], name)] for name in NAMES]
    for _ in range(3):
        # One kernel learns a name, which then changes elsewhere.
        mount, name = chance.randrange(2), chance.choice(NAMES)
        change = call(CHANGES, name, 1 - mount)
        yield [[call(["read", "keep"], name, mount), call(["stat"], name, mount), change]]
        if change.other and chance.random() < 0.5:
            yield [[replace(change, place=mount)]]
        telling = READS if change.kind in ("append", "truncate") else ["append"]
        kinds = chance.choice([telling, telling, CHANGES + READS + LOOSE])
        yield [[call(kinds, name, mount)] for _ in range(chance.choice([1, PROGRAMS, PROGRAMS]))]
        yield [[call(["get"], name) for name in NAMES]]
    yield [[call(CHANGES * 2 + READS + LOOSE) for _ in range(3)] for _ in range(PROGRAMS)]
    yield [[call(kinds, name) for name in NAMES] for kinds in (["get"], READS)]


def copy(kind, source, target):
    if kind == "mmap":
        # The file may be empty, or be truncated. The kernel reads the mapping, so that gives EFAULT and not SIGBUS.
        with contextlib.suppress(ValueError), mmap.mmap(source, 0, prot=mmap.PROT_READ) as mapping:
            try:
                os.write(target, mapping)
            except OSError as error:
                if error.errno != errno.EFAULT:
                    raise
        return
    step = {
        "read": lambda: os.write(target, os.read(source, 1 << 20)),
        "copy_file_range": lambda: os.copy_file_range(source, target, 1 << 20),
        "sendfile": lambda: os.sendfile(target, source, None, 1 << 20),
    }[kind]
    while step():
        pass


def on_mount(call, folder, kept):
    path = folder / call.name
    if call.kind in READS:
        scratch = folder / f"copy-{id(call)}" if call.kind == "copy_file_range" else os.memfd_create("copy")
        with open(scratch, "w+b", buffering=0) as target, contextlib.ExitStack() as stack:
            # Python's own `open` calls `fstat`, which would refresh the size.
            source = os.open(path, os.O_RDONLY)
            stack.callback(os.close, source)
            copy(call.kind, source, target.fileno())
            return os.pread(target.fileno(), 1 << 20, 0)
    if call.kind == "append":
        with path.open("ab", buffering=0) as file:
            file.write(call.line)
            os.fsync(file)
    elif call.kind == "keep":
        kept.callback(os.close, os.open(path, os.O_RDWR))
    else:
        arguments = [folder / call.other] if call.other else {"truncate": [0], "chmod": [0o640]}.get(call.kind, [])
        getattr(os, call.kind)(path, *arguments)
    return None


def on_s3(call, s3, key):
    if call.kind == "put":
        s3.put_object(Bucket="data", Key=key, Body=call.line)
    elif call.kind == "delete":
        s3.delete_object(Bucket="data", Key=key)
    else:
        try:
            return s3.get_object(Bucket="data", Key=key)["Body"].read()
        except s3.exceptions.NoSuchKey:
            return "ENOENT"
    return None


def record(seed, roots, s3):
    folders = [root / str(seed) for root in roots]
    folders[0].mkdir()
    start = time.monotonic()

    def run(program):
        for call in program:
            call.began = time.monotonic() - start
            try:
                if call.place == "s3":
                    call.result = on_s3(call, s3, f"{seed}/{call.name}")
                else:
                    call.result = on_mount(call, folders[call.place], kept)
            except OSError as error:
                call.result = errno.errorcode[error.errno]
            call.ended = time.monotonic() - start
        return program

    with contextlib.ExitStack() as kept, ThreadPoolExecutor(PROGRAMS) as pool:
        history = [call for phase in plan(seed) for program in pool.map(run, phase) for call in program]
    shutil.rmtree(folders[0])
    return sorted(history, key=lambda call: call.began)


def share(seed, roots):
    folders = [root / f"shared-{seed}" for root in roots]
    folders[0].mkdir()
    found = shared_files.findings(seed, folders)
    shutil.rmtree(folders[0])
    return found


@contextlib.contextmanager
def faults(cluster):
    """Kills and freezes the nodes that the mounts ask first. Node 3 stays, because S3's calls are not repeated."""
    chance, ended = random.Random(FIRST_SEED), threading.Event()

    def inject():
        count = 0
        while not ended.wait(chance.uniform(2, 8)):
            node, is_killed = chance.choice([1, 2]), chance.random() < 0.5
            cluster.kill(node) if is_killed else cluster.suspend(node)
            time.sleep(chance.uniform(0.2, 3))
            cluster.start(node) if is_killed else os.kill(cluster.pid(node), signal.SIGCONT)
            count += 1
        print(f"{count} faults")

    with ThreadPoolExecutor(1) as pool:
        injector = pool.submit(inject)
        try:
            yield
        finally:
            ended.set()
        injector.result()


def check(seeds, folder, has_faults=False):
    findings, calls = [], 0
    with three_nodes(folder / "nodes") as (cluster, kintsugi):
        kintsugi("space", "create", "data", "--kind", "files")
        s3 = Bucket(cluster, "data").client(3)
        # The second mount cannot tell its callers apart, as in a container.
        apart = ["unshare", "--pid", "--kill-child"]
        with (
            mounted(cluster, "a", [1, 2, 3]) as one,
            mounted(cluster, "b", [2, 3, 1], launcher=apart) as other,
            faults(cluster) if has_faults else contextlib.nullcontext(),
        ):
            for seed in seeds:
                history = record(seed, [one, other], s3)
                calls += len(history)
                if culprit := unexplained(history):
                    findings.append(seed)
                    earlier = (call for call in history if call.began < culprit.ended)
                    print(f"seed {seed}: no order explains {culprit}", *earlier, sep="\n  ")
                for finding in share(seed, [one, other]):
                    findings.append(seed)
                    print(f"seed {seed}: {finding}")
                # It leaves the processors to others for at least half of the time.
                time.sleep(min(history[-1].ended, 1))
    print(f"{calls} calls")
    assert not findings


@pytest.mark.parametrize(
    ("between", "returned", "is_allowed"), [("get", 7, True), ("get", 5, False), ("put", 7, False)]
)
def test_the_model_lets_a_name_linger_only_during_its_rename(between, returned, is_allowed):
    history = [
        Call("s3", "put", "a", line=b"old", began=0, ended=1),
        Call(0, "rename", "a", "b", began=2, ended=returned),
        Call("s3", between, "a", line=b"new", began=3, ended=4, result="ENOENT" if between == "get" else None),
        Call(0, "read", "a", began=6, ended=8, result=b"old"),
    ]
    assert (unexplained(history) is None) == is_allowed


def test_a_few_seeds(tmp_path):
    check(range(FIRST_SEED, FIRST_SEED + 15), tmp_path)


@pytest.mark.long
def test_many_seeds(tmp_path):
    end = time.monotonic() + 60 * float(os.environ.get("MINUTES", "30"))
    check(itertools.takewhile(lambda _: time.monotonic() < end, itertools.count(FIRST_SEED)), tmp_path, has_faults=True)
