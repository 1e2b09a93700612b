"""What the gate refuses, with which code, and what it lets pass with a warning."""

import pytest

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
]
UNSUPPORTED = {
    "SELECT ip << '10.0.0.0/8' FROM job": "operator inet << ",
    "SELECT to_ascii('a', 'LATIN1')": "function to_ascii(",
    "SELECT '(1,1)'::point": 'the type "point"',
    "SELECT * FROM pg_stat_bgwriter": 'the system relation "pg_stat_bgwriter"',
    "SELECT xmin FROM job": 'the system column "xmin"',
    "SET enable_seqscan = off": 'the setting "enable_seqscan"',
    "SELECT '0044-03-15 BC'::date": "a date before the year 1",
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
}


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


def test_columns_without_a_known_type_take_any_operator(twins):
    table = "CREATE TABLE old (amount, made DATETIME); INSERT INTO old VALUES (7, NULL), (10, NULL)"
    assert twins.embedded.run(table, "SELECT count(*) FROM old WHERE amount > 8 OR made > 1700000000").rows == [("1",)]
