"""Two mounts and S3 on one bucket: what a mount saves by its cache, and the promises that it keeps all the same."""

import contextlib
import fcntl
import json
import mmap
import os
import shutil
import signal
import subprocess
import sys
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis

from harness.mounts import mounted
from harness.nodes import HOST, NODES, Cluster, eventually
from harness.spaces import Bucket
from harness.testing import BINARY, PORT

# Longer than the kernel keeps attributes.
A_SECOND = 1.2

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="mounts need root")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(BINARY, tmp_path_factory.mktemp("mounts"), PORT) as cluster:
        cluster.start(*NODES)
        cluster.ask("space", "create", "data", "--kind", "files")
        yield cluster


@pytest.fixture(scope="module")
def roots(cluster):
    with mounted(cluster, "a", [1, 2, 3]) as one, mounted(cluster, "b", [2, 3, 1]) as other:
        yield one, other


@pytest.fixture
def mounts(roots, request):
    """A new directory, as each mount has it."""
    (roots[0] / request.node.name).mkdir()
    return [root / request.node.name for root in roots]


@pytest.fixture(scope="module")
def contained(cluster):
    """A mount that cannot tell its callers apart, as in a container."""
    with mounted(cluster, "contained", NODES, launcher=["unshare", "--pid", "--kill-child"]) as root:
        yield root


@pytest.fixture(scope="module")
def s3(cluster):
    return Bucket(cluster, "data").client(3)


def requests(cluster):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    pages = [opener.open(f"http://{cluster.address(node, 'console')}/metrics").read().decode() for node in NODES]
    lines = [line for page in pages for line in page.splitlines() if line.startswith("kintsugi_requests_total")]
    count = sum(float(line.split()[-1]) for line in lines if 'space="data"' in line)
    assert count > 0
    return count


def entries(cluster):
    with redis.Redis(HOST, cluster.port(1, "redis")) as client:
        status = json.loads(client.execute_command("KINTSUGI", "STATUS"))
    return next(group["commit"] for group in status["groups"] if group["group"] == "data")


def fill(directory, count=100):
    files = [directory / str(number) for number in range(count)]
    for file in files:
        file.write_text("text")
    return files


def test_stat_asks_for_no_single_file(cluster, mounts):
    files = fill(mounts[0])
    for _ in range(2):
        time.sleep(A_SECOND)
        before = requests(cluster)
        assert [file.stat().st_size for file in files] == [4] * len(files)
    assert requests(cluster) - before < len(files) / 2


def test_reading_writes_no_entry_for_each_file(cluster, mounts):
    names = [file.name for file in fill(mounts[0])]
    before = entries(cluster)
    assert {(mounts[1] / name).read_text() for name in names} == {"text"}
    assert entries(cluster) - before < len(names) / 4


def test_names_lock_and_signal(mounts):
    one, other = (mount / "lock" for mount in mounts)
    for pause in [0, 0, A_SECOND, 0]:
        one.touch(exist_ok=False)
        assert os.listdir(mounts[1]) == ["lock"]
        time.sleep(pause)
        os.listdir(mounts[1].parent)
        one.unlink()
        other.touch(exist_ok=False)
        other.unlink()
        one.mkdir()
        with pytest.raises(FileExistsError):
            other.mkdir()
        one.rmdir()
        other.mkdir()
        other.rmdir()


def test_stat_sees_a_name_change_its_file_within_a_second(mounts, s3):
    one, other = mounts
    for name in ["replaced", "removed", "grown", "kind"]:
        (one / name).write_text("old")
    with (other / "replaced").open() as reader:
        assert [(other / name).stat().st_size for name in ["removed", "grown", "kind"]] == [3, 3, 3]
        s3.put_object(Bucket="data", Key=f"{one.name}/replaced", Body=b"newer")
        (one / "removed").unlink()
        (one / "grown").write_text("longer")
        (one / "kind").unlink()
        (one / "kind/inner").mkdir(parents=True)
        time.sleep(A_SECOND)
        assert (other / "grown").stat().st_size == 6
        assert not (other / "removed").exists()
        eventually("the new file", lambda: (other / "replaced").stat().st_size == 5)
        eventually("the new directory", (other / "kind/inner").is_dir)
        assert reader.read() == "old"


def test_a_working_directory_follows_its_rename_and_a_path_does_not(mounts):
    one, other = mounts
    (one / "site").mkdir()
    for name in ["page", "junk"]:
        (one / "site" / name).write_text("old")
    assert (other / "site/page").read_text() == "old"
    directory = os.open(other / "site", os.O_RDONLY)
    (one / "site").rename(one / "previous")
    (one / "site").mkdir()
    for name in ["page", "junk"]:
        (one / "site" / name).write_text("new")
    assert (other / "site/page").read_text() == "new"
    os.unlink("junk", dir_fd=directory)
    os.mkdir("made", dir_fd=directory)
    assert sorted(os.listdir(directory)) == sorted(os.listdir(one / "previous")) == ["made", "page"]
    assert sorted(os.listdir(other / "site")) == ["junk", "page"]
    os.close(directory)


@pytest.mark.skipif(tuple(map(int, os.uname().release.split(".")[:2])) < (6, 6), reason="needs Linux 6.6")
def test_an_appending_write_stays_whole(mounts):
    sizes = [1500] * 25 + [1_000_000]

    def append(writer):
        for size in sizes:
            with (mounts[writer % 2] / "log").open("ab" if writer < 4 else "a+b", buffering=0) as log:
                assert log.write(b"%d" % writer * (size - 1) + b"\n") == size

    (mounts[0] / "log").touch()
    with ThreadPoolExecutor(6) as pool:
        list(pool.map(append, range(6)))
    lines = (mounts[0] / "log").read_bytes().splitlines()
    assert sorted((len(line) + 1, len(set(line))) for line in lines) == sorted((size, 1) for size in sizes * 6)


def test_an_append_without_privileges_clears_the_set_id_bits(mounts):
    program = mounts[0] / "program"
    program.touch()
    program.chmod(0o6777)
    subprocess.run(["setpriv", "--bounding-set=-fsetid", "sh", "-c", f"echo >> {program}"], check=True)
    assert [(mount / "program").stat().st_mode & 0o7777 for mount in mounts] == [0o777, 0o777]


def test_the_content_type_follows_the_extension(mounts, s3):
    one = mounts[0]
    for name in ["style.CSS", ".page.tmp", "unknown.kind"]:
        (one / name).write_text("text")
    (one / ".page.tmp").rename(one / "page.html")
    s3.put_object(Bucket="data", Key=f"{one.name}/given.html", Body=b"", ContentType="text/x-given")
    (one / "given.html").write_text("text")
    types = {name: s3.head_object(Bucket="data", Key=f"{one.name}/{name}")["ContentType"] for name in os.listdir(one)}
    assert types == {
        "style.CSS": "text/css",
        "page.html": "text/html",
        "unknown.kind": "binary/octet-stream",
        "given.html": "text/x-given",
    }


@contextlib.contextmanager
def frozen(cluster, node):
    os.kill(cluster.pid(node), signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(cluster.pid(node), signal.SIGCONT)


@contextlib.contextmanager
def dead(cluster, node):
    cluster.kill(node)
    try:
        yield
    finally:
        cluster.start(node)


@pytest.mark.parametrize("fault", [frozen, dead])
def test_promises_hold_while_each_node_fails(cluster, mounts, fault):
    one, other = mounts
    (one / "lock").touch()
    with (one / "lock").open() as holder, (other / "lock").open() as rival:
        fcntl.flock(holder, fcntl.LOCK_EX)
        for node in NODES:
            for name in ["written", "deleted", "watched"]:
                (one / name).write_text("old")
                assert (other / name).read_text() == "old"
            with (other / "deleted").open() as reader, fault(cluster, node):
                (one / "deleted").unlink()
                for name in ["written", "watched"]:
                    (one / name).write_text("x" * (node + 3))
                assert (other / "written").read_text() == "x" * (node + 3)
                time.sleep(A_SECOND)
                assert (other / "watched").stat().st_size == node + 3
                assert not (other / "deleted").exists()
                with pytest.raises(BlockingIOError):
                    fcntl.flock(rival, fcntl.LOCK_EX | fcntl.LOCK_NB)
                assert os.pread(reader.fileno(), 9, 0) == b"old"


@pytest.mark.parametrize("change", ["chmod", "link", "setxattr"])
def test_a_change_by_path_reaches_the_file_that_has_the_name(mounts, change):
    here, there = (mount / "log" for mount in mounts)
    # The feed may expire the name just in time, but not three times in a row.
    for turn in range(3):
        here.write_text("old")
        assert there.read_text() == "old"
        here.rename(here.with_name(f"rotated{turn}"))
        here.write_text("new")
        if change == "chmod":
            there.chmod(0o600)
            assert os.stat(here.with_name(f"rotated{turn}")).st_mode & 0o777 != 0o600
            eventually("the new mode", lambda: here.stat().st_mode & 0o777 == 0o600, 10)
        elif change == "link":
            os.link(there, there.with_name(f"link{turn}"))
            assert here.with_name(f"link{turn}").read_text() == "new"
        else:
            os.setxattr(there, "user.turn", b"set")
            with here.open() as file:
                assert os.getxattr(file.fileno(), "user.turn") == b"set"
        here.unlink()


def test_an_open_misses_no_replacement_of_a_file_with_two_names(mounts):
    here, there = (mount / "name" for mount in mounts)
    here.write_text("0")
    for turn in range(5):
        assert there.read_text() == str(turn)
        os.link(there, there.with_name(f"link{turn}"))
        here.unlink()
        here.write_text(str(turn + 1))
    assert [there.with_name(f"link{turn}").read_text() for turn in range(5)] == list("01234")


def test_extended_attributes_are_at_most_a_second_old(mounts):
    here, there = (mount / "file" for mount in mounts)
    here.touch()
    assert os.listxattr(there) == []
    os.setxattr(here, "user.state", b"done")
    time.sleep(A_SECOND)
    assert os.listxattr(there) == ["user.state"]


def test_descriptors_from_before_and_after_a_rename_share_the_file(mounts):
    one, other = mounts
    (one / "old").write_text("one")
    with (other / "old").open("rb", buffering=0) as reader:
        assert reader.read() == b"one"
        (one / "old").rename(one / "new")
        with (other / "new").open("r+b", buffering=0) as writer:
            assert os.path.sameopenfile(reader.fileno(), writer.fileno())
            writer.write(b"two, three")
            eventually("the write", lambda: os.pread(reader.fileno(), 99, 0) == b"two, three")
        with open(f"/proc/self/fd/{reader.fileno()}") as again:
            assert again.read() == "two, three"


def test_without_the_name_cache_a_path_never_leads_to_a_renamed_directory(cluster, mounts):
    here = mounts[0] / "work"
    here.mkdir()
    with mounted(cluster, "uncached", NODES, "--no-name-cache") as root:
        there = root / mounts[0].name / "work"
        assert there.is_dir()
        here.rename(here.with_name("done"))
        here.mkdir()
        subprocess.run(["touch", "made"], cwd=there, check=True)
    assert os.listdir(here) == ["made"]


def test_without_the_name_cache_a_renamed_pipe_keeps_its_attributes(cluster, mounts):
    os.mkfifo(mounts[0] / "pipe")
    with mounted(cluster, "nameless", NODES, "--no-name-cache") as root:
        descriptors = [os.open(root / mounts[0].name / "pipe", flags) for flags in (os.O_RDWR, os.O_PATH)]
        renamed = (mounts[0] / "pipe").rename(mounts[0] / "renamed")
        time.sleep(A_SECOND)
        for descriptor in descriptors:
            assert os.fstat(descriptor).st_ino == renamed.stat().st_ino
            os.close(descriptor)


def test_a_mount_stays_with_its_bucket(cluster, s3, tmp_path):
    s3.create_bucket(Bucket="books")
    cluster.ask("backup", "create", str(tmp_path), "--space", "books")
    with mounted(cluster, "books", NODES, space="books") as root:
        log = os.open(root / "log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
        number = os.fstat(log).st_ino
        cluster.ask("backup", "restore", str(tmp_path), "--space", "books", "--replace")
        with mounted(cluster, "restored", NODES, space="books") as restored:
            (restored / "invoice").touch()
            # This protects it from mounts of earlier releases.
            assert (restored / "invoice").stat().st_ino > number + 1000
        os.write(log, b"line")
        with pytest.raises(OSError, match="No such device"):
            os.close(log)
        assert "mount again" in root.with_suffix(".log").read_text()


def test_programs_wait_at_the_same_time(cluster, mounts):
    (mounts[0] / "page").touch()
    programs, seconds = 16, 3
    with mounted(cluster, "impatient", [3], "--wait", str(seconds)) as root:
        page = os.open(root / mounts[0].name / "page", os.O_PATH)

        def read(_):
            with pytest.raises(OSError, match="Input/output"):
                os.open(f"/proc/self/fd/{page}", os.O_RDONLY)

        with dead(cluster, 3), ThreadPoolExecutor(programs) as pool:
            began = time.monotonic()
            list(pool.map(read, range(programs)))
            assert seconds <= time.monotonic() - began < programs * seconds / 2
        os.close(page)


@pytest.mark.parametrize("wait", [0, A_SECOND])
@pytest.mark.parametrize("change", ["unlink", "remove_tree", "move_directory"])
def test_a_mapped_file_stays_one_file_when_other_names_change(mounts, change, wait):
    one, other = mounts
    for name in ("live", "copy"):
        (one / name).mkdir()
    path = one / "live/f"
    path.write_bytes(bytes(4096))
    os.link(path, one / "copy/f")
    with path.open("r+b") as first, mmap.mmap(first.fileno(), 0) as mapping:
        if change == "unlink":
            (other / "copy/f").unlink()
        elif change == "remove_tree":
            shutil.rmtree(other / "copy")
        else:
            (other / "live").rename(other / "moved")
            path = one / "moved/f"
        time.sleep(wait)
        with path.open("r+b", buffering=0) as second:
            mapping[0:1] = b"m"
            assert second.read(1) == b"m"
            second.write(b"w")
            os.fsync(second)
        os.link(path, one / "link")
        mapping.flush()
    assert (other / "link").read_bytes()[:2] == b"mw"


@pytest.mark.parametrize("name", ["f", "renamed"])
def test_an_older_mapping_does_not_undo_a_write(mounts, name):
    one, other = mounts
    (one / "f").write_bytes(bytes(4096))
    with (one / "f").open("r+b") as first, mmap.mmap(first.fileno(), 0) as mapping:
        os.truncate(other / "f", 5000)
        (other / "f").rename(other / name)
        with (one / name).open("r+b") as second:
            time.sleep(A_SECOND)
            mapping[0:1] = b"m"
            os.pwrite(second.fileno(), b"ww", 1)
            os.fsync(second)
        mapping.flush()
        assert (other / name).read_bytes()[:3] == b"mww"
        eventually("the mapping to show the write", lambda: mapping[:3] == b"mww")
        mapping[2:3] = b"m"
        mapping.flush()
    assert (other / name).read_bytes()[:3] == b"mwm"


@pytest.mark.parametrize("name", ["f", "renamed"])
def test_two_mappings_keep_each_others_writes(mounts, name):
    one, other = mounts
    (one / "f").write_bytes(bytes(4096))
    with (one / "f").open("r+b") as first, mmap.mmap(first.fileno(), 0) as older:
        if name == "f":
            os.truncate(other / "f", 5000)
        (other / "f").rename(other / name)
        with (one / name).open("r+b") as second, mmap.mmap(second.fileno(), 0) as newer:
            for turn in range(1, 7):
                older[0] = newer[1] = turn
                for mapping in (older, newer) if turn % 2 else (newer, older):
                    mapping.flush()
                assert older[:2] == newer[:2] == (other / name).read_bytes()[:2] == bytes([turn, turn])


def test_a_mapped_file_stays_whole_under_a_name_that_was_contested(mounts):
    one, other = mounts
    (one / "f").write_bytes(bytes(4096))
    with (one / "f").open("r+b") as first, mmap.mmap(first.fileno(), 0) as mapping:
        mapping[0:1] = b"m"
        for name in "abc":
            (one / name).touch()
            (other / name).unlink()
            with pytest.raises(FileNotFoundError):
                os.open(one / name, os.O_RDONLY)
            os.link(one / "f", one / name)
            os.close(os.open(one / name, os.O_RDWR))


def test_memory_that_cannot_be_shared_is_refused(mounts, contained):
    here, there = contained / mounts[0].name, mounts[0]
    (here / "f").write_bytes(bytes(4096))
    os.link(here / "f", here / "copy")
    with (here / "f").open("r+b") as first, mmap.mmap(first.fileno(), 0) as mapping:
        mapping[0:1] = b"m"
        (there / "copy").unlink()
        with pytest.raises(OSError, match="busy"):
            os.open(here / "f", os.O_RDWR)
        assert (here / "f").read_bytes()[:1] == b"m"

    def opens():
        with contextlib.suppress(OSError), (here / "f").open("r+b"):
            return True

    eventually("the release of the mapping", opens)


def test_a_bind_mounted_file_follows_its_size(mounts, contained, tmp_path):
    here, there, bound = contained / mounts[0].name / "f", mounts[0] / "f", tmp_path / "bound"
    here.write_bytes(b"the first edition")
    here.read_bytes()
    bound.touch()
    with contextlib.ExitStack() as stack:
        subprocess.run(["mount", "--bind", here, bound], check=True)
        stack.callback(subprocess.run, ["umount", "--lazy", bound], check=True)
        for edition in (b"short", b"a much longer third edition", b"brief"):
            there.write_bytes(edition)
            source, target = os.open(bound, os.O_RDONLY), os.memfd_create("copy")
            os.sendfile(target, source, 0, 99)
            copied = os.pread(target, 99, 0)
            os.close(source)
            os.close(target)
            assert copied == edition


def test_a_job_in_a_renamed_directory_is_not_claimed_again(mounts):
    one, other = mounts
    for turn in range(3):
        (one / f"new{turn}").mkdir()
        (one / f"new{turn}/job").write_text("job")
        (other / f"new{turn}").rename(other / f"taken{turn}")
        with pytest.raises(FileNotFoundError):
            (one / f"new{turn}/job").rename(one / f"taken{turn}/job")


def test_a_link_finds_the_successor_of_an_open_file(mounts, s3):
    one = mounts[0]
    for turn in range(10):
        (one / f"f{turn}").write_text("old")
        with (one / f"f{turn}").open() as old, ThreadPoolExecutor(1) as pool:
            s3.put_object(Bucket="data", Key=f"{one.name}/f{turn}", Body=b"new")
            # The kernel expires no name while a call holds the directory.
            pool.submit((one / f"busy{turn}").mkdir)
            os.fchmod(old.fileno(), 0o600)
            if turn % 2:
                assert os.fstat(old.fileno()).st_nlink == 0
            os.link(one / f"f{turn}", one / f"link{turn}")
        assert (one / f"link{turn}").read_text() == "new"


def test_readers_of_a_growing_log_get_no_zeros(mounts):
    path = mounts[0] / "log"
    path.write_bytes(b"x")

    def append():
        with path.open("ab", buffering=0) as file:
            for _ in range(1500):
                file.write(b"x")

    def follow():
        with path.open("rb", buffering=0) as file:
            while not writer.done():
                assert os.pread(file.fileno(), 4096, 0).strip(b"x") == b""

    with ThreadPoolExecutor(5) as pool:
        writer = pool.submit(append)
        for program in [writer, *(pool.submit(follow) for _ in range(4))]:
            program.result()


def test_the_holder_of_a_lock_reads_all_of_a_file_that_has_grown(mounts):
    (mounts[0] / "f").touch()
    with (mounts[0] / "f").open("r+b") as first, (mounts[1] / "f").open("r+b") as second:
        for turn, file in enumerate([first, second] * 10):
            fcntl.flock(file, fcntl.LOCK_EX)
            assert os.pread(file.fileno(), 99, 0) == b"x" * turn
            os.pwrite(file.fileno(), b"x", turn)
            fcntl.flock(file, fcntl.LOCK_UN)


@pytest.mark.parametrize("reopens", [False, True])
@pytest.mark.parametrize("call", ["write", "truncate", "allocate"])
def test_the_holder_of_a_lock_extends_a_file_that_has_grown(mounts, call, reopens):
    here, there = (mount / "f" for mount in mounts)
    here.write_bytes(b"0a")
    with here.open("r+b") as file, mmap.mmap(file.fileno(), 1) as header:
        there.write_bytes(b"1ab")
        with here.open("rb") if reopens else contextlib.nullcontext(file) as locked:
            fcntl.flock(locked, fcntl.LOCK_EX)
            header[0] += 1
            {
                "write": lambda: os.pwrite(file.fileno(), b"\0", 3),
                "truncate": lambda: os.ftruncate(file.fileno(), 4),
                "allocate": lambda: os.posix_fallocate(file.fileno(), 3, 1),
            }[call]()
            assert os.pread(file.fileno(), 4, 0) == b"2ab\0"
            header.flush()
    assert there.read_bytes() == b"2ab\0"


@pytest.mark.parametrize("reopens", [False, True])
def test_the_holder_of_a_lock_copies_all_of_a_file_that_was_shorter(mounts, tmp_path, reopens):
    here, there = (mount / "f" for mount in mounts)
    here.write_bytes(b"abc")
    with here.open("rb") as file, (tmp_path / "copy").open("wb") as copy:
        for size in (1, 9):
            there.write_bytes(b"x" * size)
            with here.open("rb") if reopens else contextlib.nullcontext(file) as locked:
                fcntl.flock(locked, fcntl.LOCK_SH)
                assert os.sendfile(copy.fileno(), file.fileno(), 0, 99) == size
                fcntl.flock(locked, fcntl.LOCK_UN)


SCRIBBLER = """
import mmap, time
header = mmap.mmap(0, 1)
print(flush=True)
while True:
    header[0] = ord("x")
    time.sleep(0.00001)
"""


def test_a_mapping_does_not_undo_appends(mounts):
    (mounts[0] / "log").write_bytes(b"x")
    with (
        (mounts[0] / "log").open("r+b") as mapped,
        (mounts[0] / "log").open("a+b", buffering=0) as log,
        subprocess.Popen([sys.executable, "-c", SCRIBBLER], stdin=mapped, stdout=subprocess.PIPE) as scribbler,
    ):
        try:
            assert scribbler.stdout is not None
            assert scribbler.stdout.readline()
            for _ in range(60):
                log.write(b"x")
        finally:
            scribbler.kill()
    assert (mounts[1] / "log").read_bytes() == b"x" * 61


def is_refused(file):
    try:
        os.pwrite(file.fileno(), b"x", 0)
        os.fsync(file.fileno())
    except OSError:
        return True
    return False


@pytest.mark.long
def test_a_refused_write_is_not_read_back(cluster):
    with mounted(cluster, "frozen", NODES) as root, mounted(cluster, "awake", NODES) as other:
        (root / "phantom").write_text("old")
        pid = int(subprocess.check_output(["pgrep", "--full", f"mount data {root} "]).split()[-1])
        with (root / "phantom.lock").open("w") as lock, (root / "phantom").open("r+b", buffering=0) as file:
            fcntl.flock(lock, fcntl.LOCK_EX)
            os.kill(pid, signal.SIGSTOP)
            # The lock outlasts its lease until another mount takes it.
            with (other / "phantom.lock").open() as rival:
                fcntl.flock(rival, fcntl.LOCK_EX)
            os.kill(pid, signal.SIGCONT)
            eventually("the mount to find its lease ended", lambda: is_refused(lock))
            assert file.read() == b"old"
            with pytest.raises(OSError, match="Input/output"):
                os.pwrite(file.fileno(), b"new", 0)
            assert (root / "phantom").read_text() == "old"
            with contextlib.suppress(OSError):
                lock.close()


@pytest.mark.parametrize("call", ["write", "append", "copy", "allocate"])
def test_a_synchronous_descriptor_needs_no_fsync(mounts, call):
    one, other = mounts
    (one / "source").write_bytes(bytes(5))
    with (
        open(one / "source") as source,
        open(
            one / "f", "a" if call == "append" else "w", opener=lambda p, flags: os.open(p, flags | os.O_SYNC)
        ) as file,
    ):
        if call == "copy":
            os.copy_file_range(source.fileno(), file.fileno(), 5)
        elif call == "allocate":
            os.posix_fallocate(file.fileno(), 0, 5)
        else:
            os.write(file.fileno(), bytes(5))
        assert (other / "f").read_bytes() == bytes(5)
