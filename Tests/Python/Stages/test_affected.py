"""`make check` in a small package of its own, with a make that only prints its arguments."""

import subprocess
import sys
from pathlib import Path

import pytest

TOOL = Path(__file__).resolve().parents[3] / "tools/test/affected.py"
MANIFEST = """// swift-tools-version: 6.2
import PackageDescription

let package = Package(
    name: "sample",
    targets: [
        .target(name: "Text"),
        .target(name: "Cache", dependencies: ["Text"]),
        .target(name: "CacheServer", dependencies: ["Cache"]),
        .target(name: "Core"),
        .testTarget(name: "CacheTests", dependencies: ["Cache"]),
        .testTarget(name: "CacheServerTests", dependencies: ["CacheServer", "Cache", "Core"]),
        .testTarget(name: "SimulationTests", dependencies: ["Core"]),
        .testTarget(name: "TidyTests"),
    ]
)
"""
FILES = [
    *(f"Sources/{name}/File.swift" for name in ["Text", "Cache", "CacheServer", "Core"]),
    *(f"Tests/{name}Tests/File.swift" for name in ["Cache", "CacheServer", "Simulation", "Tidy"]),
    "Sources/Cache/Other.swift",
    "Tests/Python/Backups/conftest.py",
    "Tests/Python/Backups/test_restore.py",
    "Tests/Transcripts/types.sql",
    "tools/setup.sh",
    "README.md",
]


def git(folder, *words):
    subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@localhost", *words], cwd=folder, check=True)


@pytest.fixture(scope="module")
def repository(tmp_path_factory):
    folder = tmp_path_factory.mktemp("sample")
    for name in FILES:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).touch()
    (folder / "Tests/CacheTests/File.swift").write_text("// Reads Transcripts/types.sql.\n")
    (folder / "Package.swift").write_text(MANIFEST)
    (folder / ".gitignore").write_text(".build/\n")
    git(folder, "init", "--quiet")
    git(folder, "add", ".")
    git(folder, "commit", "--quiet", "--message", "Begin")
    git(folder, "tag", "start")
    return folder


@pytest.fixture
def package(repository):
    git(repository, "reset", "--quiet", "--hard", "start")
    git(repository, "clean", "--quiet", "--force")
    return repository


def check(folder, *flags, make=("echo", "make")):
    command = [sys.executable, "-B", TOOL, *flags, "--make", *make]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)


def goals(folder, *flags):
    done = check(folder, *flags)
    assert done.returncode == 0, done.stderr
    return [line.removeprefix("make ") for line in done.stdout.splitlines() if line.startswith("make ")]


def edit(folder, *names):
    for name in names:
        (folder / name).write_text("// changed\n")


def test_a_changed_module_runs_its_own_tests_and_no_others(package):
    edit(package, "Sources/Cache/File.swift", "README.md")
    assert goals(package) == [
        "lint SWIFT_FILES=Sources/Cache/File.swift",
        r"check-swift ONLY=^(CacheTests|TidyTests)\.",
    ]


def test_a_module_without_tests_runs_those_of_its_nearest_users(package):
    edit(package, "Sources/Text/New.swift")
    assert goals(package) == ["lint SWIFT_FILES=Sources/Text/New.swift", r"check-swift ONLY=^(CacheTests|TidyTests)\."]


def test_the_simulator_is_named_instead_of_run(package):
    edit(package, "Sources/Core/File.swift")
    output = check(package).stdout
    assert "`make simulation`" in output
    assert r"make check-swift ONLY=^(CacheServerTests|TidyTests)\." in output


def test_a_deleted_file_is_tested_but_not_linted(package):
    git(package, "rm", "--quiet", "Sources/Cache/Other.swift")
    git(package, "commit", "--quiet", "--message", "Delete")
    assert goals(package) == ["lint SWIFT_FILES="]
    assert goals(package, "--since", "start") == ["lint SWIFT_FILES=", r"check-swift ONLY=^(CacheTests|TidyTests)\."]


def test_python_tests_run_by_file_or_by_folder(package):
    edit(package, "Tests/Python/Backups/test_restore.py")
    assert goals(package)[1:] == ["check-quick-python PATHS=Tests/Python/Backups/test_restore.py"]
    edit(package, "Tests/Python/Backups/conftest.py")
    assert goals(package)[1:] == ["check-quick-python PATHS=Tests/Python/Backups"]


def test_changed_data_runs_the_tests_that_read_it(package):
    edit(package, "Tests/Transcripts/types.sql")
    assert goals(package)[1:] == [r"check-swift ONLY=^(CacheTests|TidyTests)\."]


def test_a_changed_tool_is_named(package):
    edit(package, "tools/setup.sh")
    assert "No module owns tools/setup.sh" in check(package).stdout


def test_a_failure_is_not_hidden(package):
    assert check(package, make=["false"]).returncode == 1
    assert check(package, "--since", "no-such-commit").returncode != 0
