"""Repairs and changes of spaces of kind postgres."""

import contextlib
import os
import shutil
import signal
import subprocess
from pathlib import Path

import psycopg
import pytest

from harness.nodes import NODES, eventually

pytestmark = pytest.mark.long


def await_incident(cluster, node, cause):
    def closed():
        return [(i["node"], i["cause"]) for i in cluster.ask("incidents")["incidents"] if i["state"] == "closed"]

    eventually(cause, lambda: (node, cause) in closed())


def test_a_transfer_and_a_graceful_stop_need_no_rebuild(cluster, shop):
    a, _, c = shop.roles()
    shop.run("insert into t values (1)")
    cluster.ask("transfer", "--group", "shop", "--to", str(c))
    assert shop.roles()[0] == c
    cluster.stop(c)
    assert shop.run("table t", a) == [1]
    cluster.start(c)
    assert "rewinding" not in cluster.log(a) + cluster.log(c)


def test_a_crashed_server_is_an_incident(cluster, shop):
    a = shop.roles()[0]
    shop.run("insert into t values (1)")
    os.kill(shop.postmaster(a), signal.SIGKILL)
    await_incident(cluster, a, "postgres failed")
    assert shop.run("table t") == [1]
    assert shop.failovers()[-1]["cause"] == "postgres failed"
    assert shop.failovers()[-1]["recovery_ms"][0] > 0


def test_a_primary_that_cannot_commit_is_not_shown_as_serving(cluster, shop):
    a, b, c = shop.roles()
    receivers = [shop.run_directly(node, "select pid from pg_stat_wal_receiver")[0] for node in (b, c)]
    for pid in receivers:
        os.kill(pid, signal.SIGSTOP)
    with pytest.raises(psycopg.OperationalError):
        shop.run("insert into t values (1)")
    eventually("the outage to show", lambda: shop.info().get("leader") is None)
    for pid in receivers:
        # The node restarts a standby that stays silent.
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGCONT)
    assert shop.roles()[0] == a
    await_incident(cluster, a, "postgres failed")


@pytest.mark.parametrize("obstacle", [None, "interrupted", "much WAL"])
def test_an_old_primary_is_rewound_unless_that_was_interrupted_or_is_costly(cluster, shop, obstacle):
    a, b, c = shop.roles()
    shop.run("insert into t values (1)")
    shop.run_directly(a, "checkpoint")
    shop.run("select")
    # A copy with less data than the primary has WAL is cloned.
    with (shop.path(a) / "data/base/ballast").open("w") as ballast:
        ballast.truncate(1 << 30)
    inode = (shop.path(a) / "data").stat().st_ino
    with shop.without_wal(a, b, c):
        shop.run_directly(a, "insert into t values (2)")
        cluster.kill(a)
    shop.run("insert into t values (3)", b)
    if obstacle == "interrupted":
        (shop.path(a) / "rewinding").touch()
    wal = shop.path(shop.info()["leader"]) / "data/pg_wal/ballast"
    with wal.open("w") as ballast:
        ballast.truncate(1100 << 20 if obstacle == "much WAL" else 0)
    cluster.start(a)
    eventually("the rows", lambda: shop.run_directly(a, "table t order by 1") == [1, 3])
    wal.unlink()
    assert ((shop.path(a) / "data").stat().st_ino != inode) == bool(obstacle)


def test_a_wiped_disk_is_cloned(cluster, shop):
    a = shop.roles()[0]
    shop.run("insert into t values (1)")
    cluster.stop(a)
    shutil.rmtree(cluster.folder / str(a))
    cluster.start(a)
    shop.roles()
    assert shop.run_directly(a, "table t") == [1]


@pytest.mark.parametrize(("role", "offset"), [(0, 8000), (1, 0)])
def test_a_corrupt_page_is_found_and_its_copy_rebuilt(cluster, shop, role, offset):
    roles = shop.roles()
    node = roles[role]
    shop.run("insert into t select generate_series(1, 1000)")
    shop.run_directly(roles[0], "checkpoint")
    shop.run("insert into t values (0)")
    eventually("the replay", lambda: shop.run_directly(node, "select 1 from t where id = 0"))
    shop.run_directly(node, "checkpoint")
    file = shop.path(node) / "data" / shop.run("select pg_relation_filepath('t')")[0]
    with file.open("r+b") as table:
        table.seek(offset)
        table.write(b"corrupt!" * 8)
    cluster.ask("scrub", "--now")
    await_incident(cluster, node, "corrupt page")
    assert shop.roles()[0] != node
    assert b"corrupt!" not in file.read_bytes()
    assert shop.run_directly(node, "select sum(id) from t") == [500500]


@pytest.mark.parametrize("role", [0, 1])
def test_a_deleted_table_file_is_found_and_its_copy_rebuilt(cluster, shop, role):
    node = shop.roles()[role]
    shop.run("insert into t values (7)")
    eventually("the replay", lambda: shop.run_directly(node, "select 1 from t where id = 7"))
    file = shop.path(node) / "data" / shop.run("select pg_relation_filepath('t')")[0]
    cluster.ask("scrub", "--now")
    file.unlink()
    cluster.ask("scrub", "--now")
    eventually("the repair", file.exists)
    assert shop.roles()[0] != node
    assert shop.run_directly(node, "table t") == [7]


def test_all_nodes_crash_during_a_transaction_with_many_savepoints(cluster, shop):
    roles = shop.roles()
    connection = shop.connect()
    connection.execute("begin;" + "".join(f"savepoint s; insert into t values ({n});" for n in range(1, 100)))
    shop.run_directly(roles[0], "checkpoint")
    shop.run("insert into t values (0)")
    for node in roles[1:]:
        eventually("the replay", lambda node=node: shop.run_directly(node, "table t"))
        shop.run_directly(node, "checkpoint")
    for node in reversed(roles):
        cluster.kill(node)
    connection.close()
    cluster.start(*NODES)
    assert shop.run("table t") == [0]


def test_settings_restart_the_copies_and_a_bad_one_stops_only_one(shop, refusal):
    shop.alter("--set", "max_connections=210")
    assert [shop.run_directly(node, "show max_connections") for node in shop.roles()] == [["210"]] * 3
    copies = {path: path.stat().st_ino for path in (shop.path(node) / "data" for node in NODES)}
    assert "absent" in refusal("space", "alter", "shop", "--set", "shared_preload_libraries=absent")
    shop.run("insert into t values (1)")
    assert "shared_preload_libraries" not in shop.info()["postgres"]["settings"]
    assert len(shop.roles()) == 3
    assert {path: path.stat().st_ino for path in copies} == copies, "a sound copy was cloned"


def test_copies_come_and_go(create):
    space = create("--copies", "1")
    space.run("insert into t values (1)")
    space.alter("--copies", "3")
    assert [space.run_directly(node, "table t") for node in space.roles()] == [[1]] * 3
    space.alter("--copies", "2", "--strategy", "in-sync", "--force")
    (surplus,) = set(NODES) - set(space.roles())
    eventually("the deletion", lambda: not (space.path(surplus) / "data").exists())
    assert space.run("table t", surplus) == [1]


def test_a_stale_copy_takes_over_only_on_request(cluster, create):
    space = create("--copies", "2", "--strategy", "in-sync")
    a, b = space.roles()
    space.run("insert into t values (1)")
    cluster.kill(b)
    space.run("insert into t values (2)", a)
    cluster.kill(a)
    cluster.start(b, waits=False)
    recover = ["space", "recover", "other", "--from", str(b), "--accept-loss"]

    def is_recovered():
        try:
            return cluster.ask(*recover)
        except subprocess.CalledProcessError:
            return False

    eventually("the recovery", is_recovered)
    assert space.run("table t", b) == [1]
    cluster.start(a)


def test_primary_backup_reports_and_keeps_what_it_loses(cluster, create):
    space = create("--strategy", "primary-backup")
    a, b, c = space.roles()
    with space.without_wal(a, b, c):
        space.run("insert into t values (1)", a)
        cluster.kill(a)
    assert space.run("table t", b) == []
    eventually("the incident", space.failovers)
    assert space.failovers()[-1]["writes_lost"] is None
    cluster.start(a)
    assert space.failovers()[-1]["wal_bytes_lost"] > 0
    (listed,) = cluster.ask("quarantine", "list")["wal"]
    kept = cluster.folder / str(listed["node"]) / listed["path"]
    waldump = Path(f"/proc/{space.postmaster(b)}/exe").resolve().with_name("pg_waldump")
    assert b"COMMIT" in subprocess.check_output([waldump, "--path", kept, *(kept / "range").read_text().split()])


def test_a_backup_restores_data_settings_and_extensions(cluster, create, tmp_path):
    space = create("--copies=2", "--strategy=in-sync", "--extensions=pg_buffercache", "--set=work_mem=9MB")
    space.run("""create extension hstore; insert into t select generate_series(1, 50000);
        select lo_from_bytea(77777, 'large'); alter table t enable row level security, force row level security""")
    space.run("""create schema app; create table app.one as select 1 as a;
        alter database other set search_path = public, app; alter role kintsugi_owner set lock_timeout = '77s'""")
    space.run("""create function f() returns int language plpgsql as 'begin return (table one); end';
        create materialized view v as select f(); create table c (a int check (f() = a)); insert into c values (1)""")
    before = space.info()
    cluster.ask("backup", "create", str(tmp_path))
    space.run("drop table t")
    cluster.ask("backup", "restore", str(tmp_path), "--space", "other", "--replace")
    space.run("alter table t disable row level security")
    assert space.run("select count(*) || encode(lo_get(77777), 'escape') || ('a=>b'::hstore -> 'a') from t") == [
        "50000largeb"
    ]
    assert space.run("show work_mem") == ["9MB"]
    assert space.run("show lock_timeout") == ["77s"]
    assert space.run("table c union all table v") == [1, 1]
    assert (space.info()["asked"], space.info()["postgres"]["extensions"]) == (before["asked"], ["pg_buffercache"])


def test_a_failed_creation_leaves_nothing(cluster, shop, refusal):
    assert "not available" in refusal("space", "create", "bad", "--kind=postgres", "--copies=1", "--extensions=none")
    eventually("the deletion", lambda: {path.name for path in cluster.folder.glob("?/postgres/*")} == {shop.folder})


def test_a_missing_postgres_is_named(cluster, shop, refusal):
    programs, flags = Path(f"/proc/{shop.postmaster(3)}/exe").resolve().parent, cluster.flags
    cluster.stop(3)
    cluster.flags = [*flags, "--postgres-bin", str(cluster.folder)]
    cluster.start(3, waits=False)
    eventually("the problem", lambda: "is missing" in shop.info()["postgres"]["copies"][2].get("problem", ""))
    assert "node 3 has none: install it" in refusal("space", "create", "bad", "--kind", "postgres")
    cluster.stop(3)
    cluster.flags = [*flags, "--postgres-bin", str(programs)]
    cluster.start(3)


def test_a_node_is_replaced_and_another_removed(cluster, shop):
    cluster.ask("transfer", "--group", "shop", "--to", "3")
    shop.run("insert into t values (1)")
    for node, options in [(4, ["--spare"]), (5, [])]:
        cluster.admit(node, *options)
        cluster.flags = []
        cluster.start(node)
        if options:
            cluster.kill(3)
            cluster.ask("node", "replace", "3", "--with", "4")
            assert sorted(shop.roles()) == [1, 2, 4]
    cluster.ask("transfer", "--group", "shop", "--to", "4")
    cluster.ask("node", "remove", "4", "--force")
    assert sorted(shop.roles()) == [1, 2, 5]
    assert shop.run_directly(5, "table t") == [1]
