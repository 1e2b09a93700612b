"""`make long` in several runs, with stages that only leave a trace."""

import json
import subprocess
import sys
from pathlib import Path

TOOLS = Path(__file__).resolve().parents[3] / "tools/test"


def long(folder, *flags):
    """Returns the stages that ran, and the process. A stage fails while a file of its name exists."""
    stage = f"'{sys.executable}' '{TOOLS}/stages.py' . run ${{0#long-}} test ! -e ${{0#long-}}"
    words = [".", *flags, "--stages", "a", "b", "c", "--make", "sh", "-c", stage]
    command = [sys.executable, "-B", TOOLS / "long.py", *words]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    return "".join(line[0] for line in done.stdout.splitlines() if ": started" in line), done


def alter(record, **fields):
    record.write_text(json.dumps(json.loads(record.read_text()) | fields))


def test_short_runs_take_the_stages_in_turn(tmp_path):
    runs = [long(tmp_path, "--minutes", "0") for _ in range(4)]
    assert [ran for ran, _ in runs] == ["a", "b", "c", "a"]
    assert "1 of 3 stages have passed" in runs[0][1].stdout
    assert "3 of 3 stages have passed" in runs[2][1].stdout


def test_a_stage_that_does_not_fit_goes_first_next_time(tmp_path):
    long(tmp_path)
    alter(tmp_path / "b.json", wall_seconds=3600, commit="earlier")
    ran, done = long(tmp_path, "--minutes", "30")
    assert ran == "ac" and "2 of 3 stages have passed" in done.stdout
    assert long(tmp_path, "--minutes", "30")[0] == "bac"


def test_a_failure_stands_until_its_stage_passes(tmp_path):
    (tmp_path / "b").touch()
    ran, done = long(tmp_path)
    assert (ran, done.returncode) == ("abc", 1)
    (tmp_path / "b").unlink()
    assert [long(tmp_path, "--minutes", "0")[1].returncode for _ in range(2)] == [1, 0]


def test_a_stage_that_dies_without_a_record_has_failed(tmp_path):
    long(tmp_path)
    command = [sys.executable, "-B", TOOLS / "long.py", ".", "--stages", "b", "new", "--make", "false"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 1 and "0 of 2 stages have passed" in done.stdout
    assert long(tmp_path, "--minutes", "0")[1].returncode == 1


def test_the_report_says_why_a_tests_command_failed(tmp_path):
    (tmp_path / "test_it.py").write_text("import os\ndef test(): assert not os.system('expr 6 + 36 >&2; false')")
    stages = [sys.executable, "-B", TOOLS / "stages.py", "."]
    subprocess.run([*stages, "run", "a", sys.executable, "-m", "pytest", "-rf"], cwd=tmp_path, check=False)
    report = subprocess.run([*stages, "report"], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert "  42" in report.stdout.splitlines()
