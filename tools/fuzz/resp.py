"""A Redis connection that sends exactly what it is given, and interprets no reply."""

import socket
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from threading import Thread
from typing import Any, Self

from harness.nodes import HOST, Failure

Command = list[bytes]
SOCKET_BUFFER = 16384


@dataclass
class ErrorReply:
    text: bytes


class Connection:
    def __init__(self, port: int) -> None:
        self._socket = socket.create_connection((HOST, port))
        self._input = self._socket.makefile("rb")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        with suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)
        self._input.close()
        self._socket.close()

    def send(self, commands: Sequence[Command]) -> None:
        data = b"".join(
            b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%b\r\n" % (len(word), word) for word in words)
            for words in commands
        )
        if len(data) < SOCKET_BUFFER:
            self._write(data)
        else:
            # A node stops reading from a client that leaves too many replies unread.
            Thread(target=self._write, args=[data], daemon=True).start()

    def _write(self, data: bytes) -> None:
        # The reader notices a closed connection.
        with suppress(OSError):
            self._socket.sendall(data)

    def read(self) -> Any:
        line = self._input.readline()
        if not line.endswith(b"\n"):
            raise ConnectionResetError("the node closed the connection")
        kind, rest = line[:1], line[1:-2]
        if kind == b"-":
            return ErrorReply(rest)
        if kind == b":":
            return int(rest)
        if kind in b"+,#(":
            return rest
        if kind == b"_" or rest == b"-1":
            return None
        if kind in b"$=":
            return self._input.read(int(rest) + 2)[:-2]
        if kind in b"*~>%":
            return [self.read() for _ in range(int(rest) * (2 if kind == b"%" else 1))]
        raise Failure(f"a reply is not RESP: {line[:100]!r}")

    def call(self, *words: bytes) -> Any:
        self.send([list(words)])
        return self.read()
