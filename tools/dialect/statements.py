"""Draws statements from the dialect's table: queries, writes, views and schema changes, some of them mistyped."""

import random
import re
from collections.abc import Iterator

from dialect import table, values
from dialect.twins import Answer, Comparison, Twins, Verdict

# Their results depend on the moment or on the server, or they have effects.
UNREPEATABLE = re.compile(
    r"pg_|random|now$|\w+_timestamp$(?<!to_timestamp)(?<!make_timestamp)|gen_|uuid_|current_|set_config"
)
_SETS = re.compile(
    r"generate_|unnest|regexp_(matches|split_to_table)|jsonb?_(array_elements|object_keys|each|to_record)"
)
_AGGREGATES = re.compile(r"(count|sum|avg|min|max|every|stddev\w*|var\w+|bool_\w+|bit_(and|or|xor)|\w+_agg)$")
# A computed operand could make their results larger than the machine's memory.
_MULTIPLYING = ("generate_series", "repeat", "lpad", "rpad", "factorial")
_MISTYPED = 0.08
_DUMPED = 0.1
# By OID. A result of another type is not used as an operand.
_TYPES = {16: "bool", 17: "bytea", 20: "int8", 21: "int2", 23: "int4", 25: "text", 114: "json", 700: "float4"}
_TYPES |= {701: "float8", 1007: "int4[]", 1009: "text[]", 1043: "text", 1082: "date", 1083: "time", 1114: "timestamp"}
_TYPES |= {1184: "timestamptz", 1186: "interval", 1266: "timetz", 1700: "numeric", 2950: "uuid", 3802: "jsonb"}
_MAX_OPERAND_LENGTH = 90
_MAX_OPERANDS = 200

# `{0}` and `{1}` are of one type, and `{c}` is a condition.
_FORMS = [
    "coalesce({0}, {1})",
    "nullif({0}, {1})",
    "greatest({0}, {1})",
    "(CASE WHEN {c} THEN {0} ELSE {1} END)",
    "({0} IN ({1}, {0}))",
    "({0} BETWEEN {1} AND {0})",
    "({0} IS DISTINCT FROM {1})",
    "({0} IN (SELECT {1} FROM sample))",
    "({c} AND {0} IS NULL)",
    "(({c} OR {0} IS NULL) IS NOT TRUE)",
]
_SHAPES = {
    "filter": ["SELECT id FROM sample WHERE {e}"],
    "groups": ["SELECT min(id), count(*) FROM sample GROUP BY {e}"],
    "order": ["SELECT id, rank() OVER (ORDER BY {e}) FROM sample"],
    "union": ["SELECT count(*) FROM (SELECT {e} FROM sample UNION SELECT {other} FROM sample) u"],
    "view": [
        "CREATE VIEW v AS SELECT id, {e} AS value FROM sample",
        "SET LOCAL TIME ZONE 'Asia/Tokyo'",
        "SELECT * FROM v",
    ],
    "delete": ["DELETE FROM sample WHERE {e}", "SELECT id FROM sample"],
    "update": ["UPDATE sample SET {column} = {e}", "SELECT id, {column} FROM sample"],
    "copy": ["CREATE TABLE copied AS SELECT id, {e} AS value FROM sample", "SELECT * FROM copied"],
    "check": [
        "ALTER TABLE sample ADD CHECK (({e}) IS NOT NULL OR id >= 0)",
        "UPDATE sample SET id = id",
        "SELECT id FROM sample",
    ],
    "index": ["CREATE INDEX ON sample (id) WHERE {condition}", "SELECT id FROM sample WHERE {condition}"],
    "type": ["ALTER TABLE sample ALTER {column} TYPE {kind} USING {e}", "SELECT id, {column} FROM sample"],
}
_SOURCE = "SELECT pg_get_viewdef('dumped'::regclass) WHERE NOT EXISTS (SELECT FROM kintsugi.obstacles)"


def is_scalar(name: str) -> bool:
    return not (_SETS.match(name) or _AGGREGATES.match(name) or "OVER" in values.call(name, ["1"]))


def query(name: str, expression: str) -> str:
    """Evaluates a call for each row of the sample, or for all."""
    if _AGGREGATES.match(name):
        return f"SELECT {expression} FROM sample"
    if "_each" in name:
        return f"SELECT id, each.* FROM sample, {expression} each"
    return f"SELECT id, {expression} FROM sample"


class Generator:
    """An expression that both servers have answered alike can become an operand, with the type that PostgreSQL gave it."""

    def __init__(self, twins: Twins, seed: int) -> None:
        self._twins = twins
        self._dice = random.Random(seed)
        rows = table.rows("operators") + table.rows("functions")
        self._rows = [row for row in rows if not UNREPEATABLE.match(row.name) and "_to_record" not in row.name]
        self._operands: dict[str, list[str]] = {kind: [] for kind in values.TYPES}

    def comparisons(self) -> Iterator[Comparison]:
        while True:
            name, expression = self._expression()
            first = self._twins.compare(query(name, expression))
            yield first
            kind = _TYPES.get(first.expected.types[-1]) if first.expected.types else None
            if not is_scalar(name):
                continue
            if first.verdict == Verdict.SAME and kind:
                self._keep(expression, kind)
                if self._dice.random() < _DUMPED:
                    yield self._dumped(first)
                else:
                    yield self._twins.compare(*self._shape(expression, kind))
            elif first.verdict == Verdict.BOTH_REFUSE and (first.expected.code or "").startswith("42"):
                yield self._twins.compare(*self._shape(expression, "bool"))

    def _dumped(self, original: Comparison) -> Comparison:
        """PostgreSQL's answer to a query, and to the source that the embedded database keeps of it as a view."""
        statements = [f"CREATE VIEW dumped (a, b) AS {original.statements[0]}"]
        kept = self._twins.embedded.attempt([*statements, _SOURCE])
        if kept.code or not kept.rows:
            return Comparison(statements, original.expected, Answer(code=kept.code or "0A000", message="no source"))
        found = self._twins.postgres.run(str(kept.rows[0][0]))
        # A source that fails is as bad as one that gives other rows, as no obstacle has warned of it.
        return Comparison(statements, original.expected, Answer([(found.message,)]) if found.code else found)

    def _keep(self, expression: str, kind: str) -> None:
        if len(expression) <= _MAX_OPERAND_LENGTH and "SELECT" not in expression:
            self._operands[kind] = [*self._operands[kind][-_MAX_OPERANDS:], expression]

    def _operand(self, kind: str, is_leaf: bool = False) -> str:
        if self._dice.random() < _MISTYPED:
            kind = self._dice.choice(values.TYPES)
        if self._operands[kind] and not is_leaf and self._dice.random() < 0.3:
            return self._dice.choice(self._operands[kind])
        return values.leaf(kind, self._dice)

    def _expression(self) -> tuple[str, str]:
        """With the name of its outermost function."""
        dice = self._dice
        choice = dice.random()
        kind = dice.choice(values.TYPES)
        if choice < 0.15:
            return "form", dice.choice(_FORMS).format(self._operand(kind), self._operand(kind), c=self._operand("bool"))
        if choice < 0.25:
            return "cast", f"({self._operand(kind)})::{dice.choice(['text', dice.choice(values.TYPES)])}"
        row = dice.choice(self._rows)
        kinds = values.concrete(row, dice)
        arguments = [
            values.word(row, place, kinds, dice) or self._operand(kind, is_leaf=row.name in _MULTIPLYING)
            for place, kind in enumerate(kinds)
        ]
        return row.name, values.call(row.name, arguments)

    def _shape(self, expression: str, kind: str) -> list[str]:
        dice = self._dice
        shape = dice.choice(list(_SHAPES))
        if shape in ("filter", "delete") and kind != "bool" and dice.random() > _MISTYPED:
            expression = f"{expression} {dice.choice(['=', '<', '>='])} {self._operand(kind)}"
        columns = [name for name, own in values.COLUMNS.items() if own == kind or dice.random() < 0.01]
        # The manual says that a table's definition counts in UTC.
        zone = ["SET LOCAL TIME ZONE 'UTC'"] * (shape in ("check", "index"))
        parts = {"e": expression, "other": self._operand(kind), "kind": kind, "column": dice.choice(columns)}
        parts["condition"] = expression if kind == "bool" else f"{expression} IS NULL"
        return zone + [statement.format(**parts) for statement in _SHAPES[shape]]
