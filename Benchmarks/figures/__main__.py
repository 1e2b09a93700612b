"""Measures the figures of docs/performance.md and README.md, and writes them there. Needs root, and an idle machine.

A section that fails does not stop the others, but then no page is written, and the exit code is 1. The sections that
succeeded are kept in .build/figures.json, so that --resume needs to measure only the rest.
"""

import argparse
import datetime
import hashlib
import os
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from figures import failover, files, footprint, pages, rivals, services
from figures.record import Record
from figures.run import POSTGRES, ROOT, VALKEY, WEED, Run, Samples
from figures.tables import QUIET_PERCENT, Tables
from harness import network
from harness.nodes import Failure
from harness.rivals import arrangements

RECORD = ROOT / ".build/figures.json"
PEERS: dict[str, list[str]] = {
    "etcd": ["etcd", "--version"],
    "Redis": ["redis-server", "--version"],
    "Patroni": ["patroni", "--version"],
    "Valkey": [str(VALKEY), "--version"],
    "PostgreSQL": [str(POSTGRES / "postgres"), "--version"],
    "SeaweedFS": [str(WEED), "version"],
}


class Section(NamedTuple):
    measure: Callable[[Run], Samples]
    # Its share of the run, with its set-up. A slow machine gets fewer rounds.
    seconds: int


SECTIONS = {
    "failover": Section(failover.measure, 90),
    "rivals": Section(rivals.measure, 110),
    "cache": Section(services.measure_cache, 60),
    "sql": Section(services.measure_sql, 130),
    "s3": Section(files.measure_s3, 85),
    "mount": Section(files.measure_mount, 40),
    "footprint": Section(footprint.measure, 40),
}


def version(command: list[str]) -> str:
    return str(re.findall(r"\d+\.\d+", subprocess.check_output(command, text=True, stderr=subprocess.DEVNULL))[0])


def begin_record(folder: Path, options: argparse.Namespace) -> Record:
    kintsugi = options.kintsugi.absolute()
    record = Record(
        release=subprocess.check_output([kintsugi, "--version"], text=True).strip().removesuffix(" (unknown)"),
        digest=hashlib.sha256(kintsugi.read_bytes()).hexdigest(),
        date=datetime.datetime.now(datetime.UTC).date().isoformat(),
        machine=arrangements.machine(str(folder)),
        peers={name: version(command) for name, command in PEERS.items()},
        keys=options.keys,
    )
    if not options.resume:
        return record
    if not RECORD.exists():
        raise Failure("there is no run to resume")
    earlier = Record.load(RECORD)
    if (earlier.digest, earlier.machine, earlier.peers) != (record.digest, record.machine, record.peers):
        raise Failure("the last run had another program, machine or peer, so it cannot be resumed")
    return earlier


def other_work_percent() -> float:
    """The kernel may still be tidying up after the last section, so a busy second is measured again."""
    for _ in range(3):
        percent = float(arrangements.busy())
        if percent <= QUIET_PERCENT:
            break
    return percent


def measure(name: str, run: Run, record: Record) -> None:
    """Adds the section to the record, or else says why it has failed."""
    print(f"== {name}", flush=True)
    began = time.monotonic()
    other_work = other_work_percent()
    try:
        with network.own_network(mtu=network.LOOPBACK_MTU):
            samples = SECTIONS[name].measure(run)
        if empty := [row for row, figures in samples.items() if statistics.median(figures) <= 0]:
            raise Failure(f"no request was answered in {', '.join(empty)}")
    except Exception:  # noqa: BLE001
        traceback.print_exc()
        print(f"{name} FAILED; its files stay in {run.folder}", flush=True)
        return
    record.sections[name] = dict(samples)
    record.other_work = max(record.other_work, other_work)
    for row, figures in samples.items():
        print(f"{row:40} {statistics.median(figures):12.6g}  of", *(f"{figure:.4g}" for figure in figures))
    shutil.rmtree(run.folder, ignore_errors=True)
    os.sync()
    print(f"{name} took {time.monotonic() - began:.0f} s, after {other_work:.0f}% of other work", flush=True)


def measure_all(names: list[str], record: Record, folder: Path, options: argparse.Namespace) -> None:
    # A section may use the time that the earlier ones have left over, and makes up for their excess.
    deadline = time.monotonic()
    for name in names:
        deadline += SECTIONS[name].seconds
        (folder / name).mkdir()
        # Valkey gets the same disk as the others.
        vars(arrangements)["OUTPUT"] = str(folder / name / "valkey")
        measure(name, Run(options.kintsugi.absolute(), folder / name, options.rounds, record.keys, deadline), record)
        if not options.only:
            record.save(RECORD)


def main() -> None:
    parser = argparse.ArgumentParser(prog="figures", description=__doc__)
    parser.add_argument("--kintsugi", type=Path, required=True, help="an optimized build")
    parser.add_argument("--rounds", type=int, default=5, help="the most rounds of a section")
    parser.add_argument("--keys", type=int, default=1_000_000, help="of the section footprint")
    parser.add_argument("--folder", type=Path, default=Path("/var/tmp"), help="for the data; it must be on a disk")
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument("--only", nargs="+", choices=SECTIONS, help="prints these sections, and writes nothing")
    choice.add_argument("--resume", action="store_true", help="measures only what the last run lacks")
    options = parser.parse_args()
    if options.rounds < 1 or options.keys < 1:
        parser.error("--rounds and --keys must be positive")
    if os.geteuid() != 0:
        parser.error("the namespaces and the mounts need root")
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    # PostgreSQL runs as another user, who must be able to enter the folders.
    os.umask(0o022)
    folder = Path(tempfile.mkdtemp(prefix="figures-", dir=options.folder.absolute()))
    folder.chmod(0o755)
    # No server outlives the run, and none reaches another machine.
    network.isolate(folder)
    record = begin_record(folder, options)
    names = [name for name in SECTIONS if name in (options.only or SECTIONS) and name not in record.sections]
    measure_all(names, record, folder, options)
    if failed := [name for name in names if name not in record.sections]:
        raise Failure(f"no page was written, because these sections failed: {', '.join(failed)}")
    shutil.rmtree(folder, ignore_errors=True)
    if not options.only:
        tables = Tables(record)
        pages.write({ROOT / "docs/performance.md": tables.performance(), ROOT / "README.md": tables.readme()})
        print("wrote docs/performance.md and README.md")


if __name__ == "__main__":
    try:
        main()
    except Failure as failure:
        sys.exit(f"figures: {failure}")
