"""A query about one table reads the catalog of that table alone, and gets the same rows as if it read all."""

import pytest

SCHEMA = """CREATE SCHEMA app; CREATE TABLE app.parent (id serial PRIMARY KEY, name text UNIQUE);
    CREATE TABLE parent (id serial PRIMARY KEY, code int DEFAULT 1);
    CREATE TABLE child (id int CONSTRAINT odd_name PRIMARY KEY, parent int REFERENCES parent, CHECK (id > 0));
    CREATE INDEX by_parent ON child (parent)"""
# `{0}` is a name, and `{1}` the relation of that name.
QUERIES = [
    """SELECT a.attname, s.table_schema, f.adnum, k.contype, k.conindid FROM pg_attribute a
    JOIN pg_class c ON c.oid = a.attrelid LEFT JOIN pg_attrdef f ON f.adrelid = c.oid AND f.adnum = a.attnum
    LEFT JOIN pg_constraint k ON k.conrelid = c.oid AND a.attnum = ANY (k.conkey)
    LEFT JOIN information_schema.columns s ON s.column_name = a.attname AND c.relname = s.table_name
    WHERE c.relname = {0}""",
    """SELECT i.relname, pg_get_indexdef(d.indexrelid) FROM pg_class t JOIN pg_index d ON t.oid = d.indrelid
    JOIN pg_class i ON d.indexrelid = i.oid WHERE t.relname = {0}""",
    """SELECT t.relname FROM pg_class i, pg_index d, pg_class t
    WHERE i.relname = {0} AND d.indexrelid = i.oid AND t.oid = d.indrelid""",
    "SELECT c.relname, a.attname FROM pg_class c LEFT JOIN pg_attribute a ON a.attrelid = c.oid AND c.relname = {0}",
    "SELECT relkind FROM pg_class WHERE relname IN ({0}, 'child')",
    "SELECT conname, pg_get_constraintdef(k.oid) FROM pg_constraint k WHERE conrelid = {1}",
]
# Reading this view's columns fails, so a query that succeeds has not read it.
TRAP = "CREATE TABLE trap (a int); CREATE VIEW broken AS SELECT a FROM trap; DROP TABLE [trap]"


@pytest.mark.parametrize("name", ["parent", "child", "by_parent", "odd_name", "parent_id_seq", "parent_pkey"])
def test_the_rows_are_those_of_the_whole_catalog(twins, name):
    session = twins.embedded
    assert not session.run(SCHEMA).code
    for query in QUERIES:
        narrow = session.run(query.format(f"'{name}'", f"'{name}'::regclass"))
        whole = session.run(query.format(f"(SELECT '{name}')", f"(SELECT '{name}'::regclass)"))
        assert not narrow.code, narrow.message
        assert sorted(narrow.rows, key=repr) == sorted(whole.rows, key=repr), query


def test_a_question_about_one_sequence_reads_no_other(twins):
    session = twins.embedded
    assert not session.run(SCHEMA, "CREATE SEQUENCE own INCREMENT 5").code
    sequences = session.run("SELECT seqrelid, seqincrement FROM pg_sequence").rows
    assert len(sequences) == 3
    # Reading this sequence fails.
    assert not session.run("CREATE SEQUENCE trap", "ALTER TABLE [trap] DROP COLUMN cycle").code
    assert session.run("SELECT seqincrement FROM pg_sequence").code
    for oid, increment in sequences:
        assert session.run(f"SELECT seqincrement FROM pg_sequence WHERE seqrelid = '{oid}'::oid").rows == [(increment,)]


def test_a_shortened_name_is_found(twins):
    session = twins.embedded
    assert not session.run(f"CREATE TABLE {'t' * 63} (id serial PRIMARY KEY)").code
    names = session.run("SELECT relname FROM pg_class WHERE relname LIKE 'ttt%'").rows
    assert [len(name) for (name,) in set(names)] == [63, 63, 63]
    for (name,) in names:
        assert session.run(f"SELECT relname FROM pg_class WHERE relname = '{name}'").rows == [(name,)]


def test_other_tables_are_not_read(twins):
    session = twins.embedded
    assert not session.run(SCHEMA, TRAP).code
    assert session.run("SELECT count(attname) FROM pg_attribute").code
    assert len(session.run(QUERIES[0].format("'child'")).rows) == 3
