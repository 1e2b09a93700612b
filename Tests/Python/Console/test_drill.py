"""`kintsugi drill run`, as an ordinary user. `make drill` runs the whole smoke scenario."""

import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest

from harness import golden
from harness.browser import check_layout
from harness.nodes import eventually
from harness.testing import BINARY, PORT


@pytest.fixture
def home():
    with tempfile.TemporaryDirectory() as directory:
        os.chmod(directory, 0o777)
        shutil.copy(BINARY, f"{directory}/kintsugi")
        yield Path(directory)


def drill(home, *words):
    command = [home / "kintsugi", "drill", "run", *words, "--base-port", str(PORT)]
    user = "nobody" if os.getuid() == 0 else None
    return subprocess.Popen(command, cwd=home, env={"TMPDIR": home}, user=user, stdout=subprocess.PIPE, text=True)


def leftovers(home):
    processes = subprocess.run(["pgrep", "-f", f"^{home}/"], capture_output=True, check=False).stdout.split()
    return processes + list(home.glob("kintsugi-*"))


def test_a_short_drill_passes_and_draws_its_report(home, page):
    driver = drill(home, "smoke", "--seconds", "1", "--seed", "1", "--json", "--report", "report.html")
    result = json.loads(driver.communicate()[0])
    assert (driver.returncode, result.get("failures")) == (0, []), result
    golden.expect("drill run", result)
    assert len(result["spaces"]) == 8
    assert result["faults"][0]["incident"]["node"] in result["faults"][0]["targets"]
    eventually("the drill's nodes to end", lambda: not leftovers(home))
    page.goto((home / "report.html").as_uri())
    assert page.inner_text("h1") == "1 fault. Every guarantee held."
    check_layout(page, "drill", page.errors)


def test_a_killed_driver_leaves_nothing(home):
    with drill(home, "node") as driver:
        eventually("the nodes to start", lambda: list(home.glob("kintsugi-*/3/LOCK")))
        running = leftovers(home)
        driver.kill()
    assert len(running) > 3
    eventually("the nodes to end", lambda: not leftovers(home))
