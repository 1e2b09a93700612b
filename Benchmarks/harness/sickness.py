"""Small disks that can be filled or frozen, and damage to a copy of stock PostgreSQL. The disks need root."""

import contextlib
import os
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Self

SEGMENT_BYTES = 4 << 20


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
        subprocess.run(["mount", "-o", "loop", self.image, self.path], check=True)
        (self.path / "lost+found").rmdir()
        self.path.chmod(0o700)
        return self

    def __exit__(self, *_: object) -> None:
        subprocess.run(["umount", "--lazy", self.path], check=True)
        self.image.unlink()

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


def replayer(copy: Path) -> int:
    server = postmaster(copy)
    for child in Path(f"/proc/{server}/task/{server}/children").read_text().split():
        with contextlib.suppress(OSError):
            if ": startup" in Path(f"/proc/{child}/cmdline").read_text():
                return int(child)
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


def lose_wal(copy: Path, segment: str, offset: int) -> None:
    """Erases a stopped copy's WAL from that offset of that segment on, as a disk does that lies about its cache."""
    for path in (copy / "data/pg_wal").glob("?" * len(segment)):
        if path.name > segment:
            path.unlink()
        elif path.name == segment:
            os.truncate(path, offset)
            os.truncate(path, SEGMENT_BYTES)
