"""Runs the stages of `make long`, the stalest first, so that several short runs add up to a whole one."""

import argparse
import math
import subprocess
import sys
import time
from pathlib import Path

from stages import Stage, current_commit, minutes, print_failure, record, recorded


def run_stage(folder: Path, name: str, command: list[str]) -> None:
    before, began = recorded(folder).get(name), time.time()
    status = subprocess.run([*command, f"long-{name}"], check=False).returncode
    # Otherwise an earlier pass would stand.
    if status and recorded(folder).get(name) == before:
        folder.mkdir(parents=True, exist_ok=True)
        with (folder / f"{name}.log").open("a") as log:
            print("the stage ended without a result", file=log)
        record(folder, Stage(name, status, began, time.time() - began, cpu_seconds=0, commit=current_commit()))


def run_stalest(folder: Path, names: list[str], command: list[str], seconds: float) -> None:
    last, end = recorded(folder), time.monotonic() + seconds
    for place, name in enumerate(sorted(names, key=lambda name: last[name].began if name in last else 0)):
        expected = last[name].wall_seconds if name in last else 0
        # The stalest always runs, or a long stage would never get its turn.
        if place == 0 or time.monotonic() + expected < end:
            run_stage(folder, name, command)


def report(folder: Path, names: list[str]) -> int:
    last, commit = recorded(folder), current_commit()
    print()
    for name in names:
        if stage := last.get(name):
            print(f"{name:32}{minutes(stage.wall_seconds):>7}  {'FAILED' if stage.status else 'passed'} {stage.commit}")
        else:
            print(f"{name:32}{'':7}  has never run")
    stages = [last[name] for name in names if name in last]
    failed = [stage for stage in stages if stage.status]
    for stage in failed:
        print_failure(folder, stage)
    passed = sum(stage.commit == commit and not stage.status for stage in stages)
    print(f"\n{passed} of {len(names)} stages have passed on {commit}")
    return 1 if failed else 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path, help="holds each stage's last log and result")
    parser.add_argument("--minutes", type=float, default=math.inf, help="no stage begins that is expected to end later")
    parser.add_argument("--stages", nargs="+", required=True)
    parser.add_argument("--make", nargs=argparse.REMAINDER, required=True, help="is given the target long-STAGE")
    options = parser.parse_args()
    run_stalest(options.folder, options.stages, options.make, options.minutes * 60)
    return report(options.folder, options.stages)


if __name__ == "__main__":
    sys.exit(main())
