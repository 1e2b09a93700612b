"""The driver of the PostgreSQL port, for embedded databases."""

import logging
import struct
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import psycopg
from psycopg.pq import DiagnosticField, TransactionStatus

from fuzz.draw import MIB
from fuzz.driver import QUOTA, Contents, Driver, digest
from fuzz.grammar import Grammar
from harness.spaces import STRATEGIES, Database

Session = psycopg.Connection[tuple[Any, ...]]
STATEMENTS = 30
# The binary form of each type, as signed integers.
LAYOUTS = {
    "int2": "h",
    "int4": "i",
    "int8": "q",
    "float4": "i",
    "float8": "q",
    "date": "i",
    "time": "q",
    "timetz": "qi",
    "timestamp": "q",
    "timestamptz": "q",
    "interval": "qii",
    "uuid": "qq",
}


class PostgresDriver(Driver):
    port = "postgres"

    def prepare(self) -> None:
        # It warns of unusual time zones, and of each failed pipeline.
        logging.getLogger("psycopg").setLevel(logging.ERROR)
        self.grammar = Grammar(self.draw, "sql.txt")
        self._databases = [Database(self.cluster, f"sql-{strategy}") for strategy in STRATEGIES]
        for database, strategy in zip(self._databases, STRATEGIES, strict=True):
            flags = ("--kind", "database", "--strategy", strategy, "--max-disk", QUOTA)
            self.cluster.ask("space", "create", database.name, *flags)

    def converse(self, node: int) -> None:
        database = self.draw.choice(self._databases)
        ways = (self._statement, self._transaction, self._pipeline, self._bind, self._copy_in, self._copy_out)
        with self._request(database.name), database.connect(node) as session:
            session.prepare_threshold = None
            # A valid query can take any time.
            session.execute("set statement_timeout = '3s'")
            self._execute(session, "schema")
            for way in self.draw.choices(ways, (20, 2, 1, 3, 1, 1), k=STATEMENTS):
                way(session)
                if session.info.transaction_status != TransactionStatus.IDLE:
                    session.execute("rollback")

    @contextmanager
    def _request(self, request: object) -> Iterator[None]:
        self.sending(request)
        try:
            yield
            self.heard()
        except psycopg.Error as error:
            self.heard(error.sqlstate or "closed")

    def _execute(self, session: Session, rule: str) -> None:
        text = self.grammar.text(rule)
        protocol = "simple" if b";" in text else self.draw.choice(("simple", "extended", "binary"))
        with self._request([protocol, text]):
            if protocol == "extended":
                self._check(session.pgconn.exec_params(text, []))
            else:
                session.execute(text, binary=protocol == "binary")

    def _check(self, result: psycopg.pq.abc.PGresult) -> None:
        self.heard((result.error_field(DiagnosticField.SQLSTATE) or b"").decode())

    def _statement(self, session: Session) -> None:
        self._execute(session, "statement")

    def _transaction(self, session: Session) -> None:
        for rule in ("begin", "change", "statement", "end"):
            self._execute(session, rule)

    def _pipeline(self, session: Session) -> None:
        rows = self._rows()
        with self._request(["pipeline of inserts", rows]):
            session.cursor().executemany("insert into t (n, s, b) values (%s, %s, %s)", rows)

    def _bind(self, session: Session) -> None:
        """Prepares, describes and executes a statement with binary parameters."""
        self.draw.begin_request()
        kind = self.draw.choice([*LAYOUTS, "numeric", "text", "bytea"])
        with self.draw.items(65534) as count:
            values = [self._binary(kind) for _ in range(count)]
        text = b"select $1, $1 in (%b)" % b",".join(b"$%d" % (index + 1) for index in range(count))
        with self._request([kind, text, values]):
            name, link = b"s%d" % self.requests, session.pgconn
            link.prepare(name, text, [psycopg.postgres.types[kind].oid] * count)
            link.describe_prepared(name)
            self._check(link.exec_prepared(name, values, [1] * count, self.draw.randrange(2)))

    def _binary(self, kind: str) -> bytes:
        if kind == "text":
            return self.draw.text(64 * MIB).encode()
        if kind == "bytea":
            return self.draw.blob(64 * MIB)
        if kind == "numeric":
            digits, sign = self.draw.size(1000), self.draw.choice((0, 0x4000))
            head = struct.pack(">HHHH", digits, self.draw.integer(15) % 2**16, sign, self.draw.up_to(16383))
            return head + struct.pack(">H", 9999) * digits
        sizes = map(struct.calcsize, LAYOUTS[kind])
        return b"".join((self.draw.integer(8 * size - 1) % (1 << 8 * size)).to_bytes(size) for size in sizes)

    def _rows(self, limit: int = 4096) -> list[tuple[int, str, bytes]]:
        draw = self.draw
        draw.begin_request()
        with draw.items(limit) as count:
            return [(draw.integer(62), draw.text(64 * MIB, 'aé\t\n\\",'), draw.blob(64 * MIB)) for _ in range(count)]

    def _copy_in(self, session: Session) -> None:
        style, rows = self.draw.choice((b"text", b"csv", b"binary")), self._rows(MIB)
        text = b"copy t (n, s, b) from stdin (format %b)" % style
        with self._request([text, rows]), session.cursor().copy(text) as copy:
            copy.set_types(["int8", "text", "bytea"])
            for number, string, blob in rows:
                if style == b"csv":
                    quoted = string.replace('"', '""')
                    copy.write(f'{number},"{quoted}",\\x{blob.hex()}\n')
                else:
                    copy.write_row((number, string, blob))

    def _copy_out(self, session: Session) -> None:
        text = self.grammar.text("copy_out")
        with self._request(text), session.cursor().copy(text) as copy:
            for _ in copy:
                self.heard()

    def contents(self, node: int) -> Contents:
        found: Contents = {}
        for database in self._databases:
            with database.connect(node) as session:
                for (table,) in session.execute("select tablename from pg_tables where schemaname = 'public'"):
                    with session.cursor().copy(f"copy {table} to stdout") as copy:
                        found[f"{database.name} {table}"] = digest(sorted(digest(bytes(row)) for row in copy))
                    self.heard()
        return found
