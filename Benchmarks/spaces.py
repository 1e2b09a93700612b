#!/usr/bin/env python3
"""What many spaces cost: 100 of them on three nodes of this machine, beside a cluster that has one.

  Benchmarks/spaces.py [PROGRAM] [idle | rates | kills ...]        all three, or those named
"""
import glob
import json
import os
import signal
import statistics
import subprocess
import sys
import time

from arrangements import Client, NotMeasured, bench, bench_command, cluster, pss, raise_on_signals, read, say

FIRST, LAST = 16, 115
KILLS = 10
ROUNDS = 11
PROBES = 10


def each(action):
    """Seconds that an action took for each of the 100 spaces."""
    took = []
    for number in range(FIRST, LAST + 1):
        began = time.monotonic()
        action(number)
        took.append(time.monotonic() - began)
    return took


def text(took):
    return f"median {statistics.median(took) * 1000:.0f} ms, longest {max(took) * 1000:.0f} ms"


def fill(nodes):
    """100 spaces of 100 keys, a tenth of them with an expiry."""
    with Client(nodes.address(1)) as client:
        print(f"space create: {text(each(lambda n: client.call('KINTSUGI', 'SPACE', 'CREATE', f's{n}')))}")
        for number in range(FIRST, LAST + 1):
            client.call("SELECT", number)
            for at in range(100):
                client.call("SET", f"key:{at}", "v" * 100, *(["EX", 3600] if at % 10 == 0 else []))


class Sample:
    """Processor seconds, batches of the journal and memory of each node."""

    def __init__(self, nodes):
        self.at = time.monotonic()
        self.cpu = [self.seconds(pid) for pid in nodes.pids]
        self.syncs = [self.batches(pid) for pid in nodes.pids]
        self.memory = [pss(pid) for pid in nodes.pids]

    @staticmethod
    def seconds(pid):
        return sum(int(read(f"{task}/schedstat").split()[0]) for task in glob.glob(f"/proc/{pid}/task/*")) / 1e9

    @staticmethod
    def batches(pid):
        """The thread writes a batch to its file, syncs it, and writes to the loop that it is done."""
        thread = next(t for t in glob.glob(f"/proc/{pid}/task/*") if read(f"{t}/comm").strip() == "journal")
        return int(read(f"{thread}/io").split("syscw: ")[1].split()[0]) / 2

    def since(self, other):
        seconds = self.at - other.at
        rate = lambda new, old: max(a - b for a, b in zip(new, old)) / seconds
        return 100 * rate(self.cpu, other.cpu), rate(self.syncs, other.syncs)


def idle(program):
    def measure(nodes):
        time.sleep(15)
        before = Sample(nodes)
        time.sleep(30)
        return *Sample(nodes).since(before), before.memory

    with cluster(program) as nodes:
        cpu, syncs, memory = measure(nodes)
        print(f"idle, one space: {cpu:.2f} % of a core, {syncs:.1f} syncs/s, {max(memory) / 1e6:.1f} MB")
        fill(nodes)
        more, syncs, held = measure(nodes)
        grown = max(b - a for a, b in zip(memory, held)) / 1e6
        print(f"idle, 100 more: {more - cpu:+.2f} % of a core (bar 1), {syncs:.1f} syncs/s (bar 2), {grown:+.1f} MB (bar 48)")
        with Client(nodes.address(1)) as client:
            print(f"space drop: {text(each(lambda n: client.call('KINTSUGI', 'SPACE', 'DROP', f's{n}')))}")


def rates(program):
    """In turn, as the machine's disk is not the same from one minute to the next. Each row has 10,000 keys in all, and a cluster of its
    own: spaces that were written to a moment ago are not idle, as their checkpoints are still to come."""
    rows = {"one space alone": [], "one beside 100 idle": [], "spread over 100": []}
    with cluster(program) as one, cluster(program) as beside, cluster(program) as many:
        fill(beside)
        fill(many)
        for _ in range(ROUNDS):
            for row, nodes, options in (("one space alone", one, {"keys": 10_000}), ("one beside 100 idle", beside, {"keys": 10_000}),
                                        ("spread over 100", many, {"keys": 100, "databases": f"{FIRST}-{LAST}"})):
                found = bench(program, nodes.addresses, duration=4, **options)
                rows[row].append(found["ops_per_s"])
    alone = statistics.median(rows["one space alone"])
    for row, found in rows.items():
        print(f"SET, 64 connections, {row}: {statistics.median(found):,.0f}/s, {statistics.median(found) / alone:.2f} x")
    print("bars: 0.95 x, 0.8 x")


def kills(program):
    gaps = []
    with cluster(program) as nodes:
        fill(nodes)
        for round in range(KILLS):
            victim = round % 3 + 1
            with Client(nodes.address(victim)) as client:
                for number in range(FIRST, LAST + 1): client.call("KINTSUGI", "TRANSFER", f"s{number}", victim)
            time.sleep(1)
            others = [node["redis"] for node in nodes.nodes if node["id"] != victim]
            step = (LAST + 1 - FIRST) // PROBES
            probes = [subprocess.Popen(bench_command(program, others, failover=True, connections=1, duration=4, json=True,
                                                     databases=FIRST + at * step),
                                       stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) for at in range(PROBES)]
            time.sleep(2)
            nodes.signal(victim, "KILL")
            found = [json.loads(probe.communicate(timeout=60)[0]) for probe in probes]
            gaps.append(max(probe["gap_ms"] for probe in found))
            say(f"kill {round + 1}: {gaps[-1]:.0f} ms, {sum(probe['errors'] for probe in found)} errors")
            nodes.restart(victim)
            time.sleep(2)
    print(f"SIGKILL of the node that leads 100 spaces, {PROBES} of them written to: longest gap of any, {KILLS} kills: "
          f"median {statistics.median(gaps):.0f} ms, worst {max(gaps):.0f} ms (bars 40, 150)")


rows = {"idle": idle, "rates": rates, "kills": kills}
arguments = sys.argv[1:]
program = os.path.abspath(arguments.pop(0)) if arguments and arguments[0] not in rows else ".build/release/kintsugi"
raise_on_signals()
for name in arguments or rows:
    try:
        rows[name](program)
    except NotMeasured as problem:
        print(f"{name}: not measured: {problem}")
