#!/usr/bin/env python3
"""Compares work on a source tree in a mount with SeaweedFS's mount, in alternating turns. Needs root, git and FUSE.

Processor time is that of the servers and the mount. Both keep three copies on loopback, and only Kintsugi syncs.
"""

import argparse
import contextlib
import os
import random
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from harness.nodes import eventually
from seaweed import git, start_kintsugi, start_seaweed

FILES_PER_DIRECTORY = 15
# Longer than the kernel keeps attributes, so that a repeated command reaches the mount.
PAUSE_SECONDS = 1.5


@dataclass
class Cost:
    seconds: float
    processor_seconds: float


def make_source(folder: Path, files: int) -> None:
    """A repository and an archive of it, with files of 200 bytes to 30 KB."""
    generator = random.Random(1)
    tree = folder / "source"
    for number in range(files):
        directory = number // FILES_PER_DIRECTORY
        path = tree / f"module{directory // 10}" / f"part{directory}" / f"file{number}.txt"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(generator.randbytes(int(100 * 150 ** generator.random())).hex("\n", 40))
    subprocess.run(["tar", "-cf", folder / "source.tar", "-C", tree, "."], check=True)
    git(tree, "init", "--quiet")
    git(tree, "add", ".")
    git(tree, "-c", "user.name=bench", "-c", "user.email=bench@example.com", "commit", "--quiet", "-m", "all")
    git(tree, "gc", "--quiet")


def processes_of(folder: Path) -> list[Path]:
    """Those that work in the folder, or name it in their arguments."""
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if bytes(folder) in (process / "cmdline").read_bytes() or (process / "cwd").readlink() == folder:
                found.append(process)
    return found


def processor_seconds(processes: list[Path]) -> float:
    fields = [(process / "stat").read_text().rpartition(")")[2].split() for process in processes]
    return sum(int(each[11]) + int(each[12]) for each in fields) / os.sysconf("SC_CLK_TCK")


def cost(processes: list[Path], *command: object) -> Cost:
    time.sleep(PAUSE_SECONDS)
    began, used = time.monotonic(), processor_seconds(processes)
    subprocess.run(list(map(str, command)), check=True, stdout=subprocess.DEVNULL)
    return Cost(time.monotonic() - began, processor_seconds(processes) - used)


def measure(folder: Path, source: Path, turn: int) -> Iterator[tuple[str, Cost]]:
    processes = processes_of(folder)
    clone, unpacked = folder / "mount" / f"clone{turn}", folder / "mount" / f"unpacked{turn}"
    unpacked.mkdir()
    yield "tar -x", cost(processes, "tar", "-xf", source / "source.tar", "-C", unpacked)
    yield "git clone", cost(processes, "git", "clone", "--quiet", "--no-hardlinks", source / "source", clone)
    repeated = {"git status": ["git", "-C", clone, "status", "--short"], "grep -r": ["grep", "-rc", "abc", unpacked]}
    for name, command in repeated.items():
        yield f"{name}, first", cost(processes, *command)
        for _ in range(2):
            yield f"{name}, again", cost(processes, *command)


def summary(costs: list[Cost]) -> str:
    seconds = [each.seconds for each in costs]
    processor = statistics.median(each.processor_seconds for each in costs)
    return f"{statistics.median(seconds):.3f} s ({min(seconds):.3f} to {max(seconds):.3f}), processor {processor:.2f} s"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kintsugi", required=True, type=Path, nargs="+", help="one binary, or several to compare")
    parser.add_argument("--weed", required=True, type=Path)
    parser.add_argument("--base-port", type=int, default=15000)
    parser.add_argument("--turns", type=int, default=3)
    parser.add_argument("--files", type=int, default=1500)
    options = parser.parse_args()
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    binaries = [options.weed, *options.kintsugi]
    costs: dict[str, dict[int, list[Cost]]] = {}
    with contextlib.ExitStack() as stack:
        source, *folders = (Path(stack.enter_context(tempfile.TemporaryDirectory())) for _ in range(len(binaries) + 1))
        make_source(source, options.files)
        for at, folder in enumerate(folders):
            mount = folder / "mount"
            mount.mkdir()
            (start_kintsugi if at else start_seaweed)(stack, binaries[at], folder, options.base_port + 10 * at)
            eventually("the mount", mount.is_mount)
            stack.callback(subprocess.call, ["umount", "--lazy", str(mount)])
        for turn in range(options.turns):
            for at, folder in enumerate(folders):
                for name, figure in measure(folder, source, turn):
                    costs.setdefault(name, {}).setdefault(at, []).append(figure)
    for name, systems in costs.items():
        print(name)
        for at, figures in systems.items():
            print(f"  {binaries[at].name:24} {summary(figures)}")


if __name__ == "__main__":
    main()
