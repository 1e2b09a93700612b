"""Runs clients of every kind through deaths, cuts, sickness and an operator's commands.

Exits 0 if no acknowledged write is lost or doubled beyond what the strategy allows, and the cluster's verdict and
ledger agree with what the clients saw. Needs root, and Benchmarks on PYTHONPATH.
"""

import argparse
import random
import shutil
import sys
import tempfile
from pathlib import Path

from commands import COMMANDS
from faults import FAULTS
from harness.network import RoutedCluster, isolate
from harness.nodes import NODES
from harness.spaces import STRATEGIES
from judge import VERDICTS
from rounds import Rounds
from sizes import LARGEST_CACHE_WRITE
from stores import KINDS, SPACES, strategy_of
from watch import PAUSE_SECONDS, Watch
from writers import Writer

DISK_MEGABYTES = 4000


def start_writers(cluster: RoutedCluster, strategy: str, kinds: list[str], load: float) -> list[Writer]:
    for space, options in SPACES.items():
        cluster.insist("space", "create", space, *options, "--strategy", strategy_of(space, strategy))
    spaces = cluster.spaces()
    stores = {kind: store(cluster, spaces[store.space]) for kind, store in KINDS.items() if kind in kinds}
    for store in stores.values():
        store.prepare()
    writers = [Writer(kind, store, node, load) for kind, store in stores.items() for node in NODES]
    writers += [Writer("cache", stores["cache"], node, load, moves=False) for node in NODES]
    for writer in writers:
        writer.start()
    return writers


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("--kintsugi", type=Path, required=True, help="the program")
    add("--strategy", choices=STRATEGIES, required=True)
    add("--all-pairs", action="store_true", help="first cover every pair of a kind and a fault or command, or fail")
    add("--minutes", type=float, help="to run at least: 20 by default, and 0 with --all-pairs or --count")
    add("--count", type=int, default=0, help="go on until so many faults have been injected")
    add("--kinds", nargs="+", choices=KINDS, default=list(KINDS), help="of clients; cache has to be among them")
    add("--poll", type=float, default=PAUSE_SECONDS, help="seconds between two samples of the verdict")
    add("--keep", action="store_true", help="keep the logs and the ledger even without a finding")
    add("--seconds", type=float, nargs=2, help="shortest and longest fault: by default 2 to 14, or 40 to 50")
    add("--long-seconds", type=float, nargs=2, help="the same for faults that take long to detect, such as sickness")
    add("--faults", nargs="+", choices=FAULTS)
    add(
        "--commands", nargs="*", choices=COMMANDS, help="under way during faults: by default all, or none with --faults"
    )
    add("--seed", type=int, default=random.randrange(1 << 32))
    add("--load", type=float, default=1, help="multiplies the clients' rates")
    add("--patience", type=float, default=300, help="seconds within which the cluster has to recover")
    add("--largest", type=int, default=128, help="MiB of a transaction, an object, or all further caches")
    add("--largest-value", type=int, default=LARGEST_CACHE_WRITE, help="bytes of a value in a cache")
    add("--plain", action="store_true", help="small writes, few spaces and fast links only; pauses are not judged")
    add("--plant", choices=VERDICTS, help="have `status` always say this, to see the soak fail")
    options = parser.parse_args()
    if options.minutes is None:
        options.minutes = 0 if options.all_pairs or options.count else 20
    if options.commands is None:
        options.commands = [] if options.faults else list(COMMANDS)
    options.faults = options.faults or list(FAULTS)
    if options.commands and all(FAULTS[fault].is_command for fault in options.faults):
        parser.error("these faults are commands themselves")
    beside_commands = {fault for fault in options.faults if not FAULTS[fault].is_command}
    if "rewind" in options.commands and beside_commands == {"hung-backup"}:
        parser.error("hung-backup replaces the schedule that rewind needs")
    if "cache" not in options.kinds:
        parser.error("--kinds has to include cache")
    return options


def main() -> int:
    options = parse_arguments()
    folder = Path(tempfile.mkdtemp(prefix="kintsugi-soak-"))
    print(f"{options.strategy}, seed {options.seed}; a failure leaves the logs in {folder}")
    isolate(folder)
    with RoutedCluster(options.kintsugi, folder, DISK_MEGABYTES) as cluster:
        # A full disk refuses nothing until the segment in use is full too.
        cluster.flags = ["--journal-segment-bytes", "1mb"]
        # So that even a short absence can end with a catch-up by snapshots.
        cluster.flags += ["--checkpoint-seconds", "10"]
        cluster.start(*NODES)
        writers = start_writers(cluster, options.strategy, options.kinds, options.load)
        with Watch(cluster, writers, options.plant, options.poll) as watch:
            rounds = Rounds(cluster, writers, watch, options)
            try:
                rounds.run()
            finally:
                print(rounds.summary(), flush=True)
                (folder / "summary.txt").write_text(rounds.summary())
    if rounds.findings.entries:
        print(f"FAILED with {len(rounds.findings.entries)} findings; the logs are in {folder}")
        return 1
    if not options.keep:
        shutil.rmtree(folder)
    print("held")
    return 0


if __name__ == "__main__":
    sys.exit(main())
