"""Small disks that can be full, frozen, slow or without power, and damage to a copy of stock PostgreSQL.

The disks need root.
"""

import contextlib
import fcntl
import os
import signal
import struct
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Event
from typing import Self

from harness.nodes import eventually

SEGMENT_BYTES = 4 << 20
THROTTLE = Path("/sys/fs/cgroup/blkio/blkio.throttle.write_bps_device")
EXT4_IOC_SHUTDOWN = 0x8004587D
EXT4_GOING_FLAGS_NOLOGFLUSH = 2


@contextlib.contextmanager
def _repeating(step: Callable[[], None], pause: float) -> Iterator[None]:
    is_over = Event()

    def repeat() -> None:
        while not is_over.wait(pause):
            step()

    with ThreadPoolExecutor() as pool:
        steps = pool.submit(repeat)
        try:
            yield
        finally:
            is_over.set()
        steps.result()


class Disk:
    """An ext4 file system in a sparse file, mounted at `path` for the length of a `with` block."""

    def __init__(self, path: Path, megabytes: int) -> None:
        self.path = path
        self.image = path.with_suffix(".img")
        self.megabytes = megabytes

    def __enter__(self) -> Self:
        self.path.mkdir()
        with self.image.open("w") as image:
            image.truncate(self.megabytes << 20)
        subprocess.run(["mkfs.ext4", "-q", "-m", "0", "-b", "4096", self.image], check=True)
        self._mount()
        (self.path / "lost+found").rmdir()
        self.path.chmod(0o700)
        return self

    def __exit__(self, *_: object) -> None:
        subprocess.run(["umount", "--lazy", self.path], check=True)
        self.image.unlink()

    def _mount(self) -> None:
        subprocess.run(["mount", "-o", "loop", self.image, self.path], check=True)

    def _unmount(self) -> None:
        def is_unmounted() -> bool:
            return subprocess.run(["umount", self.path], capture_output=True, check=False).returncode == 0

        eventually(f"the last user of {self.path} to end", is_unmounted)

    def die(self) -> None:
        """From now on it gives input/output errors."""
        root = os.open(self.path, os.O_RDONLY)
        try:
            fcntl.ioctl(root, EXT4_IOC_SHUTDOWN, struct.pack("I", EXT4_GOING_FLAGS_NOLOGFLUSH))
        finally:
            os.close(root)

    def cut_power(self) -> None:
        """Loses what was not synced. The disk's users must have been killed."""
        self.die()
        self._unmount()
        self._mount()

    @contextlib.contextmanager
    def forgetful(self) -> Iterator[None]:
        """Loses all that is written in the block, even if it was synced. The block must kill the disk's users."""
        earlier = self.path.with_suffix(".earlier.img")
        # Deleted files would be copied too.
        subprocess.run(["fstrim", self.path], check=True)
        try:
            with self.frozen():
                subprocess.run(["cp", self.image, earlier], check=True)
            yield
            self._unmount()
            earlier.replace(self.image)
            self._mount()
        finally:
            earlier.unlink(missing_ok=True)

    @property
    def free(self) -> int:
        status = os.statvfs(self.path)
        return status.f_bavail * status.f_frsize

    @contextlib.contextmanager
    def frozen(self) -> Iterator[None]:
        subprocess.run(["fsfreeze", "--freeze", self.path], check=True)
        try:
            yield
        finally:
            subprocess.run(["fsfreeze", "--unfreeze", self.path], check=True)

    def slow(self, delay: float) -> contextlib.AbstractContextManager[None]:
        """Writes get through only for a moment after each `delay` seconds."""

        def hold_writes() -> None:
            with self.frozen():
                time.sleep(delay)

        return _repeating(hold_writes, pause=0.05)

    @contextlib.contextmanager
    def throttled(self, bytes_per_second: int) -> Iterator[None]:
        """Writes get through steadily, at this rate. Needs `THROTTLE`."""
        device = self.path.stat().st_dev
        THROTTLE.write_text(f"{os.major(device)}:{os.minor(device)} {bytes_per_second}")
        try:
            yield
        finally:
            THROTTLE.write_text(f"{os.major(device)}:{os.minor(device)} 0")

    @contextlib.contextmanager
    def kept_full(self) -> Iterator[None]:
        """As by another program that goes on writing, and so takes whatever is freed."""
        with tempfile.TemporaryFile(dir=self.path) as filler:

            def take_the_rest() -> None:
                with contextlib.suppress(OSError):
                    os.posix_fallocate(filler.fileno(), os.fstat(filler.fileno()).st_size, max(1, self.free))

            take_the_rest()
            with _repeating(take_the_rest, pause=0.2):
                yield

    @contextlib.contextmanager
    def filled(self, leaving: int = 0) -> Iterator[None]:
        """As by another program."""
        filler = self.path / "filler"
        with filler.open("w") as file, contextlib.suppress(OSError):
            os.posix_fallocate(file.fileno(), 0, max(1, self.free - leaving))
        try:
            yield
        finally:
            filler.unlink()


def postmaster(copy: Path) -> int:
    return int((copy / "data/postmaster.pid").read_text().split()[0])


def children(pid: int) -> list[int]:
    return [int(child) for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]


def replayer(copy: Path) -> int:
    for child in children(postmaster(copy)):
        with contextlib.suppress(OSError):
            if ": startup" in Path(f"/proc/{child}/cmdline").read_text():
                return child
    raise LookupError(f"the server in {copy} does not replay")


@contextlib.contextmanager
def stopped(pid: int) -> Iterator[None]:
    """The node may end the process meanwhile."""
    process = os.pidfd_open(pid)
    signal.pidfd_send_signal(process, signal.SIGSTOP)
    try:
        yield
    finally:
        with contextlib.suppress(ProcessLookupError):
            signal.pidfd_send_signal(process, signal.SIGCONT)
        os.close(process)


def starved(pid: int) -> contextlib.AbstractContextManager[None]:
    """The process runs for only a moment at a time, as on an overloaded machine. The node may end it meanwhile."""

    def pause() -> None:
        with contextlib.suppress(ProcessLookupError), stopped(pid):
            time.sleep(1)

    return _repeating(pause, 0.001)


def lose_wal(copy: Path, segment: str, offset: int) -> None:
    """Erases a stopped copy's WAL from that offset of that segment on, as a disk does that lies about its cache."""
    for path in (copy / "data/pg_wal").glob("?" * len(segment)):
        if path.name > segment:
            path.unlink()
        elif path.name == segment:
            os.truncate(path, offset)
            os.truncate(path, SEGMENT_BYTES)
