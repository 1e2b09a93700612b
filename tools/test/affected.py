"""Lints the files that a change has touched, and runs the tests of their modules. This is `make check`."""

import argparse
import json
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

# These tests read the source of every module, and so any change of Swift code can break them.
SOURCE_TESTS = "TidyTests"
# These tests take hours in a debug build.
SIMULATOR_TESTS = "SimulationTests"
MANIFEST = "Package.swift"
TOOL_FOLDERS = ("Benchmarks/", "Examples/apps/", "packaging/", "tools/")


@dataclass(frozen=True)
class Target:
    """A target of the Swift package."""

    name: str
    folder: str
    is_test: bool
    dependencies: frozenset[str]


def own_tests(module: Target, targets: list[Target]) -> set[str]:
    """Returns the test target that is named after the module. A module without one is tested through its nearest users."""
    if module.is_test:
        return {module.name}
    named = {target.name for target in targets if target.name == f"{module.name}Tests"}
    if named:
        return named
    users = [target for target in targets if module.name in target.dependencies]
    testers = {user.name for user in users if user.is_test}
    if testers:
        return testers
    return {name for user in users for name in own_tests(user, targets)}


def swift_tests(changed: list[str], targets: list[Target]) -> list[str]:
    """Returns the names of the test targets for the changed files."""
    if MANIFEST in changed:
        return sorted(target.name for target in targets if target.is_test)
    names: set[str] = set()
    for target in targets:
        if any(PurePosixPath(file).is_relative_to(target.folder) for file in changed):
            names |= own_tests(target, targets)
            names.add(SOURCE_TESTS)
    return sorted(names)


def python_tests(changed: list[str]) -> list[str]:
    """Returns each changed file of Python tests, and the whole folder of any other Python file that changed among them."""
    paths: set[str] = set()
    for file in map(PurePosixPath, changed):
        if file.is_relative_to("Tests") and file.suffix == ".py":
            paths.add(str(file if file.name.startswith("test_") else file.parent))
    return sorted(path for path in paths if str(PurePosixPath(path).parent) not in paths)


def git_files(*arguments: str) -> list[str]:
    output = subprocess.check_output(["git", *arguments], text=True)
    return [name for name in output.split("\0") if name]


def changed_files(since: str, *, with_deleted: bool) -> list[str]:
    """Returns the files that differ from the commit, including new ones that git does not track yet."""
    selection = [] if with_deleted else ["--diff-filter=d"]
    tracked = git_files("diff", "-z", "--name-only", "--no-renames", *selection, since, "--")
    return tracked + git_files("ls-files", "-z", "--others", "--exclude-standard")


def readers_of_data(changed: list[str], targets: list[Target]) -> list[str]:
    """Returns the Swift tests that name a folder of `Tests` in which data has changed, such as the transcripts."""
    sources = {target.folder for target in targets}
    data = [file for file in map(PurePosixPath, changed) if file.is_relative_to("Tests") and file.suffix != ".py"]
    folders = {file.parts[1] for file in data if "/".join(file.parts[:2]) not in sources}
    readers = []
    for file in git_files("ls-files", "-z", "Tests/*.swift") if folders else []:
        text = Path(file).read_text() if Path(file).exists() else ""
        if any(folder in text for folder in folders):
            readers.append(file)
    return readers


def package_targets() -> list[Target]:
    package = json.loads(subprocess.check_output(["swift", "package", "describe", "--type", "json"]))
    return [
        Target(
            target["name"], target["path"], target["type"] == "test", frozenset(target.get("target_dependencies", []))
        )
        for target in package["targets"]
    ]


def goals(since: str) -> list[list[str]]:
    """Returns the arguments of each run of make."""
    changed = changed_files(since, with_deleted=True)
    present = changed_files(since, with_deleted=False)
    swift_files = [file for file in present if file.endswith(".swift")]
    runs = [["lint", "SWIFT_FILES=" + " ".join(swift_files)]]
    targets = package_targets()
    names = swift_tests(changed + readers_of_data(changed, targets), targets)
    if SIMULATOR_TESTS in names:
        names.remove(SIMULATOR_TESTS)
        print("The simulator's tests need the optimized build. Run them with `make simulation`.")
    if names:
        runs.append(["check-swift", f"ONLY=^({'|'.join(names)})\\."])
    if paths := python_tests(present):
        runs.append(["check-quick-python", "PATHS=" + " ".join(paths)])
    if tools := [file for file in changed if file.startswith(TOOL_FOLDERS)]:
        print(f"No module owns {', '.join(tools)}. Select the tests of that with ONLY=, or run `make test`.")
    print(f"Changed since {since}: {len(changed)} files. Tests: {', '.join(names + paths) or 'none'}.", flush=True)
    return runs


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--since", default="HEAD", help="the commit with which the working tree is compared")
    parser.add_argument("--make", nargs=argparse.REMAINDER, required=True, help="is given each goal and its variables")
    options = parser.parse_args()
    try:
        for arguments in goals(options.since):
            subprocess.run([*options.make, *arguments], check=True)
    except subprocess.CalledProcessError as failure:
        # The command has printed its own reason.
        return failure.returncode
    return 0


if __name__ == "__main__":
    sys.exit(main())
