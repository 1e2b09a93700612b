"""A cluster in which some calls of node 1 to the C library are slow."""

import subprocess
from pathlib import Path

from harness.nodes import Cluster


class SlowCluster(Cluster):
    """`source` is C that replaces those calls. It is slow while the folder has the file `is-slow`."""

    def __init__(self, binary: Path, folder: Path, base_port: int, source: str) -> None:
        super().__init__(binary, folder, base_port)
        compiler = ["cc", "-shared", "-fPIC", "-x", "c", "-", "-o", str(folder / "slow.so")]
        subprocess.run(compiler, input=source, text=True, check=True)

    def _launcher(self, node: int) -> list[str]:
        return ["env", f"LD_PRELOAD={self.folder / 'slow.so'}"] if node == 1 else []
