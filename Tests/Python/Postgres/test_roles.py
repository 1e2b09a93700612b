"""Each user has a role of its own."""

import copy
import time
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
import redis
from psycopg import errors

from harness.nodes import HOST, NODES, eventually


def test_a_writer_logs_in_as_itself_and_creates_for_all_writers(shop, user):
    ada, bo = user("ada", "write"), user("bo", "admin")
    for node in shop.roles()[:2]:
        with shop.connect(node, **ada) as session:
            session.execute("discard all")
            assert session.execute("select session_user, current_user").fetchone() == ("ada", "kintsugi_owner")
            session.execute("create table made ()")
        shop.run("drop table made", node, **bo)


def test_sessions_are_a_users_own(shop, user):
    ada, bo = user("ada", "write"), user("bo", "write")
    with shop.connect(**ada) as sleeper, ThreadPoolExecutor() as pool:
        pid = sleeper.info.backend_pid
        sleep = pool.submit(sleeper.execute, "select pg_sleep(100)")
        query = f"select query from pg_stat_activity where pid = {pid}"
        eventually("its own query", lambda: shop.run(query, **ada) == ["select pg_sleep(100)"])
        assert shop.run(query, **bo) == ["<insufficient privilege>"]
        for function in ["pg_cancel_backend", "pg_terminate_backend"]:
            with pytest.raises(errors.InsufficientPrivilege):
                shop.run(f"select {function}({pid})", **bo)
        assert shop.run(f"select pg_cancel_backend({pid})", **ada) == [True]
        assert isinstance(sleep.exception(), errors.QueryCanceled)
        assert shop.run(f"select pg_terminate_backend({pid})", **ada) == [True]


def test_settings_are_a_users_own_and_those_of_the_shared_roles_apply(shop, user):
    analyst, dashboard, writer = user("analyst", "read"), user("dashboard", "read"), user("writer", "write")
    shop.run_directly(shop.roles()[0], r"alter role kintsugi_reader set application_name = 'a \ b'")
    shop.run("alter role kintsugi_owner in database shop set lock_timeout = '77s'")
    shop.run(
        "alter role current_user set timezone = 'Asia/Tokyo'; alter role analyst set application_name = mine", **analyst
    )
    with pytest.raises(errors.InsufficientPrivilege):
        shop.run("set role kintsugi_reader", **analyst)
    settings = "select current_setting('timezone') || ' ' || current_setting('application_name')"
    assert shop.run(settings, **analyst) == ["Asia/Tokyo mine"]
    assert shop.run(settings, 2, **dashboard) == [r"UTC a \ b"]
    assert shop.run("show lock_timeout", **writer) == ["77s"]
    assert shop.run("show lock_timeout", options="-c lock_timeout=5s", **writer) == ["5s"]


def test_a_grant_to_the_shared_reader_reaches_every_reader(shop, user):
    reader = user("reader", "read")
    shop.run("grant insert on t to kintsugi_reader")
    shop.run("insert into t values (1)", **reader)
    shop.run("revoke insert on t from kintsugi_reader")


@pytest.mark.parametrize("name", ["kintsugi_admin", "kintsugi_owner", "pg_write_all_data", "public", "none"])
def test_a_name_selects_no_built_in_role(cluster, shop, user, name):
    login = user(name, "read")
    assert shop.run("select session_user", **login) == ["kintsugi_reader"]
    cluster.ask("user", "grant", name, "--space", "shop", "--can", "connect")
    with pytest.raises(psycopg.OperationalError, match="reserves this name"):
        shop.connect(**login)


def test_connect_gives_what_sql_grants_and_row_security_holds(shop, user):
    warnings = []
    with shop.connect(2) as owner:
        owner.add_notice_handler(lambda notice: warnings.append(notice.message_primary))
        owner.execute("""create table invoice (customer text, total int, margin int);
            insert into invoice values ('ada', 1, 0), ('bo', 2, 0); alter table invoice enable row level security;
            create policy own on invoice using (customer = current_setting('app.customer'))""")
        web = user("web", "connect")
        owner.execute("grant select (customer, total), update (total) on invoice to web")
    assert len(warnings) == 1
    assert "bypass" in warnings[0]
    assert '"connect"' in warnings[0]
    with shop.connect(options="-c app.customer=ada", **web) as session:
        assert session.execute("select total from invoice").fetchall() == [(1,)]
        assert session.execute("update invoice set total = 0").rowcount == 1
        for sql in ["select margin from invoice", "table t", "create table u ()", "set role kintsugi_owner"]:
            with pytest.raises(errors.InsufficientPrivilege):
                session.execute(sql)


def test_connect_gives_nothing_in_other_kinds(cluster, user):
    cluster.ask("space", "create", "embedded", "--kind", "database")
    login = user("guest", "connect", "*")
    with pytest.raises(psycopg.OperationalError, match="permission denied"):
        psycopg.connect(host=HOST, port=cluster.port(1, "postgres"), dbname="embedded", **login)
    with redis.Redis(HOST, cluster.port(1, "redis"), username="guest", password=login["password"]) as cache:
        for command in [("get", "a"), ("set", "a", "b"), ("publish", "a", "b"), ("dbsize",)]:
            with pytest.raises(redis.exceptions.NoPermissionError):
                cache.execute_command(*command)


def test_membership_follows_the_right(cluster, shop, user):
    login = user("temp", "connect")
    with shop.connect(**login) as session:
        cluster.ask("user", "grant", "temp", "--space", "shop", "--can", "write")
        session.execute("set role kintsugi_owner; insert into t values (1)")
        cluster.ask("user", "grant", "temp", "--space", "shop", "--can", "read")
        with pytest.raises(psycopg.OperationalError):
            session.execute("insert into t values (2)")
    shop.run_directly(shop.roles()[0], "grant kintsugi_owner to temp")
    assert shop.run("table t", **login) == [1]
    with pytest.raises(errors.InsufficientPrivilege):
        shop.run("insert into t values (2)", **login)


def test_a_former_writer_cannot_change_what_its_own_role_created(cluster, shop, user):
    login = user("author", "write")
    shop.run("set role none; create table own as select 1", **login)
    cluster.ask("user", "grant", "author", "--space", "shop", "--can", "read")
    assert shop.run("table own", **login) == [1]
    for statement in ["insert into own values (2)", "drop table own"]:
        with pytest.raises(errors.InsufficientPrivilege):
            shop.run(statement, **login)
    shop.run("drop table own")


@pytest.mark.long
@pytest.mark.parametrize("change", ["grant batch --space shop --can read", "passwd batch"])
def test_a_running_statement_ends_with_its_login(cluster, shop, user, change):
    running = "select pid from pg_stat_activity where usename = 'batch' and wait_event = 'PgSleep'"
    primary = shop.roles()[0]
    with shop.connect(**user("batch", "write")) as job, shop.connect(**user("bo", "write")) as bystander:
        job.execute("set client_connection_check_interval = 0")
        job.pgconn.send_query(b"select pg_sleep(30)")
        eventually("the statement", lambda: shop.run_directly(primary, running))
        cluster.ask("user", "grant", "bo", "--space", "shop", "--can", "admin")
        cluster.ask("user", *change.split())
        job.close()
        eventually("its end", lambda: not shop.run_directly(primary, running), 10)
        bystander.execute("select")


@pytest.mark.long
def test_logins_do_not_queue_behind_a_role_whose_table_is_locked(cluster, shop, user):
    login = user("holder", "write")
    shop.run("set role none; create table held (); grant select on held to public", **login)

    def is_admitted(_=None):
        try:
            return shop.run("select true", **login) == [True]
        except psycopg.OperationalError as error:
            assert "lock" in str(error)
            return False

    with shop.connect() as report, ThreadPoolExecutor(6) as pool:
        report.execute("begin; table held")
        cluster.ask("user", "grant", "holder", "--space", "shop", "--can", "read")
        start = time.monotonic()
        assert not any(pool.map(is_admitted, range(6)))
        shop.run("select 1")
        assert time.monotonic() - start < 10
    eventually("the login", is_admitted)
    shop.run("drop table held")


def test_migrations_create_roles_once_that_is_allowed(cluster, shop, user):
    writer = user("migrator", "write")
    if shop.version < 16:
        with pytest.raises(errors.InsufficientPrivilege, match="--allow-roles"):
            shop.run("create role tenant", **writer)
        assert "every space" in cluster.say("space", "alter", "shop", "--allow-roles")
    shop.run("create role tenant; grant tenant to current_user; grant create on schema public to tenant", **writer)
    shop.run("set role tenant; create table tenants ()", **writer)
    # The role becomes a writer's, and so no longer the common owner's.
    shop.run("drop table tenants", **user("tenant", "write"))
    shop.alter("--no-allow-roles")
    with pytest.raises(errors.InsufficientPrivilege, match="--allow-roles"):
        shop.run("create role other", **writer)


def test_the_refusal_of_a_database_says_what_to_do(shop):
    with pytest.raises(errors.InsufficientPrivilege, match="--keepdb"):
        shop.run("create database test_shop")


def test_a_password_is_accepted_as_typed_and_as_prepared(cluster, shop, tmp_path):
    typed = "5\u00b5m\u00a0gru\u0308n"
    (tmp_path / "password").write_text(typed)
    login = ["--new-password-file", str(tmp_path / "password")]
    cluster.ask("user", "add", "micro", "--space", "shop", "--can", "read", *login)
    for node in NODES:
        assert shop.run("select 1", node, user="micro", password=typed) == [1]
    with pytest.raises(psycopg.OperationalError, match="authentication failed"):
        shop.connect(user="micro", password="5m grun")


def test_the_owner_uses_listed_extensions_and_the_administrator_changes_them(shop, refusal):
    primary = shop.roles()[0]
    shop.run_directly(primary, "create extension pgstattuple version '1.4'")
    shop.alter("--extensions", "postgres_fdw,file_fdw", "--update-extensions", "pgstattuple")
    assert shop.run("select tuple_count from pgstattuple('t')") == [0]
    assert shop.run("select count(*) > 0 from pg_buffercache") == [True]
    with pytest.raises(errors.InsufficientPrivilege):
        shop.run("create server files foreign data wrapper file_fdw")
    shop.run(f"""create server own foreign data wrapper postgres_fdw options (host '{shop.path(primary)}/run');
        create user mapping for public server own options (user 'kintsugi_admin');
        create foreign table roles (rolname name) server own options (schema_name 'pg_catalog', table_name 'pg_authid')""")
    with pytest.raises(psycopg.Error, match="password"):
        shop.run("table roles")
    with pytest.raises(errors.InsufficientPrivilege):
        shop.run("alter user mapping for public server own options (password_required 'false')")
    assert "depend" in refusal("space", "alter", "shop", "--drop-extensions", "postgres_fdw")
    shop.run("drop server own cascade")
    shop.alter("--drop-extensions", "postgres_fdw,file_fdw")
    assert shop.info()["postgres"]["extensions"] == ["pg_buffercache"]


@pytest.mark.long
def test_cron_jobs_run_only_in_background_workers(cluster, shop, create, user, tmp_path):
    if not shop.run("select 1 from pg_available_extensions where name = 'pg_cron'"):
        pytest.skip("needs pg_cron")
    space = create("--copies=1", "--set", "shared_preload_libraries=pg_cron", "--extensions", "pg_cron")
    space.run("select cron.schedule('fill', '* * * * *', 'insert into t values (1) on conflict do nothing')")
    for sql in [
        "insert into cron.job (schedule, command) values ('* * * * *', '')",
        "update cron.job set nodename = '/'",
    ]:
        with pytest.raises(errors.InsufficientPrivilege):
            space.run(sql)
    cluster.ask("backup", "create", str(tmp_path), "--space", "other")
    with pytest.raises(errors.InsufficientPrivilege):
        space.run("select cron.schedule('* * * * *', 'select')", **user("idler", "read", "other"))
    cluster.ask("backup", "restore", str(tmp_path), "--space", "other", "--as", "renamed")
    renamed = copy.copy(space)
    renamed.name = "renamed"
    renamed.run("truncate t")
    eventually("the restored job", lambda: renamed.run("table t") == [1], 90)
    cluster.ask("space", "drop", "renamed")
    space.alter("--set", "cron.use_background_workers=off")
    with pytest.raises(errors.InsufficientPrivilege):
        space.run("select cron.schedule('* * * * *', 'select')")


@pytest.mark.long
def test_a_locale_sorts_and_is_restored(cluster, shop, create, refusal, tmp_path):
    words = "select * from unnest(array['Zebra', 'apple']) order by 1"
    assert shop.run(words) == ["Zebra", "apple"]
    assert "does not know" in refusal("space", "create", "bad", "--kind=postgres", "--copies=1", "--locale=qq_QQ")
    space = create("--copies=1", "--locale=en_US.UTF-8")
    assert space.run("select has_function_privilege('public', 'lo_create(oid)', 'execute')") == [False]
    assert "fixed" in refusal("space", "alter", "other", "--locale=de")
    cluster.ask("backup", "create", str(tmp_path), "--space", "other")
    cluster.ask("backup", "restore", str(tmp_path), "--space", "other", "--replace")
    assert space.run(words) == ["apple", "Zebra"]


def test_settings_of_newer_versions_spare_the_nodes_sessions(shop, refusal):
    if shop.version < 17:
        assert "Unrecognized" in refusal("space", "alter", "shop", "--set", "transaction_timeout=1s")
        return
    shop.alter("--set", "transaction_timeout=500ms", "--set", "io_combine_limit=64kB")
    with pytest.raises(errors.TransactionTimeout):
        shop.run("select pg_sleep(5)")
    shop.run_directly(shop.roles()[0], "select pg_sleep(1)")
    shop.alter("--set", "transaction_timeout=")
