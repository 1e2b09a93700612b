"""Three nodes under valgrind, which counts their instructions. Virtual machines mostly have no hardware counters."""

import re
import struct
import subprocess
import time
from collections.abc import Callable
from contextlib import suppress
from itertools import pairwise
from pathlib import Path

from harness.nodes import NODES, TIMEOUT, Cluster
from harness.spaces import Cache

# `Runtime.onTick`, as it is mangled. A count can still meet a tick, which is left out.
TICK = "*7RuntimeC6onTick*LLyyF"
WINDOWS = 3
ROUND_TRIPS = 50


class CountedCluster(Cluster):
    def __init__(self, binary: Path, folder: Path, base_port: int) -> None:
        # Valgrind gives up on Swift's debug information. It needs only the symbols.
        stripped = folder / binary.name
        subprocess.run(["objcopy", "--strip-debug", binary, stripped], check=True)
        # The nodes are tens of times as slow, and are not to suspect each other or move leaders.
        super().__init__(stripped, folder, base_port, ["--heartbeat", "500ms", "--balance-after", "1h"])
        self._library = folder.absolute() / "slow_clock.so"
        source = Path(__file__).with_name("slow_clock.c")
        subprocess.run(["cc", "-O1", "-shared", "-fPIC", source, "-o", self._library], check=True)
        self._switch = folder.absolute() / "slow-since"
        self._switch.write_bytes(struct.pack("q", 0))

    def _launcher(self, node: int) -> list[str]:
        options = ["--quiet", "--tool=callgrind", "--instr-atstart=no", "--fair-sched=yes"]
        options += [f"--toggle-collect={TICK}", "--collect-atstart=yes"]
        return ["env", f"LD_PRELOAD={self._library}", f"SLOW_SINCE={self._switch}", "valgrind", *options]

    def begin_counting(self) -> None:
        """From now on, the nodes' clocks almost stand still."""
        for node in NODES:
            # Every request would be logged as slow.
            Cache(self).call(node, "CONFIG", "SET", "slowlog-log-slower-than", "-1")
        with self._switch.open("r+b") as switch:
            switch.write(struct.pack("q", time.monotonic_ns() + 200_000_000))
        # Timers that were set before still fire once.
        time.sleep(1.5)
        self._tell("instrumentation", "on")

    def cost(self, round_trip: Callable[[], object]) -> float:
        """The instructions of all nodes, without the kernel's. The cheapest window has met the fewest timers."""
        totals = [self._instructions()]
        for _ in range(WINDOWS):
            for _ in range(ROUND_TRIPS):
                round_trip()
                # So that each request meets the same state.
                while not (self._is_asleep() and self._is_asleep()):
                    pass
            totals.append(self._instructions())
        return min(after - before for before, after in pairwise(totals)) / ROUND_TRIPS

    def _is_asleep(self) -> bool:
        time.sleep(0.002)
        for thread in (thread for node in NODES for thread in Path(f"/proc/{self.pid(node)}/task").iterdir()):
            with suppress(OSError):
                if not (thread / "stat").read_text().rpartition(") ")[2].startswith("S"):
                    return False
        return True

    def _instructions(self) -> int:
        return sum(map(int, re.findall(r"^events-\d+: (\d+)", self._tell("status", "internal"), re.MULTILINE)))

    def _tell(self, *words: str) -> str:
        commands = [["vgdb", f"--pid={self.pid(node)}", *words] for node in NODES]
        return "".join(
            subprocess.check_output(command, stderr=subprocess.STDOUT, text=True, timeout=TIMEOUT)
            for command in commands
        )
