"""Random statements show no silent difference from PostgreSQL. DIALECT_SEED chooses others for the long run."""

import collections
import itertools
import os

import pytest
from dialect.differences import is_listed
from dialect.statements import Generator

LONG = pytest.param(int(os.environ.get("DIALECT_SEED", "2")), 100_000, marks=pytest.mark.long)


@pytest.mark.parametrize(("seed", "count"), [(1, 2000), LONG])
def test_no_silent_difference(sample, seed, count):
    verdicts, failures = collections.Counter(), []
    for comparison in itertools.islice(Generator(sample, seed).comparisons(), count):
        is_silent = comparison.verdict.is_silent
        verdicts["listed" if is_silent and is_listed(comparison) else comparison.verdict.name] += 1
        if is_silent and not is_listed(comparison):
            failures.append(str(comparison))
    print(f"seed {seed}: {dict(verdicts)}")
    assert not failures, f"seed {seed}:\n" + "\n".join(failures[:50])
    # A generator whose statements all fail would find nothing.
    assert verdicts["SAME"] > count / 2
