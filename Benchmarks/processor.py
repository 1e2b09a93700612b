#!/usr/bin/env python3
"""Compares the CPU time per request of all server processes, in alternating turns of one second."""

import argparse
import importlib
import statistics
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path

# Untyped, like all of the older scripts.
harness = importlib.import_module("arrangements")
KEYS = 100_000
# Operation, connections, pipeline.
Load = tuple[str, int, int]
READS: list[Load] = [("get", 64, 1), ("get", 64, 16)]
WRITES: list[Load] = [("set", 64, 1), ("set", 1, 1)]


@dataclass
class Server:
    name: str
    address: str
    pids: list[int]
    loads: list[Load]
    options: dict[str, int] = field(default_factory=dict)
    # Requests per second, and microseconds of CPU time per request.
    turns: dict[Load, list[tuple[float, float]]] = field(default_factory=dict)

    def cpu_microseconds(self) -> float:
        files = [file for pid in self.pids for file in Path(f"/proc/{pid}/task").glob("*/schedstat")]
        return sum(int((harness.read(str(file)) or "0").split()[0]) for file in files) / 1000

    def take_turn(self, program: str, load: Load) -> None:
        shape = dict(zip(("op", "connections", "pipeline"), load, strict=True))
        before = self.cpu_microseconds()
        result = harness.bench(program, self.address, keys=KEYS, duration=1, warm_up=0, **shape, **self.options)
        rate = result["ops_per_s"]
        self.turns.setdefault(load, []).append((rate, (self.cpu_microseconds() - before) / rate))


def with_children(start: Callable[[], str]) -> tuple[str, list[int]]:
    """The address that `start` returns, and the processes that it left running."""
    children = Path("/proc/thread-self/children")
    before = children.read_text().split()
    address = start()
    return address, [int(pid) for pid in children.read_text().split() if pid not in before]


def start_references(stack: ExitStack, valkey: str) -> list[Server]:
    alone = with_children(lambda: stack.enter_context(harness.redis(valkey, "alone"))[0])
    waiting = with_children(lambda: stack.enter_context(harness.redis(valkey, "wait"))[0])
    barelog = with_children(lambda: stack.enter_context(harness.barelog()))
    return [
        Server("Valkey alone", *alone, READS),
        Server("barelog", *barelog, WRITES),
        Server("Valkey with WAIT", *waiting, WRITES[1:], {"wait": 1}),
    ]


def report(first: Server, other: Server, load: Load) -> None:
    pairs = list(zip(first.turns[load], other.turns[load], strict=True))
    rate = statistics.median(ours[0] / theirs[0] for ours, theirs in pairs)
    low, cpu, high = statistics.quantiles(ours[1] / theirs[1] for ours, theirs in pairs)
    own = statistics.median(ours[1] for ours, _ in pairs)
    print(f"{load}: {own:.1f} us; against {other.name}: rate {rate:.2f}, CPU time {cpu:.2f} ({low:.2f} to {high:.2f})")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("builds", nargs="+", help="kintsugi binaries; the first is compared with everything else")
    parser.add_argument("--valkey", help="a valkey-server binary; also adds barelog")
    parser.add_argument("--rounds", type=int, default=11)
    arguments = parser.parse_args()
    program = arguments.builds[0]
    with ExitStack() as stack:
        servers = []
        for build in arguments.builds:
            nodes = stack.enter_context(harness.cluster(build))
            servers.append(Server(build, nodes.address(nodes.leader()), nodes.pids, READS + WRITES))
        if arguments.valkey:
            servers += start_references(stack, arguments.valkey)
        for load in READS + WRITES:
            loaded = [server for server in servers if load in server.loads]
            if load == READS[0]:
                for server in loaded:
                    harness.preload(program, server.address, KEYS)
            for turn in range(arguments.rounds):
                for server in loaded if turn % 2 else loaded[::-1]:
                    server.take_turn(program, load)
            for other in loaded[1:]:
                report(loaded[0], other, load)


if __name__ == "__main__":
    main()
