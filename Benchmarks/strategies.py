#!/usr/bin/env python3
"""The strategies beside each other, on three nodes of this machine.

  Benchmarks/strategies.py [PROGRAM] [ROW ...]        all rows, or those named

  gaps       1,000,000 keys, 8 writers: the longest gap in the second after a node is killed, or frozen
  rates      SET and GET, beside consensus and Redis, in turn
  woken      a primary is frozen for 30 s: what it acknowledges afterwards of its own, and what it reads
  elections  five minutes of full load on all processors: changes of leader
  copies     two copies of 1,000,000 keys, and one disk is lost under load: until there are two again
"""
import collections
import contextlib
import json
import os
import shutil
import signal
import statistics
import subprocess
import sys
import time

from arrangements import (Client, NotMeasured, bench, bench_command, cluster, end, raise_on_signals, redis, redis_programs,
                          wait_until)
from bars import Bars

APPOINTED = ["in-sync", "primary-backup"]
KEYS = 1_000_000


def create(nodes, name, *options):
    text = nodes.command("space", "create", name, *options, "--dir", nodes.path, "--json")
    return json.loads(text)["spaces"][0]["number"]


def each_strategy(nodes):
    """A space of each; their numbers, by name."""
    return {name: create(nodes, name, "--strategy", name) for name in ["consensus"] + APPOINTED}


def gaps(program):
    def with_catalog(nodes):
        primary = nodes.leader()
        nodes.command("transfer", "--group", "system", "--to", str(primary), "--dir", nodes.path)
        return primary

    def without_catalog(nodes):
        primary = nodes.leader()
        nodes.command("transfer", "--group", "system", "--to", str(primary % 3 + 1), "--dir", nodes.path)
        return primary

    def other(nodes): return with_catalog(nodes) % 3 + 1

    for strategy in APPOINTED:
        for what, name, rounds, victim in (("the primary", "KILL", 10, without_catalog),
                                           ("the primary, which leads the catalog too", "KILL", 10, with_catalog),
                                           ("the primary", "STOP", 3, with_catalog),
                                           ("another", "KILL", 3, other), ("another", "STOP", 3, other)):
            found, total, _ = Bars(program, quick=False).gaps(name, rounds, 1, strategy, victim)
            print(f"{strategy}, SIG{name} of {what}, {rounds} times: median {statistics.median(found):.0f} ms, "
                  f"worst {max(found):.0f} ms, {total['errors']} errors", flush=True)


def rates(program):
    found = collections.defaultdict(list)
    server = next(iter(redis_programs().values()))
    with cluster(program) as nodes, redis(server, "aof") as (alone, _), redis(server, "wait") as (replicated, _):
        spaces = each_strategy(nodes)
        for _ in range(5):
            for name, number in spaces.items():
                leader = nodes.leader(space=name)
                def run(node, **options):
                    return bench(program, nodes.address(node), databases=number, duration=2, warm_up=0.3, keys=100_000, **options)
                found["SET a second", name].append(run(leader)["ops_per_s"])
                found["GET a second", name].append(run(leader, op="get")["ops_per_s"])
                found["SET, 1 connection, p50 us", name].append(run(leader, connections=1)["p50_us"])
                found["the same at another node", name].append(run(leader % 3 + 1, connections=1)["p50_us"])
            for name, address, options in (("Redis, AOF always", alone, {}), ("Redis, WAIT 2", replicated, {"wait": 2})):
                rate = bench(program, address, duration=2, warm_up=0.3, keys=100_000, **options)["ops_per_s"]
                found["SET a second", name].append(rate)
    for (what, name), values in sorted(found.items(), key=lambda item: item[0][0]):
        ratio = statistics.median(value / beside for value, beside in zip(values, found[what, "consensus"]))
        print(f"{what}, {name}: {statistics.median(values):,.0f}, {ratio:.2f} x consensus")


def woken(program):
    """What waits in its socket when it wakes may be passed on to the new primary, and nothing else."""
    with cluster(program) as nodes:
        spaces = {name: create(nodes, name, "--strategy", name) for name in APPOINTED}
        with contextlib.ExitStack() as stack:
            def connect(node, number):
                client = stack.enter_context(Client(nodes.address(node), 60))
                client.call("SELECT", number)
                return client
            for name in spaces: nodes.command("transfer", "--group", name, "--to", "1", "--dir", nodes.path)
            old = {name: connect(1, number) for name, number in spaces.items()}
            for client in old.values(): client.call("SET", "count", 0)
            nodes.signal(1, "STOP")
            new = {name: connect(2, number) for name, number in spaces.items()}
            for client in new.values(): client.call("SET", "count", 1000)
            for client in old.values(): client.socket.sendall(b"GET count\r\n" + b"INCR count\r\n" * 100)
            time.sleep(30)
            nodes.signal(1, "CONT")
            for name, client in old.items():
                replies = []
                for _ in range(101):
                    with contextlib.suppress(ConnectionError): replies.append(int(client.reply()))
                print(f"{name}: {len(replies)} of 101 answered, {sum(reply < 1000 for reply in replies)} of them by the old state; "
                      f"the count is {new[name].call('GET', 'count')}")


def elections(program):
    with cluster(program) as nodes, contextlib.ExitStack() as stack:
        numbers = each_strategy(nodes).values()
        before = nodes.terms()
        for _ in range(os.cpu_count()): stack.callback(end, subprocess.Popen([sys.executable, "-c", "while True: pass"]))
        rate = bench(program, nodes.addresses, databases=f"{min(numbers)}-{max(numbers)}", duration=300, keys=100_000)["ops_per_s"]
        changes = {group: term - before[group] for group, term in nodes.terms().items()}
        print(f"{rate:,.0f} SETs a second beside busy loops; terms more than before: {changes}")


def copies(program):
    for strategy in APPOINTED:
        with cluster(program) as nodes:
            number = create(nodes, "two", "--strategy", strategy, "--copies", "2")
            def space(): return json.loads(nodes.command("space", "list", "--dir", nodes.path, "--json"))["spaces"][1]
            def keys():
                with Client(nodes.address(3)) as client: return client.call("SELECT", number) and client.call("DBSIZE")
            victim = nodes.leader(space="two")
            bench(program, nodes.address(victim), limit=600, databases=number, preload=KEYS, keys=KEYS, requests=1, connections=16,
                  warm_up=0)
            load = subprocess.Popen(bench_command(program, nodes.address(3), failover=True, connections=8, databases=number,
                                                  keys=KEYS, duration=120, json=True),
                                    stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
            try:
                time.sleep(1)
                nodes.signal(victim, "KILL")
                began = time.monotonic()
                shutil.rmtree(f"{nodes.path}/{victim}")
                nodes.restart(victim)
                wait_until(lambda: space()["survives"] == 1, 60, "the second copy")
                took = time.monotonic() - began
                load.send_signal(signal.SIGINT)
                total = json.loads(load.communicate(timeout=20)[0])
            finally:
                end(load)
            print(f"{strategy}: two copies after {took:.1f} s, of {keys():,} keys; {total['errors']} errors", flush=True)


rows = {row.__name__: row for row in (gaps, rates, woken, elections, copies)}
arguments = sys.argv[1:]
program = os.path.abspath(arguments.pop(0) if arguments and arguments[0] not in rows else ".build/release/kintsugi")
raise_on_signals()
for name in arguments or rows:
    try:
        rows[name](program)
    except NotMeasured as problem:
        print(f"{name}: not measured: {problem}")
