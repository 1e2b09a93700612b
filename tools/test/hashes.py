"""Prints the trace hashes of 300 simulator runs. A change that only moves code leaves every line as it was."""

import itertools
import subprocess
import sys

STRATEGIES = ("consensus", "in-sync", "primary-backup")
# A drawn campaign has few runs of these, or none.
SPECIAL = (
    *(f"workload={name}" for name in ("access", "filling", "transactions", "applications", "evicting")),
    *(f"nodes=5+workload={name}" for name in ("placed", "zoned", "sharded", "tracking", "moving")),
    *(f"workload=quiet+archive={name}" for name in ("healthy", "failing", "promoted")),
)
RUNS = 300


def main(seeds: str) -> None:
    choices = itertools.product(range(2), SPECIAL, STRATEGIES)
    runs = [[f"{seed}+strategy={strategy}+{options}"] for seed, (_, options, strategy) in enumerate(choices)]
    runs += [["--draw", str(seed)] for seed in range(len(runs), RUNS)]
    for words in runs:
        result = subprocess.run([seeds, *words], check=False, capture_output=True, text=True)
        lines = result.stdout.splitlines() or [f"exit status {result.returncode}"]
        print(*words, lines[0], flush=True)


if __name__ == "__main__":
    main(sys.argv[1] if len(sys.argv) > 1 else ".build/tested/release/seeds")
