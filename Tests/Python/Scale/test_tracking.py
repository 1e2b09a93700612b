"""Clients with caches of their own, at nodes with a replica and without."""

import os
import random
import signal
import socket
import threading

import pytest
import redis
from redis.cache import CacheConfig

from harness.nodes import HOST, NODES, TIMEOUT, eventually
from harness.testing import PASSWORD, space

FLUSH = ["invalidate", None]


class Connection:
    """Speaks RESP3, and shows pushes like replies."""

    def __init__(self, cluster, node, number, user="default", password=PASSWORD):
        self.socket = socket.create_connection((HOST, cluster.port(node, "redis")), TIMEOUT)
        self.lines = self.socket.makefile("r")
        self.ask(f"HELLO 3 AUTH {user} {password}")
        assert self.ask(f"SELECT {number}") == "OK"

    def read(self):
        line = self.lines.readline().strip()
        kind, rest = line[:1], line[1:]
        if kind == "$":
            return self.lines.readline().strip()
        if kind in ("*", ">", "%"):
            return [self.read() for _ in range(int(rest) * (2 if kind == "%" else 1))]
        return None if kind in ("_", "") else rest

    def ask(self, line):
        self.socket.sendall(f"{line}\r\n".encode())
        return self.read()


@pytest.mark.parametrize("has_replica", [True, False])
def test_changes_are_told_and_own_ones_are_not(cluster, has_replica):
    created = space(cluster, f"create told{int(has_replica)} --shards 3 --copies {3 if has_replica else 1}")
    # Without a replica of the shard of `b`.
    node = created["shards"][1]["nodes"][0]
    client, writer = (Connection(cluster, at, created["number"]) for at in (node, node % 3 + 1))
    assert [client.ask(line) for line in ["CLIENT TRACKING ON NOLOOP", "GET b", "SET b own"]] == ["OK", None, "OK"]
    assert client.ask("GET b") == "own"
    assert writer.ask("SET b other") == "OK"
    assert client.read() == ["invalidate", ["b"]]


@pytest.mark.parametrize("has_replica", [True, False])
def test_a_script_tracks_what_it_reads_after_its_write(cluster, has_replica):
    created = space(cluster, f"create locked{int(has_replica)} --copies 1")
    node = created["nodes"][0] if has_replica else created["nodes"][0] % 3 + 1
    holder, other = (Connection(cluster, node, created["number"]) for _ in range(2))
    assert [holder.ask("CLIENT TRACKING ON"), holder.ask("GET warm")] == ["OK", None]
    assert holder.ask("EVAL \"redis.call('set', 'lock', 1) return redis.call('get', 'lock')\" 0") == "1"
    assert holder.ask("PING") == "PONG"
    assert other.ask("DEL lock") == "1"
    assert holder.read() == ["invalidate", ["lock"]]


def test_a_user_hears_only_of_its_keys_and_redirects_only_to_itself(cluster):
    number = space(cluster, "create guarded")["number"]
    admin = Connection(cluster, 1, number)
    cluster.ask("user", "add", "ada", "--space", "guarded", "--can", "write")
    assert admin.ask("ACL SETUSER ada resetpass >a-long-password-for-ada resetkeys ~own:*") == "OK"
    client, second = (Connection(cluster, 1, number, "ada", "a-long-password-for-ada") for _ in range(2))
    assert "does not exist" in client.ask(f"CLIENT TRACKING ON REDIRECT {admin.ask('CLIENT ID')}")
    assert client.ask(f"CLIENT TRACKING ON BCAST REDIRECT {second.ask('CLIENT ID')}") == "OK"
    assert admin.ask("MSET secret 1 own:1 1") == "OK"
    assert second.read() == ["invalidate", ["own:1"]]


def test_the_right_to_connect_hears_of_no_keys(cluster):
    web = cluster.ask("user", "add", "web", "--space", "*", "--can", "connect")
    client, admin = Connection(cluster, 1, 0, "web", web["password"]), Connection(cluster, 1, 0)
    assert [each.ask("CLIENT TRACKING ON BCAST") for each in (client, admin)] == ["OK", "OK"]
    assert Connection(cluster, 1, 0).ask("SET secret 1") == "OK"
    assert admin.read() == ["invalidate", ["secret"]]
    assert client.ask("PING") == "PONG"


def test_a_move_flushes_and_so_does_a_silent_leader(cluster):
    created = space(cluster, "create moved --copies 1")
    holder = created["nodes"][0]
    client = Connection(cluster, holder % 3 + 1, created["number"])
    assert [client.ask(line) for line in ["CLIENT TRACKING ON", "GET k"]] == ["OK", None]
    os.kill(cluster.pid(holder), signal.SIGSTOP)
    try:
        assert client.read() == FLUSH
    finally:
        os.kill(cluster.pid(holder), signal.SIGCONT)
    eventually("the nodes", cluster.is_up)
    client = Connection(cluster, holder % 3 + 1, created["number"])
    assert client.ask("CLIENT TRACKING ON") == "OK"
    space(cluster, "alter moved --copies 3")
    assert client.read() == FLUSH


@pytest.mark.parametrize("kills", [2, pytest.param(20, marks=pytest.mark.long)])
def test_redis_py_ends_leader_kills_without_a_stale_entry(cluster, kills):
    number = space(cluster, f"create killed{kills}")["number"]
    options = {"db": number, "password": PASSWORD, "socket_timeout": TIMEOUT, "protocol": 3}
    keys = [f"key{at}" for at in range(40)]
    writers = {node: redis.Redis(HOST, cluster.port(node, "redis"), **options) for node in NODES}
    readers = {
        node: redis.Redis(HOST, cluster.port(node, "redis"), cache_config=CacheConfig(), **options) for node in NODES
    }

    writers[1].mset(dict.fromkeys(keys, 0))

    def work(node, stop):
        while not stop.wait(0.01):
            try:
                # The others stay in the clients' caches throughout.
                writers[node].incr(random.choice(keys[:30]))
                readers[node].get(random.choice(keys))
            except redis.RedisError:
                continue

    def asked(node):
        return writers[node].info("commandstats").get("cmdstat_get", {}).get("calls", 0)

    for _ in range(kills):
        for reader in readers.values():
            for key in keys:
                reader.get(key)
        leader = eventually("a leader", lambda: space(cluster, f"show killed{kills}").get("leader"))
        stop = threading.Event()
        threads = [threading.Thread(target=work, args=(node, stop)) for node in NODES]
        for thread in threads:
            thread.start()
        stop.wait(0.2)
        cluster.kill(leader)
        cluster.start(leader)
        stop.set()
        for thread in threads:
            thread.join()
        for node, reader in readers.items():
            # This read is linearizable, so the node has sent the invalidations of all that it shows.
            values = writers[node].mget(keys)
            eventually("the invalidations", lambda r=reader, v=values: [r.get(key) for key in keys] == v, 2)
    # The values come from the clients' caches.
    before = [asked(node) for node in NODES]
    assert all([reader.get(key) for key in keys] == values for reader in readers.values())
    assert [asked(node) for node in NODES] == before
