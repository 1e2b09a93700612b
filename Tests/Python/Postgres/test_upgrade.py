"""`space upgrade`, from the installed PostgreSQL to the one whose programs NEWER_POSTGRES names."""

import contextlib
import functools
import itertools
import json
import os
import signal
import subprocess
import tempfile
import threading
import time
from pathlib import Path

import psycopg
import pytest
from psycopg import errors

from harness import golden
from harness.nodes import ENVIRONMENT, HOST, NODES, TIMEOUT, Cluster, eventually
from harness.postgres import Space
from harness.sickness import Disk
from harness.testing import BINARY, PASSWORD, PORT

OLDER = min(Path("/usr/lib/postgresql").glob("*/bin"))
NEWER = os.environ.get("NEWER_POSTGRES")
OLD = int(OLDER.parent.name)
NEW = int(subprocess.check_output([f"{NEWER}/postgres", "-V"]).split()[2][:2]) if NEWER else OLD + 1


def with_newer(test):
    return pytest.mark.long(pytest.mark.skipif(not NEWER, reason="needs NEWER_POSTGRES")(test))


@pytest.fixture
def disks():
    """A test overrides this with the megabytes of a file system for each node."""


@pytest.fixture
def cluster(tmp_path_factory, disks):
    folder = tmp_path_factory.mktemp("up")
    with contextlib.ExitStack() as stack:
        mounted = {node: stack.enter_context(Disk(folder / str(node), disks)) for node in NODES if disks}
        # PostgreSQL's user cannot enter the nodes' folder.
        newer = Path(stack.enter_context(tempfile.TemporaryDirectory())) / "bin"
        newer.parent.chmod(0o755)
        cluster = stack.enter_context(Cluster(BINARY, folder, PORT, ["--postgres-bin", f"{OLDER}:{newer}"]))
        cluster.disks = mounted
        cluster.install_newer = lambda: newer.symlink_to(NEWER)
        cluster.require_password(PASSWORD)
        cluster.start(*NODES)
        yield cluster


def old_space(cluster, *options):
    shop = Space(cluster, "shop", *options)
    cluster.install_newer()
    shop.roles()
    return shop


def command(cluster, *words, node=1):
    target = ["--connect", cluster.address(node, "redis"), *cluster._login]
    return subprocess.Popen([BINARY, *words, *target], env=ENVIRONMENT, stdout=subprocess.PIPE, text=True)


def begin(shop, *options, node=1):
    return command(shop.cluster, "space", "upgrade", "shop", "--to", str(NEW), "--json", *options, node=node)


def outcome(process):
    result = json.loads(process.communicate(timeout=TIMEOUT)[0])
    assert (process.returncode == 0) == (result.get("stage") in ("done", "passed")), result
    return result


def upgrade(shop):
    result = outcome(begin(shop))
    assert result.get("stage") == "done", str(result)
    return golden.expect("space upgrade", result)


def expect_version(shop, version):
    """On every copy, with nothing left over."""
    nodes = shop.roles()
    assert shop.version == version
    for node in nodes:
        assert int(shop.run_directly(node, "show server_version_num")[0]) // 10000 == version
    eventually(
        "the clean-up",
        lambda: not [path for node in nodes for name in ("data.*", "upgrade") for path in shop.path(node).glob(name)],
    )


@contextlib.contextmanager
def writing(shop):
    """Yields a check that writes go on and none is lost, which it also makes at its end."""
    acknowledged, ended = [], threading.Event()

    def write():
        rows = itertools.count()
        for node in itertools.cycle(NODES):
            with contextlib.suppress(psycopg.Error), shop.connect(node, connect_timeout=3) as session:
                while not ended.wait(0.02):
                    session.execute("insert into t values (%s)", [row := next(rows)])
                    acknowledged.append(row)
            if ended.wait(0.05):
                return

    def check():
        count = len(acknowledged)
        eventually("more writes", lambda: len(acknowledged) > count)
        assert set(acknowledged) <= set(shop.run("table t", shop.cluster.running[0]))

    writer = threading.Thread(target=write)
    writer.start()
    try:
        yield check
        check()
    finally:
        ended.set()
        writer.join()


def reach(condition):
    """Steps are too short for `eventually`."""
    deadline = time.monotonic() + TIMEOUT
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError, IndexError):
            if found := condition():
                return found
        time.sleep(0.005)
    pytest.fail("the step was not reached")


def has_printed(path, text):
    return text in (path / "upgrade/tool.log").read_text()


@contextlib.contextmanager
def held_in_conversion(shop, primary):
    """Suspends `pg_upgrade`, and yields its process ID."""
    reach(lambda: has_printed(shop.path(primary), "Performing Upgrade"))
    pid = int(subprocess.check_output(["pgrep", "-x", "-P", str(shop.cluster.pid(primary)), "pg_upgrade"]))
    os.kill(pid, signal.SIGSTOP)
    try:
        yield pid
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGCONT)


def test_an_upgrade_without_the_programs_changes_nothing(cluster, refusal):
    shop = Space(cluster, "shop")
    shop.roles()
    assert f"has PostgreSQL {OLD} already" in refusal("space", "upgrade", "shop", "--to", str(OLD))
    assert "no space of kind postgres" in refusal("space", "upgrade", "default", "--to", str(NEW))
    with shop.connect() as session:
        obstacles = sorted(text.partition(" is missing")[0] for text in outcome(begin(shop))["obstacles"])
        assert obstacles == [f"node {node}: PostgreSQL {NEW}" for node in NODES]
        session.execute("insert into t values (1)")


@with_newer
def test_an_upgrade_keeps_roles_row_security_extensions_locale_and_settings(cluster, user):
    extensions = [
        "--extensions",
        "pg_trgm,amcheck,pg_stat_statements",
        "--set",
        "shared_preload_libraries=pg_stat_statements",
    ]
    shop = old_space(
        cluster, "--locale", "sv", "--allow-roles", "--logical-decoding", "--set", "work_mem=7MB", *extensions
    )
    web, reader, dba = user("web", "connect"), user("report", "read"), user("dba", "admin", "*")
    shop.run("""
        create role clerks; grant clerks to web; create schema jobs; grant all on schema jobs to web;
        create table notes (author name, body text unique); create index on notes using gin (body gin_trgm_ops);
        insert into notes values ('web', 'ära'), ('web', 'Zebra'), ('web', 'apa'), ('other', 'secret');
        grant select on notes to clerks; create policy own on notes using (author = current_user);
        alter table notes enable row level security, force row level security;
        create view sessions as select pid, pg_cancel_backend(pid) from pg_stat_activity;
        select lo_from_bytea(77, 'large'); create unlogged table scratch (); alter database shop set lock_timeout = '9s';
        grant select on notes to kintsugi_reader; grant execute on function lo_creat to web""")
    shop.run("create table jobs.queue as select generate_series(1, 100); alter role web set timezone = 'Japan'", **web)
    shop.run("""
        create extension unaccent;
        create function plain(text) returns text immutable language plpgsql set search_path = public
          as 'begin return unaccent($1); end';
        create index on notes using gin (plain(body) gin_trgm_ops)""")
    slot = ["--slot", "feed", "--create-slot", "--dbname", shop.url(1)]
    subprocess.run([shop.program("pg_recvlogical"), *slot], check=True)

    with writing(shop):
        losses = upgrade(shop)["losses"]
    assert losses == ["the replication slot feed", "the rows of the unlogged table public.scratch"]
    expect_version(shop, NEW)
    cluster.kill(primary := shop.roles()[0])
    cluster.start(primary)
    expect_version(shop, NEW)

    assert shop.run("select body from notes order by 1", **web) == ["apa", "Zebra", "ära"]
    assert shop.run("table notes") == []
    assert shop.run("select count(*) from jobs.queue", **reader) == [100]
    assert shop.run("select tableowner from pg_tables where tablename = 'queue'") == ["web"]
    settings = "select current_setting(unnest('{work_mem,lock_timeout,timezone}'::text[]))"
    assert shop.run(settings, **web) == ["7MB", "9s", "Japan"]
    assert shop.run("select lo_get(77), bt_index_check('notes_body_key'), pg_stat_statements_reset()") == [b"large"]
    current = "datcollversion = pg_database_collation_actual_version(oid)"
    assert shop.run(f"select {current} from pg_database where datname = 'shop'") == [True]
    with shop.connect(**web):
        assert HOST in shop.run("select host(client_addr) from pg_stat_activity where usename = 'web'", **dba)
    shop.run("select lo_creat(-1)", **web)
    shop.run("revoke clerks from web")
    assert shop.run("select proconfig from pg_proc where proname = 'plain'") == [["search_path=public"]]
    shop.run("drop function plain cascade; drop extension unaccent")
    for login, sql in (web, "table notes"), (web, "select lo_create(0)"), (reader, "set role kintsugi_reader"):
        with pytest.raises(errors.InsufficientPrivilege):
            shop.run(sql, **login)
    eventually("the lost slot", lambda: shop.info()["postgres"].get("lost_slots") == ["feed"])
    cluster.ask("backup", "create", str(cluster.folder / "vault"), "--space", "shop")
    cluster.ask("backup", "restore", str(cluster.folder / "vault"), "--space", "shop", "--as", "copy")


@with_newer
def test_logins_views_and_backups_work_after_an_upgrade_as_before(cluster, user, subtests):
    shop = old_space(cluster, "--copies=1", "--allow-roles", "--extensions", "amcheck,pg_stat_statements")
    web, dba = user("web", "connect"), user("dba", "admin", "*")
    shop.run("""create role spare login; grant execute on function pg_stat_statements_reset to web;
        create view stopper as select pg_cancel_backend(pid) from pg_stat_activity where usename = 'web'""")
    versions = "select extversion from pg_extension order by extname"
    upgrade(shop)
    with subtests.test("a login that is no user's"):
        shop.run("drop role spare")
        with pytest.raises(errors.InsufficientPrivilege):
            shop.run("alter role web connection limit 0")
    with subtests.test("a view that signals"), shop.connect(**web):
        assert shop.run("table stopper", **dba) == [True]
    with subtests.test("the catalog"):
        damage = "select msg from pg_class, verify_heapam(oid) where relkind in ('r', 't')"
        assert shop.run_directly(shop.roles()[0], damage) == []
    with subtests.test("a backup"):
        before = shop.run(versions)
        cluster.ask("backup", "create", str(cluster.folder / "vault"), "--space", "shop")
        cluster.ask("backup", "restore", str(cluster.folder / "vault"), "--space", "shop", "--replace")
        assert shop.run(versions) == before
        assert shop.run("select has_function_privilege('pg_stat_statements_reset'::regproc, 'execute')", **web) == [
            True
        ]


# ICU sorts this emoji before the letters from version 76 on, and after them until then.
WORDS = (
    "create table words as select p || n as s from unnest(array['a', 'z', chr(129769)]) p, generate_series(1, 200) n"
)


@with_newer
@pytest.mark.parametrize("locale", ["C", "en-US"])
def test_indexes_agree_with_their_tables_after_an_upgrade(cluster, subtests, locale):
    shop = old_space(cluster, "--copies=1", "--locale", locale)
    shop.run(f"""{WORDS}; create schema app; create type pair as (s text collate "en-x-icu", n int);
        create type span as range (subtype = text);
        alter database shop set search_path = app, public; alter database shop set timezone = 'Japan';
        create function app.fold(text) returns text return upper($1) || to_timestamp(0);
        create function public.fold(text) returns text return lower($1);
        create function key(text) returns text immutable language plpgsql set work_mem = '5MB'
          as 'begin return app.fold($1); end';
        create table x as select s, to_jsonb(s) as j, (s, 1)::pair as p, span(s, s, '[]') as r from words""")
    lookups = {
        "(j)": "j = o.j",
        "(p)": "p = o.p",
        "(r)": "r = o.r",
        '(key(s) collate "en-x-icu")': 'key(s) collate "en-x-icu" = key(o.s)',
        """(s collate "C") where s < 'm' collate "en-x-icu" """: """s < 'm' collate "en-x-icu" """,
    }
    for index in lookups:
        shop.run(f"create index on x {index}")
    upgrade(shop)
    for index, condition in lookups.items():
        with subtests.test(index):
            query = f"select sum((select count(*) from x where {condition})) from x o where s like '%0'"
            scanned = shop.run(query, options="-cenable_indexscan=off -cenable_bitmapscan=off")
            assert shop.run(query, options="-cenable_seqscan=off") == scanned
    assert shop.run("select proconfig from pg_proc where proname = 'key'") == [["work_mem=5MB"]]


@with_newer
def test_indexes_follow_the_new_stemmers_and_accent_rules(cluster):
    shop = old_space(cluster, "--copies=1", "--extensions", "unaccent")
    # Hides a change of ICU, which would rebuild them anyway.
    shop.run_directly(shop.roles()[0], 'alter collation "sv-x-icu" rename to hidden')
    matches = "to_tsvector('english', s) @@ plainto_tsquery('english', 'added')"
    shop.run(f"""create function plain(text) returns text immutable return unaccent($1);
        create table x as select 'added 1½' as s; create table y as table x; create index on y (s) where {matches};
        create index on x (plain(s)); create index on x using gin (to_tsvector('english', s));
        insert into y values ('add')""")
    upgrade(shop)
    for rows in f"x where {matches}", f"y where {matches}", "x where plain(s) = plain('added 1½')":
        query = f"select count(*) from {rows}"
        scanned = shop.run(query, options="-cenable_indexscan=off -cenable_bitmapscan=off")
        assert shop.run(query, options="-cenable_seqscan=off") == scanned


@with_newer
def test_an_upgrade_leaves_no_row_in_the_wrong_partition(cluster):
    shop = old_space(cluster, "--copies=1", "--locale", "en-US")
    shop.run(f"""{WORDS}; create table x (s varchar) partition by range (s);
        create table early partition of x for values from (minvalue) to ('m') partition by hash (s);
        create table hashed partition of early for values with (modulus 1, remainder 0) partition by list (lower(s));
        create table listed partition of hashed for values in ('a1', 'a2', null);
        create table rest partition of hashed default; create table late partition of x default;
        insert into x table words; insert into x values (null)""")
    result = outcome(begin(shop))
    # Only if the two versions have different ICUs.
    if result["stage"] != "done":
        assert "rows of public.late belong in another partition" in result["obstacles"][0]
        expect_version(shop, OLD)
        shop.run("alter table x detach partition late; create table later partition of x default")
        upgrade(shop)
        shop.run("insert into x table late")
    assert shop.run("select sum((select count(*) from x where s = words.s)) from words") == [600]
    assert shop.run("select indexname from pg_indexes where schemaname = 'public'") == ["t_pkey"]


# It fails if the superuser calls it.
GUARDED = """create function guarded(text) returns bool immutable language plpgsql as $$ begin
    if (select rolsuper from pg_roles where rolname = current_user) then raise 'called as the superuser'; end if;
    return $1 <> 'bad'; end $$"""


@with_newer
def test_no_check_of_a_domain_runs_as_the_superuser(cluster):
    shop = old_space(cluster, "--copies=1", "--locale", "en-US")
    shop.run(f"""{GUARDED}; create domain tag as text check (guarded(value));
        create domain plain as text check (1 / (current_user <> 'kintsugi_admin')::int = 1);
        create type pair as (first tag, second plain);
        create table post (tags tag[] default '{{new}}', words plain[] default '{{a}}', p pair default '(a,b)');
        insert into post default values; alter table post add column later tag[] default '{{old}}';
        create view tagged as select '{{x}}'::tag[]; create index on post (guarded(tags[1]));
        create table parts (tags tag[]) partition by list (tags);
        create table part partition of parts for values in ('{{a}}')""")
    definitions = "select pg_get_functiondef('guarded'::regproc)"
    before = shop.run(definitions)
    assert outcome(begin(shop, "--dry-run"))["stage"] == "passed"
    upgrade(shop)
    assert shop.run("select later::text from post") == ["{old}"]
    assert shop.run(definitions) == before
    assert shop.run("select evtname from pg_event_trigger order by 1") == [
        "kintsugi_borrow_own_role",
        "kintsugi_share",
        "kintsugi_warn_of_bypass",
    ]
    with pytest.raises(errors.CheckViolation):
        shop.run("select 'bad'::tag")


@with_newer
def test_a_call_that_the_load_would_evaluate_is_refused_by_name(cluster):
    shop = old_space(cluster, "--copies=1")
    shop.run(f"""{GUARDED}; create function wrapper(text) returns bool immutable return guarded('x') and $1 = '';
        create table inlined (s text, b bool generated always as (wrapper(s)) stored);
        create table folded (b bool generated always as (guarded('x')) stored)""")
    (obstacle,) = outcome(begin(shop, "--dry-run"))["obstacles"]
    assert "would call public.guarded(text) as the superuser" in obstacle
    assert "folded" in obstacle
    shop.run("drop table folded")
    upgrade(shop)
    assert shop.run("insert into inlined values ('') returning b") == [True]


@with_newer
def test_an_upgrade_that_changes_roles_is_abandoned(cluster):
    shop = old_space(cluster, "--copies=1", "--allow-roles")
    shop.run(f"""create function meddle() returns void language plpgsql as $$ begin
          if current_setting('server_version_num')::int / 10000 > {OLD} then create role stowaway; end if; end $$;
        create function key(int) returns int immutable language plpgsql set search_path = public
          as 'begin perform meddle(); return $1; end';
        insert into t values (1); create index on t (key(id))""")
    assert "new: role stowaway" in outcome(begin(shop))["obstacles"][0]
    expect_version(shop, OLD)


@with_newer
def test_a_dry_run_names_stored_words_and_functions_that_need_a_path(cluster):
    shop = old_space(cluster, "--copies=1", "--extensions", "unaccent")
    shop.run("""create function plain(text) returns text immutable language plpgsql as 'begin return unaccent($1); end';
        create function rank(text) returns int immutable language plpgsql as 'begin return (select count(*) from t); end';
        create function sound(text) returns text immutable language plpgsql as 'begin return lower($1); end';
        create table empty (s text); create index on empty (plain(s));
        create table notes (s text, words tsvector generated always as (to_tsvector('english', s)) stored);
        insert into notes values ('added'); create index on notes (rank(s));
        create table other as select 'a' as s; create index on other (sound(s))""")
    result = outcome(begin(shop, "--dry-run"))
    repairs = [obstacle.rpartition(": ")[2] for obstacle in result["obstacles"]]
    assert repairs == [f"ALTER FUNCTION public.{name}(text) SET search_path = public" for name in ("plain", "rank")]
    assert outcome(begin(shop))["stage"] == "abandoned"
    shop.run(";".join(repairs))
    (loss,) = upgrade(shop)["losses"]
    assert "public.notes.words" in loss
    shop.run(loss.rpartition(": ")[2] + "; analyze")
    assert shop.run("select s from notes where words @@ plainto_tsquery('english', s)") == ["added"]


@with_newer
def test_a_dry_run_names_the_functions_of_materialized_views_and_statistics(cluster):
    shop = old_space(cluster, "--copies=1", "--extensions", "unaccent")
    shop.run("""create function counted() returns int language plpgsql as 'begin return (select count(*) from t); end';
        create function nested() returns int language sql as 'select 1 from "t"';
        create function qualified() returns int language sql as 'select public.nested() from public.t';
        create function unused() returns int language sql as 'select 1 from t';
        create function plain(text) returns text immutable language plpgsql as 'begin return unaccent($1); end';
        insert into t values (1); create view totals as select counted(), qualified();
        create materialized view report as table totals;
        create table person as select 'a' as name; create statistics names on (plain(name)) from person""")
    repairs = [obstacle.rpartition(": ")[2] for obstacle in outcome(begin(shop, "--dry-run"))["obstacles"]]
    needy = ["counted()", "nested()", "plain(text)"]
    assert repairs == [f"ALTER FUNCTION public.{name} SET search_path = public" for name in needy]
    shop.run(";".join(repairs))
    upgrade(shop)
    shop.run("refresh materialized view report; analyze")


@with_newer
def test_a_dry_run_follows_the_views_policies_and_operators_that_a_function_names(cluster):
    shop = old_space(cluster, "--copies=1")
    shop.run("""insert into t values (1);
        create function viewed() returns int language sql as 'select 1 from t';
        create function guarding() returns bool language sql as 'select true from t';
        create function operating(int, int) returns int language sql as 'select 1 from t';
        create function unused() returns int language sql as 'select 1 from t';
        create view "Inner View" as select viewed() as n; create view spare as select unused();
        create operator ### (function = operating, leftarg = int, rightarg = int);
        create table guarded as select 1 as m; create policy everyone on guarded using (guarding());
        alter table guarded enable row level security, force row level security;
        create function outermost() returns int language sql
          as 'select n operator(public.###) m from public."Inner View", public.guarded';
        create materialized view report as select outermost()""")
    repairs = [obstacle.rpartition(": ")[2] for obstacle in outcome(begin(shop, "--dry-run"))["obstacles"]]
    needy = ["guarding()", "operating(integer,integer)", "viewed()"]
    assert [repair for repair in repairs if "outermost" not in repair] == [
        f"ALTER FUNCTION public.{name} SET search_path = public" for name in needy
    ]
    shop.run(";".join(repairs))
    upgrade(shop)
    shop.run("refresh materialized view report")


@with_newer
def test_a_dry_run_names_a_function_whose_names_would_find_something_else(cluster):
    shop = old_space(cluster, "--copies=1", "--extensions", "citext")
    shop.run("""create function is_admin(r citext) returns bool immutable language plpgsql
          as $$begin return r = 'admin'; end$$;
        create table member as select 'Admin'::citext as role; create index on member (is_admin(role));
        create function round(float8, int) returns float8 return 0; create table "Order Details" as select 1 as n;
        create function rounded() returns float8 language sql as 'select round(1::float8, 1)';
        create function quoted() returns int language sql as 'select n from "Order Details"';
        create procedure called() language sql as 'select from t';
        create function calling() returns int language plpgsql as 'begin call public.called(); return 1; end';
        create function guard(int) returns bool language sql as 'select not exists (table t)';
        create domain guarded as int check (guard(value));
        create materialized view report as select rounded(), quoted(), calling(), 1::guarded as n""")
    repairs = [obstacle.rpartition(": ")[2] for obstacle in outcome(begin(shop, "--dry-run"))["obstacles"]]
    names = sorted(repair.partition(".")[2].partition("(")[0] for repair in repairs)
    assert names == ["called", "guard", "is_admin", "quoted", "rounded"]
    shop.run(";".join(repairs))
    upgrade(shop)
    shop.run("refresh materialized view report")
    assert shop.run("select count(*) from member where is_admin(role)", options="-cenable_seqscan=off") == [1]


@with_newer
def test_a_dry_run_lists_the_obstacles_and_ends_no_session(cluster):
    shop = old_space(cluster, "--extensions", "old_snapshot", "--set", "max_prepared_transactions=2")
    shop.run("create view outdated as select checkpoints_timed from pg_stat_bgwriter; create table odd (f regproc)")
    shop.run("begin; insert into t values (1); prepare transaction 'open'")
    with shop.connect() as session:
        obstacles = "\n".join(outcome(begin(shop, "--dry-run"))["obstacles"])
        print(obstacles)
        for name in "'open'", "outdated", "old_snapshot", "node 1", "node 2", "node 3":
            assert name in obstacles
        session.execute("commit prepared 'open'")
        session.execute("drop view outdated")
        shop.alter("--drop-extensions", "old_snapshot")
        assert "public.odd.f" in outcome(begin(shop))["obstacles"][0]
        session.execute("drop table odd")
        assert outcome(begin(shop, "--dry-run"))["stage"] == "passed"
        session.execute("table t")
    expect_version(shop, OLD)


# By the directories of the primary and of a standby.
STEPS = {
    "checking": lambda primary, _: (primary / "upgrade/data/postmaster.pid").exists(),
    "stopping": lambda primary, _: not (primary / "run/.s.PGSQL.5432").exists(),
    "dumping": lambda primary, _: (primary / "upgrade/run/.s.PGSQL.5433").exists(),
    "restoring": lambda primary, _: has_printed(primary, "Restoring global"),
    "copying": lambda primary, _: has_printed(primary, "Copying user"),
    "adopting": lambda primary, _: (primary / "data.kept").exists(),
    "cloning": lambda _, standby: (standby / "data.new").exists(),
    "following": lambda _, standby: (standby / "data.kept").exists(),
    "serving": lambda primary, _: (
        int((primary / "data/PG_VERSION").read_text()) == NEW and not (primary / "data.kept").exists()
    ),
}


@with_newer
@pytest.mark.parametrize(
    ("victim", "strategy"), [("primary", "consensus"), ("standby", "in-sync"), ("all", "consensus")]
)
def test_a_node_is_killed_at_each_step(cluster, victim, strategy):
    shop = old_space(cluster, "--strategy", strategy)
    with writing(shop) as check:
        for step, is_reached in STEPS.items():
            primary, standby, other = shop.roles()
            victims = {"primary": [primary], "standby": [standby], "all": NODES}[victim]
            process = begin(shop, node=other)
            reach(functools.partial(is_reached, shop.path(primary), shop.path(standby)))
            cluster.kill(*victims)
            process.kill()
            process.communicate()
            if victim != "all":
                check()
            cluster.start(*victims)
            check()
            result = shop.info()["postgres"]["upgrade"]
            print(step, result)
            expect_version(shop, {"done": NEW, "abandoned": OLD}[result["stage"]])
            if result["stage"] == "done":
                break
        # The kill in the last step but one races with the end.
        assert result["stage"] == "done" and step in ("following", "serving")


@with_newer
def test_a_standby_that_dies_between_its_renames_leaves_no_clone(cluster):
    shop = old_space(cluster, "--strategy", "in-sync")
    with writing(shop) as check:
        _, standby, other = shop.roles()
        copy = shop.path(standby)
        process = begin(shop, node=other)
        reach((copy / "data.new").exists)
        cluster.kill(standby)
        (copy / "data").rename(copy / "data.kept")
        assert outcome(process)["stage"] == "abandoned"
        check()
        cluster.start(standby)
        expect_version(shop, OLD)


@with_newer
def test_other_commands_are_refused_and_a_dead_command_changes_nothing(cluster, refusal):
    shop = old_space(cluster, "--strategy", "primary-backup")
    with writing(shop):
        primary, standby, _ = shop.roles()
        process = begin(shop)
        with held_in_conversion(shop, primary):
            process.kill()
            process.communicate()
            assert "under way" in refusal("space", "upgrade", "shop", "--to", str(NEW))
            assert "under way" in refusal("space", "alter", "shop", "--copies", "2")
            assert "under way" in refusal("space", "rebuild", "shop", "--node", str(standby))
            assert "is being upgraded" in refusal("transfer", "--group", "shop", "--to", str(standby))
            status = command(cluster, "status").communicate()[0]
            print(status)
            assert "repaired" not in status
            assert "is being upgraded" in status and shop.info().get("leader") is None
            backup = command(cluster, "backup", "create", cluster.folder / "vault", "--space", "shop")
        expect_version(shop, NEW)
    print(backup.communicate(timeout=TIMEOUT), cluster.say("incidents"))
    if backup.returncode == 0:
        cluster.ask("backup", "restore", str(cluster.folder / "vault"), "--space", "shop", "--as", "copy")


@with_newer
def test_pg_upgrade_dies_a_node_stops_and_the_space_is_dropped(cluster):
    shop = old_space(cluster)
    with writing(shop):
        primary, process = shop.roles()[0], begin(shop)
        with held_in_conversion(shop, primary) as pid:
            os.kill(pid, signal.SIGKILL)
        assert "pg_upgrade failed" in outcome(process)["obstacles"][0]
        expect_version(shop, OLD)

        primary, standby, _ = shop.roles()
        process = begin(shop, node=standby)
        with held_in_conversion(shop, primary):
            cluster.stop(primary)
        assert outcome(process)["stage"] == "abandoned"
        cluster.start(primary)
        expect_version(shop, OLD)

    primary, process = shop.roles()[0], begin(shop)
    with held_in_conversion(shop, primary):
        cluster.ask("space", "drop", "shop")
        assert "dropped" in str(outcome(process))
        eventually("the deletion", lambda: not any(shop.path(node).exists() for node in NODES))


@with_newer
@pytest.mark.skipif(os.geteuid() != 0, reason="mounting needs root")
@pytest.mark.parametrize("disks", [600])
def test_a_disk_fills(cluster):
    shop = old_space(cluster)
    with writing(shop) as check:
        with cluster.disks[shop.roles()[1]].filled(leaving=130 << 20):
            assert "more free disk" in str(outcome(begin(shop, "--dry-run")))
        for role in range(2):
            nodes, process = shop.roles(), begin(shop)
            with contextlib.ExitStack() as full:
                with held_in_conversion(shop, nodes[0]):
                    full.enter_context(cluster.disks[nodes[role]].filled(leaving=4 << 20))
                result = outcome(process)
                print(result)
                assert result["stage"] == "abandoned"
                check()
            expect_version(shop, OLD)
        upgrade(shop)


@with_newer
def test_the_archive_restores_moments_before_and_after(cluster, monkeypatch):
    def archived_moment():
        now = int(time.time()) + 1

        def is_archived():
            spaces = (
                json.loads(command(cluster, "backup", "status", "--json").communicate()[0])
                .get("archive", {})
                .get("spaces", [])
            )
            return [
                period
                for row in spaces
                if row["name"] == "shop"
                for period in row["periods"]
                if period["until_ms"] > now * 1000
            ]

        eventually("the archive", is_archived)
        return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(now))

    monkeypatch.setitem(ENVIRONMENT, "KINTSUGI_POSTGRES_BIN", f"{OLDER}:{NEWER}")
    shop = old_space(cluster, "--copies", "1")
    (cluster.folder / "key").write_text(os.urandom(32).hex())
    target = [str(cluster.folder / "vault"), "--key-file", str(cluster.folder / "key")]
    cluster.ask("backup", "schedule", *target, "--continuous")
    moments = {}
    for version in OLD, NEW:
        if version == NEW:
            upgrade(shop)
        archived_moment()
        shop.run(f"insert into t values ({version})")
        moments[version] = archived_moment()
    for version, moment in moments.items():
        shop.name = f"at{version}"
        cluster.ask("backup", "restore", *target, "--space", "shop", "--at", moment, "--as", shop.name)
        assert (shop.version, shop.run("table t")) == (version, sorted({OLD, version}))
