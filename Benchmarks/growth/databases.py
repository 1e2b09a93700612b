"""A table of rows, in the embedded database or in stock PostgreSQL."""

import hashlib
from functools import partial
from typing import Any

import psycopg

from growth.subject import SPACE, Subject, persist
from harness.nodes import HOST, TIMEOUT, Cluster

BATCH_ROWS = 5000
# A row repeats a digest of 32 characters. It stays below the size from which PostgreSQL compresses values.
DIGESTS_PER_ROW = 30
INSERT_ITEMS = """
    insert into items select n, repeat(md5(n::text), %s::int) from generate_series(%s::int, %s::int) as n
    where true on conflict do nothing
"""
UPSERT_NOTE = "insert into notes values (%s, %s) on conflict (id) do update set body = excluded.body"


class Embedded(Subject):
    kind = "database"
    unit = "rows"
    item_bytes = 32 * DIGESTS_PER_ROW
    full_count = 2_100_000

    def __init__(self, cluster: Cluster, count: int) -> None:
        super().__init__(cluster, count)
        self._sessions: dict[int, psycopg.Connection[Any]] = {}

    def _session(self, node: int) -> psycopg.Connection[Any]:
        if node not in self._sessions or self._sessions[node].closed:
            port = self.cluster.port(node, "postgres")
            self._sessions[node] = psycopg.connect(
                host=HOST, port=port, dbname=SPACE, user="harness", autocommit=True, connect_timeout=TIMEOUT
            )
        return self._sessions[node]

    def _run(self, node: int, sql: str, *values: object) -> Any:
        """Returns the first value of the first row, if there is one."""
        cursor = self._session(node).execute(sql, values)
        row = cursor.fetchone() if cursor.description else None
        return row[0] if row else None

    def fill(self, node: int) -> None:
        self._run(node, "create table items (id int primary key, body text)")
        self._run(node, "create table notes (id int primary key, body bytea)")
        for first in range(0, self.count, BATCH_ROWS):
            last = min(first + BATCH_ROWS, self.count) - 1
            persist(partial(self._run, node, INSERT_ITEMS, DIGESTS_PER_ROW, first, last))

    def _is_intact(self, node: int, item: int) -> bool:
        body: str | None = self._run(node, "select body from items where id = %s", item)
        return body == hashlib.md5(b"%d" % item).hexdigest() * DIGESTS_PER_ROW

    def _put_note(self, node: int, note: int, value: bytes) -> None:
        self._run(node, UPSERT_NOTE, note, value)

    def _get_note(self, node: int, note: int) -> bytes | None:
        body: bytes | None = self._run(node, "select body from notes where id = %s", note)
        return body


class Stock(Embedded):
    kind = "postgres"
