"""The verdict of `make applications`, on invented records."""

from applications.verdict import (
    Action,
    Promise,
    Tally,
    ended_between,
    has_recovered,
    is_deaf,
    judge_items,
    judge_jobs,
    longest_job_delay,
    tally,
)


def record(outcomes):
    """One action each second, named after that second. An `x` fails."""
    return [
        Action(str(second), second, second + 0.5, "500" if outcome == "x" else None)
        for second, outcome in enumerate(outcomes)
    ]


def test_an_acknowledged_item_must_be_listed():
    assert judge_items(record(".."), [], {"0": True, "1": True}) == []
    assert judge_items(record(".."), [], {"0": True}) == ["acknowledged items are lost: 1, such as 1"]


def test_a_failed_action_and_a_deletion_may_have_taken_effect_or_not():
    assert judge_items(record(".x"), ["0"], {}) == []
    assert judge_items(record(".x"), ["0"], {"0": True, "1": True}) == []


def test_every_listed_item_needs_its_file():
    found = {"0": False, "1": False, "2": False, "later": False}
    assert judge_items(record("..x"), ["0"], found) == ["rows name missing or wrong contents: 4, such as 0, 1, 2"]


def test_an_acknowledged_job_runs_once():
    assert judge_jobs(record(".xx"), {"0": [1], "1": [2]}) == []
    assert judge_jobs(record(".."), {"0": [1, 2]}) == [
        "acknowledged jobs never ran: 1, such as 1",
        "jobs ran twice: 1, such as 0",
    ]


def test_recovery_needs_successes_in_a_row_after_the_fault():
    assert has_recovered(record("xx..."), since=0)
    assert not has_recovered(record("xx..."), since=3)
    assert not has_recovered(record("...x.."), since=0)
    assert not has_recovered([], since=0)


def test_a_worker_that_only_finishes_old_jobs_is_deaf():
    assert is_deaf(record("...."), {"1": [9]}, since=2)
    assert not is_deaf(record("...."), {"2": [9]}, since=2)
    assert longest_job_delay(record("...."), {"1": [9], "2": [9]}) == 8


def test_an_action_counts_in_the_fault_that_it_waited_for():
    actions = [*record("..x."), Action("hung", 0, 30, "timeout")]
    before = tally(ended_between(actions, 0, 2))
    during = tally(ended_between(actions, 2, 40))
    assert before == Tally(actions=2, failed=0, longest_wait=0.5)
    assert during == Tally(actions=3, failed=2, longest_wait=30)
    assert before + during == tally(actions)


def test_only_a_handover_excuses_sessions_that_cannot_move():
    assert [promise for promise in Promise if promise.covers(True)] == [Promise.MOVABLE_SESSIONS, Promise.ALL]
    assert [promise for promise in Promise if promise.covers(False)] == [Promise.ALL]
