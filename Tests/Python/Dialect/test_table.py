"""Each row of the dialect's table is PostgreSQL's, and what the table lacks is refused with the right code."""

import itertools
import random

import pytest
from dialect import statements, table, values
from dialect.differences import is_listed
from dialect.twins import Verdict

SIGNATURES = """
    SELECT oprname, concat_ws(' ', nullif(oprleft, 0)::regtype, oprright::regtype), 0 FROM pg_operator UNION ALL
    SELECT proname, replace(array_to_string(proargtypes::regtype[], ' '), 'name', 'text'), pronargdefaults
    FROM pg_proc"""
# These are casts that may be written as calls.
CASTS_AS_CALLS = [table.Row("date", ("text",)), table.Row("date", ("date",))]
GATE = ("operator ", "function ", "this form")
OPERATORS = sorted({row.name for row in table.rows("operators") + table.rows("absentOperators")})


def column(kind):
    return next(name for name, own in values.COLUMNS.items() if own == kind)


def test_each_row_is_in_the_catalog(sample):
    postgres = sample.postgres
    known = postgres.run(SIGNATURES).rows
    for row in table.rows("operators") + table.rows("functions"):
        types = ['"any"' if kind == "any" else kind for kind in row.parameters]
        if row.is_variadic and types[-1] != '"any"':
            types[-1] += "[]"
        casts = ", ".join(f"'{kind}'::regtype" for kind in types) or "NULL"
        (wanted,) = postgres.run(f"SELECT concat_ws(' ', {casts})").rows[0]
        matches = [
            name
            for name, listed, defaults in known
            if name == row.name and (listed == wanted or (int(defaults) and listed.startswith(wanted)))
        ]
        assert matches or row in CASTS_AS_CALLS, row
    assert set(table.words("functionsByName")) <= {name for name, _, _ in known}


def test_each_cast_is_in_the_catalog(sample):
    for section, contexts in (("casts", "eai"), ("implicitCasts", "i")):
        for row in table.rows(section):
            query = f"""SELECT castcontext FROM pg_cast
                WHERE castsource = '{row.name}'::regtype AND casttarget = '{row.parameters[0]}'::regtype"""
            found = [context for (context,) in sample.postgres.run(query).rows if context in contexts]
            assert found or (row.name,) == row.parameters, row


@pytest.mark.parametrize(
    ("section", "query"),
    [
        ("functions", "SELECT proname FROM pg_proc"),
        ("types", "SELECT typname FROM pg_type"),
        ("settings", "SELECT lower(name) FROM pg_settings"),
        ("catalogs", "SELECT relname FROM pg_class"),
        ("informationSchema", "SELECT relname FROM pg_class"),
    ],
)
def test_postgres_has_the_names_that_are_refused_as_unsupported(twins, section, query):
    assert set(table.words(section, "PostgresNames")) <= {name for (name,) in twins.postgres.run(query).rows}


def test_each_row_answers_as_postgres_does(sample):
    dice = random.Random(1)
    failures = []
    for row in table.rows("operators") + table.rows("functions"):
        if statements.UNREPEATABLE.match(row.name) or "_to_record" in row.name:
            continue
        for _ in range(3):
            kinds = values.concrete(row, dice)
            arguments = [values.word(row, at, kinds, dice) or values.leaf(kind, dice) for at, kind in enumerate(kinds)]
            comparison = sample.compare(statements.query(row.name, values.call(row.name, arguments)))
            is_alike = comparison.verdict in (Verdict.SAME, Verdict.BOTH_REFUSE) and not comparison.found.warnings
            # A few are refused for some values, or in some places. The gate's own refusals name the types.
            is_limited = comparison.found.code == "0A000" and not comparison.found.message.startswith(GATE)
            is_right = is_alike or is_limited
            if not is_right and not is_listed(comparison):
                failures.append(str(comparison))
    assert not failures, "\n".join(failures)


def misjudged(sample, expressions):
    """Those that the gate passes silently although PostgreSQL refuses them, or refuses with a wrong code."""
    failures = []
    for expression in expressions:
        comparison = sample.compare(f"SELECT {expression} FROM sample WHERE false")
        expected, found = comparison.expected.code, comparison.found.code
        if expected in (None, "42725"):
            is_right = found in (None, "0A000", expected) or bool(expected)
        else:
            is_right = found == expected or comparison.verdict == Verdict.WARNED
        if not is_right:
            failures.append(str(comparison))
    return "\n".join(failures)


def test_casts_between_all_types(sample):
    pairs = itertools.product(values.TYPES, repeat=2)
    assert not (failures := misjudged(sample, (f"{column(one)}::{other}" for one, other in pairs))), failures


@pytest.mark.parametrize("names", [["<", "-", "||"], pytest.param(OPERATORS, marks=pytest.mark.long)])
def test_operators_between_all_types(sample, names):
    columns = [column(kind) for kind in values.TYPES]
    operands = [[one] for one in columns] + list(itertools.product(columns, repeat=2))
    calls = (values.call(name, pair) for name in names for pair in operands)
    assert not (failures := misjudged(sample, calls)), failures


def test_a_json_path_is_unsupported_and_a_text_is_no_path(sample):
    assert not (failures := misjudged(sample, ["c_jsonb @? '$.a'", "c_jsonb @? c_text"])), failures


@pytest.mark.long
def test_functions_with_one_argument_of_any_other_type(sample):
    dice = random.Random(1)
    calls = set()
    for row in table.rows("functions"):
        columns = [column(kind) for kind in values.concrete(row, dice)]
        if statements.is_scalar(row.name) or len(columns) == 1:
            for place, kind in itertools.product(range(min(3, len(columns))), values.TYPES):
                calls.add(values.call(row.name, [*columns[:place], column(kind), *columns[place + 1 :]]))
    calls = [call for call in sorted(calls) if "_each" not in call and "_to_record" not in call]
    assert not (failures := misjudged(sample, calls)), failures


def test_an_ordinary_index_serves_a_comparison_of_addresses(twins):
    twins.prepare("CREATE TABLE visit (ip inet, page text)", "CREATE INDEX ON visit (ip)")
    twins.prepare("INSERT INTO visit VALUES ('10.0.0.1/32', 'a'), ('10.0.0.1', 'b'), ('10.0.0.2', 'c')")
    for change, column in [("SELECT 1", "ip"), ("ALTER TABLE visit RENAME ip TO host", "host")]:
        twins.prepare(change)
        query = f"SELECT page FROM visit WHERE {column} = '10.0.0.1'"
        assert twins.compare(query).verdict == Verdict.SAME
        assert "SEARCH visit USING INDEX" in str(twins.embedded.run(f"EXPLAIN {query}").rows)
    twins.prepare("ALTER TABLE visit DROP host")


def test_angles_and_deviations_have_the_last_digits_of_postgres(twins):
    numbers = "(SELECT (n * 1.234567891 + 1e9)::float8 AS x FROM generate_series(1, 50) n) numbers"
    for columns in ("radians(x)::text, degrees(x)::text", "stddev_pop(x)::text, var_samp(x)::text"):
        comparison = twins.compare(f"SELECT {columns} FROM {numbers}")
        assert comparison.verdict == Verdict.SAME, str(comparison)
