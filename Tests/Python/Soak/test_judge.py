"""The soak's judging, on invented histories."""

import math

import pytest

from judge import (
    History,
    Loss,
    Sample,
    Span,
    Write,
    admitted_losses,
    doubled,
    is_copying_steadily,
    judge_account,
    judge_admission,
    judge_loss,
    judge_pauses,
)

OPEN = [{"state": "closed"}, {"state": "open"}]


def writes(failing=range(0)):
    """One each second."""
    return [Write(second, second + 0.1, second not in failing) for second in range(100)]


def sample(second, verdict, incidents=OPEN):
    return Sample(second, second + 0.5, 1, f"{verdict}: the reason.\nnode  state" if verdict else "", incidents)


def judge(mount, *samples, stalls=(), unwatched=()):
    history = History({"cache": writes(), "mount": mount}, samples, stalls, unwatched, now=100)
    return [finding.text for finding in judge_account(history)]


OUTAGE = writes(failing=range(10, 60))
ALARMS = [sample(second, "Unavailable") for second in (20, 23, 26)]


def test_healthy_during_an_outage_is_a_finding():
    assert judge(OUTAGE, sample(31, "Healthy"), sample(35, "Healthy")) == [
        "Healthy, although the clients of mount had failed for 20 s"
    ]


@pytest.mark.parametrize("verdict", ["Degraded", "Unavailable", ""])
def test_other_verdicts_are_true_of_an_outage(verdict):
    assert not judge(OUTAGE, sample(31, verdict), sample(40, verdict))


@pytest.mark.parametrize("second", [5, 29, 51, 70])
def test_the_cluster_and_the_clients_have_time_to_notice(second):
    assert not judge(OUTAGE, sample(second, "Healthy", []))


def at_node(node, failing, step=1):
    return [Write(second, second + 0.1, second not in failing, node) for second in range(0, 100, step)]


@pytest.mark.parametrize(
    ("attempts", "verdict", "second", "stalls", "is_found"),
    [
        (at_node(2, range(10, 20)), "Healthy", 15, [], True),
        (at_node(2, range(10, 20)), "Degraded", 15, [], False),
        (at_node(2, range(10, 20)), "Healthy", 14, [], False),
        (at_node(2, range(10, 20)), "Healthy", 19, [], False),
        (at_node(2, range(10, 20)), "Healthy", 15, [Span(11, 13)], False),
        (at_node(2, {*range(10, 20)} - {12}), "Healthy", 15, [], False),
        (at_node(2, range(10, 30), step=5), "Healthy", 17, [], False),
        ([Write(10, 30, False, 2)], "Healthy", 20, [], False),
    ],
)
def test_five_seconds_of_refusals_at_one_node_are_not_healthy(attempts, verdict, second, stalls, is_found):
    history = History({}, [sample(second, verdict)], stalls, [], 100, {"cache": at_node(1, []) + attempts})
    expected = ["Healthy, although node 2 had refused cache for 5 s"] if is_found else []
    assert [finding.text for finding in judge_account(history)] == expected


def test_a_write_that_hangs_is_an_outage():
    assert judge([*writes()[:10], Write(10, 100, False)], sample(40, "Healthy"))
    assert judge([*writes()[:10], Write(10, 90, True)], sample(40, "Healthy"))


def test_clients_that_did_not_try_have_not_failed():
    assert not judge(writes()[:10], sample(40, "Healthy"))


def test_one_client_that_is_served_ends_the_outage():
    assert not judge([*OUTAGE, Write(30, 31, True)], sample(40, "Healthy"))


def test_the_future_is_not_judged():
    assert not judge(writes(failing=range(10, 100)), sample(95, "Healthy"))


@pytest.mark.parametrize("incidents", [[], [{"state": "closed"}], [{"state": "repaired"}]])
def test_an_outage_needs_an_open_incident(incidents):
    assert judge(OUTAGE, sample(40, "Degraded", incidents)) == [
        "no incident is open, although the clients of mount had failed for 20 s"
    ]


def test_a_ledger_that_cannot_be_read_is_not_empty():
    assert not judge(OUTAGE, sample(40, "Unavailable", None))


def test_a_stall_excuses_only_its_own_time():
    assert not judge(OUTAGE, sample(40, "Healthy", []), stalls=[Span(22, 30)])
    assert judge(OUTAGE, sample(40, "Healthy"), stalls=[Span(2, 15), Span(30, 32)])
    assert not judge(writes(), *ALARMS, stalls=[Span(21, 24)])


def test_unavailable_while_all_are_served_is_a_finding():
    assert judge(writes(), *ALARMS) == ["Unavailable for 6 s, while all clients were served"]


def test_a_false_alarm_that_follows_a_true_one_is_a_finding():
    assert judge(writes(failing=range(10, 18)), sample(12, "Unavailable"), *ALARMS)


def test_unavailable_may_be_true():
    assert not judge(writes(failing=[24]), *ALARMS)
    assert not judge([*writes(), Write(21, 25, True)], *ALARMS)
    assert not judge(writes(), *ALARMS, unwatched=[Span(0, 50)])
    assert not judge(writes(), ALARMS[0], sample(23, "Healthy"), ALARMS[2])


def test_a_status_needs_a_verdict():
    assert judge(writes(), sample(5, "Fine")) == ["the status begins with no verdict"]


@pytest.mark.parametrize("status", ["Healthy: all is well", "Healthy.\n", "Healthy\nnode", "Healthy - all is well"])
def test_the_verdict_is_the_first_word(status):
    assert Sample(0, 1, 1, status, []).verdict == "Healthy"


@pytest.mark.parametrize(
    ("fields", "admitted"),
    [({"writes_lost": 2}, 2), ({"writes_lost": 0}, 0), ({}, 9), ({"wal_bytes_lost_max": 100}, math.inf)],
)
def test_a_failover_admits_its_count_or_else_its_bound(fields, admitted):
    group = {"group": "cache", "era": 0, "term": 1, "writes_lost": None, "writes_lost_max": 9} | fields
    assert admitted_losses([{"groups": [group]}] * 2) == {("cache", 0, 1): admitted}


@pytest.mark.parametrize("quarantined", ["", "ab"])
def test_the_new_failovers_have_to_admit_a_loss(quarantined):
    old, *new = [("cache", 0, term) for term in (1, 2, 3)]
    loss = Loss("cache", {"a", "b"}, set(quarantined), new, may_quarantine=True, may_vanish=True)
    assert judge_admission(loss, dict.fromkeys(new, 1)) == []
    [finding] = judge_admission(loss, {old: 7, new[0]: 1})
    assert finding.text == "the ledger admits 1 lost writes of cache, but 2 are gone: a b"


LOST = "cache lost 2 acknowledged writes: a b"


@pytest.mark.parametrize(
    ("quarantined", "may_quarantine", "may_vanish", "expected"),
    [
        ("", False, False, [LOST]),
        ("ab", False, False, [LOST]),
        ("ab", True, False, []),
        ("a", True, False, ["cache lost 1 acknowledged writes: b"]),
        ("", True, True, []),
    ],
)
def test_a_loss_has_to_be_allowed(quarantined, may_quarantine, may_vanish, expected):
    loss = Loss("cache", {"a", "b"}, set(quarantined), [], may_quarantine, may_vanish)
    assert [finding.text for finding in judge_loss(loss)] == expected


def test_doubled_items():
    assert doubled(["a", "b", "a"]) == {"a"}


def pauses(*writes, stalls=()):
    return [finding.text for finding in judge_pauses({"cache": writes}, [1, 2], 7, stalls)]


def test_refusals_and_waits_at_healthy_nodes_add_up_to_a_pause():
    history = [Write(0, 1, True, 1), Write(2, 2.1, False, 1), Write(4, 6, False, 2), Write(6, 10, True, 1)]
    assert pauses(*history) == ["healthy nodes did not serve cache for 8.0 s; the bound is 7.0 s"]
    assert not pauses(*history, Write(4, 5, True, 2))
    assert not pauses(*history, stalls=[Span(3, 5)])


def test_time_at_the_faulty_node_or_between_writes_is_no_pause():
    assert not pauses(Write(0, 1, True, 1), Write(20, 21, True, 1))
    assert not pauses(Write(0, 1, False, 2), Write(1, 9, False, 3), Write(9, 17, True, 3))
    assert not pauses(Write(0, 1, False, 2), Write(1, 9, False, 3), Write(9, 9.1, True, 1))


HIDDEN = "Node 2 is catching up: 1.1 MiB sent, 8.9 MiB of 5 spaces to go."


@pytest.mark.parametrize(
    ("sizes", "is_steady"),
    [
        (["900 KiB", "1.2 MiB", "2.0 MiB", "2.0 MiB", "4.5 MiB"], True),
        (["1.2 MiB", "2.0 MiB", "4.5 MiB"], False),
        (["1.0 MiB", "3.0 MiB", "2.0 MiB", "4.0 MiB", "5.0 MiB"], False),
        (["1.0 MiB", "2.0 MiB", "3.0 MiB", "3.0 MiB", "3.0 MiB"], False),
        (["1.0 MiB", "2.0 MiB", None, "4.0 MiB", "5.0 MiB"], False),
        ([HIDDEN, HIDDEN, "3.0 MiB", "4.0 MiB", "5.0 MiB"], True),
        (["1.0 MiB", HIDDEN, HIDDEN, "4.0 MiB", "5.0 MiB"], True),
        (["4.5 MiB", HIDDEN, "3.0 MiB", "4.0 MiB", "5.0 MiB"], False),
        ([HIDDEN, HIDDEN, HIDDEN, HIDDEN, "5.0 MiB"], False),
        (["1.0 MiB", "2.0 MiB", "3.0 MiB", "4.0 MiB", HIDDEN], False),
    ],
)
def test_a_copy_is_steady_unless_it_stands_or_begins_again(sizes, is_steady):
    others = {None: "Degraded", HIDDEN: HIDDEN}
    texts = [others.get(size, f"Node 2 is receiving a copy: {size} of about 30.1 MiB.") for size in sizes]
    samples = [Sample(10 * place, 10 * place, 1, text, []) for place, text in enumerate(texts)]
    assert is_copying_steadily(samples, 40) == is_steady
