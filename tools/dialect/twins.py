"""Runs statements on PostgreSQL and on an embedded database, and says how the answers differ."""

import enum
import re
from collections.abc import Sequence
from dataclasses import dataclass, field

from psycopg import pq
from psycopg.pq.abc import PGresult

_FLOATS = {700: 5, 701: 11, 1021: 5, 1022: 11}


class Verdict(enum.Enum):
    SAME = "both answer alike"
    BOTH_REFUSE = "both refuse"
    REFUSED = "only the embedded database refuses"
    WARNED = "it differs, with a warning"
    LAX = "PostgreSQL refuses the statement, and the embedded database is silent"
    UNCHECKED = "PostgreSQL refuses a value, and the embedded database is silent"
    WRONG = "the rows differ"

    @property
    def is_silent(self) -> bool:
        return self in (Verdict.LAX, Verdict.UNCHECKED, Verdict.WRONG)


@dataclass
class Answer:
    rows: list[tuple[str | None, ...]] = field(default_factory=list)
    types: list[int] = field(default_factory=list)
    code: str | None = None
    message: str = ""
    warnings: list[str] = field(default_factory=list)


class Session:
    def __init__(self, address: str) -> None:
        self._link = pq.PGconn.connect(address.encode())
        self._link.notice_handler = self._hear
        self._warnings: list[str] = []

    def close(self) -> None:
        self._link.finish()

    def run(self, *statements: str) -> Answer:
        """The answer to the last statement, or to the first that fails."""
        self._warnings = []
        answer = Answer()
        for statement in statements:
            answer = self._read(self._link.exec_(statement.encode()))
            if self._link.status != pq.ConnStatus.OK:
                raise ConnectionError(statement)
            if answer.code:
                break
        answer.warnings = self._warnings
        return answer

    def attempt(self, statements: Sequence[str]) -> Answer:
        """Several statements run in a transaction that is rolled back."""
        if len(statements) == 1:
            return self.run(*statements)
        answer = self.run("BEGIN", *statements)
        self.run("ROLLBACK")
        return answer

    def _hear(self, notice: PGresult) -> None:
        if notice.error_field(pq.DiagnosticField.SQLSTATE) == b"01000":
            self._warnings.append((notice.error_field(pq.DiagnosticField.MESSAGE_PRIMARY) or b"").decode())

    @staticmethod
    def _read(result: PGresult) -> Answer:
        if result.status == pq.ExecStatus.FATAL_ERROR:
            fields = (pq.DiagnosticField.SQLSTATE, pq.DiagnosticField.MESSAGE_PRIMARY)
            code, message = ((result.error_field(name) or b"?").decode() for name in fields)
            return Answer(code=code, message=message)
        columns = range(result.nfields)
        cells = ((result.get_value(row, column) for column in columns) for row in range(result.ntuples))
        rows = [tuple(None if cell is None else cell.decode() for cell in row) for row in cells]
        return Answer(rows, [result.ftype(column) for column in columns])


@dataclass
class Comparison:
    statements: Sequence[str]
    expected: Answer
    found: Answer

    @property
    def verdict(self) -> Verdict:
        if self.found.code:
            return Verdict.BOTH_REFUSE if self.expected.code else Verdict.REFUSED
        if not self.expected.code and self._rows(self.expected) == self._rows(self.found):
            return Verdict.SAME
        if self.found.warnings:
            return Verdict.WARNED
        if not self.expected.code:
            return Verdict.WRONG
        return Verdict.LAX if self.expected.code.startswith("42") else Verdict.UNCHECKED

    def __str__(self) -> str:
        def shown(one: Answer, other: Answer) -> object:
            rows = [row for row in self._rows(one) if row not in self._rows(other)]
            return f"{one.code} {one.message}" if one.code else rows[:2] or f"{len(one.rows)} rows"

        return (
            f"{self.verdict.name} {'; '.join(self.statements)}: "
            f"expected {shown(self.expected, self.found)}, found {shown(self.found, self.expected)}"
        )

    def _rows(self, answer: Answer) -> list[tuple[str | None, ...]]:
        """Floating-point numbers are rounded, as the two may sum in another order."""
        digits = [_FLOATS.get(oid) for oid in self.expected.types] or [None] * len(answer.types)
        rows = [tuple(map(_rounded, row, digits)) for row in answer.rows]
        return sorted(rows, key=repr)


def _rounded(cell: str | None, digits: int | None) -> str | None:
    if cell is None or digits is None:
        return cell
    return re.sub(r"-?\d+(\.\d+)?(e[-+]\d+)?", lambda found: f"{round(float(found[0]), 12) + 0:.{digits}g}", cell)


@dataclass
class Twins:
    postgres: Session
    embedded: Session

    def prepare(self, *statements: str) -> None:
        """Both must accept them."""
        for session in (self.postgres, self.embedded):
            if (answer := session.run(*statements)).code:
                raise RuntimeError(answer.message)

    def compare(self, *statements: str) -> Comparison:
        return Comparison(statements, self.postgres.attempt(statements), self.embedded.attempt(statements))
