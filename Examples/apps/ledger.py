"""What happened to each job, in a file that no node's death touches; and a name that stands for all nodes.

A program imports this first. Then its framework connects to `redis://kintsugi`, and comes to a node that lives: what a
DNS name with the addresses of all nodes does elsewhere.
"""
import contextlib
import os
import random
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Iterable

PORTS = [int(port) for port in os.environ["PORTS"].split(",")]
URL = "redis://kintsugi:6379"
SECONDS = float(os.environ.get("SECONDS", 20))

_resolve = socket.getaddrinfo


def _resolve_all(host, port, *rest, **options):
    if host != "kintsugi":
        return _resolve(host, port, *rest, **options)
    nodes = random.sample(PORTS, len(PORTS))
    return [entry for port in nodes for entry in _resolve("127.0.0.1", port, 0, socket.SOCK_STREAM)]


socket.getaddrinfo = _resolve_all
_file = os.open(os.environ["LEDGER"], os.O_WRONLY | os.O_APPEND | os.O_CREAT)
_lines = open(os.environ["LEDGER"])
_open, _done = set(), set()


def note(event, job):
    """One line, written at once: several processes share the file."""
    os.write(_file, f"{event} {job} {time.time()}\n".encode())


def produce(send, prefix=""):
    """Hands over jobs 0, 1, 2 ... until the time is over, with `prefix` before their numbers; slowly where 20 of them wait.

    What raised may have been taken all the same. The time begins when a first job is done: then the workers run.
    """
    first = f"{prefix}first"
    while first not in _done:
        with contextlib.suppress(Exception):
            send(first)
        patience = time.time() + 3
        while first not in _done and time.time() < patience:
            time.sleep(0.02)
            waiting()
    number, end = 0, time.time() + SECONDS
    while time.time() < end:
        job = f"{prefix}{number}"
        note("begun", job)
        try:
            send(job)
            note("acknowledged", job)
        except Exception as error:
            note("error", type(error).__name__)
        number += 1
        time.sleep(0.01 if waiting() < 20 else 0.5)


def settle(seconds=30):
    """Until all that was acknowledged is done, or that long."""
    deadline = time.time() + seconds
    while waiting() and time.time() < deadline:
        time.sleep(0.1)


def note_held(read: Callable[[], Iterable[str]]) -> None:
    """Notes the jobs that the server still has for a later worker. A node may die while they are read."""
    for _ in range(10):
        try:
            for job in read():
                note("held", job)
            return
        except Exception as error:
            note("error", type(error).__name__)
            time.sleep(1)


def waiting():
    """How many jobs are acknowledged, and not done."""
    for line in _lines:
        event, job, _ = line.split(" ")
        if event == "done":
            _done.add(job)
            _open.discard(job)
        elif event == "acknowledged" and job not in _done:
            _open.add(job)
    return len(_open)


@contextlib.contextmanager
def worker(*command):
    """A worker in a process of its own, which is started again where it ends: what systemd does by `Restart=always`."""
    loop = subprocess.Popen(["sh", "-c", 'while :; do "$@"; sleep 0.1; done', "worker", *command], start_new_session=True)
    try:
        yield
    finally:
        os.killpg(loop.pid, signal.SIGKILL)
