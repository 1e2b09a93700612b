"""Kintsugi's write downtime. One node leads a space of each kind, and each space has a client at another node."""

import os
import signal
import subprocess
import time
from collections import defaultdict
from contextlib import ExitStack
from typing import Any

import psycopg
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

import objects
import seaweed
from figures.run import Fault, Run, Samples, send_to_family
from figures.subject import Subject, started
from growth import processes
from harness.nodes import HOST, NODES, TIMEOUT, eventually
from harness.writer import Write, Writer, inserts

# The space of each kind.
SPACES = {"cache": "default", "database": "embedded", "postgres": "stock", "files": objects.BUCKET}
# A client's rest between two writes.
PAUSE_SECONDS = 0.002
# A node that has just returned may still be catching up.
SETTLING_SECONDS = 1


def connect(cluster: Subject, node: int, database: str) -> psycopg.Connection[Any]:
    port = cluster.port(node, "postgres")
    return psycopg.connect(host=HOST, port=port, dbname=database, user="bench", autocommit=True)


def sets(cluster: Subject, node: int) -> Write:
    client = redis.Redis(HOST, cluster.port(node, "redis"), socket_timeout=TIMEOUT, retry=Retry(NoBackoff(), 0))

    def write(_: int) -> None:
        client.set("item", bytes(100))

    return write


def puts(server: objects.Server) -> Write:
    connection = server.connect()
    (path,) = objects.paths(server, "PUT", ["item"])

    def write(_: int) -> None:
        with ExitStack() as after_failure:
            after_failure.callback(connection.close)
            seaweed.request(connection, "PUT", path, bytes(100))
            after_failure.pop_all()

    return write


def writes_through(cluster: Subject, node: int) -> dict[str, Write]:
    return {
        "cache": sets(cluster, node),
        "database": inserts(lambda _: connect(cluster, node, SPACES["database"])),
        "postgres": inserts(lambda _: connect(cluster, node, SPACES["postgres"])),
        "files": puts(cluster.s3(node)),
    }


def create_spaces(cluster: Subject) -> None:
    for kind in ("database", "postgres", "files"):
        cluster.ask("space", "create", SPACES[kind], "--kind", kind)
    cluster.await_standbys(SPACES["postgres"])
    for kind in ("database", "postgres"):
        with connect(cluster, cluster.contact, SPACES[kind]) as session:
            session.execute("create table items (item integer)")


def gather_leaders(cluster: Subject) -> int:
    """Makes the node of PostgreSQL's primary lead all groups, and returns it."""
    groups = ["system", SPACES["cache"], SPACES["database"], SPACES["files"]]

    def gathered() -> int:
        cluster.await_standbys(SPACES["postgres"])
        leader = cluster.leader(SPACES["postgres"])
        try:
            for group in groups:
                cluster.ask("transfer", "--group", group, "--to", str(leader))
        except subprocess.CalledProcessError:
            # A transfer is given up if its target is slow to catch up.
            return 0
        time.sleep(SETTLING_SECONDS)
        return leader if all(cluster.leader(space) == leader for space in SPACES.values()) else 0

    return eventually("one node to lead all spaces", gathered)


def downtimes(cluster: Subject, fault: Fault) -> dict[str, float]:
    victim = gather_leaders(cluster)
    pid = cluster.pid(victim)
    survivor = cluster.contact = victim % len(NODES) + 1
    with ExitStack() as stack:
        writers = {
            kind: stack.enter_context(Writer(write, [survivor], PAUSE_SECONDS))
            for kind, write in writes_through(cluster, survivor).items()
        }
        fault.strike(pid)
        # No write may count as the recovery while the old leader could still have served it.
        os.waitid(os.P_PID, pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        for writer in writers.values():
            writer.await_write()
    if fault is Fault.FREEZE:
        send_to_family(pid, signal.SIGCONT)
        eventually("the node to return", cluster.is_up)
    else:
        processes.kill(cluster, victim)
        cluster.start(victim)
    return {kind: writer.longest_pause() for kind, writer in writers.items()}


def measure(run: Run) -> Samples:
    samples: Samples = defaultdict(list)
    with started(run) as cluster:
        create_spaces(cluster)
        for _ in run.rounds():
            for fault in Fault:
                for kind, seconds in downtimes(cluster, fault).items():
                    samples[f"{kind}/{fault}"].append(seconds)
    return samples
