"""A writer's own name stands for the common owner."""

import subprocess

import pytest
from psycopg import errors

OBJECTS = """
    create table wiki.page (id serial primary key, version int generated always as identity);
    create type wiki.mood as enum ('calm');
    create domain wiki.title as text;
    create function wiki.one() returns int return 1;
    create view wiki.pages as table wiki.page;
    create sequence wiki.numbers;
    create statistics wiki.pairs on id, version from wiki.page;
    select 1 as one into wiki.copy
"""


@pytest.fixture
def wiki(shop):
    yield shop
    shop.run_directly(shop.roles()[0], "drop schema if exists wiki cascade")


def owned_by_user(session):
    query = """select pg_describe_object(classid, objid, 0) from pg_shdepend
        where deptype = 'o' and pg_get_userbyid(refobjid) = session_user"""
    return [row[0] for row in session.execute(query)]


@pytest.mark.parametrize("name", ["ada", "my.wiki"])
def test_what_an_installer_gives_to_its_user_belongs_to_all_writers(wiki, user, name):
    installer, other = user(name, "write"), user("bo", "write")
    with wiki.connect(**installer) as session:
        session.execute(f'create schema wiki authorization "{name}"')
        assert session.execute("select current_user").fetchone() == ("kintsugi_owner",)
        session.execute(f'set role "{name}"')
        session.execute(OBJECTS)
        session.execute(f'alter table wiki.page owner to "{name}"')
        assert session.execute("select current_user").fetchone() == (name,)
        assert owned_by_user(session) == []
    wiki.run("insert into wiki.page default values", **installer)
    wiki.run("alter table wiki.page add column title wiki.title", **other)
    assert wiki.run("select id from wiki.pages", **other) == [1]


def test_a_dump_of_another_server_can_give_its_objects_to_the_user(wiki, user):
    gifts = ["schema wiki", "table wiki.page", "type wiki.mood", "function wiki.one", "sequence wiki.numbers"]
    with wiki.connect(**user("ada", "write")) as session, session.transaction():
        session.execute("create schema wiki")
        session.execute(OBJECTS)
        for gift in gifts:
            session.execute(f"ALTER {gift} OWNER TO ada")
        with pytest.raises(errors.UndefinedTable), session.transaction():
            session.execute("alter table wiki.missing owner to ada")
        assert session.execute("select current_user").fetchone() == ("kintsugi_owner",)
        assert owned_by_user(session) == []


def test_a_dump_fills_a_large_object_after_it_has_given_it_to_the_user(wiki, user):
    with wiki.connect(**user("ada", "write")) as session:
        for statement in ["select lo_create(9)", "alter large object 9 owner to ada", "select lo_put(9, 0, 'x')"]:
            session.execute(statement)
        assert session.execute("select lo_get(9), lo_unlink(9)").fetchone() == (b"x", 1)


def test_a_function_can_give_a_schema_to_the_user(wiki, user):
    clone = "do $$ begin execute format('create schema wiki %s %I', 'authorization', session_user); end $$"
    wiki.run(clone, **user("ada", "write"))
    assert wiki.run("select nspowner::regrole::text from pg_namespace where nspname = 'wiki'") == ["kintsugi_owner"]


def test_a_dump_that_gives_the_user_the_schema_of_its_name_puts_that_on_its_path(wiki, user):
    login = user("wiki", "write")
    wiki.run("""set role none; alter role wiki set search_path = "$user", "Odd, one", public""", **login)
    wiki.run("create schema wiki; alter schema wiki owner to wiki; create table wiki.page as select 1", **login)
    assert wiki.run("table page", **login) == [1]
    assert wiki.run("show search_path", **login) == ['wiki, "Odd, one", public']


def test_what_a_writer_creates_without_a_role_stays_private(wiki, user):
    ada, bo = user("ada", "write"), user("bo", "write")
    wiki.run("create schema wiki; set role none; create table wiki.diary ()", **ada)
    wiki.run("set role ada; alter table wiki.diary add column line text; create index on wiki.diary (line)", **ada)
    wiki.run("set role ada; create view wiki.lines as table wiki.diary; table wiki.lines", **ada)
    for relation in ("diary", "lines"):
        with pytest.raises(errors.InsufficientPrivilege):
            wiki.run(f"table wiki.{relation}", **bo)


def test_a_program_that_only_sets_its_role_goes_on_as_in_earlier_releases(wiki, user):
    login = user("cy", "write")
    wiki.run("create schema wiki; set role cy; create table wiki.page (id serial)", **login)
    wiki.run("set role cy; alter sequence wiki.page_id_seq owner to cy", **login)
    assert wiki.run("select tableowner from pg_tables where schemaname = 'wiki'") == ["cy"]


def test_a_gift_of_a_table_does_not_count_for_a_schema_of_the_same_query(wiki, user):
    migration = "create schema wiki; set role di; create table wiki.page (id serial); alter sequence wiki.page_id_seq owner to di"
    wiki.run(migration, **user("di", "write"))
    assert wiki.run("select tableowner from pg_tables where schemaname = 'wiki'") == ["di"]


def test_no_other_name_is_accepted(wiki, user):
    ada, web = user("ada", "write"), user("web", "connect")
    with pytest.raises(errors.InsufficientPrivilege):
        wiki.run("create schema wiki authorization web -- authorization ada", **ada)
    with pytest.raises(errors.InsufficientPrivilege):
        wiki.run("create schema wiki authorization web", **web)


def test_default_privileges_for_the_user_s_name_are_refused_and_not_dropped_silently(wiki, user):
    login = user("ed", "write")
    with pytest.raises(errors.InsufficientPrivilege):
        wiki.run("alter default privileges for role ed revoke execute on functions from public", **login)


@pytest.mark.parametrize("option", ["--role=flo", "--use-set-session-authorization"])
def test_a_writer_can_share_what_it_has_restored_as_its_own_role(wiki, user, option):
    flo, bo = user("flo", "write"), user("bo", "write")
    address = wiki.url(1, **flo)
    wiki.run("set role none; create schema wiki; create table wiki.page as select 1", **flo)
    dump = subprocess.check_output([wiki.program("pg_dump"), "--format=custom", "--role=flo", "--schema=wiki", address])
    wiki.run("set role none; drop schema wiki cascade", **flo)
    subprocess.run([wiki.program("pg_restore"), option, "--dbname", address], input=dump, check=True)
    for login in (flo, bo):
        with pytest.raises(errors.InsufficientPrivilege):
            wiki.run("table wiki.page", **login)
    wiki.run("set role none; reassign owned by current_user to kintsugi_owner", **flo)
    for login in (flo, bo):
        assert wiki.run("table wiki.page", **login) == [1]
