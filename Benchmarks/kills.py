#!/usr/bin/env python3
"""A space's leader is killed again and again, under each strategy: which acknowledged writes are missing afterwards?

    kills.py --kintsugi .build/release/kintsugi --kills 100

Three nodes on this machine, clients at each, which write keys of their own and note those that were acknowledged. After each kill
every one of them is looked for. Under primary-backup what is missing has to be in the quarantine, and nothing that is there may be in it;
under the others nothing may be missing. Each third time all nodes are killed at once, and the leader is started last: else hardly a write
is ever on one disk alone. Every other time under primary-backup the primary's own clients are the only ones: what others wait for is
at their nodes at once. The gap is the longest time without an acknowledgement at a client of a node that lived.
"""

import argparse
import collections
import json
import os
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time

BATCH = 16
# Batches under way at each client.
WINDOW = 4
MAX_LAG = 1000


class Link:
    """A connection to a cache, with commands in a pipeline."""

    def __init__(self, port, number):
        self.socket = socket.create_connection(("127.0.0.1", port), 10)
        self.replies = self.socket.makefile("rb")
        # A node that has just begun may not know the space yet.
        if self.ask([b"SELECT %d" % number]) != [b"+OK"]:
            raise EOFError

    def send(self, commands):
        self.socket.sendall(b"\r\n".join(commands) + b"\r\n")

    def receive(self, count):
        """As many replies, or fewer where the connection ends."""
        replies = []
        while len(replies) < count:
            try:
                line = self.replies.readline()
            except OSError:
                break
            if not line.endswith(b"\n"):
                break
            replies.append(line.rstrip())
        return replies

    def ask(self, commands):
        self.send(commands)
        replies = self.receive(len(commands))
        if len(replies) < len(commands):
            raise EOFError
        return replies


class Writer(threading.Thread):
    """At one node, always with some batches on their way, so that a fault meets writes. While its node is down it waits for it.
    `rests` is set while somebody looks at what was written."""

    def __init__(self, at, port, number, stop):
        super().__init__(daemon=True)
        self.at, self.port, self.space, self.stop, self.rests = at, port, number, stop, threading.Event()
        self.lock, self.acknowledged, self.answers = threading.Lock(), set(), []

    def run(self):
        count = 0
        while not self.stop.is_set():
            try:
                link, underway = Link(self.port, self.space), collections.deque()
                while not self.stop.is_set() or underway:
                    while len(underway) < WINDOW and not self.stop.is_set() and not self.rests.is_set():
                        underway.append([b"%d:%d" % (self.at, count + i) for i in range(BATCH)])
                        count += BATCH
                        link.send([b"SET %s 1" % key for key in underway[-1]])
                    if not underway:
                        time.sleep(0.005)
                        continue
                    keys = underway.popleft()
                    self.note(keys, link.receive(len(keys)))
            except (OSError, EOFError):
                time.sleep(0.005)

    def note(self, keys, replies):
        done = [key for key, reply in zip(keys, replies) if reply == b"+OK"]
        with self.lock:
            self.acknowledged.update(done)
            if done:
                self.answers.append(time.monotonic())
        # A connection that ends amid a batch has answered what came before.
        if len(replies) < len(keys):
            raise EOFError

    def take(self):
        """What was acknowledged since the last time."""
        with self.lock:
            taken, self.acknowledged = self.acknowledged, set()
            return taken

    def gap(self, begin, end):
        with self.lock:
            times = [time for time in self.answers if begin <= time <= end]
            self.answers = []
        return max((b - a for a, b in zip([begin] + times, times + [end])), default=0)


class Cluster:
    def __init__(self, program, directory):
        self.program, self.directory = program, directory
        self.nodes = {node["id"]: node for node in self.run("cluster", "start", "--nodes", "3")["nodes"]}

    def run(self, *words):
        result = subprocess.run(
            [self.program, *words, "--dir", self.directory, "--json"], capture_output=True, text=True, check=False)
        # `status` says so too where not all is well.
        if result.returncode != 0 and not result.stdout.startswith("{"):
            raise RuntimeError(f"{' '.join(words)}: {result.stderr}")
        return json.loads(result.stdout) if result.stdout.startswith("{") else None

    def kill(self, *nodes):
        for node in nodes:
            os.kill(self.nodes[node]["pid"], signal.SIGKILL)

    def restart(self, *nodes):
        """Side by side: one alone may be told to wait for the others."""
        def start(node):
            restarted = self.run("cluster", "restart", "--node", str(node))["nodes"]
            self.nodes.update({node["id"]: node for node in restarted})

        threads = [threading.Thread(target=start, args=(node,)) for node in nodes]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()

    def port(self, node):
        return int(self.nodes[node]["redis"].rsplit(":", 1)[1])

    def roles(self, space):
        return {
            node["id"]: group["role"] for node in self.run("status").get("nodes", []) for group in node["groups"]
            if group["group"] == space}

    def leader(self, space):
        """As soon as all copies count."""
        for _ in range(1500):
            roles = self.roles(space)
            leaders = [node for node, role in roles.items() if role in ("leader", "primary")]
            others = [role for node, role in roles.items() if node not in leaders]
            if len(leaders) == 1 and len(others) == 2 and len(set(others)) == 1 and others[0] != "learner":
                return leaders[0]
            time.sleep(0.02)
        raise RuntimeError(f"not all copies of {space} count: {roles}")


def missing(port, number, keys):
    link, lost, keys = Link(port, number), set(), sorted(keys)
    for at in range(0, len(keys), 500):
        part = keys[at:at + 500]
        # What is there is not looked for again.
        replies = link.ask([b"DEL %s" % key for key in part])
        if errors := set(replies) - {b":0", b":1"}:
            raise RuntimeError(f"port {port} answers {errors}")
        lost.update(key for key, reply in zip(part, replies) if reply == b":0")
    return lost


class Quarantine:
    """Keys of the writes that were cut off and kept."""

    def __init__(self, cluster):
        self.cluster, self.items, self.keys = cluster, set(), set()

    def look(self):
        for item in self.cluster.run("quarantine", "list")["items"]:
            # An item grows until every node whose clients had a part in it has been heard.
            if (item["id"], item["writes"]) not in self.items:
                self.items.add((item["id"], item["writes"]))
                writes = self.cluster.run("quarantine", "show", item["id"])["writes"]
                self.keys.update(write["command"][1].encode() for write in writes)
        return self.keys


def trial(cluster, strategy, kills):
    space = strategy
    limits = ["--max-lag", f"{MAX_LAG},1mb,100ms"] if strategy == "primary-backup" else []
    number = cluster.run("space", "create", space, "--strategy", strategy, *limits)["spaces"][0]["number"]
    stop = threading.Event()
    writers = [Writer(at, cluster.port(1 + at % 3), number, stop) for at in range(6)]
    for writer in writers:
        writer.start()
    acknowledged, lost, gaps, most, twice = 0, set(), [], 0, 0
    quarantine = Quarantine(cluster)
    for kill in range(kills):
        victim = cluster.leader(space)
        for writer in writers:
            writer.rests.clear()
        time.sleep(0.2)
        # What other nodes' clients wait for is there at once; what the primary's own ones write rests with it for a moment.
        is_alone = strategy == "primary-backup" and kill % 2 == 1
        if is_alone:
            for writer in writers:
                if 1 + writer.at % 3 != victim:
                    writer.rests.set()
            time.sleep(0.1)
        for writer in writers:
            writer.gap(0, 0)
        others = [node for node in cluster.nodes if node != victim]
        if kill % 3 == 2:
            cluster.kill(*cluster.nodes)
            cluster.restart(*others)
            while not {"leader", "primary"} & set(cluster.roles(space).values()):
                time.sleep(0.02)
        else:
            begin = time.monotonic()
            cluster.kill(victim)
            time.sleep(0.3)
            if not is_alone:
                gaps.append(max(writer.gap(begin, begin + 0.3) for writer in writers if 1 + writer.at % 3 != victim))
        cluster.restart(victim)
        cluster.leader(space)
        for writer in writers:
            writer.rests.set()
        keys = set().union(*(writer.take() for writer in writers))
        acknowledged += len(keys)
        gone = missing(cluster.port(victim % 3 + 1), number, keys)
        most = max(most, len(gone))
        print(f"{kill + 1}: {len(keys)} acknowledged, {len(gone)} missing", file=sys.stderr)
        lost |= gone
        twice += len((keys - gone) & quarantine.look())
    stop.set()
    for writer in writers:
        writer.join()
    kept = quarantine.look()
    return {
        "strategy": strategy, "kills": kills, "acknowledged": acknowledged, "lost": len(lost),
        "lost and not kept": len(lost - kept), "kept": len(kept), "kept and there": twice, "most at once": most,
        "gap ms": [round(1000 * statistics.median(gaps), 1), round(1000 * max(gaps), 1)]}


def main():
    # So that no node outlives this.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kintsugi", default=".build/release/kintsugi")
    parser.add_argument("--kills", type=int, default=100)
    parser.add_argument("--strategy", action="append", choices=["consensus", "in-sync", "primary-backup"])
    options = parser.parse_args()
    is_right = True
    for strategy in options.strategy or ["consensus", "in-sync", "primary-backup"]:
        directory = tempfile.mkdtemp(prefix="kintsugi-kills-")
        print(f"a failure leaves the nodes' directories in {directory}", file=sys.stderr)
        cluster = Cluster(options.kintsugi, directory)
        try:
            outcome = trial(cluster, strategy, options.kills)
        finally:
            cluster.run("cluster", "stop")
        print(json.dumps(outcome), flush=True)
        is_right &= outcome["lost and not kept"] == 0 and outcome["kept and there"] == 0 and outcome["most at once"] <= MAX_LAG
        is_right &= strategy == "primary-backup" or outcome["lost"] == 0
        if is_right:
            shutil.rmtree(directory)
    sys.exit(0 if is_right else 1)


if __name__ == "__main__":
    main()
