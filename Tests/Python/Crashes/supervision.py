"""A cluster whose nodes trap on purpose, and are started again as a service manager would."""

import subprocess
from collections import Counter

import psycopg
import redis
from botocore.exceptions import BotoCoreError, ClientError

from harness.nodes import NODES, Cluster, eventually
from harness.spaces import Bucket, Cache, open_all

FAILURES = (redis.RedisError, psycopg.Error, BotoCoreError, ClientError, subprocess.CalledProcessError)


class Supervised(Cluster):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        # From their next start on. The others stand for a release without the bug.
        self.trapping = set(NODES)
        self.deaths = Counter()
        # The last node to live has no majority, and keeps its client waiting.
        self.request_timeout = "10s"

    def start(self, *nodes, waits=True):
        for node in nodes:
            self.flags = ["--allow-traps"] if node in self.trapping else []
            super().start(node, waits=False)
        if waits:
            eventually("the nodes to be up", self.is_up)

    def until(self, what, find):
        """Restarts the nodes that die meanwhile, and takes a client's failure for "not yet"."""

        def look():
            for node, process in list(self._processes.items()):
                if process.poll() is not None:
                    assert process.returncode < 0, self.log(node)
                    self.deaths[node] += 1
                    self.start(node, waits=False)
            try:
                return find()
            except FAILURES:
                return None

        return eventually(what, look)

    def space(self, kind="cache", strategy="consensus"):
        """With the items 0 to 2, which every node has read. So each has the read index that its proofs begin with."""
        self.ask("space", "create", "shop", "--kind", kind, "--strategy", strategy)
        space = next(space for space in open_all(self) if space.name == "shop")
        for item, node in enumerate(NODES):
            space.write(node, item)
        space.expect(3)
        return space

    def serves(self, space, count=3):
        """Waits until every node reads exactly those items, and then writes one more."""
        self.until("the space to serve", lambda: all(space.read(node) == list(range(count)) for node in self.running))
        space.write(self.running[0], count)

    def incidents(self, cause):
        return [incident for incident in self.ask("incidents")["incidents"] if incident["cause"] == cause]

    def needs_operator(self):
        return "kintsugi space skip shop --accept-loss" in self.say("status")

    def notes(self):
        return [note.read_text() for note in self.folder.glob("*/crashes/run-*.txt")]


def send(space, node, word, writes=True):
    """Sends a request with the word, and returns its error, if any."""
    try:
        if isinstance(space, Cache):
            space.call(node, *(["SET", word, "secret"] if writes else ["GET", word]))
        elif isinstance(space, Bucket):
            client = space.client(node)
            (client.put_object if writes else client.get_object)(Bucket=space.name, Key=word)
        else:
            with space.connect(node) as session:
                if writes:
                    session.execute(f"create table poison as select '{word}' as word")
                else:
                    session.execute("select length(%s)", [word])
    except FAILURES as error:
        return str(error)
    return None
