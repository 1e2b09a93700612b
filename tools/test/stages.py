"""Runs the stages of `make test` and `make long`, and reports their times and failures."""

import argparse
import ctypes
import json
import os
import re
import signal
import subprocess
import sys
import time
from collections import defaultdict
from dataclasses import asdict, dataclass
from pathlib import Path

PR_SET_CHILD_SUBREAPER = 36
PYTHON_IGNORES = (signal.SIGPIPE, signal.SIGXFSZ)
SLOWEST_TESTS = 20
FAILURE_LINES = 40
COLUMNS = 600
COLOR = re.compile(r"\x1b\[[0-9;]*m")
SWIFT_TIME = re.compile(r". Test (?!run with )(?P<test>.+) (?:passed|failed) after (?P<seconds>[\d.]+) seconds")
PYTEST_TIME = re.compile(r"(?P<seconds>[\d.]+)s (?:setup|call|teardown) +(?P<test>.+)")
# Swift Testing prints an issue's details on the lines below it.
FAILURE = re.compile(r"^✘ .* recorded an issue.*(?:\n[↳ ].*)*|^(?:FAILED|ERROR) .*|^.*Fatal error.*", re.MULTILINE)
# Of a command that failed, pytest's summary has only the exit status.
CAPTURED_ERRORS = re.compile(r"^-+ Captured stderr call -+(?:\n(?![-=_]{3}).*){1,5}", re.MULTILINE)


@dataclass
class Stage:
    name: str
    status: int
    began: float
    wall_seconds: float
    cpu_seconds: float
    is_idle: bool = False
    commit: str = ""


def current_commit() -> str:
    return subprocess.getoutput("git describe --always --dirty 2> /dev/null") or "an unknown commit"


def recorded(folder: Path) -> dict[str, Stage]:
    return {path.stem: Stage(**json.loads(path.read_text())) for path in folder.glob("*.json")}


def record(folder: Path, stage: Stage) -> None:
    draft = folder / f"{stage.name}.draft"
    draft.write_text(json.dumps(asdict(stage)))
    draft.replace(folder / f"{stage.name}.json")


def minutes(seconds: float) -> str:
    return "{}:{:02}".format(*divmod(round(seconds), 60))


def log_of(folder: Path, name: str) -> str:
    return COLOR.sub("", (folder / f"{name}.log").read_text(errors="replace"))


def run(folder: Path, name: str, command: list[str], is_idle: bool) -> int:
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    if is_idle:
        # Swift's tools undo `nice` where they may.
        os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
    # Nodes detach from the command that starts them. Adopting them is the only way to learn their processor time.
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    folder.mkdir(parents=True, exist_ok=True)
    print(f"{name}: started, writing to {folder}/{name}.log", flush=True)
    began, commit = time.time(), current_commit()
    with (folder / f"{name}.log").open("w") as log:
        streams = [(os.POSIX_SPAWN_DUP2, log.fileno(), stream.fileno()) for stream in (sys.stdout, sys.stderr)]
        child = os.posix_spawnp(command[0], command, os.environ, file_actions=streams, setsigdef=PYTHON_IGNORES)
    ended, status = os.wait()
    while ended != child:
        ended, status = os.wait()
    times = os.times()
    code = os.waitstatus_to_exitcode(status)
    stage = Stage(name, code, began, time.time() - began, times.children_user + times.children_system, is_idle, commit)
    record(folder, stage)
    print(f"{name}: {'FAILED' if code else 'passed'} after {minutes(stage.wall_seconds)}", flush=True)
    return 1 if code else 0


def print_slowest(folder: Path, stages: list[Stage]) -> None:
    seconds: dict[str, float] = defaultdict(float)
    for stage in stages:
        lines = log_of(folder, stage.name).splitlines()
        for found in filter(None, (SWIFT_TIME.match(line) or PYTEST_TIME.match(line) for line in lines)):
            seconds[f"{stage.name}: {found['test']}"] += float(found["seconds"])
    if seconds:
        print("\nSlowest tests")
    for test in sorted(seconds, key=seconds.__getitem__, reverse=True)[:SLOWEST_TESTS]:
        print(f"{seconds[test]:6.1f} s  {test}")


def print_times(stages: list[Stage]) -> None:
    def row(name: str, wall: str, cpu: str, result: str = "") -> None:
        print(f"{name:20}{wall:>8}{cpu:>8}  {result}".rstrip())

    print()
    row("Stage", "Wall", "CPU")
    for stage in stages:
        row(stage.name, minutes(stage.wall_seconds), minutes(stage.cpu_seconds), "FAILED" if stage.status else "")
    wall_seconds = max(stage.began + stage.wall_seconds for stage in stages) - stages[0].began
    row("all", minutes(wall_seconds), minutes(sum(stage.cpu_seconds for stage in stages)))


def print_failure(folder: Path, stage: Stage) -> None:
    log = log_of(folder, stage.name)
    findings = FAILURE.findall(log) + CAPTURED_ERRORS.findall(log)
    lines = "\n".join(findings).splitlines()[:FAILURE_LINES] or log.splitlines()[-FAILURE_LINES:]
    print(f"\n{stage.name} failed with status {stage.status}; see {folder}/{stage.name}.log")
    for line in lines:
        print(f"  {line[:COLUMNS]}")


def report(folder: Path) -> int:
    stages = list(recorded(folder).values())
    if not stages:
        sys.exit("no stage has ended")
    stages.sort(key=lambda stage: stage.began)
    # The times of tests at idle priority say how busy the others were.
    print_slowest(folder, [stage for stage in stages if not stage.is_idle])
    print_times(stages)
    failed = [stage for stage in stages if stage.status]
    for stage in failed:
        print_failure(folder, stage)
    return 1 if failed else 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path, help="holds each stage's log and times")
    actions = parser.add_subparsers(dest="action", required=True)
    actions.add_parser("report")
    stage = actions.add_parser("run")
    stage.add_argument("--idle", action="store_true", help="use only the processor time that others leave")
    stage.add_argument("name")
    stage.add_argument("command", nargs=argparse.REMAINDER)
    options = parser.parse_args()
    if options.action == "run":
        return run(options.folder, options.name, options.command, options.idle)
    return report(options.folder)


if __name__ == "__main__":
    sys.exit(main())
