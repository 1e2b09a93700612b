"""How the soak chooses its faults."""

from random import Random

from pairs import TRIES, Pairs

KINDS = ["cache", "mount"]
FAULTS = ["kill", "freeze", "full-disk"]


def draws(pairs, count, covered=lambda _: KINDS):
    random = Random(1)
    for _ in range(count):
        fault = pairs.draw(random)
        pairs.record(fault, covered(fault))
        yield fault


def test_no_fault_repeats_before_all_have_come():
    pairs = Pairs(KINDS, FAULTS)
    assert len(pairs.missed()) == 6
    for _ in range(5):
        assert sorted(draws(pairs, 3)) == sorted(FAULTS)
        assert not pairs.missed()
        assert not pairs.due()


def test_a_missed_pair_comes_first_until_it_is_given_up():
    def covered(fault):
        return ["cache"] if fault == "freeze" else KINDS

    pairs = Pairs(KINDS, FAULTS)
    assert list(draws(pairs, 2 + TRIES, covered))[3:] == ["freeze"] * (TRIES - 1)
    assert not pairs.due()
    assert pairs.missed() == ["mount with freeze"]
    assert ["freeze", str(TRIES), "-"] in [row.split() for row in pairs.table("fault").splitlines()]
