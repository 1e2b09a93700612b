"""Uploads many small objects over plain sockets, because boto3 would take longer than the nodes do."""

import socket
import time
from collections.abc import Iterator
from http import HTTPStatus
from itertools import islice
from typing import Self

from growth.subject import STEP_TIMEOUT
from harness.nodes import HOST, TIMEOUT, Cluster, Failure
from objects import Server, paths

CONNECTIONS = 128
PAUSE_AFTER_REFUSAL = 0.05
Upload = tuple[str, bytes]


class Connection:
    def __init__(self, port: int) -> None:
        self._port = port
        self._socket = socket.create_connection((HOST, port), TIMEOUT)
        self._replies = self._socket.makefile("rb")

    def close(self) -> None:
        self._replies.close()
        self._socket.close()

    def send(self, path: str, body: bytes) -> None:
        head = f"PUT {path} HTTP/1.1\r\nhost: {HOST}:{self._port}\r\ncontent-length: {len(body)}\r\n\r\n"
        self._socket.sendall(head.encode() + body)

    def receive(self) -> int:
        """Reads one response, and returns its status."""
        first_line = self._replies.readline()
        if not first_line:
            raise Failure("the node closed a connection during an upload")
        length = 0
        while header := self._replies.readline().strip():
            name, _, value = header.partition(b":")
            if name.lower() == b"content-length":
                length = int(value)
        self._replies.read(length)
        return int(first_line.split()[1])


class Uploader:
    def __init__(self, cluster: Cluster, node: int) -> None:
        key = cluster.ask("files", "env")
        self._server = Server(cluster.address(node, "s3"), key["access_key"], key["secret_key"])
        self._connections = [Connection(cluster.port(node, "s3")) for _ in range(CONNECTIONS)]

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for connection in self._connections:
            connection.close()

    def put_all(self, uploads: Iterator[Upload]) -> None:
        while batch := list(islice(uploads, CONNECTIONS)):
            deadline = time.monotonic() + STEP_TIMEOUT
            while batch := self._put_together(batch):
                if time.monotonic() > deadline:
                    raise Failure(f"uploads were refused for {STEP_TIMEOUT} s")
                time.sleep(PAUSE_AFTER_REFUSAL)

    def _put_together(self, batch: list[Upload]) -> list[Upload]:
        """Sends one upload on each connection, and returns those that the node wants repeated."""
        signed = paths(self._server, "PUT", [key for key, _ in batch])
        for connection, path, (_, body) in zip(self._connections, signed, batch):
            connection.send(path, body)
        refused = []
        for connection, upload in zip(self._connections, batch):
            status = connection.receive()
            if status == HTTPStatus.SERVICE_UNAVAILABLE:
                refused.append(upload)
            elif status != HTTPStatus.OK:
                raise Failure(f"the upload of {upload[0]} was answered with {status}")
        return refused
