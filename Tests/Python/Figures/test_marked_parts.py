"""How `make figures` writes its pages."""

import shutil
import time
from pathlib import Path

import pytest

from figures import pages
from figures.record import Record
from figures.run import ROOT, Run
from figures.tables import Tables, duration
from harness.nodes import Failure

PAGE = "Before\n<!-- figures: a -->\nold\n<!-- end -->\nBetween\n<!-- figures: b -->\n<!-- end -->\nAfter\n"
PARTS = {"a": r"new \1", "b": "two\nlines"}


class Section(dict):
    """Has the same three rounds for every row that it does not name."""

    def get(self, name):
        return super().get(name, [0.5, 0.25, 4])


def record(**fields):
    names = ["failover", "rivals", "cache", "sql", "s3", "mount", "footprint"]
    sections = {name: Section(any=[1, 1, 1]) for name in names}
    return Record("1.2.3", "digest", "2030-01-02", "an abacus", {"etcd": "3.4"}, 10, sections=sections, **fields)


def test_only_the_marked_parts_change(tmp_path):
    page = tmp_path / "page.md"
    page.write_text(PAGE)
    for _ in range(2):
        pages.write({page: PARTS})
        assert page.read_text() == PAGE.replace("old", r"new \1").replace("b -->\n", "b -->\ntwo\nlines\n")


@pytest.mark.parametrize(
    "text",
    [
        pytest.param(PAGE.replace("figures: b", "other"), id="missing"),
        pytest.param(PAGE + "<!-- figures: c -->\nstale\n<!-- end -->\n", id="unknown"),
        pytest.param(PAGE + PAGE, id="twice"),
        pytest.param("<!-- figures: a -->\nprose\n" + PAGE, id="without an end"),
    ],
)
def test_no_page_changes_if_one_does_not_fit(tmp_path, text):
    good, bad = tmp_path / "good.md", tmp_path / "bad.md"
    good.write_text(PAGE)
    bad.write_text(text)
    with pytest.raises(Failure, match="bad.md"):
        pages.write({good: PARTS, bad: PARTS})
    assert (good.read_text(), bad.read_text()) == (PAGE, text)


def test_both_pages_of_the_manual_get_the_same_figure_and_its_origin(tmp_path):
    measured = record()
    measured.sections["failover"]["cache/kill"] = [0.3, 0.0123, 0.01]
    readme, performance = (Path(shutil.copy(ROOT / name, tmp_path)) for name in ["README.md", "docs/performance.md"])
    pages.write({readme: Tables(measured).readme(), performance: Tables(measured).performance()})
    assert "cache** | 12 ms | 500 ms |" in readme.read_text()
    assert "cache** | 12 ms (300 ms) | 500 ms (4.0 s) |" in performance.read_text()
    for page in readme, performance:
        assert "release 1.2.3 on 2030-01-02, on an abacus." in page.read_text()
        assert "only a trial" not in page.read_text()


def test_a_busy_machine_makes_the_run_a_trial():
    tables = Tables(record(other_work=80))
    assert "only a trial" in tables.readme()["failover"]
    assert "only a trial" in tables.performance()["run"]


@pytest.mark.parametrize("samples", [[], [0]])
def test_a_missing_figure_is_not_invented(samples):
    measured = record()
    measured.sections["s3"]["GET, large/peer"] = samples
    with pytest.raises(Failure, match="GET, large/peer"):
        Tables(measured).performance()


def test_durations_have_two_digits():
    assert list(map(duration, [0.0000567, 0.00996, 0.9949, 0.996, 20.4])) == [
        "0.057 ms",
        "10 ms",
        "990 ms",
        "1.0 s",
        "20 s",
    ]


def test_a_late_section_takes_one_round(tmp_path):
    assert list(Run(tmp_path, tmp_path, most_rounds=3, keys=1, deadline=time.monotonic() - 1).rounds()) == [0]
    assert list(Run(tmp_path, tmp_path, most_rounds=3, keys=1, deadline=float("inf")).rounds()) == [0, 1, 2]
