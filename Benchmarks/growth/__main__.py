"""Measures each kind of space at one size and at ten times that, and prints a Markdown table.

Progress goes to standard error. The data goes to TMPDIR, which needs 25 GB. Exits 1 if a step fails, or if a failover,
one write or `status` takes more than 1.5 times as long at the larger size.
"""

import argparse
import math
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from growth import processes, report
from growth.buckets import LargeFiles, SmallFiles
from growth.cache import Cache
from growth.databases import Embedded, Stock
from growth.steps import Step, Trial
from growth.subject import Subject
from harness.nodes import NODES, Cluster, Failure

KINDS: dict[str, type[Subject]] = {
    "cache": Cache,
    "database": Embedded,
    "postgres": Stock,
    "large-files": LargeFiles,
    "small-files": SmallFiles,
}
GROWTH = 10
# The largest cache fits, and the nodes' limits do not depend on the machine.
NODE_FLAGS = ("--max-memory", "3gb")


def show_progress(text: str) -> None:
    print(time.strftime("%X"), text, file=sys.stderr, flush=True)


@contextmanager
def fresh_cluster(options: argparse.Namespace) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory() as folder:
        # Under root, PostgreSQL runs as another user, who must be able to enter the folder.
        os.chmod(folder, 0o711)
        with Cluster(options.kintsugi.absolute(), Path(folder), options.base_port, NODE_FLAGS) as cluster:
            cluster.start(*NODES)
            cluster.ask("cluster", "balance", "off")
            yield cluster
            processes.kill(cluster, *NODES)


def measure_size(name: str, count: int, options: argparse.Namespace) -> report.Outcome:
    kind = KINDS[name]
    outcome = report.Outcome(f"{count:,} {kind.unit} ({count * kind.item_bytes / 1e6:,.0f} MB)")
    skipped = (Step.FIRST_BACKUP, Step.SECOND_BACKUP) if options.no_backups else ()
    show_progress(f"{name}, {outcome.size}")
    try:
        with fresh_cluster(options) as cluster:
            trial = Trial(kind(cluster, count), options.idle)
            for step, cost in trial.run(skipped):
                outcome.costs[step] = cost
                figures = f"{cost.duration:9.4f} s, CPU {cost.processor:9.4f} s, neighbour {cost.neighbour_wait:.3f} s"
                show_progress(f"  {step:14}{figures}")
    except (Failure, subprocess.SubprocessError) as error:
        output = getattr(error, "output", None) or ""
        outcome.failure = f"failed after {len(outcome.costs)} steps: {error} {output}".strip()
        show_progress(outcome.failure)
    return outcome


def compare_sizes(name: str, options: argparse.Namespace) -> report.Comparison:
    count = math.ceil(KINDS[name].full_count * options.fraction / GROWTH)
    small = measure_size(name, count, options)
    large = measure_size(name, count * GROWTH, options)
    return report.Comparison(name, small, large)


def main() -> int:
    parser = argparse.ArgumentParser(prog="growth", description=__doc__)
    parser.add_argument("--kintsugi", type=Path, default=Path(".build/release/kintsugi"))
    parser.add_argument("--base-port", type=int, default=20000)
    parser.add_argument("--only", nargs="+", choices=KINDS, default=list(KINDS))
    parser.add_argument("--fraction", type=float, default=1, help="multiplies both sizes")
    parser.add_argument("--idle", type=float, default=60, help="the seconds of the idle step")
    parser.add_argument("--no-backups", action="store_true", help="leaves out both backups, which read all data")
    options = parser.parse_args()
    if options.fraction <= 0 or options.idle <= 0:
        parser.error("--fraction and --idle must be positive")
    # A terminated run kills its nodes and deletes their data, as an interrupted one does.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    comparisons = [compare_sizes(name, options) for name in options.only]
    print(*report.lines(comparisons), sep="\n")
    return int(any(any(comparison.faults()) for comparison in comparisons))


if __name__ == "__main__":
    sys.exit(main())
