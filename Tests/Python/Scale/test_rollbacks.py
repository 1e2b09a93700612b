"""A log that goes back uses its indexes again. WATCH, WAIT and replays must not take a new write for an old one."""

import os
import signal

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from harness.nodes import HOST, TIMEOUT, Cluster, eventually
from harness.testing import BINARY, PORT, space

pytestmark = pytest.mark.long


class Story:
    """A cache whose backup is frozen, and lacks the primary's last writes."""

    def __init__(self, cluster):
        self.cluster = cluster
        cluster.start(*cluster.founders)
        cluster.say("cluster", "balance", "off")
        # With a lower min-copies, the backup would leave the in-sync set, and could not take over.
        created = space(
            cluster, "create s --strategy primary-backup --copies 2 --min-copies 2 --max-lag 10000,16mb,30s"
        )
        self.number = created["number"]
        self.guest = min(set(cluster.founders) - set(created["nodes"]))
        cluster.say("transfer", "--group", "system", "--to", str(self.guest))
        self.client = self.connect(self.guest)
        for _ in range(20):
            self.client.incr("kept")
        self.primary = space(cluster, "show s")["leader"]
        (self.backup,) = set(created["nodes"]) - {self.primary}
        assert self.connect(self.backup).get("kept") == b"20"
        cluster.suspend(self.backup)
        for _ in range(10):
            self.client.set("key", "lost")

    def connect(self, node):
        port = self.cluster.port(node, "redis")
        return redis.Redis(HOST, port, self.number, socket_timeout=TIMEOUT, retry=Retry(NoBackoff(), 0))

    def fail_over(self):
        self.cluster.suspend(self.primary)
        self.cluster.kill(self.backup)
        self.cluster.start(self.backup, waits=False)
        self.insist("KINTSUGI SPACE ALTER s MIN-COPIES 1")

    def thaw(self):
        os.kill(self.cluster.pid(self.primary), signal.SIGCONT)

    def insist(self, command):
        def attempt():
            try:
                return self.client.execute_command(*command.split())
            except redis.RedisError:
                return False

        eventually(command, attempt)


@pytest.fixture
def cluster(tmp_path):
    # Writes stop once the backup is suspected.
    with Cluster(BINARY, tmp_path, PORT, ["--failover-after", "5s"]) as cluster:
        yield cluster


@pytest.mark.parametrize(("node", "is_under_way"), [("guest", False), ("primary", False), ("primary", True)])
def test_watch_notices_a_write_after_a_failover(cluster, node, is_under_way):
    story = Story(cluster)
    client = story.connect(getattr(story, node))
    watcher = client.connection_pool.make_connection()
    for command in ("WATCH key", "MULTI", "SET key stale"):
        watcher.send_command(*command.split())
        watcher.read_response()
    story.fail_over()
    story.insist("SET key new")
    if is_under_way:
        watcher.send_command("EXEC")
    story.thaw()
    assert client.get("key") == b"new"
    if not is_under_way:
        watcher.send_command("EXEC")
    assert watcher.read_response() is None
    assert client.transaction(lambda again: (again.multi(), again.getset("key", "newer")), "key") == [b"new"]


def test_wait_confirms_no_lost_write(cluster):
    story = Story(cluster)
    writers = [story.connect(node) for node in (story.guest, story.primary)]
    for writer in writers:
        writer.set("key", "lost")
    story.fail_over()
    for _ in range(30):
        story.insist("INCR other")
    story.thaw()
    for writer in writers:
        for _ in range(2):
            with pytest.raises(redis.ResponseError, match="UNKNOWN"):
                writer.wait(1, 0)
        writer.set("key", "new")
        assert writer.wait(1, 0) == 1


def test_a_replay_spares_what_was_written_after_a_recovery(cluster):
    cluster.founders = (1, 2, 3, 4, 5)
    story = Story(cluster)
    story.client.set("untouched", "lost")
    story.fail_over()
    story.insist("SET other new")
    story.thaw()
    eventually("the quarantine's copy", lambda: any(cluster.data(story.guest).glob("quarantine/*")))
    cluster.kill(story.primary, story.backup)
    eventually("the outage", lambda: space(cluster, "show s").get("leader") is None)
    cluster.say("space", "recover", "s", "--from", str(story.guest), "--accept-loss", "--stopped")
    story.insist("SET key new")
    cluster.say("quarantine", "replay", "q-1")
    assert story.client.mget("key", "untouched") == [b"new", b"lost"]
