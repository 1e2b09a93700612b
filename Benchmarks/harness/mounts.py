"""Mounts of a cluster's buckets."""

import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from harness.nodes import ENVIRONMENT, TIMEOUT, Cluster, eventually


@contextmanager
def mounted(
    cluster: Cluster, name: str, order: Sequence[int], *flags: str, space: str = "data", launcher: Sequence[str] = ()
) -> Iterator[Path]:
    """The mount asks the nodes in that order. Its log lies beside it."""
    path = cluster.folder / name
    path.mkdir()
    key = cluster.ask("files", "env")
    endpoints = ",".join(f"http://{cluster.address(node, 's3')}" for node in order)
    words = ["mount", space, str(path), "--foreground", "--endpoint", endpoints, "--wait", "120", *flags]
    keys = {"AWS_ACCESS_KEY_ID": key["access_key"], "AWS_SECRET_ACCESS_KEY": key["secret_key"]}
    with (
        path.with_suffix(".log").open("w") as log,
        subprocess.Popen([*launcher, str(cluster.binary), *words], env=ENVIRONMENT | keys, stderr=log) as process,
    ):
        try:
            eventually("the mount", path.is_mount)
            yield path
        finally:
            subprocess.run(["umount", "--lazy", "--no-canonicalize", path], check=False, timeout=TIMEOUT)
            process.kill()
