"""A database with roles, grants and policies moves in, and each role can do exactly what it could."""

import os
import pwd
import re
import shutil
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest

from harness.nodes import ENVIRONMENT, HOST, eventually
from harness.postgres import Space
from harness.testing import PORT

OLD_PORT = PORT + 950
ROLES = ["app", "web", "hr"]
SCHEMA = """
    create role app login; create role web login noinherit connection limit 50; create role hr login;
    create role tenant; grant tenant to web; alter role web set app.tenant = 'ada';
    alter database postgres owner to app; alter database postgres set search_path = public, payroll;
    create extension hstore; create schema payroll authorization hr;
    set role app;
    create table invoice (id serial, customer text, total int, margin int);
    insert into invoice (customer, total, margin) values ('ada', 1, 0), ('bo', 2, 0);
    alter table invoice enable row level security;
    create policy own on invoice to tenant using (customer = current_setting('app.tenant'));
    grant select (id, customer, total), insert on invoice to tenant; grant usage on sequence invoice_id_seq to tenant;
    create function revenue() returns bigint security definer language sql as 'select sum(total) from invoice';
    revoke execute on function revenue from public; grant execute on function revenue to hr;
    create table notice (body text); grant select on notice to hr with grant option;
    alter default privileges grant select on tables to hr;
    set role hr;
    grant select on notice to web;
    create table payroll.salary as select 'ada' as name, 100 as amount;
    create materialized view payroll.total as select sum(amount) from payroll.salary;
    reset role;
    create function headcount() returns bigint security definer language sql as 'select count(*) from payroll.salary';
    create view invoices as select count(*) from invoice; grant select on invoices to web;
    create table audit (id int); grant insert on audit to public"""
# Each ends with a query, and is rolled back.
PROBES = [
    "table invoice",
    "set role tenant; select customer from invoice",
    "set role tenant; select margin from invoice",
    "set role tenant; insert into invoice (customer) values ('ada') returning customer",
    "set role tenant; insert into invoice (customer) values ('bo') returning customer",
    "set role hr; select 1",
    "table salary",
    "table payroll.total",
    "select revenue()",
    "select headcount()",
    "table invoices",
    "table notice",
    "table audit",
    "insert into audit values (1); select 1",
    "drop table invoice cascade; select 1",
    "create table payroll.new (); select 1",
    "create schema new; select 1",
    "create temp table new (); select 1",
    "create table public.new (); select has_table_privilege('hr', 'new', 'select')",
    "select current_setting('app.tenant', true), ('a=>b'::hstore -> 'a')",
    "select rolinherit, rolconnlimit from pg_roles where rolname = current_user",
    "select relname, relowner::regrole::text from pg_class where oid >= 16384 and relkind in ('r', 'm') order by 1",
]


def abilities(connect):
    outcomes = {}
    for role in ROLES:
        with connect(role) as session:
            for probe in PROBES:
                try:
                    with session.transaction(force_rollback=True):
                        outcomes[role, probe] = session.execute(probe).set_result(-1).fetchall()
                except psycopg.DatabaseError as error:
                    outcomes[role, probe] = error.sqlstate
    return outcomes


@pytest.fixture(scope="module")
def programs(shared_space):
    path = shared_space.program("postgres").parent
    ENVIRONMENT["PATH"] = f"{path}:{os.environ['PATH']}"
    yield path
    ENVIRONMENT["PATH"] = os.environ["PATH"]


@pytest.fixture(scope="module")
def old_server(programs):
    folder = Path(tempfile.mkdtemp(prefix="kintsugi-old-server-"))
    user = pwd.getpwnam("nobody").pw_uid if os.geteuid() == 0 else None
    if user:
        os.chown(folder, user, -1)
    initdb = [programs / "initdb", "--no-sync", "--locale=C.UTF-8", "--auth=trust", "--username=postgres", folder]
    subprocess.run(initdb, user=user, cwd=folder, check=True, capture_output=True)
    words = [programs / "postgres", "-D", folder, "-h", HOST, "-p", str(OLD_PORT), "-k", "", "-F"]

    def connect(role):
        return psycopg.connect(host=HOST, port=OLD_PORT, user=role, dbname="postgres", autocommit=True)

    def is_up():
        return subprocess.run([programs / "pg_isready", "-qh", HOST, "-p", str(OLD_PORT)], check=False).returncode == 0

    with subprocess.Popen(words, user=user, cwd=folder, stderr=subprocess.DEVNULL) as server:
        try:
            eventually("the old server", is_up)
            with connect("postgres") as session:
                session.execute(SCHEMA)
            yield connect
        finally:
            server.terminate()
    shutil.rmtree(folder)


def test_an_import_changes_the_sort_order_only_on_request(cluster, old_server, create, refusal):
    with old_server("postgres") as session:
        for name in ("en-US", "sv"):
            session.execute(f"""create database "{name}" template template0 locale_provider icu icu_locale '{name}'""")
    create("--copies=1", "--locale=en_US.UTF-8").run("drop table t")
    move, server = ["space", "import", "other"], f"postgresql://postgres@{HOST}:{OLD_PORT}"
    assert "--locale sv," in refusal(*move, f"{server}/sv")
    assert "--locale C.UTF-8," in refusal(*move, f"{server}/postgres")
    cluster.ask(*move, f"{server}/en-US")
    cluster.ask(*move, f"{server}/sv", "--change-locale")


def old_database(old_server, name, schema):
    """Returns its URL."""
    url = f"postgresql://postgres@{HOST}:{OLD_PORT}/{name}"
    with old_server("postgres") as session:
        session.execute(f"create database {name}")
    with psycopg.connect(url) as session:
        session.execute(schema)
    return url


def test_an_import_lists_all_obstacles_first_and_skips_them_by_name(cluster, old_server, create, refusal):
    schema = """create extension moddatetime; create extension hstore; create extension pg_buffercache;
        create table cached (page pg_buffercache); insert into cached values (null);
        create table orders as select 1 id, now() changed; create type span as range (subtype = float8);
        create aggregate total(int) (sfunc = int4pl, stype = int);
        create trigger touch before update on orders for each row execute function moddatetime(changed);
        create function raw(int) returns int language internal as 'int4abs';
        comment on function raw is 'fast'; grant execute on function raw, pg_reload_conf to hr;
        create function quiet() returns int set log_statement = 'none' return 1;
        create function lax() returns int set plpgsql.variable_conflict = use_column return 1;
        create cast (varchar as uuid) with inout; revoke execute on function akeys from public;
        revoke usage on language plpgsql from public; revoke usage on type hstore, span from public;
        revoke all on schema public from public;
        create function note() returns event_trigger language plpgsql as 'begin end';
        create event trigger audit on sql_drop execute function note()"""
    move = ["space", "import", "other", old_database(old_server, "obstacles", schema)]
    space = create("--copies=1")
    space.run("drop table t")
    names = sorted(set(re.findall("--skip '(.*?)'", refusal(*move))))
    assert names == [
        "ACL FUNCTION pg_reload_conf()",
        "ACL LANGUAGE plpgsql",
        "ACL public.FUNCTION akeys(public.hstore)",
        "ACL public.TYPE hstore",
        "CAST CAST (character varying AS uuid)",
        "EVENT TRIGGER audit",
        "EXTENSION moddatetime",
        "EXTENSION pg_buffercache",
        "FUNCTION public.lax()",
        "FUNCTION public.quiet()",
        "FUNCTION public.raw(integer)",
        "TABLE public.cached",
        "TRIGGER public.orders touch",
    ]
    skips = [f"--skip={name}" for name in names]
    assert "it needs EXTENSION moddatetime" in refusal(*move, *skips[:-1])
    assert "no such obstacle" in refusal(*move, *skips, "--skip=TABLE public.orders")
    assert space.run("select to_regrole('hr')") == [None]
    assert sorted(cluster.ask(*move, *skips)["skipped"]) == names
    assert space.run("select total(id) from orders") == [1]


def test_a_skipped_table_takes_its_parts_along_but_none_of_another_table(cluster, old_server, create, refusal):
    schema = """create function raw(int) returns int immutable language internal as 'int4abs';
        create table gone (id serial primary key, size int default raw(1)); create index on gone (size);
        alter table gone enable row level security; create policy own on gone using (size > 0);
        create table kept (id int references gone);
        create policy known on kept as restrictive using (id in (select id from gone))"""
    move = ["space", "import", "other", old_database(old_server, "parts", schema)]
    create("--copies=1").run("drop table t")
    names = sorted(set(re.findall("--skip '(.*?)'", refusal(*move))))
    assert names == [
        "FK CONSTRAINT public.kept kept_id_fkey",
        "FUNCTION public.raw(integer)",
        "POLICY public.kept known",
        "TABLE public.gone",
    ]
    assert cluster.ask(*move, *[f"--skip={name}" for name in names])["tables"] == 1


def test_extension_schemas_parameters_and_monitoring_grants_move_in(cluster, old_server, create, user, tmp_path):
    schema = """create schema extensions authorization hr; create extension earthdistance schema extensions cascade;
        create function tenant() returns text set app.tenant = 'all' return current_setting('app.tenant');
        grant execute on function pg_ls_waldir to hr"""
    space = create("--copies=1", "--extensions=earthdistance")
    space.run("drop table t")
    cluster.ask("space", "import", "other", old_database(old_server, "ordinary", schema))
    hr = user("hr", "connect", "other")
    query = "select distinct tenant() || extensions.earth() from pg_ls_waldir()"
    assert space.run(query, **hr) == ["all6378168"]
    cluster.ask("backup", "create", str(tmp_path), "--space", "other")
    cluster.ask("backup", "restore", str(tmp_path), "--space", "other", "--replace")
    assert space.run(query, **hr) == ["all6378168"]


@pytest.mark.long
def test_materialized_views_and_arrays_keep_their_contents(cluster, old_server, create, tmp_path):
    schema = """create role staff; create role clerk in role staff; create role guest noinherit in role staff;
        create role auditor bypassrls; alter database filled set array_nulls = off;
        create table sale as select generate_series(1, 3) id, array[null] tags; grant select on sale to clerk, guest, auditor;
        alter table sale enable row level security, owner to app; create policy few on sale to staff using (id < 3);"""
    counts = {"clerk": 2, "guest": 0, "auditor": 3, "postgres": 3}
    for role in counts:
        schema += f"create materialized view {role} as table sale; alter materialized view {role} owner to {role};"
    space = create("--copies=1")
    space.run("drop table t")

    def contents():
        return {view: space.run(f"select count(*) from {view} where tags[1] is null")[0] for view in counts}

    cluster.ask("space", "import", "other", old_database(old_server, "filled", schema))
    space.run("create materialized view writer as table sale")
    counts["writer"] = 3
    assert contents() == counts
    cluster.ask("backup", "create", str(tmp_path), "--space", "other")
    cluster.ask("backup", "restore", str(tmp_path), "--space", "other", "--replace")
    assert contents() == counts


@pytest.mark.long
def test_an_import_commits_synchronously_whatever_the_space_sets(cluster, old_server, create):
    schema = "create materialized view seen as select current_setting('synchronous_commit')"
    space = create("--copies=1")
    space.run("drop table t; alter database other set synchronous_commit = off")
    cluster.ask("space", "import", "other", old_database(old_server, "hasty", schema))
    assert space.run("table seen") == ["on"]
    assert space.run("show synchronous_commit") == ["off"]


def test_an_import_names_the_constraints_that_old_rows_fail(cluster, old_server, create):
    schema = """create table a (id int constraint mine check (session_user = 'postgres') constraint low check (id < 9));
        insert into a values (1); alter table a add constraint known check (id > 1) not valid"""
    space = create("--copies=1")
    space.run("drop table t")
    assert cluster.ask("space", "import", "other", old_database(old_server, "aged", schema))["not_valid"] == [
        "mine on public.a"
    ]
    assert space.run("table a") == [1]
    assert space.run("select conname from pg_constraint where conrelid = 'a'::regclass and convalidated") == ["low"]


def test_an_import_analyzes_and_compares_row_counts(old_server, create, refusal):
    # Loading `orders` adds a row to the other table.
    schema = r"""create table "a ""\log" (id int);
        create function logs() returns bool language sql as 'insert into public."a ""\log" values (1) returning true';
        create table orders (id int check (logs())); insert into orders values (1);
        alter table orders enable row level security, force row level security"""
    space = create("--copies=1")
    space.run("drop table t")
    message = refusal("space", "import", "other", old_database(old_server, "counted", schema))
    assert space.run("select reltuples from pg_class where relname = 'orders'") == [1]
    assert "has 2 rows here, and 1 on the old server" in message
    assert "orders" not in message


@pytest.mark.usefixtures("programs")
def test_an_administrator_imports_all_rows_of_another_space(cluster, shop, create, user):
    app = user("app", "connect", "*")
    shop.run("create schema jobs; grant all on schema jobs to app")
    shop.run("create table jobs.queue as select 1 id", **app)
    shop.run("alter table jobs.queue enable row level security, force row level security", **app)
    space = create("--copies=1", "--extensions=pg_buffercache")
    space.run("drop table t")
    cluster.ask("space", "import", "other", shop.url(1, **user("dba", "admin", "*")))
    space.run("alter table jobs.queue no force row level security", **app)
    assert space.run("table jobs.queue", **app) == [1]


def test_roles_keep_their_abilities_through_the_move_a_failover_and_a_restore(
    cluster, old_server, create, user, refusal, tmp_path
):
    before = abilities(old_server)
    assert before["web", PROBES[1]] == [("ada",)]
    assert before["web", "table payroll.total"] == "42501"
    space = create()
    move = ["space", "import", "other", f"postgresql://postgres@{HOST}:{OLD_PORT}/postgres"]
    assert "has tables" in refusal(*move)
    space.run("drop table t")

    # The first error ends it, and leaves nothing.
    with old_server("postgres") as session:
        session.execute("create extension file_fdw")
        assert "--extensions" in refusal(*move)
        session.execute("drop extension file_fdw")
        session.execute("""create table late (id int); insert into late values (1), (2);
            create function own(id int) returns int immutable return case session_user when 'postgres' then id else 0 end;
            create unique index on late (own(id))""")
        session.execute("grant hr to web")
        assert "could not create unique index" in refusal(*move)
        session.execute("drop function own cascade; drop table late; revoke hr from web")
    assert space.run("select tablename from pg_tables where schemaname in ('public', 'payroll')") == []

    with old_server("postgres") as session:
        session.execute("grant pg_execute_server_program to hr")
    outcome = cluster.ask(*move)
    assert (outcome["tables"], outcome["omitted_memberships"]) == (4, ["hr in pg_execute_server_program"])
    assert space.run("select pg_has_role('hr', 'pg_execute_server_program', 'member')") == [False]
    logins = {role: user(role, "connect", "other") for role in ROLES}
    primary, standby, _ = space.roles()

    def connect(role):
        return space.connect(standby, **logins[role])

    assert abilities(connect) == before
    assert space.run("table salary", **user("boss", "write", "other")) == ["ada"]
    with pytest.raises(psycopg.errors.InsufficientPrivilege):
        space.run("create temp table new ()", **user("analyst", "read", "other"))
    cluster.kill(primary)
    assert abilities(connect) == before
    cluster.start(primary)
    cluster.ask("backup", "create", str(tmp_path), "--space", "other")
    space.run("drop table invoice cascade")
    cluster.ask("backup", "restore", str(tmp_path), "--space", "other", "--replace")
    assert abilities(connect) == before
    assert space.run("select rolname from pg_roles where rolname like 'kintsugi_restor%'") == []
    # The common owner is a member of `web`, and that of `tenant`.
    assert space.run("select current_user", **user("tenant", "write", "other")) == ["kintsugi_owner"]


@pytest.mark.long
def test_an_import_that_a_failover_cuts_off_leaves_no_rights_behind(cluster, old_server, create, refusal):
    space = create()
    space.run("drop table t")
    primary, standby, _ = space.roles()
    restorers = "select rolname from pg_roles where rolname like 'kintsugi_restor%'"
    with old_server("postgres") as session, ThreadPoolExecutor() as pool:
        session.execute("""create function slow() returns bool language sql
            as 'select pg_sleep(case session_user when ''postgres'' then 0 else 100 end) is not null';
            create table late (id int check (slow())); insert into late values (1)""")
        move = pool.submit(refusal, "space", "import", "other", f"postgresql://postgres@{HOST}:{OLD_PORT}/postgres")
        eventually(
            "the load",
            lambda: space.run_directly(primary, "select 1 from pg_stat_activity where wait_event = 'PgSleep'"),
        )
        assert space.run(restorers)
        cluster.kill(primary)
        assert "interrupted" in move.result()
        session.execute("drop table late")
    assert space.run(restorers, standby) == []
    cluster.start(primary)


@pytest.mark.long
def test_a_restore_runs_nothing_as_a_superuser(cluster, create, tmp_path):
    space = create("--copies=1")
    space.run("create materialized view v as select bool_or(rolsuper) from pg_roles where rolname = session_user")
    space.run("""create function guard() returns bool language sql as
          'select not bool_or(rolsuper) from pg_roles where rolname in (session_user, current_user)';
        create table a (id int check (guard())); insert into a values (1)""")
    space.run("""insert into t values (1), (2); alter table t enable row level security, force row level security;
        create policy first on t using (id = 1); create materialized view visible as table t""")
    cluster.ask("backup", "create", str(tmp_path), "--space", "other")
    cluster.ask("backup", "restore", str(tmp_path), "--space", "other", "--replace")
    assert space.run("table visible") == [1]
    assert space.run("table a") == [1]
    assert space.run("table v") == [False]


@pytest.mark.long
@pytest.mark.parametrize(
    ("extension", "schema", "query"),
    [
        (
            "vector",
            "create table p (id int, at vector(2)); create index on p using hnsw (at vector_l2_ops)",
            "select id from p order by at <-> '[4,4]' limit 1",
        ),
        (
            "postgis",
            "create table p (id int, at geometry); create index on p using gist (at)",
            "select id from p order by at <-> 'POINT(4 4)' limit 1",
        ),
    ],
)
def test_an_extension_works_through_a_failover_and_a_restore(cluster, shop, tmp_path, extension, schema, query):
    if not shop.run(f"select 1 from pg_available_extensions where name = '{extension}'"):
        pytest.skip(f"needs {extension}")
    space = Space(cluster, extension, "--extensions", extension)
    point = "'[{0},{0}]'" if extension == "vector" else "'POINT({0} {0})'"
    space.run(schema + "".join(f"; insert into p values ({n}, {point.format(n)})" for n in (1, 3, 9)))
    primary, standby, _ = space.roles()
    cluster.kill(primary)
    assert space.run(query, standby, options="-c enable_seqscan=off") == [3]
    cluster.start(primary)
    cluster.ask("backup", "create", str(tmp_path), "--space", extension)
    space.run("drop table p")
    cluster.ask("backup", "restore", str(tmp_path), "--space", extension, "--replace")
    assert space.run(query, options="-c enable_seqscan=off") == [3]
    cluster.ask("space", "drop", extension)


@pytest.mark.parametrize("is_user_first", [False, True])
def test_a_writer_keeps_its_own_schema_and_its_default_revocations(cluster, old_server, create, user, is_user_first):
    schema = """create schema app; grant all on schema app to app with grant option; set role app;
        create table account as select 'ada' as name;
        grant usage on schema app to hr; alter default privileges grant select on tables to hr;
        alter default privileges revoke execute on functions from public"""
    old = old_database(old_server, f"own_{is_user_first}".lower(), schema)
    space = create("--copies=1")
    space.run("drop table t")
    app = user("app", "write", "other") if is_user_first else None
    cluster.ask("space", "import", "other", old)
    app = app or user("app", "write", "other")
    hr = user("hr", "connect", "other")
    assert space.run("table account", **app) == ["ada"]
    space.run("create table later as select 1; create function payroll() returns int return 42", **app)
    # The default grant would apply to the tables of all writers, and so is not taken over.
    for statement in ("select app.payroll()", "table app.later"):
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            space.run(statement, **hr)
