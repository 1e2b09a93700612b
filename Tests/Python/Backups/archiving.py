"""Numbered items in each kind of space, a load that writes them, and a mistake that destroys them."""

import hashlib
import json
import os
import subprocess
import threading
import time
from contextlib import ExitStack, closing, contextmanager, suppress
from datetime import UTC, datetime

import psycopg
import redis
from botocore.exceptions import BotoCoreError, ClientError

from harness.nodes import ENVIRONMENT, HOST, eventually
from harness.testing import BINARY, PORT, s3_client

FAILURES = (redis.RedisError, psycopg.Error, BotoCoreError, ClientError)


class Items:
    """`port` is a node's Redis port. Writing an item again changes nothing."""

    def __init__(self, kintsugi, name):
        self.kintsugi = kintsugi
        self.name = name

    @classmethod
    def create(cls, kintsugi, name, *options):
        kintsugi("space", "create", name, "--kind", cls.kind, *options)
        return cls(kintsugi, name)


class Keys(Items):
    kind = "cache"
    event = "flush"

    def connect(self, port):
        number = next(
            space["number"] for space in self.kintsugi("space", "list")["spaces"] if space["name"] == self.name
        )
        return redis.Redis(HOST, port, number, socket_timeout=30)

    def write(self, client, item):
        client.set(item, "x")
        # Its result depends on the cluster's hash key and on the entry, so only an exact replay reaches the same digest.
        client.sadd("{dice}", *range(item, item + 3))
        client.spop("{dice}", 2)

    def read(self, port):
        return {int(key) for key in self.connect(port).keys("[0-9]*")}

    def delete(self, client, items):
        client.delete(*items)

    def destroy(self, client):
        client.flushall()


class Rows(Items):
    kind = "database"
    event = "dropped table"

    @classmethod
    def create(cls, kintsugi, name, *options):
        rows = super().create(kintsugi, name, *options)
        with rows.connect(PORT + 1) as session:
            session.execute("create table items (id int primary key)")
        return rows

    def connect(self, port):
        return psycopg.connect(host=HOST, port=port + 200, dbname=self.name, autocommit=True, connect_timeout=30)

    def write(self, session, item):
        session.execute("insert into items values (%s) on conflict do nothing", [item])

    def read(self, port):
        with self.connect(port) as session:
            return {row[0] for row in session.execute("select id from items")}

    def delete(self, session, items):
        session.execute(f"delete from items where id in ({', '.join(map(str, items))})")

    def destroy(self, session):
        session.execute("drop table items")


class StockRows(Rows):
    kind = "postgres"


class Objects(Items):
    kind = "files"
    event = "deletion"

    def connect(self, port):
        return s3_client(port + 300, self.kintsugi("files", "env"))

    @staticmethod
    def body(item):
        """Every fourth is stored as a chunk."""
        return hashlib.sha256(b"%d" % item).digest() * (4 if item % 4 else 3000)

    def write(self, client, item):
        client.put_object(Bucket=self.name, Key=str(item), Body=self.body(item))

    def keys(self, client):
        pages = client.get_paginator("list_objects_v2").paginate(Bucket=self.name)
        return [entry["Key"] for page in pages for entry in page.get("Contents", [])]

    def read(self, port):
        client = self.connect(port)
        bodies = {int(key): client.get_object(Bucket=self.name, Key=key)["Body"].read() for key in self.keys(client)}
        return {item for item, body in bodies.items() if body == self.body(item)}

    def delete(self, client, items):
        client.delete_objects(Bucket=self.name, Delete={"Objects": [{"Key": str(item)} for item in items]})

    def destroy(self, client):
        self.delete(client, self.keys(client))


def every_kind(kintsugi, strategy="consensus"):
    chosen = ["--strategy", strategy]
    return [
        Keys.create(kintsugi, "carts", *chosen),
        Keys.create(kintsugi, "wide", "--shards", 3, *chosen),
        Rows.create(kintsugi, "notes", *chosen),
        StockRows.create(kintsugi, "shop", *chosen),
        Objects.create(kintsugi, "photos", *([] if strategy == "primary-backup" else chosen)),
    ]


def write(items, numbers, port=PORT + 1):
    with closing(items.connect(port)) as client:
        for number in numbers:
            items.write(client, number)


class Load:
    """Writes one space's items in order, through any node, and notes when each was acknowledged."""

    def __init__(self, items, ports):
        self.items = items
        self.acknowledged = {}
        self._ports = ports
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._run)

    def _run(self):
        attempt = 0
        while not self._ended.wait(0.05):
            attempt += 1
            # The command that finds the space asserts that it succeeds.
            with (
                suppress(AssertionError, *FAILURES),
                closing(self.items.connect(self._ports[attempt % len(self._ports)])) as client,
            ):
                while not self._ended.wait(0.03):
                    self.items.write(client, len(self.acknowledged))
                    self.acknowledged[len(self.acknowledged)] = time.time()

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._ended.set()
        self._thread.join()


@contextmanager
def loaded(spaces, ports):
    with ExitStack() as stack:
        yield [stack.enter_context(Load(items, ports)) for items in spaces]


def progress(loads, count):
    goals = [len(load.acknowledged) + count for load in loads]
    eventually(
        "more writes", lambda: all(len(load.acknowledged) >= goal for load, goal in zip(loads, goals, strict=True))
    )


def archived(kintsugi, *names):
    """Returns the spaces' rows of the status, once the archive has all that has happened to them so far."""
    now = time.time() * 1000

    def rows():
        spaces = (kintsugi.status().get("archive") or {}).get("spaces", [])
        current = {row["name"]: row for row in spaces if row["state"] == "archiving" and row["periods"]}
        return all(name in current and current[name]["periods"][-1]["until_ms"] >= now for name in names) and current

    return eventually("the archive", rows)


def utc(at):
    return datetime.fromtimestamp(at, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def moment():
    """A time between what came before and what comes next."""
    time.sleep(0.02)
    now = utc(time.time())
    time.sleep(0.02)
    return now


def seconds(text):
    return datetime.fromisoformat(text).timestamp()


def incidents(kintsugi, cause):
    return [incident for incident in kintsugi("incidents")["incidents"] if incident["cause"] == cause]


@contextmanager
def opened(*words):
    command = [str(BINARY), "backup", "open", *map(str, words), "--json"]
    with subprocess.Popen(command, env=ENVIRONMENT, stdout=subprocess.PIPE) as process:
        try:
            answer = json.loads(process.stdout.readline())
            assert "error" not in answer, answer
            yield answer
        finally:
            process.terminate()
    assert process.returncode == 0
    assert not os.path.exists(answer["dir"])


@contextmanager
def serving(folder, receipt, port):
    """Runs the node that `recover` has made."""
    words = ["serve", "--dir", receipt["dir"], "--node", receipt["node"], "--redis-listen", f"{HOST}:{port}"]
    words += ["--peer-advertise", f"{HOST}:{port + 100}"]
    with (folder / "recovered.log").open("a") as log:
        node = subprocess.Popen([str(BINARY), *map(str, words)], env=ENVIRONMENT, stdout=subprocess.PIPE, stderr=log)
    with node:
        try:
            assert node.stdout.readline().startswith(b"ready"), (folder / "recovered.log").read_text()
            yield
        finally:
            node.terminate()
