"""The cluster's administrators manage the other users' sessions and roles, and nobody becomes a superuser."""

import contextlib
import subprocess

import psycopg
import pytest
from psycopg import errors

from harness.nodes import HOST, eventually

OPERATOR = {"user": "kintsugi_operator"}


def expect_denied(space, login, *statements):
    with space.connect(**login) as session:
        for role in ["reset role", "set role none"]:
            session.execute(role)
            for sql in statements:
                with pytest.raises(errors.InsufficientPrivilege):
                    session.execute(sql)


def expect_powers(space, administrator, victim, node=1):
    with space.connect(node, **victim) as session, space.connect(node, **administrator) as own:
        session.execute("begin")
        pid = session.info.backend_pid
        seen = f"select current_user, query, host(client_addr), client_port > 0 from pg_stat_activity where pid = {pid}"
        assert own.execute(seen).fetchall() == [("kintsugi_owner", "begin", HOST, True)]
        assert own.execute(f"select pg_terminate_backend({pid}, 60000)").fetchone() == (True,)
        with pytest.raises(psycopg.OperationalError):
            session.execute("select")
        own.execute(f"set role none; select pg_ls_waldir(); set role {victim['user']}")


def expect_no_powers(space, login, victim):
    with space.connect(**victim) as session:
        pid, name = session.info.backend_pid, victim["user"]
        seen = f"select concat(query, client_addr) from pg_stat_activity where pid = {pid}"
        assert space.run(seen, **login) == ["<insufficient privilege>"]
        powers = [f"select pg_terminate_backend({pid})", f"select kintsugi_limit_connections('{name}', 0)"]
        expect_denied(space, login, *powers, f"set role {name}", "set role kintsugi_operator", "select pg_ls_waldir()")


def test_only_administrators_see_and_end_all_sessions(shop, user):
    web, dba = user("web", "connect"), user("dba", "admin", "*")
    primary, standby, _ = shop.roles()
    expect_powers(shop, dba, web, primary)
    expect_powers(shop, OPERATOR, web, standby)
    others = [user("local", "admin"), user("writer", "write", "*"), user("kintsugi_operator", "write")]
    for login in [{}, {"user": "default"}, *others, user("reader", "read"), user("guest", "connect")]:
        expect_no_powers(shop, login, web)
    assert shop.run("select session_user", user="default") == ["kintsugi_owner"]
    eventually("the addresses to go", lambda: not list(shop.path(primary).glob("run/client-*")))


def test_an_administrator_sets_limits_and_dumps_all_rows(shop, user):
    app, dba = user("app", "connect"), user("dba", "admin", "*")
    shop.run("create schema jobs; grant all on schema jobs to app")
    shop.run("create table jobs.queue as select 'hidden row' as body", **app)
    shop.run("alter table jobs.queue enable row level security, force row level security", **app)
    dump = [shop.program("pg_dump"), "--role=kintsugi_operator", shop.url(1, **dba)]
    text = subprocess.check_output(dump, text=True)
    assert "hidden row" in text
    assert "kintsugi_operator" not in text
    shop.run("set role app; alter role app set statement_timeout = '77s'", **dba)
    assert shop.run("show statement_timeout", **app) == ["77s"]
    shop.run("select kintsugi_limit_connections('app', 0)", **dba)
    for node in shop.roles()[:2]:
        with pytest.raises(psycopg.OperationalError, match="too many connections"):
            shop.connect(node, **app)
    shop.run("set role none; drop table jobs.queue", **dba)


def test_an_administrator_is_no_superuser(shop, user):
    dba = user("dba", "admin", "*")
    node = shop.run_directly(shop.roles()[0], "select pid from pg_stat_replication")[0]
    for login in [dba, OPERATOR]:
        expect_denied(
            shop,
            login,
            "set role kintsugi_admin",
            "set role kintsugi_decoder",
            "alter role dba superuser",
            "grant pg_execute_server_program to dba",
            "grant kintsugi_operator to kintsugi_reader",
            "update pg_authid set rolsuper = true",
            "alter system set work_mem = '1MB'",
            "copy t to program 'true'",
            "select pg_read_file('PG_VERSION')",
            "select kintsugi_limit_connections('kintsugi_admin', 0)",
            f"select pg_terminate_backend({node})",
        )


def test_the_powers_follow_the_right_and_pass_to_no_member(cluster, shop, user):
    web, temp, friend = user("web", "connect"), user("temp", "connect"), user("friend", "connect")
    shop.run("select")
    shop.run_directly(shop.roles()[0], "grant temp to friend, kintsugi_owner")
    with shop.connect(**temp) as session:
        cluster.ask("user", "grant", "temp", "--space", "*", "--can", "admin")
        session.execute("set role kintsugi_operator")
        for login in [friend, {}]:
            expect_no_powers(shop, login, web)
        cluster.ask("user", "grant", "temp", "--space", "*", "--can", "write")
        with pytest.raises(psycopg.OperationalError):
            session.execute("select")
    expect_no_powers(shop, temp, web)


def test_nologin_is_refused_for_a_users_role(cluster, shop, user):
    web = user("web", "connect")
    with shop.connect(2) as session:
        for sql, prepare in [('ALTER ROLE "web" WITH NOLOGIN', True), ("begin; alter user Web nologin", False)]:
            with pytest.raises(errors.FeatureNotSupported, match="--can none"):
                session.execute(sql, prepare=prepare)
        assert session.info.transaction_status.name == "INERROR"
    shop.run("select 'alter role web nologin'; alter role web set application_name = nologin", **web)
    with pytest.raises(errors.UndefinedObject):
        shop.run("alter role nobody nologin")
    cluster.ask("user", "grant", "web", "--space", "shop", "--can", "none")
    with pytest.raises(psycopg.OperationalError, match="permission denied"):
        shop.connect(**web)


def test_an_administrator_has_a_reserved_connection(shop, user):
    dba = user("dba", "admin", "*")
    with contextlib.ExitStack() as sessions:
        direct = {"host": str(shop.path(shop.roles()[0]) / "run"), "user": "kintsugi_owner", "dbname": "shop"}
        for _ in range(170):
            sessions.enter_context(psycopg.connect(**direct))
        for node in shop.roles()[:2]:
            with pytest.raises(psycopg.OperationalError, match="reserved"):
                [sessions.enter_context(shop.connect(node)) for _ in range(30)]

        def logs_in():
            # The nodes' own sessions come and go.
            with contextlib.suppress(psycopg.OperationalError):
                return shop.run("select 1", **dba)

        eventually("the administrator's login", logs_in)


def test_a_writers_function_gets_no_powers_from_a_backup_or_a_restore(cluster, create, user, tmp_path):
    space = create("--copies=1")
    dba, keeper = user("dba", "admin", "*"), user("keeper", "admin", "*")
    space.run("set role none; create table private ()", **keeper)
    space.run("""create function note() returns bool language plpgsql as $$ begin
          assert not pg_has_role(session_user, 'pg_monitor', 'member');
          if session_user = 'kintsugi_restorer' then
            create function public.later() returns bool security definer return pg_has_role('pg_monitor', 'usage');
            alter function public.later owner to dba;
          end if;
          return true;
        end $$;
        alter table t add check (note()); insert into t values (1)""")
    cluster.ask("backup", "create", str(tmp_path), "--space", "other")
    cluster.ask("backup", "restore", str(tmp_path), "--space", "other", "--replace")
    assert space.run("table t") == [1]
    assert space.run("select pg_has_role(session_user, 'pg_monitor', 'usage')", **dba) == [True]
    assert space.run("select later()") == [False]
    assert space.run("select tableowner from pg_tables where tablename = 'private'") == ["keeper"]


@pytest.mark.long
def test_the_powers_survive_a_failover_and_a_restore(cluster, create, user, tmp_path):
    space = create("--set", "max_prepared_transactions=1")
    web, dba, former = user("web", "connect", "other"), user("dba", "admin", "*"), user("former", "admin", "*")
    space.run("grant insert on t to web; set role kintsugi_operator; create table notes ()", **dba)
    space.run("begin; insert into t values (1); prepare transaction 'left'", **web)
    primary, standby, _ = space.roles()
    cluster.kill(primary)
    expect_powers(space, dba, web, standby)
    cluster.start(primary)
    with space.connect(**dba) as session:
        session.execute("set role web")
        session.execute("commit prepared 'left'")
    cluster.ask("backup", "create", str(tmp_path), "--space", "other")
    cluster.ask("user", "grant", "former", "--space", "*", "--can", "write")
    cluster.ask("backup", "restore", str(tmp_path), "--space", "other", "--replace")
    assert space.run("table t") == [1]
    expect_powers(space, dba, web)
    expect_no_powers(space, former, web)
