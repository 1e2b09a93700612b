"""The soak's judging of the ledger, on invented episodes."""

from datetime import UTC, datetime

import pytest

from faults import FAULTS, overlaps
from judge import Span, Write
from ledger import ClosedLines, Episode, Strike, Targets, missing_faults

AWAY = Strike(10, 40, "restart", [1], ["stopped"], ends_process=True)
CUT = Strike(20, 30, "cut-off", [2], ["isolated"])
DRAIN = Strike(10, 40, "drain", [1], [])
SCRUB = Strike(10, 40, "scrub", [1], [])
SLOW = Strike(10, 40, "slow-disk", [1], ["slow disk"], may_be_harmless=True)
REFUSAL = Write(21, 21.01, False, 2)
WAIT = Write(21, 23, True, 2)


def incident(cause="isolated", nodes=(2,), second=20, **fields):
    detected = datetime.fromtimestamp(second, UTC).isoformat()
    usual = {"id": 1, "state": "closed", "delay_ms": {}, "groups": []}
    return usual | {"cause": cause, "nodes": nodes, "detected": detected} | fields


STOPPED = incident("stopped", [1], 10)
CONGESTED = incident("no answer", second=12, kind="network", repair_ms=3500)
LONG_CONGESTED = CONGESTED | {"repair_ms": 30000}


@pytest.mark.parametrize(
    ("episode", "missing"),
    [
        (Episode([CUT], [REFUSAL], []), ["cut-off"]),
        (Episode([CUT], [WAIT], []), ["cut-off"]),
        (Episode([CUT], [WAIT], [incident()]), []),
        (Episode([CUT], [WAIT], [incident("unexplained", [3])]), []),
        (Episode([CUT], [WAIT], [incident(nodes=[3])]), ["cut-off"]),
        (Episode([CUT], [WAIT], [incident(second=15)]), ["cut-off"]),
        (Episode([CUT], [WAIT], [incident(second=115)], epoch=100), ["cut-off"]),
        (Episode([CUT], [Write(21, 21.5, True, 2), Write(5, 9, False, 2)], []), []),
        (Episode([CUT], [WAIT], [], stalls=[Span(20, 23)]), []),
        (Episode([CUT], [REFUSAL], [], commands=[CUT]), []),
        (Episode([CUT], [WAIT], [], commands=[CUT]), ["cut-off"]),
        (Episode([AWAY, CUT], [WAIT], [STOPPED]), ["cut-off"]),
        (Episode([AWAY, CUT], [WAIT], [STOPPED, incident()]), []),
        (Episode([AWAY, CUT], [WAIT], [incident("partition", [1, 2, 3], 10, repair_ms=15000)]), []),
        (Episode([AWAY, CUT], [WAIT], [incident("partition", [1, 2, 3], 10, repair_ms=5000)]), ["cut-off"]),
        (Episode([AWAY, CUT], [WAIT], [incident("partition", [1, 3], 10, repair_ms=15000)]), ["cut-off"]),
        (Episode([AWAY, CUT], [Write(21, 22, False, 1)], [incident()]), ["restart"]),
        (Episode([DRAIN, CUT], [Write(21, 27, True, 1), Write(31, 37, True, 1)], [incident()]), []),
        (Episode([DRAIN, CUT], [Write(11, 17, True, 1)], [incident()]), ["drain"]),
        (Episode([DRAIN], [WAIT], []), []),
        (Episode([DRAIN], [Write(11, 17, True, 1)], [], queueing_seconds=30), ["drain"]),
        (Episode([DRAIN], [Write(11, 17, True, 1)], [CONGESTED], narrowed=2), []),
        (Episode([DRAIN], [Write(11, 17, True, 1)], [CONGESTED], narrowed=3), ["drain"]),
        (Episode([DRAIN], [Write(16, 22, True, 1)], [CONGESTED], narrowed=2), ["drain"]),
        (Episode([AWAY], [Write(11, 17, True, 1)], [CONGESTED], narrowed=2), ["restart"]),
        (Episode([CUT], [WAIT], [LONG_CONGESTED], narrowed=2), []),
        (Episode([CUT], [WAIT], [LONG_CONGESTED]), ["cut-off"]),
        (Episode([CUT], [WAIT], [LONG_CONGESTED | {"cause": "slow link"}], narrowed=2), ["cut-off"]),
        (Episode([CUT], [WAIT], [CONGESTED | {"repair_ms": 12000}], narrowed=2), ["cut-off"]),
        (Episode([CUT], [WAIT], [LONG_CONGESTED | {"nodes": [3]}], narrowed=3), ["cut-off"]),
        (Episode([Strike(20, 30, "kill", [2], ["killed"])], [WAIT], [LONG_CONGESTED], narrowed=2), ["kill"]),
        (Episode([SCRUB], [WAIT], []), ["scrub"]),
        (Episode([SCRUB], [WAIT], [], queueing_seconds=1), []),
        (Episode([SCRUB], [REFUSAL], [], queueing_seconds=1), ["scrub"]),
        (Episode([CUT], [WAIT], [], queueing_seconds=1), ["cut-off"]),
        (Episode([SLOW], [WAIT], []), ["slow-disk"]),
        (Episode([SLOW], [WAIT], [], queueing_seconds=1), []),
        (Episode([SLOW], [REFUSAL], [], queueing_seconds=1), ["slow-disk"]),
        (Episode([SLOW], [Write(11, 17, True, 1)], [CONGESTED], queueing_seconds=1, narrowed=2), ["slow-disk"]),
    ],
)
def test_a_fault_that_clients_felt_needs_an_incident(episode, missing):
    assert [finding.text.split()[3] for finding in missing_faults(episode)] == missing


def lost(count, bound, **fields):
    return incident(groups=[{"group": "cache", "to": 1, "writes_lost": count, "writes_lost_max": bound} | fields])


@pytest.mark.parametrize(
    ("before", "after", "change", "may_be_lag"),
    [
        (incident(), [incident()], None, False),
        (incident(state="open"), [incident("silent")], None, False),
        (incident(), [incident("silent")], "cause isolated -> silent", False),
        (incident(), [incident(state="open")], "state closed -> open", True),
        (incident(), [], "it is gone", True),
        (incident(), [lost(0, 0)], "0 failovers -> 1", False),
        (lost(0, 0), [lost(0, 0, to=3)], "to 1 -> 3", False),
        (lost(None, 9), [lost(None, 9, space_dropped=True)], None, False),
        (lost(4, 4), [lost(4, 4, quarantine="q-1")], None, False),
        (lost(None, 9), [lost(None, 5)], "writes_lost_max 9 -> 5", False),
        (lost(None, 9), [lost(4, 4)], "writes_lost None -> 4; writes_lost_max 9 -> 4", False),
        (lost(None, 9), [lost(10, 10)], "writes_lost None -> 10; writes_lost_max 9 -> 10", False),
        (lost(4, 4), [lost(None, 4)], "writes_lost 4 -> None", False),
        (lost(4, 4), [lost(0, 0)], "writes_lost 4 -> 0; writes_lost_max 4 -> 0", False),
        (lost(1, 1, wal_bytes_lost=8), [lost(1, 1, wal_bytes_lost=9)], "wal_bytes_lost 8 -> 9", False),
    ],
)
@pytest.mark.parametrize("is_current", [True, False])
def test_a_closed_line_does_not_change(before, after, change, may_be_lag, is_current):
    lines = ClosedLines()
    assert lines.check([before], is_current) == []
    expected = [f"closed incident 1 has changed: {change}"] if change and (is_current or not may_be_lag) else []
    assert [finding.text for finding in lines.check(after, is_current)] == expected
    assert lines.check(after, is_current) == []


@pytest.mark.parametrize(
    ("strikes", "incidents", "misses"),
    [
        ([CUT], [incident()], 0),
        ([CUT], [], 1),
        ([CUT], [incident(), incident()], 1),
        ([CUT], [incident("silent")], 1),
        ([CUT], [incident(nodes=[3])], 1),
        ([CUT], [incident("link down", [2, 3])], 1),
        ([AWAY, CUT], [STOPPED, incident("link down", [2, 3])], 0),
        ([AWAY, CUT], [STOPPED], 1),
        ([Strike(20, 30, "kill-two", [3, 1], ["killed"])], [incident("killed", [1]), incident("killed", [3])], 0),
        ([Strike(20, 30, "drain", [2], [])], [], 0),
        ([Strike(20, 30, "drain", [2], [])], [incident()], 1),
    ],
)
def test_a_fault_should_have_one_right_incident(strikes, incidents, misses):
    targets = Targets()
    assert len(targets.score(Episode(strikes, [], incidents))) == misses
    assert f"{len(strikes) - misses} of {len(strikes)} faults" in targets.table()


@pytest.mark.parametrize(
    ("stated", "measured", "misses"), [(1700, 2000, 0), (1500, 2000, 1), (2500, 2000, 1), (0, 40, 0), (0, 60, 1)]
)
def test_the_delay_should_be_that_of_clients_at_living_nodes(stated, measured, misses):
    writes = [Write(21, 21 + measured / 1000, True, 2), Write(10, 18, False, 1), Write(21, 29, True)]
    targets = Targets()
    assert len(targets.score(Episode([AWAY, CUT], writes, [STOPPED, incident(delay_ms={"2": stated})]))) == misses
    assert f"{1 - misses} of 1 rounds" in targets.table()


def test_overlapping_faults_hit_different_nodes_and_destroy_nothing():
    assert overlaps(["restart", "deaf", "new-disk"]) == [("restart", "deaf")]
    for first, second in overlaps(list(FAULTS)):
        assert FAULTS[first].width + FAULTS[second].width <= 3
        assert not FAULTS[first].destroys and not FAULTS[second].destroys
