#!/usr/bin/env python3
"""A database of 1 GB under four writers: `Benchmarks/largedatabase.py [PROGRAM] [MEGABYTES]`.

What they feel of its checkpoints, and of a node that has lost its disk and catches up; how long a start of all nodes takes.
Needs psycopg 3."""

import os
import random
import sys
import threading
import time

import psycopg

from arrangements import ROOT, cluster, raise_on_signals, read, wait_until
from bank import Client, longest_gap

ROW = 4000


class Writer(Client):
    def step(self):
        self.connection.execute("update counter set n = n + 1 where id = %s", (random.randrange(1000),))


def connect(node):
    return psycopg.connect(f"postgresql://bank@{node['postgres']}/bank", autocommit=True)


def main(program=f"{ROOT}/.build/release/kintsugi", megabytes=1000):
    with cluster(os.path.abspath(program)) as nodes:
        nodes.command("space", "create", "bank", "--kind", "database", "--dir", nodes.path)
        leader = nodes.nodes[nodes.leader(space="bank") - 1]
        first = connect(leader)
        first.execute("create table counter(id int primary key, n int); insert into counter select generate_series(0, 999), 0")
        first.execute("create table ballast(id serial primary key, contents bytea)")
        for _ in range(int(megabytes) // 10):
            first.execute("insert into ballast(contents) select %s from generate_series(1, 2500)", (os.urandom(ROW),))
        time.sleep(30)
        stop = threading.Event()
        writers = [Writer(number, leader["postgres"].split(":")[1], stop) for number in range(4)]
        for writer in writers:
            writer.start()

        def during(what, action):
            begin = time.monotonic()
            action()
            end = time.monotonic()
            answers = sorted(at for writer in writers for at in writer.answers if begin < at < end)
            print(f"{what}: {end - begin:.1f} s, {len(answers) / (end - begin):,.0f} writes a second, "
                  f"longest pause {longest_gap(answers, begin, end) * 1000:.0f} ms", flush=True)

        def checkpoints():
            return read(f"{nodes.path}/{leader['id']}.log").count("checkpoint done group=2")

        def checkpoint():
            before = checkpoints()
            wait_until(lambda: checkpoints() > before, 300, "a checkpoint")
            # What it has made superfluous goes after it.
            time.sleep(3)

        def lose_a_disk():
            victim = leader["id"] % 3 + 1
            nodes.signal(victim, "KILL")
            # To delete a gigabyte would hold up the others, which have the same disk here.
            os.rename(f"{nodes.path}/{victim}", f"{nodes.path}/gone")
            wanted = first.execute("select sum(n) from counter").fetchone()[0]
            nodes.restart(victim)

            def has_caught_up():
                try:
                    with connect(nodes.nodes[victim - 1]) as there:
                        return there.execute("select sum(n) from counter").fetchone()[0] >= wanted
                except psycopg.Error:
                    return False

            wait_until(has_caught_up, 300, "the node's copy")

        during("nothing", lambda: time.sleep(5))
        during("until 3 s after the next checkpoint", checkpoint)
        during("a node with an empty disk, until it answers", lose_a_disk)
        time.sleep(10)
        stop.set()
        for node in nodes.nodes:
            nodes.signal(node["id"], "KILL")
        begin = time.monotonic()
        nodes.start()
        connect(leader).execute("update counter set n = 0 where id = 0")
        print(f"all nodes killed and started again: {time.monotonic() - begin:.1f} s to a write")
        print(f"{sum(len(writer.errors) for writer in writers)} errors")


if __name__ == "__main__":
    raise_on_signals()
    main(*sys.argv[1:])
