"""The drivers of the Redis, Cluster and Sentinel ports."""

import hashlib
import time
from collections.abc import Sequence
from contextlib import suppress
from functools import cached_property
from itertools import groupby
from typing import Any

from fuzz.driver import Contents, Driver, brief, digest
from fuzz.grammar import Grammar
from fuzz.resp import Command, Connection, ErrorReply
from harness.nodes import Failure

# The commands that a node may list, and that no rule of the grammar makes.
LEFT_OUT = {"debug": "it traps on purpose, for drills"}
CALL = b"return redis.call(unpack(ARGV))"
LIBRARY = b"#!lua name=calls\nredis.register_function('call', function(_, a) return redis.call(unpack(a)) end)"
# Less than the longest reply, so that every value can be compared.
QUOTA = "48mb"
BATCHES = 12
THEN = b"THEN"


class RespDriver(Driver):
    @cached_property
    def grammar(self) -> Grammar:
        return Grammar(self.draw, "redis.txt", "lua.txt")

    def commands(self, rule: str) -> list[Command]:
        return [list(words) for is_gap, words in groupby(self.grammar.words(rule), THEN.__eq__) if not is_gap]

    def connect(self, node: int) -> Connection:
        return Connection(self.cluster.port(node, self.port))

    def send(self, connection: Connection, commands: Sequence[Command]) -> None:
        for command in commands:
            self.sending(command)
        connection.send(commands)

    def read(self, connection: Connection) -> Any:
        reply = connection.read()
        self.heard()
        for part in reply if isinstance(reply, list) else [reply]:
            if isinstance(part, ErrorReply):
                code = part.text.partition(b" ")[0]
                self.heard(code.decode() if code.isalpha() and code.isupper() else "ERR")
        return reply

    def exchange(self, connection: Connection, commands: Sequence[Command]) -> Any:
        """Returns the last reply."""
        self.send(connection, commands)
        for _ in commands[1:]:
            self.read(connection)
        return self.read(connection)

    def finish(self, connection: Connection, commands: Sequence[Command]) -> None:
        """For commands that have any number of replies."""
        self.send(connection, [*commands, [b"QUIT"]])
        with suppress(ConnectionResetError):
            while True:
                self.read(connection)


class SentinelDriver(RespDriver):
    port = "sentinel"

    def converse(self, node: int) -> None:
        with self.connect(node) as connection:
            self.finish(connection, self.commands("sentinel_session"))


class RedisDriver(RespDriver):
    port = "redis"
    _server_rule = "server"

    def prepare(self) -> None:
        self.cluster.ask("space", "alter", "default", "--maxmemory", QUOTA)
        numbers = [
            0,
            1,
            self._create("named"),
            self._create("proxied", "--strategy", "in-sync", "--copies", "2"),
            self._create("backed-up", "--strategy", "primary-backup"),
        ]
        self._selections = [[b"SELECT", b"%d" % number] for number in numbers]

    def _create(self, name: str, *flags: str) -> int:
        self.cluster.ask("space", "create", name, "--maxmemory", QUOTA, *flags)
        return int(self.cluster.ask("space", "show", name)["space"]["number"])

    def converse(self, node: int) -> None:
        try:
            with self._open(node) as connection:
                self.exchange(connection, self.commands("opening"))
                for _ in range(BATCHES):
                    self.exchange(connection, self._batch())
                self._restore(connection)
                if self.draw.chance(0.8):
                    self.finish(connection, self.commands("closing"))
                else:
                    self.send(connection, self.commands("abandoned"))
                    time.sleep(0.02)
        except ConnectionResetError:
            # A node does that past several of its limits.
            self.heard("closed")

    def _open(self, node: int) -> Connection:
        connection = self.connect(node)
        self.exchange(connection, [self.draw.choice(self._selections)])
        return connection

    def _batch(self) -> list[Command]:
        way = self.draw.choices(("alone", "pipeline", "multi", "script", "flood"), (8, 4, 4, 6, 1))[0]
        if way == "alone":
            return self._any_command()
        if way == "script":
            return self._in_script()
        if way == "flood":
            return self.commands("flood")
        makers = self.draw.choices((self._any_command, self._in_script), (5, 1), k=self.draw.randint(1, 5))
        commands = [command for make in makers for command in make()]
        return commands if way == "pipeline" else self.commands("begin") + commands + self.commands("end")

    def _any_command(self) -> list[Command]:
        return self.commands(self.draw.choices(("data", "growth", "scripting", self._server_rule), (7, 2, 1, 1))[0])

    def _in_script(self) -> list[Command]:
        commands: list[Command] = []
        for words in self.commands("data" if self.draw.chance(0.95) else "server"):
            tail = [b"1", b"{t}s1", *words]
            ways = (
                [[b"EVAL", CALL, *tail]],
                [[b"EVAL", self.grammar.text("caller"), *tail]],
                [[b"SCRIPT", b"LOAD", CALL], [b"EVALSHA", hashlib.sha1(CALL).hexdigest().encode(), *tail]],
                [[b"FUNCTION", b"LOAD", b"REPLACE", LIBRARY], [b"FCALL", b"call", *tail]],
            )
            commands += self.draw.choices(ways, (3, 3, 1, 1))[0]
        return commands

    def _restore(self, connection: Connection) -> None:
        """Only a node can make valid payloads."""
        kind = self.draw.choices(("key", "functions"), (5, 1))[0]
        payload = self.exchange(connection, self.commands(f"dump_{kind}"))
        self.grammar.define("payload", payload if isinstance(payload, bytes) else b"")
        self.exchange(connection, self.commands(f"restore_{kind}"))

    @cached_property
    def _horizon(self) -> float:
        """What expires before this is not compared. In milliseconds, a day after the first comparison."""
        return (time.time() + 86400) * 1000

    def contents(self, node: int) -> Contents:
        found: Contents = {}
        for selection in self._selections:
            with Connection(self.cluster.port(node, "redis")) as connection:
                self._ask(connection, [selection, [b"CONFIG", b"SET", b"maxmemory-policy", b"noeviction"]])
                keys, functions = self._ask(connection, [[b"KEYS", b"*"], [b"FUNCTION", b"DUMP"]])
                found[f"{brief(selection)} functions"] = digest(functions)
                kinds, expiries, dumps = (
                    self._ask(connection, [[name, key] for key in keys]) for name in (b"TYPE", b"PEXPIRETIME", b"DUMP")
                )
                for key, kind, expiry, dump in zip(keys, kinds, expiries, dumps, strict=True):
                    value = self._fields(connection, key) if kind == b"hash" else dump
                    if value and self._lasts(expiry):
                        found[f"{brief(selection)} {brief(key)}"] = f"{digest(value)} {expiry}"
                # Subscriptions reach the log by a way of their own, which must still work too.
                self._ask(connection, [[b"SUBSCRIBE", b"any"]])
        return found

    def _lasts(self, expiry: int) -> bool:
        return expiry == -1 or expiry > self._horizon

    def _fields(self, connection: Connection, key: bytes) -> list[tuple[bytes, bytes, int]]:
        [flat] = self._ask(connection, [[b"HGETALL", key]])
        expiries = self._ask(connection, [[b"HPEXPIRETIME", key, b"FIELDS", b"1", name] for name in flat[::2]])
        fields = zip(flat[::2], flat[1::2], expiries, strict=True)
        return sorted((name, value, expiry) for name, value, [expiry] in fields if self._lasts(expiry))

    def _ask(self, connection: Connection, commands: Sequence[Command]) -> list[Any]:
        connection.send(commands)
        replies = []
        for command in commands:
            if isinstance(reply := connection.read(), ErrorReply):
                raise Failure(f"{brief(command)}: {brief(reply.text)}")
            replies.append(reply)
            self.heard()
        return replies


class ClusterDriver(RedisDriver):
    """Also visits its caches through the Redis port, which divides commands among the shards."""

    port = "cluster"
    _server_rule = "cluster_server"

    def prepare(self) -> None:
        numbers = [self._create("whole"), self._create("sharded", "--shards", "2")]
        self._selections = [[b"SELECT", b"%d" % number] for number in numbers]

    def _open(self, node: int) -> Connection:
        if self.draw.chance(0.2):
            connection = Connection(self.cluster.port(node, "redis"))
            self.exchange(connection, self._selections[-1:])
            return connection
        login = [b"AUTH", self.draw.choice((b"whole", b"sharded")), b"any"]
        with self.connect(node) as scout:
            reply = self.exchange(scout, [login, [b"DEL", b"{t}absent"]])
        if isinstance(reply, ErrorReply) and reply.text.startswith(b"MOVED"):
            self._node = int(reply.text.rpartition(b":")[2]) - self.cluster.port(0, self.port)
        connection = self.connect(self._node)
        self.exchange(connection, [login])
        return connection
