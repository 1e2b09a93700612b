#!/usr/bin/env python3
"""psycopg 3's own tests against a database: `Benchmarks/drivertests.py FOLDER DSN [pytest's words …]`.

FOLDER is a clone of github.com/psycopg/psycopg at the version that is installed, with pytest, pytest-timeout and anyio. Left out is what
they mark as not for CockroachDB, and what asks no server. Prints the failures by their kind. Ends with 1 below the bar, 85 %."""

import collections
import os
import re
import sys

import pytest

BAR = 0.85


class Account:
    def __init__(self):
        self.outcomes, self.kinds = {}, collections.defaultdict(list)

    def pytest_collection_modifyitems(self, items):
        def is_wanted(item):
            if not {"dsn", "session_dsn"} & set(item.fixturenames) or item.get_closest_marker("crdb_skip"):
                return False
            return not any(mark.args[:1] != ("only",) and mark.args for mark in item.iter_markers("crdb"))

        items[:] = filter(is_wanted, items)

    def pytest_runtest_logreport(self, report):
        if report.failed and self.outcomes.get(report.nodeid) != "failed":
            crash = getattr(report.longrepr, "reprcrash", None)
            text = (crash.message if crash else str(report.longrepr)).splitlines()[0]
            self.kinds[re.sub(r"\d+", "#", text)[:110]].append(report.nodeid)
            self.outcomes[report.nodeid] = "failed"
        elif report.when == "call" and report.passed:
            self.outcomes[report.nodeid] = "passed"


def main(folder, dsn, *words):
    os.chdir(folder)
    account = Account()
    pytest.main(["--test-dsn", dsn, "--timeout", "10", "-q", "--tb=no", "-r", "N", "-p", "no:randomly", "--cache-clear", "--ignore", "tests/crdb",
                 "--ignore", "tests/pool", "--ignore", "tests/test_tstring.py", "-m", "not slow and not mypy and not proxy",
                 *(words or ["tests"])], plugins=[account])
    for kind, tests in sorted(account.kinds.items(), key=lambda item: -len(item[1])):
        names = collections.Counter(test.split("[")[0].removeprefix("tests/") for test in tests)
        print(f"{len(tests):4} {kind}: {', '.join(name for name, _ in names.most_common(2))}")
    passed = sum(outcome == "passed" for outcome in account.outcomes.values())
    print(f"{passed} of {len(account.outcomes)} passed: {passed / len(account.outcomes):.1%}")
    sys.exit(passed < BAR * len(account.outcomes))


if __name__ == "__main__":
    main(*sys.argv[1:]) if len(sys.argv) > 2 else sys.exit(__doc__)
