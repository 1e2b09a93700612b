"""Pauses and cuts off the leaders of spaces that read by lease, and checks that no read is stale.

One client counts upwards, and others read the count through every node. With a single writer, the history is
linearizable if each read returns at least what was acknowledged or read before it began, and at most what was sent.
Needs root, and Benchmarks on PYTHONPATH.
"""

import argparse
import contextlib
import itertools
import os
import shutil
import signal
import statistics
import sys
import tempfile
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import boto3
import botocore.config
import botocore.exceptions
import psycopg
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from harness.network import PASSWORD, RoutedCluster, host, isolate, port, run
from harness.nodes import NODES, eventually

CLIENT_ERRORS = (redis.RedisError, psycopg.Error, botocore.exceptions.BotoCoreError, botocore.exceptions.ClientError)
PATIENCE_SECONDS = 30
# Longer than a lease, so that the old leader has had every chance to answer.
LINGER_SECONDS = 0.3


class Session(ABC):
    """One client's connection to the count, through one node."""

    @abstractmethod
    def __init__(self, cluster: RoutedCluster, space: Any, node: int) -> None: ...

    def prepare(self) -> None:
        self.write(0)

    @abstractmethod
    def write(self, count: int) -> None: ...

    @abstractmethod
    def read(self) -> int: ...

    @abstractmethod
    def close(self) -> None: ...


class CacheSession(Session):
    def __init__(self, cluster: RoutedCluster, space: Any, node: int) -> None:
        options: dict[str, Any] = {"socket_timeout": PATIENCE_SECONDS, "retry": Retry(NoBackoff(), 0)}
        self._client: Any = redis.Redis(host(node), port("redis"), space["number"], PASSWORD, **options)

    def write(self, count: int) -> None:
        self._client.set("count", count)

    def read(self) -> int:
        return int(self._client.get("count"))

    def close(self) -> None:
        self._client.close()


class SQLSession(Session):
    def __init__(self, cluster: RoutedCluster, space: Any, node: int) -> None:
        url = f"postgresql://soak:{PASSWORD}@{host(node)}:{port('postgres')}/{space['name']}"
        self._session = psycopg.connect(url, autocommit=True, connect_timeout=PATIENCE_SECONDS)

    def prepare(self) -> None:
        self._session.execute("create table counts (n int)")
        self._session.execute("insert into counts values (0)")

    def write(self, count: int) -> None:
        self._session.execute("update counts set n = %s", [count])

    def read(self) -> int:
        return int(self._session.execute("select n from counts").fetchall()[0][0])

    def close(self) -> None:
        self._session.close()


class BucketSession(Session):
    _login: Any = None

    def __init__(self, cluster: RoutedCluster, space: Any, node: int) -> None:
        os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
        if BucketSession._login is None:
            key = cluster.ask("files", "env")
            BucketSession._login = boto3.Session(key["access_key"], key["secret_key"], region_name=key["region"])
        config = botocore.config.Config(retries={"total_max_attempts": 1}, read_timeout=PATIENCE_SECONDS, proxies={})
        self._client = self._login.client("s3", endpoint_url=f"http://{cluster.address(node, 's3')}", config=config)
        self._object = {"Bucket": space["name"], "Key": "count"}

    def write(self, count: int) -> None:
        self._client.put_object(Body=str(count), **self._object)

    def read(self) -> int:
        return int(self._client.get_object(**self._object)["Body"].read())

    def close(self) -> None:
        self._client.close()


SPACES: dict[str, tuple[type[Session], list[str]]] = {
    "consensus": (CacheSession, ["--strategy", "consensus"]),
    "in-sync": (CacheSession, ["--strategy", "in-sync"]),
    "database": (SQLSession, ["--kind", "database"]),
    "files": (BucketSession, ["--kind", "files", "--strategy", "in-sync"]),
    "stock": (SQLSession, ["--kind", "postgres"]),
}


class Count:
    """A space's count, and what its clients have seen of it."""

    def __init__(self, cluster: RoutedCluster, name: str, reads: str) -> None:
        self.name = name
        self.reads = 0
        self.violations: list[str] = []
        self.downtimes: list[float] = []
        self._cluster = cluster
        self._lock = threading.Lock()
        self._sent = 0
        self._seen = 0
        self._kind, options = SPACES[name]
        cluster.insist("space", "create", name, "--reads", reads, *options)
        self._space = cluster.spaces()[name]
        with self.session(NODES[0]) as session:
            session.prepare()

    @contextlib.contextmanager
    def session(self, node: int) -> Iterator[Session]:
        with contextlib.closing(self._kind(self._cluster, self._space, node)) as session:
            yield session

    def read(self, session: Session) -> bool:
        least = self._seen
        try:
            count = session.read()
        except CLIENT_ERRORS:
            return False
        with self._lock:
            self.reads += 1
            self._seen = max(self._seen, count)
            if not least <= count <= self._sent:
                self.violations.append(f"{self.name}: read {count} after {least}, with {self._sent} sent")
        return True

    def raise_through(self, node: int, session: Session) -> None:
        """Repeats the same write until it is acknowledged."""
        self._sent += 1

        def write_anew() -> bool:
            with contextlib.suppress(*CLIENT_ERRORS), self.session(node) as another:
                another.write(self._sent)
                return True
            return False

        try:
            session.write(self._sent)
        except CLIENT_ERRORS:
            eventually(f"a write to {self.name}", write_anew)
        with self._lock:
            self._seen = max(self._seen, self._sent)

    def is_readable_through(self, node: int) -> bool:
        with contextlib.suppress(*CLIENT_ERRORS), self.session(node) as session:
            return self.read(session)
        return False


@contextlib.contextmanager
def cut_off(node: int) -> Iterator[None]:
    """Its peers are refused, so they elect at once, while the node itself hears nothing and keeps its lease."""
    rules = f"ip saddr {host(node)} drop; ip daddr {host(node)} meta l4proto tcp reject with tcp reset; "
    rules += f"ip daddr {host(node)} drop;"
    run("nft", f"table ip leases {{ chain cut {{ type filter hook forward priority 0; {rules} }}; }}")
    try:
        yield
    finally:
        run("nft", "delete table ip leases")


@contextlib.contextmanager
def paused(pid: int) -> Iterator[None]:
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


def healthy_leader(cluster: RoutedCluster, count: Count) -> int:
    def find() -> int:
        space = cluster.spaces()[count.name]
        return int(space["leader"] or 0) if space["survives"] > 0 else 0

    eventually(f"{count.name} to be readable", lambda: all(map(count.is_readable_through, NODES)))
    return eventually(f"{count.name} to be healthy", find)


def depose(cluster: RoutedCluster, count: Count, pauses_first: bool) -> None:
    """One round. The leader is paused either from the start, or only after it has had the time to use its lease."""
    leader = healthy_leader(cluster, count)
    other = leader % len(NODES) + 1
    is_over = threading.Event()

    def keep_reading(session: Session) -> None:
        while count.read(session) and not is_over.wait(0.002):
            pass

    with contextlib.ExitStack() as sessions:
        writer, latecomer = (sessions.enter_context(count.session(node)) for node in (other, leader))
        readers = [
            threading.Thread(target=keep_reading, args=[sessions.enter_context(count.session(n))]) for n in NODES
        ]
        # Its read waits in the paused leader's socket, and was sent after the next leader's first write.
        late_read = threading.Thread(target=count.read, args=[latecomer])
        count.read(latecomer)
        for reader in readers:
            reader.start()
        for _ in range(5):
            count.raise_through(other, writer)
            time.sleep(0.02)
        with cut_off(leader):
            began = time.monotonic()
            with paused(cluster.pid(leader)) if pauses_first else contextlib.nullcontext():
                count.raise_through(other, writer)
                count.downtimes.append(time.monotonic() - began)
                late_read.start()
                time.sleep(0.02)
            with contextlib.nullcontext() if pauses_first else paused(cluster.pid(leader)):
                count.raise_through(other, writer)
            time.sleep(LINGER_SECONDS)
            is_over.set()
        for reader in [*readers, late_read]:
            reader.join()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kintsugi", type=Path, required=True, help="the program")
    parser.add_argument("--rounds", type=int, default=100)
    parser.add_argument("--spaces", nargs="+", choices=SPACES, default=list(SPACES))
    parser.add_argument("--reads", choices=["lease", "quorum"], default="lease", help="quorum, to compare downtimes")
    options = parser.parse_args()
    folder = Path(tempfile.mkdtemp(prefix="kintsugi-leases-"))
    print(f"a failure leaves the logs in {folder}")
    isolate(folder)
    with RoutedCluster(options.kintsugi, folder, disk_megabytes=2000) as cluster:
        cluster.start(*NODES)
        cluster.insist("cluster", "balance", "off")
        counts = [Count(cluster, name, options.reads) for name in options.spaces]
        turns = itertools.cycle(itertools.product([True, False], counts))
        for pauses_first, count in itertools.islice(turns, options.rounds):
            depose(cluster, count, pauses_first)
    for count in counts:
        downtime = statistics.median(count.downtimes or [0]) * 1000
        print(
            f"{count.name}: {len(count.downtimes)} rounds, {count.reads} reads, {len(count.violations)} stale; "
            f"median write downtime {downtime:.0f} ms"
        )
    if violations := [violation for count in counts for violation in count.violations]:
        print("FAILED", *violations[:20], sep="\n")
        return 1
    shutil.rmtree(folder)
    print("held")
    return 0


if __name__ == "__main__":
    sys.exit(main())
