"""Sends valid requests to three nodes. None may die or hang, and they must agree, also after a restart."""

import argparse
import shutil
import signal
import sys
import tempfile
import time
from pathlib import Path

from fuzz.grammar import amount
from fuzz.run import DRIVERS, Plan, Run
from harness.nodes import Cluster, Failure


def main() -> None:
    parser = argparse.ArgumentParser(prog="fuzz", description=__doc__, argument_default=argparse.SUPPRESS)
    parser.add_argument("--kintsugi", type=Path, required=True)
    parser.add_argument("--base-port", type=int, default=20000, help="the first of 1,000 ports")
    parser.add_argument("--seed", type=int, default=int(time.time()))
    parser.add_argument("--seconds", type=float, help=f"how long each port is driven ({Plan.seconds})")
    parser.add_argument("--ports", nargs="+", choices=DRIVERS, help="driven side by side (all)")
    parser.add_argument("--pace", type=float, help="the share of the time in which a port is driven, such as 0.2 (1)")
    parser.add_argument("--sessions", type=int, help="the most sessions on each port")
    parser.add_argument("--largest", type=amount, help="about the largest request, such as 4M for a debug build")
    parser.add_argument("--silence", type=float, help=f"seconds without a reply that are a hang ({Plan.silence})")
    options = vars(parser.parse_args())
    binary, base_port = options.pop("kintsugi"), options.pop("base_port")
    plan = Plan(**options)
    if not 0 < plan.pace <= 1:
        parser.error("--pace must be above 0, and at most 1")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    folder = Path(tempfile.mkdtemp(prefix="kintsugi-fuzz-"))
    print(f"seed {plan.seed}, in {folder}", flush=True)
    try:
        with Cluster(binary.absolute(), folder, base_port) as cluster:
            Run(cluster, plan).perform()
    except Failure as failure:
        sys.exit(f"FINDING: {failure}\nThe nodes' logs and data are in {folder}")
    shutil.rmtree(folder)
    print("no finding")


if __name__ == "__main__":
    main()
