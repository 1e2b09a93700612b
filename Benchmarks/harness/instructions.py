"""Three nodes under valgrind, which counts their instructions. Virtual machines mostly have no hardware counters."""

import re
import subprocess
from pathlib import Path

from harness.nodes import NODES, TIMEOUT, Cluster
from harness.spaces import Cache

# A node whose `unshare` fails does without the process that shares its memory, which valgrind could not run.
NO_UNSHARE = "#include <errno.h>\nint unshare(int flags) { errno = ENOSYS; return -1; }"
# `Runtime.onTick`, as it is mangled. Its work grows with the time that a run takes, and is left out.
TICK = "*7RuntimeC6onTick*LLyyF"


class CountedCluster(Cluster):
    def __init__(self, binary: Path, folder: Path, base_port: int) -> None:
        # Valgrind gives up on Swift's debug information. It needs only the symbols.
        stripped = folder / binary.name
        subprocess.run(["objcopy", "--strip-debug", binary, stripped], check=True)
        # The nodes are tens of times as slow, and are not to suspect each other or move leaders.
        super().__init__(stripped, folder, base_port, ["--heartbeat", "500ms", "--balance-after", "1h"])
        self._library = folder.absolute() / "no-unshare.so"
        compiler = ["cc", "-shared", "-fPIC", "-x", "c", "-", "-o", str(self._library)]
        subprocess.run(compiler, input=NO_UNSHARE, text=True, check=True)

    def _launcher(self, node: int) -> list[str]:
        options = ["--quiet", "--tool=callgrind", "--instr-atstart=no", "--fair-sched=yes"]
        options += [f"--toggle-collect={TICK}", "--collect-atstart=yes"]
        return ["env", f"LD_PRELOAD={self._library}", "valgrind", *options]

    def begin_counting(self) -> None:
        """Until then the nodes run several times as fast."""
        for node in NODES:
            # Every request would be logged as slow.
            Cache(self).call(node, "CONFIG", "SET", "slowlog-log-slower-than", "-1")
        self._tell("instrumentation", "on")

    def instructions(self) -> int:
        """Of all nodes, without the kernel's."""
        return sum(map(int, re.findall(r"^events-\d+: (\d+)", self._tell("status", "internal"), re.MULTILINE)))

    def _tell(self, *words: str) -> str:
        commands = [["vgdb", f"--pid={self.pid(node)}", *words] for node in NODES]
        return "".join(
            subprocess.check_output(command, stderr=subprocess.STDOUT, text=True, timeout=TIMEOUT)
            for command in commands
        )
