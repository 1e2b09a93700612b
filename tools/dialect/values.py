"""The sample table, and SQL for the rows of the dialect's table."""

import random
from collections.abc import Sequence

from dialect.table import Row

VALUES = {
    "bool": ["true", "false"],
    "int2": ["0", "1", "2", "3", "7", "-4"],
    "int4": ["0", "1", "2", "3", "5", "12", "-1", "-8"],
    "int8": ["0", "1", "4", "9", "-6"],
    "numeric": ["0", "0.5", "1.10", "2.5", "19.99", "-3.25", "12.00"],
    "float4": ["0", "0.5", "1.25", "-2.5", "8"],
    "float8": ["0", "0.25", "1.5", "2.5", "-7.25", "10"],
    "text": ["", "a", "Ann", "ann", "Bob Li", " pad ", "Zoë", "a,b,c", "10", "9", "1.1", "1.10", "k"],
    "bytea": ["\\x", "\\x61", "\\x616263", "\\x3130"],
    "uuid": ["00000000-0000-4000-8000-000000000001", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"],
    "date": ["2024-01-31", "2024-02-29", "2023-12-31", "2024-07-04", "1990-05-17"],
    "time": ["00:00:00", "08:15:42.5", "23:30:00"],
    "timetz": ["08:15:00+02", "06:15:00+00", "23:30:00-05"],
    "timestamp": ["2024-01-31 00:00:00", "2024-02-29 23:59:59", "2024-07-04 12:30:00.5"],
    "timestamptz": ["2024-03-30 22:30:00+00", "2024-07-01 02:00:00+00", "2024-12-31 23:30:10.25-04"],
    "interval": ["1 day", "24 hours", "90 minutes", "1 month", "-7 days", "30 seconds"],
    "json": ['{"k": 1, "a": {"b": 2}}', '[1, "a", null]', '"a"', "{}"],
    "jsonb": ['{"k": 1, "a": ["a", "b"]}', '{"a": "a"}', '{"a": {"b": 3}}', '["a", 2, [3]]', "2", '"a"', "true", "{}"],
    "inet": ["10.0.0.9", "10.0.0.10", "10.0.0.0/8", "10.0.0.1/24", "9.1.1.1", "::1", "2001:db8::7"],
    "macaddr": ["08:00:2b:01:02:03", "a8:00:2b:01:02:03"],
    "mood": ["sad", "ok", "happy"],
    "text[]": ["{}", "{a}", "{a,b}", "{k}", '{"Bob Li",ann}'],
    "int4[]": ["{}", "{1,2,3}", "{10,2}", "{2}"],
}
TYPES = list(VALUES)
NUMBERS = ["int2", "int4", "int8", "numeric", "float4", "float8"]
# The embedded database stores a short numeric in another form than a long one.
COLUMNS = {f"c_{kind.replace('[]', 's')}": kind for kind in TYPES} | {"price": "numeric", "name": "text"}
_DECLARED = {"price": "numeric(10,2)", "name": "varchar(40)"}
_ROWS = 9

_UNITS = ["'year'", "'month'", "'day'", "'hour'", "'minute'"]
_ZONES = ["'UTC'", "'Asia/Tokyo'", "'America/New_York'"]
_FLAGS = ["''", "'i'"]
# By function and position: arguments that are a small language of their own, of which the manual says what is supported.
_WORDS = {
    ("date_trunc", 0): _UNITS,
    ("date_part", 0): _UNITS,
    ("extract", 0): _UNITS,
    ("date_trunc", 2): _ZONES,
    ("timezone", 0): _ZONES,
    ("make_timestamptz", 6): _ZONES,
    ("encode", 1): ["'hex'", "'base64'", "'escape'"],
    ("decode", 1): ["'escape'"],
    ("digest", 1): ["'md5'", "'sha256'"],
    ("convert_to", 1): ["'UTF8'"],
    ("convert_from", 1): ["'UTF8'"],
    ("format", 0): ["'<%s>'", "'%L'", "'plain'"],
    ("to_number", 0): ["'12.5'", "'-3'"],
    ("to_number", 1): ["'S99.9'"],
    ("to_date", 0): ["'2024-02-29'"],
    ("to_timestamp", 0): ["'2024-02-29'"],
    ("to_date", 1): ["'YYYY-MM-DD'"],
    ("to_timestamp", 1): ["'YYYY-MM-DD'"],
    ("date", 0): ["'2024-02-29'::text"],
}
_SMALL = ["1", "2", "3"]
_WINDOWS = ["row_number", "rank", "dense_rank", "percent_rank", "cume_dist", "ntile", "lag", "lead"]
_WINDOWS += ["first_value", "last_value", "nth_value"]


def constant(kind: str, dice: random.Random) -> str:
    return f"'{dice.choice(VALUES[kind])}'::{kind}"


def setup(dice: random.Random) -> list[str]:
    """Creates the table `sample`, in which a seventh of the values are NULL."""
    columns = ", ".join(f"{name} {_DECLARED.get(name, kind)}" for name, kind in COLUMNS.items())
    statements = [
        "CREATE TYPE mood AS ENUM ('sad', 'ok', 'happy')",
        f"CREATE TABLE sample (id int PRIMARY KEY, {columns})",
    ]
    for number in range(_ROWS):
        values = ("NULL" if dice.randrange(7) == 0 else constant(kind, dice) for kind in COLUMNS.values())
        statements.append(f"INSERT INTO sample VALUES ({number}, {', '.join(values)})")
    return statements


def leaf(kind: str, dice: random.Random) -> str:
    columns = [name for name, own in COLUMNS.items() if own == kind]
    return dice.choice(columns) if dice.random() < 0.6 else constant(kind, dice)


def concrete(row: Row, dice: random.Random) -> list[str]:
    """Types for the row's arguments, with one choice for all that are polymorphic."""
    parameters = [*row.parameters, *row.parameters[-1:] * (dice.randrange(2) * row.is_variadic)]
    has_array = any(parameter in ("anyarray", "anycompatiblearray") for parameter in parameters)
    scalars = [kind for kind in TYPES if not kind.endswith("[]") and kind not in ("inet", "macaddr")]
    element = dice.choice(["text", "int4"] if has_array else scalars)
    chosen = {"anyarray": f"{element}[]", "anycompatiblearray": f"{element}[]", "anyenum": "mood"}
    return [chosen.get(kind, element if kind.startswith("any") else kind) for kind in parameters]


def word(row: Row, position: int, kinds: Sequence[str], dice: random.Random) -> str | None:
    """An argument that a random value of its type would almost never fit, or None."""
    kind = kinds[position]
    if row.name.startswith("regexp_") and position > 1:
        is_replacement = (row.name, position) == ("regexp_replace", 2)
        return None if is_replacement else dice.choice(_FLAGS if kind == "text" else ["1"])
    if row.name == "to_char" and position == 1:
        return "'FM9990.00'" if kinds[0] in NUMBERS else "'HH24:MI:SS'"
    if row.name in ("make_date", "make_time", "make_timestamp", "make_timestamptz", "ntile") and kind == "int4":
        return "2024" if position == 0 and row.name not in ("make_time", "ntile") else dice.choice(_SMALL)
    if row.name in ("lag", "lead", "nth_value", "generate_subscripts") and position == 1:
        return "1" if row.name == "generate_subscripts" else dice.choice(_SMALL)
    if row.name in ("generate_series", "date_bin", "timezone") and kind == "interval":
        return {"generate_series": "'90 days'", "date_bin": "'15 minutes'", "timezone": "'2 hours'"}[
            row.name
        ] + "::interval"
    choices = _WORDS.get((row.name, position))
    return dice.choice(choices) if choices and kind == "text" else None


def call(name: str, arguments: Sequence[str]) -> str:
    """SQL that applies an operator or a function."""
    if not name[0].isalpha():
        return f"({' '.join([*arguments[:-1], name, arguments[-1]])})"
    listed = ", ".join(arguments) or ("*" if name == "count" else "")
    if name.endswith("_agg"):
        return f"{name}({listed} ORDER BY id)"
    return f'pg_catalog."{name}"({listed})'.replace('pg_catalog."digest"', "digest") + (
        " OVER (ORDER BY id)" if name in _WINDOWS else ""
    )
