#!/usr/bin/env python3
"""Runs bank transfers and list appends on a space of kind postgres, through kills, partitions and sickness.
A user with the right connect reads from standbys, and a consumer follows the changes. Needs root, and Benchmarks on
PYTHONPATH. Exits with 1 if an acknowledged or streamed transaction is lost, or the history has an anomaly."""

import argparse
import contextlib
import importlib
import itertools
import json
import os
import random
import re
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import psycopg
from psycopg.conninfo import make_conninfo
from psycopg.pq import PGconn, Ping

from harness.network import PASSWORD, RoutedCluster, host, isolate, port, run
from harness.nodes import NODES, eventually
from harness.sickness import SEGMENT_BYTES, lose_wal, postmaster, replayer, stopped
from harness.streams import Consumer

# It has no type annotations.
appends = importlib.import_module("appends")

ACCOUNTS = 20
TUNNEL_PORT = 7800
DEATHS = ["kill", "freeze", "stop", "kill-two", "kill-all", "isolate", "cut", "deafen", "cut-votes", "cut-wal"]
SICKNESSES = ["lose-tail", "hang-server", "hang-replay", "hang-disk", "fill-disk", "fill-all", "savepoints"]
SICKNESSES += ["bulk-write", "kill-backend", "slow-replay"]
FAULTS = [*DEATHS, *SICKNESSES, "rebuild"]
DISK_MEGABYTES = 1000
SCHEMA = f"""
    create table account as select generate_series(0, {ACCOUNTS - 1}) as id, 0 as balance;
    create table transfer (id int primary key, source int, target int);
    create table imported (id int);
    create table list (key int primary key, items int[])"""
APPEND = "insert into list values (%s, array[%s]) on conflict (key) do update set items = list.items || excluded.items"
BULK_WRITE = b"""begin; insert into imported select generate_series(1, 1000);
    select pg_logical_emit_message(true, '', repeat('x', 16000000)) from generate_series(1, 2)"""
UNBALANCED = """select id from account a where balance <>
    (select count(*) from transfer where target = a.id) - (select count(*) from transfer where source = a.id)"""

NOT_COMMITTED = (
    psycopg.errors.SerializationFailure,
    psycopg.errors.DeadlockDetected,
    psycopg.errors.AdminShutdown,
    psycopg.errors.DiskFull,
)


def connect(node: int) -> psycopg.Connection[Any]:
    url = f"postgresql://soak:{PASSWORD}@{host(node)}:{port('postgres')}/bank"
    return psycopg.connect(url, autocommit=True, options="-c default_transaction_isolation=serializable")


class Workload:
    """Two clients at each node."""

    def __init__(self) -> None:
        self.numbers = itertools.count()
        self.history: list[Any] = []
        self.transfers: set[int] = set()
        self.commit_times: list[float] = []
        self.problems: list[str] = []
        self.is_running = True
        self.threads = [threading.Thread(target=self.run, args=[node], daemon=True) for node in NODES * 2]
        for thread in self.threads:
            thread.start()

    def run(self, node: int) -> None:
        while self.is_running:
            try:
                with connect(node) as connection:
                    while self.is_running:
                        self.transact(connection)
                        time.sleep(random.uniform(0, 0.1))
            except psycopg.OperationalError:
                time.sleep(0.02)
            except psycopg.Error as error:
                self.problems.append(f"unexpected: {error!r}")

    def transact(self, connection: psycopg.Connection[Any]) -> None:
        number = next(self.numbers)
        keys = [number // 100 + random.randrange(4) for _ in range(2)]
        writes = random.random() < 0.7
        transaction = appends.Transaction([], time.monotonic(), outcome="undone")
        self.history.append(transaction)
        try:
            connection.execute("begin")
            row = connection.execute("select items from list where key = %s", [keys[0]]).fetchone()
            transaction.steps.append(("read", keys[0], row[0] if row else []))
            if writes:
                transaction.steps.append(("append", keys[1], number))
                connection.execute(APPEND, [keys[1], number])
                source, target = sorted(random.sample(range(ACCOUNTS), 2))
                connection.execute("update account set balance = balance - 1 where id = %s", [source])
                connection.execute("update account set balance = balance + 1 where id = %s", [target])
                connection.execute("insert into transfer values (%s, %s, %s)", [number, source, target])
            elif connection.execute("select sum(balance) from account").fetchone() != (0,):
                self.problems.append("the balances do not add up")
            transaction.outcome = "unknown"
            connection.execute("commit")
        except NOT_COMMITTED:
            transaction.outcome = "undone"
            connection.execute("rollback")
            return
        transaction.outcome, transaction.ended = "committed", time.monotonic()
        if writes:
            self.transfers.add(number)
            self.commit_times.append(transaction.ended)

    def await_commits(self) -> None:
        wanted = len(self.commit_times) + 10
        eventually("commits", lambda: len(self.commit_times) >= wanted)

    def longest_gap(self, since: int) -> float:
        return max(later - earlier for earlier, later in itertools.pairwise(sorted(self.commit_times[since:])))

    def judge(self, may_lose: bool) -> list[str]:
        self.is_running = False
        for thread in self.threads:
            thread.join()
        with connect(1) as connection:
            lists = dict(connection.execute("table list").fetchall())
            lost = self.transfers - {number for (number,) in connection.execute("select id from transfer")}
            self.problems += [f"account {number} is wrong" for (number,) in connection.execute(UNBALANCED)]
        unknown = sum(transaction.outcome == "unknown" for transaction in self.history)
        print(f"{len(self.transfers)} writes acknowledged, {len(lost)} lost, {unknown} outcomes unknown")
        if not may_lose:
            self.problems += [f"transfer {number} is lost" for number in lost] + appends.judge(self.history, lists)
        return self.problems


class Audience:
    """A reader on the standbys, whose policy shows it one account, and a consumer that starts anew when its slot is lost."""

    def __init__(self, cluster: RoutedCluster, problems: list[str]) -> None:
        added = cluster.insist("user", "add", "auditor", "--space", "bank", "--can", "connect", "--json")
        self.password = json.loads(added)["password"]
        with connect(1) as connection:
            connection.execute("""alter table account enable row level security; grant select on account to auditor;
                create policy first on account to auditor using (id = 0)""")
        hosts = ",".join(f"{host(node)}:{port('postgres')}" for node in NODES)
        url = f"postgresql://soak:{PASSWORD}@{hosts}/bank?connect_timeout=5"
        self.consumer = Consumer(Path("pg_recvlogical"), url, "audit", cluster.folder / "changes")
        self.problems = problems
        self.reads = 0
        self.lost_slots = 0
        self.is_running = True
        self.threads = [
            threading.Thread(target=self.repeat, args=[step], daemon=True) for step in (self.read, self.consume)
        ]
        for thread in self.threads:
            thread.start()

    def repeat(self, step: Callable[[], None]) -> None:
        while self.is_running:
            with contextlib.suppress(psycopg.OperationalError, subprocess.TimeoutExpired):
                step()
            time.sleep(1)

    def read(self) -> None:
        url = f"postgresql://auditor:{self.password}@{host(random.choice(NODES))}:{port('postgres')}/bank"
        with psycopg.connect(url, options="-c kintsugi.read=stale", connect_timeout=5) as connection:
            if connection.execute("select id from account").fetchall() != [(0,)]:
                self.problems.append("a reader passed its policy")
            self.reads += 1

    def consume(self) -> None:
        if "was lost" in self.consumer.create("--if-not-exists").stderr:
            self.lost_slots += 1
            self.consumer.attempt("--drop-slot")
        self.consumer.follow()

    def judge(self) -> None:
        self.is_running = False
        for thread in self.threads:
            thread.join()
        self.consumer.stop()
        heard = self.consumer.inserted("transfer")
        with connect(1) as connection:
            lost = heard - {number for (number,) in connection.execute("select id from transfer")}
        print(f"{self.reads} stale reads; {len(heard)} changes streamed, {self.lost_slots} slots reported as lost")
        self.problems += [f"transfer {number} was streamed, and is lost" for number in lost]
        if not heard or not self.reads:
            self.problems.append("the stream or the stale reads never worked")


def await_primary(cluster: RoutedCluster) -> int:
    """Once all copies serve."""
    states: dict[str, int] = {}

    def is_whole() -> bool:
        states.clear()
        # A node that is starting may not know the copies yet.
        copies = cluster.ask("space", "list")["spaces"][-1].get("postgres", {}).get("copies", [])
        states.update((copy["state"], copy["node"]) for copy in copies)
        return set(states) == {"primary", "standby"}

    eventually("all copies to serve", is_whole)
    return states["primary"]


def inject(cluster: RoutedCluster, workload: Workload, fault: str, primary: int) -> None:
    """Also heals the fault."""
    others = random.sample([node for node in NODES if node != primary], 2)
    sent, received = f"ip saddr {host(primary)}", f"ip daddr {host(primary)}"
    cuts = {
        "isolate": [sent, received],
        "cut": [f"{sent} ip daddr {host(others[0])}", f"{received} ip saddr {host(others[0])}"],
        "deafen": [received],
        "cut-votes": [f"{sent} th sport != {TUNNEL_PORT}", f"{received} th dport != {TUNNEL_PORT}"],
        "cut-wal": [f"{sent} th sport {TUNNEL_PORT}"],
    }
    if fault in cuts:
        cluster.drop(*cuts[fault])
        time.sleep(random.uniform(0.5, 4))
        cluster.drop()
    elif fault == "rebuild":
        cluster.insist("space", "rebuild", "bank", "--node", str(random.choice(NODES)))
    elif fault == "freeze":
        with stopped(cluster.pid(primary)):
            workload.await_commits()
    else:
        victims = [primary, *others][: {"kill-two": 2, "kill-all": 3}.get(fault, 1)]
        for node in victims:
            (cluster.stop if fault == "stop" else cluster.kill)(node)
            # The next one dies during the failover.
            time.sleep(random.uniform(0, 0.3))
        if len(victims) == 1:
            workload.await_commits()
        for node in victims:
            cluster.start(node, waits=False)
    workload.await_commits()


class Sickness:
    """Each method injects one fault, and heals it."""

    def __init__(self, cluster: RoutedCluster, workload: Workload, primary: int) -> None:
        self.cluster = cluster
        self.workload = workload
        self.primary = primary
        self.standby, self.third = random.sample([node for node in NODES if node != primary], 2)

    def copy(self, node: int) -> Path:
        return next((self.cluster.data(node) / "postgres").iterdir())

    def superuser(self, node: int) -> psycopg.Connection[Any]:
        login = make_conninfo(host=str(self.copy(node) / "run"), user="kintsugi_admin", dbname="bank")
        # A standby that has restarted during a transaction with many savepoints streams WAL before it takes sessions.
        eventually("the server to take sessions", lambda: PGconn.ping(login.encode()) == Ping.OK)
        return psycopg.connect(login, autocommit=True)

    def space(self) -> Any:
        result = self.cluster.attempt("space", "list", "--json", at=self.third)
        return json.loads(result.stdout)["spaces"][-1] if result.returncode == 0 else {}

    def await_handover(self) -> None:
        eventually("another primary", lambda: self.space().get("leader") not in (self.primary, None))
        self.workload.await_commits()

    def expect_warning(self) -> None:
        def warns() -> bool:
            return not self.cluster.attempt("status", at=self.third).stdout.startswith("Healthy")

        eventually("status to show the fault", warns, 15)

    def lose_tail(self) -> None:
        with connect(self.primary) as connection:
            end = connection.execute("select * from pg_walfile_name_offset(pg_current_wal_flush_lsn())").fetchall()[0]
        self.workload.await_commits()
        for node in NODES:
            os.kill(self.cluster.pid(node), signal.SIGSTOP)
        self.cluster.kill(*NODES)
        victim = self.copy(random.choice([self.primary, self.primary, self.standby]))
        # The lock is free when the server's last process has ended.
        run("flock", victim, "true")
        lose_wal(victim, *end)
        for node in random.sample(NODES, len(NODES)):
            self.cluster.start(node, waits=False)

    def hang_server(self) -> None:
        with stopped(postmaster(self.copy(self.primary))):
            self.await_handover()

    def hang_replay(self) -> None:
        with stopped(replayer(self.copy(self.standby))):
            self.workload.await_commits()
            self.cluster.kill(self.primary)
            self.workload.await_commits()
        self.cluster.start(self.primary, waits=False)

    def hang_disk(self) -> None:
        with self.cluster.disks[self.primary].frozen():
            self.await_handover()
            self.expect_warning()

    def fill_disk(self) -> None:
        with self.cluster.disks[self.primary].filled():
            self.await_handover()
            self.expect_warning()

    def fill_all(self) -> None:
        with contextlib.ExitStack() as stack:
            for disk in self.cluster.disks.values():
                stack.enter_context(disk.filled(leaving=30 << 20))
            self.expect_warning()
            with connect(self.third) as connection:
                connection.execute("truncate imported")

    @contextlib.contextmanager
    def writing_in_bulk(self) -> Iterator[int]:
        """Yields the backend when a standby has a segment's end. That mostly lies within one of its long records."""
        query = f"select div(pg_last_wal_receive_lsn() - '0/0', {SEGMENT_BYTES})"
        with contextlib.closing(connect(self.primary)) as importer, self.superuser(self.standby) as standby:
            segment, deadline = standby.execute(query).fetchone(), time.monotonic() + 10
            importer.pgconn.send_query(BULK_WRITE)
            while standby.execute(query).fetchone() == segment and time.monotonic() < deadline:
                time.sleep(0.005)
            yield importer.info.backend_pid

    def bulk_write(self) -> None:
        with self.writing_in_bulk():
            self.cluster.kill(self.primary)
        self.workload.await_commits()
        self.cluster.start(self.primary, waits=False)

    def kill_backend(self) -> None:
        with self.writing_in_bulk() as backend:
            os.kill(backend, signal.SIGKILL)

    def slow_replay(self) -> None:
        with stopped(replayer(self.copy(self.standby))):
            self.workload.await_commits()
            self.cluster.insist("transfer", "--group", "bank", "--to", str(self.third))
            self.await_handover()

    def restart_standby(self) -> None:
        """Returns when its new server has caught up. Until then, a failover cannot rule out a loss, and reports one.

        `space list` does not tell: for a moment, it still has the state of the old server.
        """
        senders = f"select pid from pg_stat_replication where application_name = 'node{self.standby}'"
        with self.superuser(self.primary) as primary:
            earlier = set(primary.execute(senders))
            self.cluster.kill(self.standby)
            self.cluster.start(self.standby, waits=False)
            streaming = f"{senders} and state = 'streaming'"
            eventually("the standby to catch up", lambda: set(primary.execute(streaming)) - earlier)
        self.workload.await_commits()

    def savepoints(self) -> None:
        # A standby that takes no sessions when the transaction begins takes none until it ends.
        self.superuser(self.standby).close()
        with contextlib.closing(connect(self.primary)) as importer:
            importer.execute("begin;" + "savepoint s; insert into imported values (1);" * 100)
            for node in (self.primary, self.standby):
                with self.superuser(node) as superuser:
                    superuser.execute("checkpoint")
                self.workload.await_commits()
            self.restart_standby()
            await_primary(self.cluster)
            self.cluster.kill(self.primary)
        self.workload.await_commits()
        self.cluster.start(self.primary, waits=False)


def soak(cluster: RoutedCluster, strategy: str, faults: list[str], rounds: int) -> list[str]:
    cluster.insist("space", "create", "bank", "--kind", "postgres", "--strategy", strategy, "--logical-decoding")
    with connect(1) as connection:
        connection.execute(SCHEMA)
        print(f"PostgreSQL {connection.info.server_version // 10000}", flush=True)
    workload = Workload()
    audience = Audience(cluster, workload.problems)
    gaps: dict[str, list[float]] = {}
    for number, fault in zip(range(rounds), itertools.cycle(faults)):
        primary = await_primary(cluster)
        workload.await_commits()
        since = len(workload.commit_times) - 1
        if fault in SICKNESSES:
            getattr(Sickness(cluster, workload, primary), fault.replace("-", "_"))()
            workload.await_commits()
        else:
            inject(cluster, workload, fault, primary)
        gaps.setdefault(fault, []).append(workload.longest_gap(since))
        print(f"{number + 1}: {fault} node {primary}: {gaps[fault][-1]:.3f} s", flush=True)
    await_primary(cluster)
    for fault, seen in gaps.items():
        print(
            f"{fault}: {len(seen)} times, write downtime median {statistics.median(seen):.3f} s, worst {max(seen):.3f} s"
        )
    logs = "".join(path.read_text() for path in cluster.folder.glob("?.log*"))
    forks = set(re.findall(r"dropping a torn WAL record.*?(\w+/\w+)", logs))
    # The space's creation promotes one copy, and clones the others.
    failovers, clones = logs.count("promoting PostgreSQL") - 1, logs.count("cloning PostgreSQL") - len(NODES) + 1
    print(f"{failovers} failovers, {clones} clones; {len(forks)} forks lay across a segment's end")
    groups = [group for incident in cluster.ask("incidents")["incidents"] for group in incident["groups"]]
    reported = sum(group.get("wal_bytes_lost") or 0 for group in groups)
    is_admitted = any(group["writes_lost"] != 0 for group in groups)
    print(f"the ledger reports {reported} bytes of WAL lost")
    if strategy != "primary-backup" and cluster.ask("space", "list")["spaces"][-1]["postgres"]["wal_bytes_lost"]:
        workload.problems.append("the space reports a loss")
    audience.judge()
    return workload.judge(may_lose=strategy == "primary-backup" and is_admitted)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kintsugi", type=Path, required=True)
    parser.add_argument("--strategy", default="consensus")
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=FAULTS)
    parser.add_argument("--rounds", type=int, default=100)
    parser.add_argument("--postgres-bin", default=os.environ.get("POSTGRES_BIN"))
    options = parser.parse_args()
    directory = Path(tempfile.mkdtemp(prefix="kintsugi-postgres-"))
    print(f"{options.strategy}; a failure leaves the nodes' logs in {directory}", flush=True)
    isolate(directory)
    with RoutedCluster(options.kintsugi, directory, DISK_MEGABYTES) as cluster:
        if options.postgres_bin:
            cluster.flags = [*cluster.flags, "--postgres-bin", options.postgres_bin]
        cluster.start(*NODES)
        problems = soak(cluster, options.strategy, options.faults, options.rounds)
    if problems:
        sys.exit("\n".join(problems[:20]))
    shutil.rmtree(directory, ignore_errors=True)
    print("passed")


if __name__ == "__main__":
    main()
