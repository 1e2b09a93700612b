#!/usr/bin/env python3
"""Money moves between accounts of a database while nodes are killed: none is made or lost, and nothing happens twice.

    bank.py --kintsugi .build/release/kintsugi --kills 20 [--strategy in-sync]

Three nodes on this machine, clients at each. A third of them move money in transactions, which a kill may cut (40001: they run it
again). A third add a row with each statement, and count what they were told; a statement by itself is to see no error at a node
that lives. The others read lists and append to them in serializable transactions, which `appends.py` judges.
Kills alternate between SIGKILL of the leader and of another node. Under primary-backup the primary's own clients write alone before
every other of its deaths; what is cut off then has to be in the quarantine, and the rest is judged without it. Needs psycopg 3.
"""

import argparse
import itertools
import json
import os
import random
import re
import statistics
import subprocess
import sys
import tempfile
import threading
import time

import psycopg

import appends

ACCOUNTS, BALANCE = 50, 1000


class Client(threading.Thread):
    """At one node, from the first statement to the last."""

    def __init__(self, number, port, stop):
        super().__init__(daemon=True)
        self.number, self.port, self.stop = number, port, stop
        self.random = random.Random(number)
        self.connection = None
        # When each statement or transaction was acknowledged; what went wrong while its node lived.
        self.answers, self.cut, self.errors = [], 0, []
        self.rests = False

    def run(self):
        while not self.stop.is_set():
            if self.rests:
                time.sleep(0.005)
                continue
            try:
                if self.connection is None or self.connection.closed:
                    self.connection = psycopg.connect(
                        f"host=127.0.0.1 port={self.port} dbname=bank user=bank", autocommit=True, connect_timeout=5)
                self.step()
                self.answers.append(time.monotonic())
            except psycopg.errors.SerializationFailure:
                self.cut += 1
            except psycopg.OperationalError as error:
                if self.connection is not None and not self.connection.closed:
                    self.errors.append(str(error))
                self.lost()
                time.sleep(0.005)
            except psycopg.Error as error:
                self.errors.append(f"{type(error).__name__}: {error}")
                time.sleep(0.01)

    def lost(self):
        self.connection = None


class Mover(Client):
    def step(self):
        one, other = self.random.sample(range(ACCOUNTS), 2)
        amount = self.random.randrange(1, 20)
        with self.connection.transaction():
            row = self.connection.execute("select balance from account where id = %s", (one,)).fetchone()
            if row[0] < amount:
                return
            self.connection.execute("update account set balance = balance - %s where id = %s", (amount, one))
            self.connection.execute("update account set balance = balance + %s where id = %s", (amount, other))


class Adder(Client):
    """Each row once. What was under way when its node died may be there or not."""

    next, is_open = 0, False

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.acknowledged, self.doubtful = set(), set()

    def step(self):
        self.next += 1
        self.is_open = True
        self.connection.execute("insert into entry(client, number) values (%s, %s)", (self.number, self.next))
        self.is_open = False
        self.acknowledged.add((self.number, self.next))

    def lost(self):
        super().lost()
        if self.is_open:
            self.doubtful.add((self.number, self.next))
            self.is_open = False


class Appender(Client):
    """Lists are few at a time, and new ones come in place of old ones, so that they stay short."""

    values = itertools.count(1)

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.history = []

    def step(self):
        transaction = appends.Transaction([], time.monotonic())
        self.history.append(transaction)
        try:
            with self.connection.transaction():
                self.connection.execute("set transaction isolation level serializable")
                for _ in range(self.random.randint(1, 4)):
                    value = next(self.values)
                    key = value // 200 + self.random.randrange(4)
                    if self.random.random() < 0.5:
                        transaction.steps.append(("append", key, value))
                        self.connection.execute(
                            "insert into list values (%s, %s) on conflict (key) do update set items = list.items || excluded.items",
                            (key, f"{value} "))
                    else:
                        row = self.connection.execute("select items from list where key = %s", (key,)).fetchone()
                        transaction.steps.append(("read", key, numbers(row[0]) if row else []))
        except psycopg.errors.SerializationFailure:
            transaction.outcome = "undone"
            raise
        transaction.ended, transaction.outcome = time.monotonic(), "committed"


class Wanderer(Adder):
    """Writes at the node that is to be killed, and goes on at another one then."""

    ports = []

    def lost(self):
        super().lost()
        self.port = self.ports[(self.ports.index(self.port) + 1) % len(self.ports)]

    def step(self):
        if self.connection.info.port != self.port:
            return self.connection.close()
        super().step()


def numbers(text):
    return [int(word) for word in text.split()]


def quarantined(kintsugi):
    """Rows of `entry`, and appends to lists, that were cut off."""
    rows, appended = set(), set()
    for item in kintsugi("quarantine", "list")["items"]:
        for write in kintsugi("quarantine", "show", item["id"])["writes"]:
            for statement in write["command"]:
                if found := re.match(r'INSERT INTO "entry" .* VALUES \((\d+), (\d+)\)', statement):
                    rows.add((int(found[1]), int(found[2])))
                elif found := re.match(r"""INSERT INTO "list" .* VALUES \((\d+), '(\d+) '""", statement):
                    appended.add((int(found[1]), int(found[2])))
                elif found := re.match(r"""UPDATE "list" SET "items" = '.*?(\d+) ' WHERE "key" = (\d+)""", statement):
                    appended.add((int(found[2]), int(found[1])))
    return rows, appended


def without(history, final, kept):
    """Transactions that have neither appended nor read what was cut off for good."""
    gone = {(key, value) for key, value in kept if value not in final.get(key, [])}
    return [
        transaction for transaction in history
        if not any((key, value) in gone for kind, key, values in transaction.steps for value in (values if kind == "read" else [values]))]


def longest_gap(answers, begin, end):
    times = [begin] + [t for t in answers if begin < t < end] + [end]
    return max(later - earlier for earlier, later in zip(times, times[1:]))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kintsugi", default=".build/release/kintsugi")
    parser.add_argument("--kills", type=int, default=20)
    parser.add_argument("--clients", type=int, default=1, help="of each kind at each node")
    parser.add_argument("--strategy", default="consensus")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--copies", help="with fewer than nodes, the other nodes relay their clients")
    options = parser.parse_args()
    appends.try_the_judge()
    program = os.path.abspath(options.kintsugi)

    with tempfile.TemporaryDirectory(prefix="kintsugi-bank-") as directory:
        def kintsugi(*words):
            command = [program, *words, "--dir", directory, "--json"]
            done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, timeout=60)
            return json.loads(done.stdout) if done.stdout.strip() else None

        started = kintsugi("cluster", "start", "--nodes", str(options.nodes))["nodes"]
        try:
            return drill(options, kintsugi, {node["id"]: int(node["postgres"].rsplit(":")[-1]) for node in started})
        finally:
            kintsugi("cluster", "stop")


def drill(options, kintsugi, ports):
    copies = ["--copies", options.copies] if options.copies else []
    kintsugi("space", "create", "bank", "--kind", "database", "--strategy", options.strategy, *copies)
    first = psycopg.connect(f"host=127.0.0.1 port={ports[1]} dbname=bank user=bank", autocommit=True)
    first.execute("create table account(id int primary key, balance int not null check (balance >= 0))")
    first.execute("create table entry(client int, number int, primary key (client, number))")
    first.execute("create table list(key int primary key, items text)")
    first.execute("insert into account select i, %s from generate_series(0, %s) i", (BALANCE, ACCOUNTS - 1))
    stop = threading.Event()
    clients = [
        kind(node * 100 + place * 3 + index, port, stop)
        for node, port in ports.items() for place in range(options.clients) for index, kind in enumerate((Mover, Adder, Appender))
    ]
    wanderer = Wanderer(0, ports[1], stop)
    wanderer.ports = list(ports.values())
    # Serializable transactions are cut by any other's write: their gaps say nothing.
    steady = [client for client in clients if not isinstance(client, Appender)]
    clients.append(wanderer)
    for client in clients:
        client.start()
    time.sleep(2)
    gaps = {"nobody": [], "leader": [], "other": []}
    returns = []
    for kill in range(options.kills):
        leads = next(space["leader"] for space in kintsugi("space", "list")["spaces"] if space["name"] == "bank")
        kind = "leader" if kill % 2 == 0 else "other"
        victim = leads if kind == "leader" else next(node for node in ports if node != leads)
        wanderer.port = ports[victim]
        time.sleep(0.2)
        begin = time.monotonic()
        gaps["nobody"].append(max(longest_gap(client.answers, begin - 0.5, begin) for client in steady))
        # What other nodes' clients wait for goes to those nodes at once, and is not cut off.
        is_alone = options.strategy == "primary-backup" and kill % 4 == 0
        for client in clients:
            client.rests = is_alone and client.port != ports[victim]
        time.sleep(0.1 * is_alone)
        kintsugi("cluster", "kill", "--node", str(victim))
        for client in clients:
            client.rests = False
        time.sleep(0.5)
        end = time.monotonic()
        alive = [client for client in steady if client.port != ports[victim]]
        if not is_alone:
            gaps[kind].append(max(longest_gap(client.answers, begin, end) for client in alive))
        returns.append(longest_gap(wanderer.answers, begin, end))
        kintsugi("cluster", "restart", "--node", str(victim))
        time.sleep(0.5)
    stop.set()
    for client in clients:
        client.join(20)
    check = psycopg.connect(f"host=127.0.0.1 port={ports[2]} dbname=bank user=bank", autocommit=True)
    total = check.execute("select sum(balance) from account").fetchone()[0]
    rows = set(check.execute("select client, number from entry").fetchall())
    kept_rows, kept_appends = quarantined(kintsugi) if options.strategy == "primary-backup" else (set(), set())
    adders = [client for client in clients if isinstance(client, Adder)]
    missing = set().union(*(client.acknowledged for client in adders)) - rows
    lost = len(missing - kept_rows)
    extra = len(rows.difference(*(client.acknowledged | client.doubtful for client in adders)))
    history = [transaction for client in clients if isinstance(client, Appender) for transaction in client.history]
    final = {key: numbers(items) for key, items in check.execute("select key, items from list")}
    judged = without(history, final, kept_appends)
    problems = appends.judge(judged, final)
    errors = [error for client in clients for error in client.errors]
    print(f"{sum(len(client.answers) for client in clients)} acknowledged, {sum(c.cut for c in clients)} transactions cut")
    print(f"money: {total}, {ACCOUNTS * BALANCE} wanted; rows lost {lost}, rows too many {extra}")
    if options.strategy == "primary-backup":
        print(f"in the quarantine: {len(missing & kept_rows)} acknowledged rows, and what {len(history) - len(judged)} transactions on lists wrote or read")
    committed = sum(transaction.outcome == "committed" for transaction in history)
    print(f"lists: {committed} of {len(history)} transactions committed, {len(problems)} anomalies")
    for problem in problems[:5]:
        print("  " + problem[:1000])
    print(f"a client of the killed node, until another one answers: median {statistics.median(returns) * 1000:.0f} ms")
    for kind, found in gaps.items():
        if found:
            print(
                f"longest gap at the nodes that lived, {kind} killed: median {statistics.median(found) * 1000:.0f} ms, "
                f"worst {max(found) * 1000:.0f} ms")
    print(f"{len(errors)} errors at nodes that lived")
    for error in sorted(set(errors))[:5]:
        print("  " + error.strip())
    return total != ACCOUNTS * BALANCE or lost or extra or errors or problems


if __name__ == "__main__":
    sys.exit(1 if main() else 0)
