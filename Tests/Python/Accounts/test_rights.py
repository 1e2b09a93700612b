"""Tries every right against every protocol and administrative command."""

import json
import os
import socket
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis

from harness.local import LocalCluster
from harness.nodes import ENVIRONMENT, HOST, TIMEOUT
from harness.testing import BINARY, PORT

RIGHTS = ["none", "read", "write", "admin", "root"]
SPACES = ["--space", "cache", "--space", "data", "--space", "photos"]
# The least right for each request. Those that would change something name what does not exist.
REQUESTS = {
    "none": "STATUS;REPORT;INCIDENTS;INCIDENTS LATEST;SCRUB;SPACE LIST;NODE LIST;FILES DF;FILES ENV;BALANCE",
    "read": "SPACE COPY cache;FILES SNAPSHOT LIST photos",
    "admin": "SPACE ALTER cache MAXMEMORY 0;FILES CHECK photos;FILES SNAPSHOT TAKE photos a;"
    "FILES SNAPSHOT DROP photos a",
    "root": "SPACE RETRY x;UNBAN 0;"
    "SCRUB NOW;RESUME;TRANSFER x;SPACE CREATE X;SPACE DROP x;SPACE RECOVER x 1;NODE ADD x;NODE REMOVE 8;"
    "NODE DRAIN 8;NODE RESUME 8;NODE REPLACE 8 WITH 9;QUARANTINE LIST;QUARANTINE SHOW q-9;QUARANTINE REPLAY q-9;"
    "QUARANTINE DROP q-9;FILES KEY LIST;FILES KEY CREATE x read;FILES KEY DROP x;USER LIST;USER ADD ! x read;"
    "USER GRANT x x read;USER PASSWD x;USER DROP-OLD-PASSWD x;USER RULES ! x;USER REMOVE x;USER EXPORT;"
    "USER IMPORT x;KEY ROTATE;AUDIT;BACKUP SPACES;BACKUP STATUS;BACKUP FLUSH;BALANCE x;"
    """BACKUP REPORT '{"version":9}';BACKUP SCHEDULE '{"version":9}' x""",
}
COMMANDS = {
    "read": "GET k;KEYS *;EVAL_RO return(1) 0",
    "write": "SET k v;FLUSHALL;PUBLISH c m;EVAL return(1) 0",
    "admin": "CONFIG SET maxmemory-policy noeviction",
    "root": "CLIENT LIST;SLOWLOG GET;ACL LIST;ACL LOG;ACL DELUSER x;CONFIG SET slowlog-max-len 9",
}
STATEMENTS = {
    "read": "select * from t",
    "write": "insert into t values (1);create table if not exists u (a int);vacuum;notify c",
    "root": "drop database if exists x",
}


def run(*words, stdin="", **environment):
    done = subprocess.run(
        words, input=stdin, env=ENVIRONMENT | environment, capture_output=True, text=True, timeout=TIMEOUT, check=False
    )
    return done.stdout + done.stderr


class Clients:
    """The standard clients, at one node."""

    def __init__(self, cluster, node):
        self.ask = cluster.ask
        self.port = lambda protocol: str(cluster.port(node, protocol))

    def redis(self, user, *lines):
        login = [f"AUTH {user['user']} {user['password']}"] if user else []
        return run("redis-cli", "-p", self.port("redis"), stdin="\n".join([*login, *lines, ""]))

    def sql(self, user, text):
        address = f"host=127.0.0.1 port={self.port('postgres')} dbname=data user={user['user']}"
        return run("psql", "-XwAt", address, "-c", text, PGPASSWORD=user["password"])

    def s3(self, key, path, *options):
        signing = ["--aws-sigv4", "aws:amz:us-east-1:s3", "-u", f"{key['access_key']}:{key['secret_key']}"]
        output = ["-s", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code}"]
        url = f"http://127.0.0.1:{self.port('s3')}/{path}"
        return run("curl", *signing, *output, "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD", *options, url)


def cases(table, right):
    return [(text, RIGHTS.index(right) >= RIGHTS.index(least)) for least in table for text in table[least].split(";")]


def check_right(cluster, right, user):
    for text, allowed in cases(REQUESTS, right):
        reply = cluster.redis(user, f"KINTSUGI {text}")
        assert reply.startswith("OK") and ("NOPERM" not in reply) == allowed, (right, text, reply)
    for text, allowed in cases(COMMANDS, right):
        reply = cluster.redis(user, "SELECT 16", text)
        assert ("NOPERM" not in reply) == allowed and "ERR" not in reply, (right, text, reply)
    for text, allowed in cases(STATEMENTS, right):
        reply = cluster.sql(user, text)
        assert "ERROR" not in reply and "FATAL" not in reply if allowed else "permission denied" in reply, (text, reply)
    requests = {
        "read": "photos/a",
        "write": "photos/b -XPUT -dx;photos/c -XPUT -Hx-amz-copy-source:photos/a",
        "root": "other/a;photos/c -XPUT -Hx-amz-copy-source:other/a;new-bucket -XPUT",
    }
    for text, allowed in cases(requests, right):
        assert cluster.s3(user, *text.split()) == ("200" if allowed else "403"), (right, text)


def check_mount(cluster, right, user, scratch):
    folder = scratch / "mount"
    folder.mkdir()
    password = scratch / "password"
    password.write_text(user["password"])
    login = ["--connect", f"{HOST}:{cluster.port('redis')}", "--user", user["user"], "--password-file", str(password)]
    run(BINARY, "mount", "photos", str(folder), *login)
    try:
        assert (run("cat", f"{folder}/a") == "x") == (right != "none"), right
        run("cp", f"{folder}/a", f"{folder}/{right}")
    finally:
        run("fusermount3", "-uz", str(folder))
    written = cluster.s3(cluster.ask("files", "env"), f"photos/{right}")
    assert written == ("404" if right in ["none", "read"] else "200"), right


def check_settings(cluster, right, user, scratch):
    """Backups read a bucket's settings, which hold its keys, through the mounts' protocol."""
    request = scratch / "request"
    request.write_bytes(bytes([1, 5, 0, 0, 0, 6, 0, 0, 0, 0]))
    assert (cluster.s3(user, "photos?mount=", "--data-binary", f"@{request}") == "200") == (right == "root"), right


def check_rules(cluster):
    assert cluster.redis(None, "ACL SETUSER cart on >secret ~cart:* +@all -incr") == "OK\n"
    cart = {"user": "cart", "password": "secret"}
    assert cluster.redis(cart, "ACL WHOAMI", "EVAL \"return redis.call('set','cart:1',1)\" 0") == "OK\ncart\nOK\n"
    for call in ["'set','other',1", "'incr','cart:1'"]:
        assert "script can't" in cluster.redis(cart, f'EVAL "return redis.call({call})" 0')
        assert "script can't" in cluster.redis(cart, "MULTI", f'EVAL "return redis.call({call})" 0', "EXEC")
    for text in ["GET other", "SORT cart:l STORE other", "SORT cart:l BY o*", "XREAD STREAMS other 0", "PUBLISH c m"]:
        assert "NOPERM" in cluster.redis(cart, text), text
    with socket.create_connection((HOST, int(cluster.port("redis"))), timeout=TIMEOUT) as connection:
        connection.sendall(b"AUTH cart secret\r\n")
        assert connection.recv(99) == b"+OK\r\n"
        cluster.ask("user", "remove", "cart")
        assert connection.recv(99) == b""
    assert "WRONGPASS" in cluster.redis(cart)


@pytest.fixture(scope="module")
def first(tmp_path_factory):
    with LocalCluster(BINARY, tmp_path_factory.mktemp("rights"), PORT) as cluster:
        cluster.start(3)
        for name, kind in [("cache", "cache"), ("data", "database"), ("photos", "files"), ("other", "files")]:
            cluster.ask("space", "create", name, "--kind", kind)
        yield Clients(cluster, 3)


@pytest.fixture
def second(tmp_path):
    with LocalCluster(BINARY, tmp_path, PORT + 10) as cluster:
        cluster.start(1)
        yield Clients(cluster, 1)


@pytest.fixture(scope="module")
def users(first):
    users = {right: first.ask("user", "add", right, *SPACES, "--can", right) for right in RIGHTS[:-1]}
    users["root"] = root = first.ask("user", "add", "root", "--space", "*", "--can", "admin")
    first.sql(root, "create table t (a int)")
    assert [first.s3(root, path, "-XPUT", "-dx") for path in ["photos/a", "other/a"]] == ["200", "200"]
    return users


@pytest.mark.skipif(not os.access("/dev/fuse", os.R_OK | os.W_OK), reason="this user cannot open /dev/fuse")
def test_every_right_against_a_mount(first, users, tmp_path_factory):
    for right, user in users.items():
        check_mount(first, right, user, tmp_path_factory.mktemp(right))


def test_every_right_against_every_protocol_and_administrative_command(first, second, users, tmp_path_factory):
    master = first.ask("files", "env")
    for right, user in users.items():
        check_right(first, right, user)
        check_settings(first, right, user, tmp_path_factory.mktemp(right))
    check_rules(first)

    # The administrator has rotated the key. A restarted node needs the new one.
    assert first.ask("key", "rotate")["rotations"] == 2
    first.ask("cluster", "restart", "--node", 3)
    assert first.s3(master, "photos/a") == "200"
    newer = first.ask("user", "passwd", "read", "--keep-old")
    assert [first.sql(user, "select 1") for user in [users["read"], newer]] == ["1\n", "1\n"]
    first.ask("user", "passwd", "read", "--drop-old")
    assert "authentication failed" in first.sql(users["read"], "select 1")
    assert [first.s3(key, "photos/a") for key in [users["read"], newer]] == ["403", "200"]

    blob = json.loads(first.redis(None, "KINTSUGI USER EXPORT"))["blob"]
    second.redis(None, f"KINTSUGI USER IMPORT {blob}")
    assert second.redis(newer, "ACL WHOAMI") == "OK\nread\n"
    assert [second.s3(key, "") for key in [newer, master]] == ["200", "200"]

    first.ask("files", "key", "drop", master["access_key"])
    assert [first.s3(key, "photos/a") for key in [master, first.ask("files", "env")]] == ["403", "200"]
    audit = first.redis(None, "KINTSUGI AUDIT")
    assert all(text in audit for text in ["USER REMOVE cart", "KEY ROTATE", "postgres login"]), audit
    assert "secret" not in audit and newer["password"] not in audit


def test_redis_rules_remove_the_rights_that_they_appear_to_remove(second):
    def rights_after(rules):
        assert second.redis(None, f"ACL SETUSER app {rules}") == "OK\n"
        return next(user["rights"] for user in second.ask("user", "list")["users"] if user["user"] == "app")

    assert rights_after("reset") == {"default": "write"}
    assert rights_after("space:*:admin space:pay:admin RESET on +@all") == {"default": "write"}
    assert rights_after("reset space:*:write") == {"*": "write"}
    for right in ["none", "read"]:
        assert "would still hold" in second.redis(None, f"ACL SETUSER app space:pay:{right}")
    assert rights_after("space:pay:read space:*:none") == {"pay": "read"}
    assert rights_after("reset") == {}
    assert rights_after("space:*:admin") == {"*": "admin"}
    assert rights_after("reset") == {"default": "write"}


@pytest.mark.long
def test_a_node_that_was_paused_refuses_a_dropped_master_key(tmp_path):
    with LocalCluster(BINARY, tmp_path, PORT + 10) as cluster, ThreadPoolExecutor() as pool:
        cluster.start(3)
        cluster.ask("space", "create", "photos", "--kind", "files")
        paused = Clients(cluster, 3)
        # The first key is derived, and the second is in the catalog.
        for _ in range(2):
            master = cluster.ask("files", "env")
            assert paused.s3(master, "photos/a", "-XPUT", "-dx", "--retry", "3") == "200"
            cluster.kill(3, "STOP")
            try:
                cluster.ask("files", "key", "drop", master["access_key"])
                writes = [pool.submit(paused.s3, master, "photos/a", "-XPUT", "-dx") for _ in range(4)]
                time.sleep(0.5)
            finally:
                cluster.kill(3, "CONT")
            assert {write.result() for write in writes} <= {"403", "503"}


def test_keyspace_events_have_the_number_by_which_a_client_knows_its_cache(second):
    number = second.ask("space", "create", "timers")["spaces"][-1]["number"]
    user = second.ask("user", "add", "timers", "--space", "timers", "--can", "write")
    second.redis(None, f"SELECT {number}", "CONFIG SET notify-keyspace-events Ex")
    for database in (0, number):
        client = redis.Redis(HOST, int(second.port("redis")), database, username="timers", password=user["password"])
        with client, client.pubsub() as subscriber:
            subscriber.psubscribe("__keyevent@*__:expired")
            assert subscriber.get_message(timeout=TIMEOUT)["type"] == "psubscribe"
            for key in (b"first", b"second"):
                client.set(key, 1, px=1)
                event = subscriber.get_message(timeout=TIMEOUT)
                assert (event["channel"], event["data"]) == (f"__keyevent@{database}__:expired".encode(), key)


def test_a_user_with_rights_in_one_cache_starts_there(second):
    for name in ["chat", "jobs"]:
        second.ask("space", "create", name)
    second.ask("space", "create", "data", "--kind", "database")
    chat = second.ask("user", "add", "chat", "--space", "chat", "--space", "data", "--can", "write")
    both = second.ask("user", "add", "both", "--space", "chat", "--space", "jobs", "--can", "write")
    assert second.redis(None, "SET k default", "SELECT 16", "SET k chat", "SELECT 17", "SET k jobs") == "OK\n" * 5

    def replies(*lines):
        """Without redis-cli, which repeats SELECT after AUTH."""
        connection = redis.Connection(host=HOST, port=int(second.port("redis")), protocol=2, decode_responses=True)
        try:
            for line in lines:
                connection.send_command(*line.split())
                reply = connection.read_response()
            return reply
        finally:
            connection.disconnect()

    login = f"AUTH chat {chat['password']}"
    assert replies(login, "GET k") == "chat"
    assert replies(f"HELLO 2 {login}", "GET k") == "chat"
    assert replies(login, "SUBSCRIBE events") == ["subscribe", "events", 1]
    # Pools select 0 when they take a connection back.
    assert replies(login, "SELECT 16", "SELECT 0", "GET k") == "chat"
    assert replies(login, "MULTI", "SELECT 0", "GET k", "EXEC") == ["OK", "chat"]
    # The next user does not inherit the cache, unless the client has chosen it.
    assert replies(login, "AUTH default any", "GET k") == "default"
    assert replies(login, "SELECT 16", "AUTH default any", "GET k") == "chat"
    for lines in [["SELECT 17", login], [f"AUTH both {both['password']}"]]:
        with pytest.raises(redis.exceptions.NoPermissionError):
            replies(*lines, "GET k")


def test_a_grant_that_moves_database_0_warns_and_closes_its_connections(second, tmp_path):
    second.ask("space", "create", "shop")
    user = second.ask("user", "add", "shop", "--space", "shop", "--can", "write")
    login = {"host": HOST, "port": int(second.port("redis")), "username": "shop", "password": user["password"]}
    login["socket_timeout"] = TIMEOUT
    plain, numbered = redis.Connection(**login, protocol=2), redis.Connection(**login, protocol=2, db=16)

    def ping(connection):
        connection.send_command("PING")
        return connection.read_response()

    def grant(space):
        words = [BINARY, "user", "grant", "shop", "--space", space, "--can", "write", "--dir", tmp_path]
        return subprocess.run(words, env=ENVIRONMENT, capture_output=True, text=True, timeout=TIMEOUT, check=True)

    assert ping(plain) == ping(numbered) == b"PONG"
    assert "database 0" not in grant("shop").stderr
    assert "database 0 was the cache 'shop'" in grant("default").stderr
    with pytest.raises(redis.ConnectionError):
        plain.read_response()
    assert ping(numbered) == b"PONG"
