"""Nodes trust a proxy as one user, and no more. These tests speak to a node as a proxy would."""

import socket
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from harness.nodes import HOST, TIMEOUT, eventually
from harness.proxy import Proxy
from harness.testing import BINARY, PASSWORD, PROXY_PORT

PROXY = "KINTSUGI.PROXY"


@pytest.fixture(scope="module")
def node_flags():
    """All clients together may then hold 64 MiB."""
    return ("--max-memory", "128mb")


def add_user(cluster, name):
    return cluster.ask("user", "add", name, "--space", "default", "--can", "write")["password"]


class Link:
    def __init__(self, cluster, user, password):
        port = cluster.port(1, "redis")
        self.connection = redis.Connection(
            HOST, port, username=user, password=password, socket_timeout=TIMEOUT, retry=Retry(NoBackoff(), 0)
        )
        self.ask(PROXY, "greeting")

    def ask(self, *words):
        self.connection.send_command(*words)
        return self.connection.read_response(push_request=True)

    def write(self, number, *words):
        self.connection.send_command(PROXY, "announce", number, 1, 0)
        return self.ask(*words)


def test_a_removed_users_subscriber_and_worker_get_nothing_more(cluster, tmp_path):
    password = add_user(cluster, "leaver")
    file = tmp_path / "proxy.conf"
    file.touch(0o600)
    file.write_text(f"nodes: {cluster.address(1, 'redis')}\nuser: leaver\npassword: {password}\n")
    owner = redis.Redis(HOST, cluster.port(1, "redis"), password=PASSWORD)
    with Proxy(BINARY, file, PROXY_PORT, password) as proxy:
        clients = [proxy.client(), proxy.client()]
        subscriber, worker = (client.connection for client in clients)
        subscriber.send_command("SUBSCRIBE", "secrets")
        subscriber.read_response(push_request=True)
        worker.send_command("BRPOP", "jobs", 0)

        cluster.ask("user", "remove", "leaver")
        owner.publish("secrets", "after")
        owner.lpush("jobs", "after")
        for connection in (subscriber, worker):
            with pytest.raises(redis.RedisError):
                connection.read_response(push_request=True)
        assert owner.llen("jobs") == 1
        eventually("no node to serve it", lambda: proxy.get("/readyz")[0] == 503)


def test_a_lane_and_its_replies_belong_to_one_user(cluster):
    first, second = (Link(cluster, name, add_user(cluster, name)) for name in ("first", "second"))
    first.ask("SET", "note", "private")
    first.ask(PROXY, "attach", 7, 1, 0)
    assert first.write(1, "GETDEL", "note") == b"private"

    with pytest.raises(redis.ResponseError, match="has not kept its reply"):
        second.ask(PROXY, "attach", 7, 2, 1)
    second.ask(PROXY, "attach", 7, 3, 0)
    assert second.write(1, "GETDEL", "note") is None
    assert first.write(1, "GETDEL", "note") == b"private"


def test_a_subscriber_cannot_resume_the_messages_of_another_cache(cluster, proxy):
    listening = proxy.client()
    listening.connection.send_command("SUBSCRIBE", "private")
    listening.connection.read_response(push_request=True)
    proxy.client().publish("private", "confidential")
    cluster.ask("space", "create", "own")
    password = cluster.ask("user", "add", "neighbour", "--space", "own", "--can", "write")["password"]

    login = f"AUTH neighbour {password}"
    default_group = 1 << 32
    requests = [login, "HELLO 3", f"{PROXY} greeting", f"{PROXY} hold", "PSUBSCRIBE *", f"{PROXY} home default", login]
    requests += [f"{PROXY} resume {default_group} 0", "QUIT"]
    with socket.create_connection((HOST, cluster.port(1, "redis")), TIMEOUT) as link:
        link.sendall("".join(f"{request}\r\n" for request in requests).encode())
        replies = link.makefile("rb").read()
    assert b"psubscribe" in replies
    assert b"confidential" not in replies


@pytest.mark.long
def test_a_flood_of_subscriptions_ends_only_its_own_connection(cluster):
    link = Link(cluster, "listener", add_user(cluster, "listener"))
    other = Link(cluster, "default", PASSWORD)

    def flood():
        for number in range(100):
            link.connection.send_command("SUBSCRIBE", f"{number}".ljust(1 << 20))
            link.connection._sock.settimeout(TIMEOUT)
            received = 0
            while received < 1 << 20:
                if not (part := link.connection._sock.recv(1 << 20)):
                    raise ConnectionResetError
                received += len(part)

    with pytest.raises((redis.ConnectionError, ConnectionResetError)):
        flood()
    eventually("the subscriptions to end", lambda: other.ask("PUBSUB", "NUMSUB", "0".ljust(1 << 20))[1] == 0)
    assert other.ask("INCR", "alive") == 1


@pytest.mark.long
def test_floods_of_lanes_and_kept_replies_reach_a_limit(cluster):
    password = add_user(cluster, "flooder")
    other = Link(cluster, "default", PASSWORD)
    other.ask(PROXY, "attach", 1, 1, 0)
    assert other.write(1, "INCR", "kept") == 1

    def attach(lanes):
        link = Link(cluster, "flooder", password)
        for lane in lanes:
            link.ask(PROXY, "attach", lane, 1, 0)

    attach([1])
    with ThreadPoolExecutor(50) as pool:
        list(pool.map(attach, (range(first, 17_000, 50) for first in range(2, 52))))
    link = Link(cluster, "flooder", password)
    with pytest.raises(redis.ResponseError, match="has not kept its reply"):
        link.ask(PROXY, "attach", 1, 2, 1)

    link.ask("SET", "large", bytes(1 << 20))
    link.ask(PROXY, "attach", 1, 3, 0)
    for number in range(1, 200):
        link.write(number, "GETEX", "large", "PERSIST")
    with pytest.raises(redis.ResponseError, match="has not kept its reply"):
        link.write(1, "GETEX", "large", "PERSIST")
    assert other.write(1, "INCR", "kept") == 1
