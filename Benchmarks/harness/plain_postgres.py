"""A PostgreSQL that no node runs."""

import os
import pwd
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from signal import SIGQUIT

from harness.nodes import HOST, eventually

PROGRAMS = Path("/usr/lib/postgresql/15/bin")


@contextmanager
def plain_postgres(port: int) -> Iterator[int]:
    """Of version 15, which the embedded database follows. It trusts the user `postgres`, and sorts by code point."""
    user = pwd.getpwnam("nobody").pw_uid if os.geteuid() == 0 else None
    with tempfile.TemporaryDirectory(prefix="kintsugi-plain-postgres-") as folder:
        if user:
            os.chown(folder, user, -1)
        initdb = [f"{PROGRAMS}/initdb", "--no-sync", "--locale=C.UTF-8", "--auth=trust", "--username=postgres", folder]
        subprocess.run(initdb, user=user, cwd=folder, check=True, capture_output=True)
        words = [
            f"{PROGRAMS}/postgres",
            "-D",
            folder,
            "-h",
            HOST,
            "-p",
            str(port),
            "-k",
            "",
            "-F",
            "-c",
            "timezone=UTC",
        ]
        probe = [f"{PROGRAMS}/pg_isready", "-qh", HOST, "-p", str(port)]
        with subprocess.Popen(words, user=user, cwd=folder, stderr=subprocess.DEVNULL) as server:
            try:
                eventually("PostgreSQL", lambda: subprocess.run(probe, check=False).returncode == 0)
                yield port
            finally:
                server.send_signal(SIGQUIT)
