"""A minute of the request fuzzer, and tests of its coverage and its verdict."""

import os
import signal

import pytest
from fuzz.caches import LEFT_OUT
from fuzz.draw import KIB, MIB, Draw
from fuzz.grammar import Grammar
from fuzz.resp import Connection
from fuzz.run import Plan, Run

from harness.nodes import Cluster, Failure
from harness.testing import BINARY, PORT, one_node

RULES = ("opening", "begin", "end", "data", "scripting", "server", "closing", "abandoned")
RULES += ("dump_key", "restore_key", "dump_functions", "restore_functions")


def test_a_minute_of_valid_requests_harms_no_node(tmp_path):
    # This seed soon ends a transaction with a large value, which killed release 0.8.0.
    # With a limit on sessions, a faster machine sends nothing new.
    plan = Plan(seed=9, seconds=60, sessions=20, largest=4 * MIB, pace=0.5)
    with Cluster(BINARY, tmp_path, PORT) as cluster:
        run = Run(cluster, plan)
        run.perform()
    for driver in run.drivers:
        assert driver.errors.total() < driver.requests, driver.port


def test_every_listed_command_is_drawn_or_has_a_reason(tmp_path):
    with one_node(tmp_path, PORT), Connection(PORT + 1) as connection:
        listed = set(connection.call(b"COMMAND", b"LIST"))
    assert {b"get", b"client|id"} < listed
    missing = {name for name in listed if name.decode().partition("|")[0] not in LEFT_OUT}
    grammar = Grammar(Draw(KIB), "redis.txt", "lua.txt")
    for rule in RULES * 10_000:
        words = [word.lower() for word in grammar.words(rule)]
        for at in [0] + [at + 1 for at, word in enumerate(words) if word == b"then"]:
            missing -= {*words[at : at + 1], b"|".join(words[at : at + 2])}
        if not missing:
            break
    assert not missing


def test_sizes_reach_every_order_of_magnitude_and_pass_the_limit():
    draw, sizes = Draw(256 * MIB), set()
    for _ in range(10_000):
        draw.begin_request()
        sizes.add(draw.size(14 * MIB))
    assert {size.bit_length() for size in sizes} == set(range(25))
    assert sorted(sizes)[-3:] == [14 * MIB - 1, 14 * MIB, 14 * MIB + 1]


def test_changed_data_silence_and_death_are_findings(tmp_path):
    plan = Plan(seed=1, ports=("redis",))
    with Cluster(BINARY, tmp_path, PORT) as cluster:
        run = Run(cluster, plan)
        run.start()
        run.compare()
        with Connection(cluster.port(1, "redis")) as connection:
            assert connection.call(b"SET", b"planted", b"1") == b"OK"
        with pytest.raises(Failure, match="data has changed.*planted"):
            run.compare()

        plan.silence = 1
        os.kill(cluster.pid(1), signal.SIGSTOP)
        with pytest.raises(Failure, match="redis port has been silent"):
            run.compare()

        os.kill(cluster.pid(2), signal.SIGKILL)
        os.waitid(os.P_PID, cluster.pid(2), os.WEXITED | os.WNOWAIT)
        with pytest.raises(Failure, match="node 2 died"):
            run.compare()
