"""Reports the line coverage of the folders that guard data, or prints the lines that never ran."""

import argparse
import json
import subprocess
import sys
from pathlib import Path

FOLDERS = ("Engine", "Tools/Backup", "Tools/PointInTime", "SQL/Stock", "Tools/Mount")
# By file and line number: whether it has run.
Coverage = dict[Path, dict[int, bool]]


def toolchain() -> Path:
    """The system's own LLVM may be too old for Swift's profiles."""
    paths = json.loads(subprocess.check_output(["swiftc", "-print-target-info"]))["paths"]
    return Path(paths["runtimeResourcePath"]).parents[1] / "bin"


def measure(profiles: Path, program: Path) -> Coverage:
    raw, merged = sorted(profiles.glob("*.profraw")), profiles / "merged.profdata"
    if not raw:
        sys.exit("there are no profiles: run `make test COVERAGE=1` first")
    tools = toolchain()
    subprocess.run([tools / "llvm-profdata", "merge", "--sparse", "--output", merged, *raw], check=True)
    export = ["export", "--format=lcov", "--skip-functions", f"--instr-profile={merged}", str(program)]
    coverage: Coverage = {}
    lines: dict[int, bool] = {}
    for record in subprocess.check_output([tools / "llvm-cov", *export], text=True).splitlines():
        tag, _, value = record.partition(":")
        if tag == "SF":
            lines = coverage.setdefault(Path(value), {})
        elif tag == "DA":
            number, count = map(int, value.split(","))
            # Some counts are differences, which a process that is killed halfway can make negative.
            lines[number] = 0 < count < 1 << 62
    return coverage


def within(coverage: Coverage, path: Path) -> Coverage:
    return {file: lines for file, lines in coverage.items() if file.is_relative_to(path.resolve())}


def print_shares(coverage: Coverage) -> None:
    for folder in FOLDERS:
        lines = [has_run for file in within(coverage, Path("Sources", folder)).values() for has_run in file.values()]
        print(f"{folder:20}{sum(lines):7} of {len(lines):6} lines {sum(lines) / max(1, len(lines)):7.1%}")


def print_unreached(coverage: Coverage) -> None:
    for file, lines in coverage.items():
        for number, text in enumerate(file.read_text().splitlines(), 1):
            if lines.get(number) is False:
                print(f"{file.name}:{number}: {text.strip()}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("profiles", type=Path, help="the folder of LLVM_PROFILE_FILE")
    parser.add_argument("program", type=Path, help="built with counters")
    parser.add_argument("source", type=Path, nargs="?", help="the file or folder whose lines to print")
    options = parser.parse_args()
    coverage = measure(options.profiles, options.program)
    if options.source:
        print_unreached(within(coverage, options.source))
    else:
        print_shares(coverage)


if __name__ == "__main__":
    main()
