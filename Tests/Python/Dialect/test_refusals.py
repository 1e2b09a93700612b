"""What the gate refuses, with which code, and what it lets pass with a warning."""

import pytest
from psycopg import pq

TABLE = """CREATE TABLE job (id int PRIMARY KEY, code text, data jsonb, made timestamptz, done bool, ip inet);
    INSERT INTO job VALUES (1, '7', '{"tries": 1}', '2024-01-01', true, '10.0.0.1/32'),
        (2, '10', '{"tries": 9}', '2024-04-01', false, '10.0.0.2')"""
MISTYPED = [
    "DELETE FROM job WHERE data ->> 'tries' > 5",
    "DELETE FROM job WHERE data ->> 'tries' = 9",
    "DELETE FROM job WHERE made > 2024-03-01",
    "DELETE FROM job WHERE code > 8",
    "DELETE FROM job WHERE code",
    "DELETE FROM job WHERE done = 'true'::text",
    "DELETE FROM job WHERE made IN (SELECT id FROM job)",
    "SELECT code + code FROM job",
    "SELECT made::int FROM job",
    "SELECT coalesce(made, id) FROM job",
    "SELECT left(code, code) FROM job",
    "SELECT no_such_function(1) + 1",
    "SELECT atom FROM unnest(ARRAY[1]) n",
    "SELECT other.id FROM job",
    "SELECT 1::no_such_type",
    "SELECT 'soon'::date",
    "SELECT '2024-02-30'::date",
    "SET datestyle = 'nice'",
]
UNSUPPORTED = {
    "SELECT ip << '10.0.0.0/8' FROM job": "operator inet << ",
    "SELECT to_ascii('a', 'LATIN1')": "function to_ascii(",
    "SELECT '(1,1)'::point": 'the type "point"',
    "SELECT * FROM pg_stat_bgwriter": 'the system relation "pg_stat_bgwriter"',
    "SELECT xmin FROM job": 'the system column "xmin"',
    "SET enable_seqscan = off": 'the setting "enable_seqscan"',
    "SELECT '0044-03-15 BC'::date": "a date before the year 1",
    "SELECT '10000-01-01'::date": "a date after the year 9999",
    "SELECT '1997-02-10 17:32:01 PST'::timestamptz": "the abbreviation of a time zone",
    "SELECT '19970210 173201'::timestamp": "a time without colons",
    "SELECT * FROM repeat('a', 2)": "repeat as a relation",
    "SELECT j.id FROM job a JOIN job b USING (id) AS j": "an alias after USING",
    "CREATE VIEW v AS SELECT id FROM job; DELETE FROM v": "writing to a view is",
    "CREATE VIEW w AS SELECT id FROM job; ALTER TABLE w ALTER id SET DEFAULT 1": "this change of a view",
    "CREATE TABLE t (a int); ALTER TABLE t SET SCHEMA public": "this form of ALTER TABLE is",
    "SELECT jsonb_each(data) FROM job": "jsonb_each outside FROM is",
    "RESET role": 'the setting "role"',
    "SET datestyle = 'ISO, DMY'": "the value",
    "SELECT job FROM job": "a row as a value",
    "CREATE OR REPLACE FUNCTION f() RETURNS int LANGUAGE sql AS 'SELECT 1'": "CREATE FUNCTION is",
    "/* note */ CREATE\nTEXT SEARCH CONFIGURATION c (COPY = english)": "CREATE TEXT SEARCH CONFIGURATION is",
}
TOLERATED = {
    "SELECT id FROM job WHERE code = 7": "1",
    "SELECT id FROM job WHERE code IN (7, 8)": "1",
    "SELECT id FROM (SELECT id, data ->> 'tries' AS tries FROM job) j WHERE tries = 9": "2",
    "SELECT id FROM job WHERE id > '1'::text": "2",
    "SELECT id FROM job WHERE done = 1": "1",
    "SELECT id FROM job WHERE id - 1": "2",
    "SELECT id FROM job WHERE made > datetime('2024-03-01')": "2",
    "SELECT id FROM job WHERE (data ->> 'tries') + 1 > 5": "2",
    "SELECT rowid FROM job WHERE done": "1",
    'SELECT "ID" FROM job WHERE done': "1",
    "SELECT id + 1 AS next FROM job WHERE next > 2": "3",
    "SELECT id FROM job a, job b WHERE a.done AND NOT b.done": "1",
    "SELECT lpad(id, 2, '0') FROM job WHERE done": "01",
    "SELECT id FROM job WHERE id::text = 1": "1",
    "SELECT id FROM job WHERE code::text = 7": "1",
    "SELECT id FROM job WHERE done AND made > 0": "1",
    "SELECT coalesce(sum(made - made), 0) FROM job": "00:00:00",
    "SELECT string_agg(done, ',') FROM job WHERE done": "true",
    "UPDATE job SET ip = code || '.0.0.1' WHERE NOT done RETURNING ip": "10.0.0.1",
    "SELECT id FROM job WHERE id::float4 IN (code = '7', 8)": "1",
    "SELECT -code FROM job WHERE done": "-7",
    "SELECT jsonb_set(data, '{tries}', 5) FROM job WHERE done": '{"tries": 5}',
    "SELECT job.code FROM job WHERE done UNION SELECT '7' ORDER BY job.code": "7",
}
VARCHAR, BYTEA = 1043, 17
# Each with the type that a driver declares for its parameter, the value, and the jobs that are meant.
DECLARED_AS_TEXT = [
    ("$1 IS NULL OR done = $1", VARCHAR, None, [1, 2]),
    ("$1 IS NULL OR done = $1", VARCHAR, b"false", [2]),
    ("$1 IS NULL OR code = $1", BYTEA, None, [1, 2]),
    ("coalesce($1, done)", VARCHAR, None, [1]),
    ("data ?| $1", VARCHAR, b"{tries}", [1, 2]),
    ("made < to_timestamp($1)", VARCHAR, b"1710000000", [1]),
]


@pytest.fixture
def jobs(twins):
    twins.prepare(TABLE)
    return twins


def test_what_postgres_refuses_has_its_code(jobs):
    for statement in MISTYPED:
        comparison = jobs.compare(statement)
        assert comparison.expected.code
        assert comparison.found.code == comparison.expected.code, str(comparison)


def test_what_postgres_has_is_refused_by_name(jobs):
    for statement, words in UNSUPPORTED.items():
        comparison = jobs.compare(statement)
        assert (comparison.expected.code, comparison.found.code) == (None, "0A000"), str(comparison)
        assert comparison.found.message.startswith(words)


def test_released_programs_get_their_answer_and_a_warning(jobs):
    for statement, value in TOLERATED.items():
        comparison = jobs.compare(statement)
        assert comparison.expected.code, statement
        assert (comparison.found.rows, len(comparison.found.warnings)) == ([(value,)], 1), statement


@pytest.mark.parametrize("format", [pq.Format.TEXT, pq.Format.BINARY])
def test_a_parameter_that_is_declared_as_text_takes_the_type_of_its_place(jobs, addresses, format):
    link = pq.PGconn.connect(addresses[1].encode())
    for condition, oid, value, meant in DECLARED_AS_TEXT:
        result = link.exec_params(f"SELECT id FROM job WHERE {condition} ORDER BY 1".encode(), [value], [oid], [format])
        assert result.status == pq.ExecStatus.TUPLES_OK, (condition, result.error_message)
        assert [int(result.get_value(row, 0)) for row in range(result.ntuples)] == meant, condition
    refused = link.exec_params(
        b"DELETE FROM job WHERE data ->> 'tries' > $1 AND code = $2", [b"5", b"7"], [23, VARCHAR]
    )
    assert refused.error_field(pq.DiagnosticField.SQLSTATE) == b"42883"
    link.finish()


def test_a_number_is_a_default_for_a_truth_value(jobs):
    answer = jobs.embedded.run("SELECT lag(done, 1, 0) OVER (ORDER BY id) FROM job")
    assert answer.rows == [("f",), ("t",)]
    assert answer.warnings


def test_columns_without_a_known_type_take_any_operator(twins):
    table = "CREATE TABLE old (amount, made DATETIME); INSERT INTO old VALUES (7, NULL), (10, NULL)"
    assert twins.embedded.run(table, "SELECT count(*) FROM old WHERE amount > 8 OR made > 1700000000").rows == [("1",)]
