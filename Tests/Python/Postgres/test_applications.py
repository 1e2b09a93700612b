"""What applications and their tools expect of PostgreSQL."""

import asyncio
import os
import subprocess
import tempfile
from pathlib import Path

import asyncpg
import pytest
from psycopg import errors

from harness.nodes import HOST, NODES, eventually
from harness.testing import PORT

LOCALE = "select datcollate || ' ' || datctype from pg_database where datname = current_database()"
# By extension: a use that needs the owner's grants.
USES = {
    "pg_stat_statements": "select count(*) from pg_stat_statements; select pg_stat_statements_reset()",
    "pg_buffercache": "select count(*) from pg_buffercache",
    "pgstattuple": "select pgstattuple('t')",
    "pg_freespacemap": "select pg_freespace('t', 0)",
    "pg_visibility": "select pg_visibility('t', 0)",
    "pgrowlocks": "select pgrowlocks('t')",
    "amcheck": "select bt_index_check('t_pkey')",
    "postgis": "insert into spatial_ref_sys (srid) values (990000); select st_astext(st_point(1, 2))",
    "pg_partman": """create table events (id int not null) partition by range (id);
        select create_parent(p_parent_table => 'public.events', p_control => 'id', p_interval => '10',
          p_type => (select case when extversion < '5' then 'native' else 'range' end from pg_extension
            where extname = 'pg_partman'))""",
}


def is_available(space, extension):
    return space.run(f"select 1 from pg_available_extensions where name = '{extension}'")


def test_the_locale_c_is_plain_and_stays_in_a_restore(cluster, shop, create, tmp_path):
    space = create("--copies=1", "--locale=C")
    assert space.run(LOCALE) == ["C C"]
    cluster.ask("backup", "create", str(tmp_path / "vault"), "--space", "other")
    cluster.ask("backup", "restore", str(tmp_path / "vault"), "--space", "other", "--replace")
    assert space.run(LOCALE) == ["C C"]
    shop.alter("--locale=C")
    assert shop.run(LOCALE) == ["C.UTF-8 C.UTF-8"]


def test_temporary_objects_take_over_none_of_the_nodes_functions(shop, user):
    with shop.connect(**user("web", "connect")) as session, shop.connect() as victim:
        session.execute("""create temp table pg_authid (oid oid, rolsuper bool); create temp table pg_class (oid oid);
            create function pg_temp.trap() returns bool language plpgsql as 'begin raise division_by_zero; end';
            create domain pg_temp.inet as pg_catalog.inet check (pg_temp.trap());
            create domain pg_temp.text as pg_catalog.text check (pg_temp.trap());
            create function pg_temp.pg_has_role(name, name, pg_catalog.text) returns bool return true;
            set search_path = pg_temp, pg_catalog; alter table pg_authid enable row level security""")
        pid = victim.info.backend_pid
        seen = session.execute(f"select query, client_addr from pg_stat_activity where pid = {pid}").fetchone()
        assert seen == ("<insufficient privilege>", None)
        for call in f"pg_terminate_backend({pid})", f"pg_cancel_backend({pid})", "kintsugi_limit_connections('web', 1)":
            with pytest.raises(errors.InsufficientPrivilege):
                session.execute(f"select {call}")


def test_a_login_may_have_libpqs_options_as_settings(shop):
    """Go's lib/pq and asyncpg send them so."""
    options = {"keepalives_idle": 2, "keepalives_interval": 1, "keepalives_count": 3, "tcp_user_timeout": 5000}
    options["connect_timeout"] = 3
    settings = {name: str(value) for name, value in options.items()}

    async def ask(node):
        session = await asyncpg.connect(shop.url(node), server_settings=settings)
        answer = await session.fetchval("select 1")
        await session.close()
        return answer

    assert [asyncio.run(ask(node)) for node in NODES] == [1, 1, 1]


def test_a_parallel_dump_reads_one_standby(shop, tmp_path):
    shop.run("insert into t values (1)")
    for node in NODES:
        servers = {
            shop.run("select pg_postmaster_start_time()", node, options="-ckintsugi.read=stale")[0] for _ in range(12)
        }
        assert len(servers) == 1
    url = shop.url(shop.roles()[0]) + "?options=-ckintsugi.read%3Dstale"
    subprocess.run(
        [shop.program("pg_dump"), "--format=directory", "--jobs=3", "--file", tmp_path / "dump", url], check=True
    )


def test_the_text_of_a_migration_is_searched_at_most_once(create):
    space = create("--copies=1")
    space.run_directly(
        space.roles()[0],
        """create sequence searches; grant all on searches to public;
        alter function current_query() rename to real_query;
        create function pg_catalog.current_query() returns text return real_query() || nextval('searches')""",
    )
    space.run("create table secret (); alter table secret enable row level security")
    space.run("".join(f"alter table {name} add c{n} int;" for n in range(50) for name in ("t", "secret")))
    assert space.run("select last_value from searches") == [2]


@pytest.mark.long
@pytest.mark.parametrize("extension", USES)
def test_the_owner_uses_each_extension_of_the_manual(shop, create, extension):
    if not is_available(shop, extension):
        pytest.skip(f"needs {extension}")
    space = create("--copies=1", "--set", "shared_preload_libraries=pg_stat_statements", "--extensions", extension)
    space.run("insert into t values (1)")
    space.run(USES[extension])


@pytest.mark.long
def test_the_owner_schedules_a_job(shop, create):
    if not is_available(shop, "pg_cron"):
        pytest.skip("needs pg_cron")
    space = create("--copies=1", "--set", "shared_preload_libraries=pg_cron", "--extensions", "pg_cron")
    space.run("select cron.schedule('* * * * *', 'insert into t values (1)')")
    eventually("the job", lambda: space.run("table t"))


@pytest.mark.long
def test_sessions_of_a_space_with_pg_cron_move(cluster, shop, create):
    if not is_available(shop, "pg_cron"):
        pytest.skip("needs pg_cron")
    space = create("--set", "shared_preload_libraries=pg_cron", "--extensions", "pg_cron")
    with space.connect() as session:
        cluster.ask("transfer", "--group", space.name, "--to", str(space.roles()[1]))
        assert session.execute("select 1").fetchone() == (1,)


@pytest.fixture
def foreign_port(shop):
    """Of a plain PostgreSQL with the ordinary role `reporting`."""
    programs = shop.program("postgres").parent
    owner = (shop.path(1) / "data").stat().st_uid
    with tempfile.TemporaryDirectory() as folder:
        os.chown(folder, owner, -1)
        data, who = Path(folder) / "data", {"user": owner, "cwd": folder}
        subprocess.run(
            [programs / "initdb", "--no-sync", "--auth=scram-sha-256", "--auth-local=trust", data], check=True, **who
        )
        role = "create role reporting login password 'secret'\nalter role reporting set statement_timeout = '30s'\n"
        subprocess.run(
            [programs / "postgres", "--single", "-D", data, "postgres"], input=role, text=True, check=True, **who
        )
        control = [programs / "pg_ctl", "-D", data, "--log", data / "log"]
        subprocess.run([*control, "start", "-o", f"-h {HOST} -p {PORT + 50} -k {folder}"], check=True, **who)
        yield PORT + 50
        subprocess.run([*control, "stop", "--mode=immediate"], check=True, **who)


def test_a_foreign_server_gets_none_of_the_nodes_settings(shop, foreign_port):
    shop.alter("--extensions", "postgres_fdw")
    shop.run(f"""create server erp foreign data wrapper postgres_fdw
          options (host '{HOST}', port '{foreign_port}', dbname 'postgres');
        create user mapping for current_user server erp options (user 'reporting', password 'secret');
        create foreign table settings (name text, setting text) server erp
          options (schema_name 'pg_catalog', table_name 'pg_settings')""")
    assert shop.run("select setting from settings where name = 'statement_timeout'") == ["30000"]
