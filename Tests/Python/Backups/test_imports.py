"""Imports through faults, partial exports, and SQL dumps."""

import os
import socket
import sqlite3
import subprocess
import threading
import time
from contextlib import closing, contextmanager, suppress

import psycopg
import pytest
import redis

from harness.nodes import ENVIRONMENT, HOST, TIMEOUT, Cluster, eventually
from harness.testing import BINARY, PORT, Command

RELAY = PORT + 9


class Relay:
    """Stands before the node. `intercept` may answer a request in its place, as a node in a failover would."""

    def __init__(self):
        self.intercept = lambda words: None
        self._listener = socket.create_server((HOST, RELAY))
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self):
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()

    def _accept(self):
        with suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=[self._listener.accept()[0]], daemon=True).start()

    def _serve(self, client):
        with suppress(OSError, EOFError), client, socket.create_connection((HOST, PORT + 1)) as node:
            requests, replies = client.makefile("rb"), node.makefile("rb")
            is_refused = None
            while True:
                request, words = self._read(requests)
                reply = self.intercept(words)
                if words == [b"MULTI"]:
                    is_refused = False
                elif words == [b"EXEC"]:
                    if is_refused:
                        node.sendall(b"DISCARD\r\n")
                        self._read(replies)
                        reply = b"-EXECABORT Transaction discarded\r\n"
                    is_refused = None
                elif reply and is_refused is not None:
                    is_refused = reply.startswith(b"-") or is_refused
                if not reply:
                    node.sendall(request)
                    reply = self._read(replies)[0]
                client.sendall(reply)

    def _read(self, stream):
        line = stream.readline()
        if not line:
            raise EOFError
        if line.startswith(b"*"):
            parts = [self._read(stream) for _ in range(int(line[1:]))]
            return line + b"".join(raw for raw, _ in parts), [value for _, value in parts]
        if line.startswith(b"$") and int(line[1:]) >= 0:
            body = stream.read(int(line[1:]) + 2)
            return line + body, body[:-2]
        return line, line


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    relay = Relay()
    with Cluster(BINARY, tmp_path_factory.mktemp("node"), PORT, ["--redis-advertise", f"{HOST}:{RELAY}"]) as cluster:
        cluster.founders = [1]
        try:
            cluster.start(1)
            yield cluster, relay
        finally:
            relay.close()


@pytest.fixture
def relay(node):
    yield node[1]
    node[1].intercept = lambda words: None


def cache(number=0):
    return redis.Redis(HOST, PORT + 1, number, socket_timeout=TIMEOUT)


def kintsugi(*words, port=PORT + 1):
    words = [BINARY, *map(str, words), "--connect", f"{HOST}:{port}"]
    return subprocess.run(words, env=ENVIRONMENT, capture_output=True, text=True, timeout=TIMEOUT, check=False)


def load(file):
    return kintsugi("space", "import", "default", file, "--replace", port=RELAY)


@contextmanager
def exported(file):
    cache().flushall()
    yield cache()
    assert kintsugi("space", "export", "default", file).returncode == 0


def once(condition, reply):
    pending = [reply]
    return lambda words: pending.pop() if pending and condition(words) else None


def test_a_stream_keeps_the_entries_that_were_refused_at_first(relay, tmp_path):
    with exported(tmp_path / "file") as source:
        for number in range(1, 46):
            source.xadd("log", {"body": "x" * 100_000}, id=f"{number}-0")
        source.xgroup_create("log", "readers", "0")
        source.xreadgroup("readers", "ada", {"log": ">"}, count=3)
        source.xdel("log", "2-0")
        entries = source.xrange("log")
    relay.intercept = once(lambda words: words[:3] == [b"XADD", b"log", b"4-0"], b"-NOQUORUM nothing was written\r\n")
    done = load(tmp_path / "file")
    assert done.returncode == 0, done.stderr
    assert [name for name, _ in cache().xrange("log")] == [name for name, _ in entries]
    assert cache().xpending("log", "readers")["pending"] == 2


@pytest.fixture(scope="module")
def every_type(node, tmp_path_factory):
    file = tmp_path_factory.mktemp("export") / "file"
    with exported(file) as source:
        source.set("string", "value", ex=3600)
        source.set("brief", "value", px=1500)
        source.rpush("list", "a", "b", "a")
        source.sadd("set", 1, "b")
        source.hset("hash", mapping={"a": 1, "b": ""})
        source.zadd("ranks", {"a": 0.1, "b": float("inf"), "c": -3})
        source.xadd("stream", {"a": 1}, id="1-1")
        source.xgroup_create("stream", "readers", "0")
        source.xreadgroup("readers", "ada", {"stream": ">"})
        source.hset("large", mapping={number: "x" * 100_000 for number in range(25)})
        cache(5).set("elsewhere", 1)
        source.function_load("#!lua name=lib\nredis.register_function('one', function() return 1 end)", replace=True)
    return file


def test_acknowledged_writes_that_are_lost_are_made_again(relay, every_type):
    keys = [b"string", b"list", b"set", b"hash", b"ranks", b"stream", b"large", b"elsewhere", b"LOAD"]
    losses = [once(lambda words, key=key: words[1:2] == [key], b"+OK\r\n") for key in keys]
    relay.intercept = lambda words: next(filter(None, (lose(words) for lose in losses)), None)
    done = load(every_type)
    assert done.returncode == 0, done.stderr
    assert cache().exists("string", "list", "set", "hash", "ranks", "stream") == 6
    assert (cache().hlen("large"), cache(5).get("elsewhere"), cache().fcall("one", 0)) == (25, b"1", 1)


@pytest.mark.long
def test_a_key_that_never_arrives_fails_the_import(relay, every_type):
    relay.intercept = lambda words: b"+OK\r\n" if words[:2] == [b"RESTORE", b"list"] else None
    done = load(every_type)
    assert done.returncode == 1
    assert '"list"' in done.stderr


def test_a_restore_is_compared_too(relay, tmp_path):
    cache().flushall()
    cache().mset({"a": 1, "b": 2})
    assert kintsugi("backup", "create", tmp_path / "backups").returncode == 0
    relay.intercept = once(lambda words: words[0] == b"MSET", b"+OK\r\n")
    done = kintsugi("backup", "restore", tmp_path / "backups", "--space", "default", "--replace", port=RELAY)
    assert done.returncode == 0, done.stderr
    assert cache().mget("a", "b") == [b"1", b"2"]


def test_many_short_strings_share_commands(relay, tmp_path):
    strings = {b"%d" % number: b"7" * (number % 40) for number in range(4321)}
    with exported(tmp_path / "file") as source:
        source.mset(strings)
    sent = []
    relay.intercept = sent.append
    assert load(tmp_path / "file").returncode == 0
    assert cache().mget(strings) == list(strings.values())
    assert len(sent) < 200


def test_expired_and_evicted_keys_are_no_failure(node, tmp_path):
    with exported(tmp_path / "file") as source:
        source.mset({number: "x" * 50_000 for number in range(60)})
        source.set("brief", 1, px=1000)
    time.sleep(1)
    number = Command("--connect", f"{HOST}:{PORT + 1}")("space", "create", "small")["spaces"][0]["number"]
    cache(number).execute_command("CONFIG", "SET", "maxmemory", "1mb", "maxmemory-policy", "allkeys-lru")
    done = kintsugi("space", "import", "small", tmp_path / "file")
    assert done.returncode == 0, done.stderr
    assert 0 < cache(number).dbsize() < 60
    assert "evicted" in done.stderr


def test_an_sql_dump_keeps_the_types_that_are_stored_as_text(node, tmp_path):
    def connect(name):
        return psycopg.connect(host=HOST, port=PORT + 201, dbname=name, user="test", autocommit=True)

    types = {"email": "citext", "aliases": "citext[]", "ip": "inet", "net": "cidr", "mac": "macaddr", "page": "xml"}
    assert kintsugi("space", "create", "people", "--kind", "database").returncode == 0
    with connect("people") as people:
        people.execute("create table person (email citext unique default 'Nobody', aliases citext[], ip text)")
        people.execute("alter table person alter ip type inet, add net cidr, add mac macaddr, add page xml")
        people.execute("insert into person (email, ip) values ('Ada@example.com', '192.0.2.1')")
    assert kintsugi("database", "export", "people", tmp_path / "dump", "--sql").returncode == 0
    assert "CREATE EXTENSION IF NOT EXISTS citext WITH SCHEMA public" in (tmp_path / "dump").read_text()
    done = kintsugi("database", "import", "copy", tmp_path / "dump")
    assert done.returncode == 0, done.stderr
    with connect("copy") as copy:
        assert copy.execute("select ip from person where email = 'ADA@EXAMPLE.COM'").fetchall() == [("192.0.2.1",)]
        with pytest.raises(psycopg.errors.UniqueViolation):
            copy.execute("insert into person (email) values ('ada@example.com')")
        columns = (
            "select attname, format_type(atttypid, atttypmod) from pg_attribute where attrelid = 'person'::regclass"
        )
        assert dict(copy.execute(columns).fetchall()) == types


def test_an_sql_dump_warns_of_a_collation_that_it_omits(node, tmp_path):
    with closing(sqlite3.connect(tmp_path / "file")) as file:
        file.executescript("create table caseless (name text collate nocase); create table exact (name text)")
    assert kintsugi("database", "import", "old", tmp_path / "file").returncode == 0
    done = kintsugi("database", "export", "old", tmp_path / "dump", "--sql")
    assert done.returncode == 0, done.stderr
    assert "table caseless" in done.stderr
    assert "table exact" not in done.stderr


@pytest.mark.long
def test_a_file_of_redis_is_compared_in_a_sharded_cache(node, tmp_path):
    words = ["redis-server", "--port", "0", "--unixsocket", "socket", "--save", ""]
    with subprocess.Popen(words, cwd=tmp_path, stdout=subprocess.DEVNULL) as server:
        try:
            eventually("redis-server", (tmp_path / "socket").exists)
            source = redis.Redis(unix_socket_path=str(tmp_path / "socket"))
            for size in 3, 12_000:
                members = [os.urandom(16).hex() for _ in range(size)]
                source.set(f"string{size}", os.urandom(size * 200))
                source.rpush(f"list{size}", *members, 7, -70000)
                source.sadd(f"set{size}", *members)
                source.sadd(f"numbers{size}", *range(size))
                source.hset(f"hash{size}", mapping=dict(enumerate(members)))
                source.zadd(f"ranks{size}", {member: at / 7 for at, member in enumerate(members)} | {"zero": -0.0})
                for number in range(1, min(size, 50) + 1):
                    source.xadd(f"log{size}", {"body": os.urandom(size * 10), "n": number}, id=f"{number}-1")
                for group in "writers", "readers":
                    source.xgroup_create(f"log{size}", group, "0")
                    source.xreadgroup(group, "ada", {f"log{size}": ">"}, count=2)
                source.xdel(f"log{size}", "1-1")
                source.expire(f"hash{size}", 3600)
            source.xgroup_create("empty", "readers", "$", mkstream=True)
            source.set("nothing", "")
            source.function_load("#!lua name=lib\nredis.register_function('one', function() return 1 end)")
            source.save()
            keys = source.dbsize()
        finally:
            server.terminate()
    done = kintsugi("space", "import", "sharded", tmp_path / "dump.rdb", "--shards", 3)
    assert done.returncode == 0, done.stderr
    assert f"imported {keys} keys" in done.stdout


def test_several_files_go_into_one_cache_unless_they_contradict_each_other(node, tmp_path):
    for name, version in [("ab", 1), ("cd", 1), ("ea", 1), ("f", 2)]:
        with exported(tmp_path / name) as source:
            source.mset(dict.fromkeys(name, name))
            code = f"#!lua name=app\nredis.register_function('version', function() return {version} end)"
            source.function_load(code, replace=True)
    (tmp_path / "cut").write_bytes((tmp_path / "f").read_bytes()[:-3])
    words = ["space", "import", "default", "--replace", tmp_path / "ab", tmp_path / "cd"]
    for last, reason in [("ea", "both have the key 'a'"), ("f", "differ in the library 'app'"), ("cut", "ends early")]:
        refused = kintsugi(*words, tmp_path / last)
        assert refused.returncode == 1 and reason in refused.stderr and str(tmp_path / last) in refused.stderr
        assert cache().keys() == [b"f"]
    assert "imported 4 keys" in kintsugi(*words).stdout
    assert cache().mget(*"abcdf") == [b"ab", b"ab", b"cd", b"cd", None]
    assert cache().fcall("version", 0) == 1
    cache().function_flush()
