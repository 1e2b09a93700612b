"""Damage and changes that PostgreSQL's own tools do not report."""

import os
import subprocess
import time

import pytest

from harness.nodes import eventually

pytestmark = pytest.mark.long


def flip(file, offset):
    with file.open("r+b") as opened:
        opened.seek(offset)
        opened.write(bytes([file.read_bytes()[offset] ^ 1]))


def checkpoint(space):
    primary, *standbys = space.roles()
    space.run_directly(primary, "checkpoint")
    (end,) = space.run("select pg_current_wal_flush_lsn()")
    query = f"select 1 where pg_last_wal_replay_lsn() >= '{end}'"
    for node in standbys:
        eventually("the replay", lambda node=node: space.run_directly(node, query))
        space.run_directly(node, "checkpoint")


def settled_file(space, node):
    space.run("insert into t select generate_series(1, 10000)")
    space.run("vacuum (freeze, analyze) t")
    checkpoint(space)
    return space.path(node) / "data" / space.run("select pg_relation_filepath('t')")[0]


def test_new_pages_and_the_owners_settings_are_no_damage(cluster, create):
    space = create("--set", "shared_buffers=1MB")
    space.run("""create table g as select point(n, n) p from generate_series(1, 30000) n;
        create index on g using gist (p); create index on g using hash ((p[0]));
        alter database other set local_preload_libraries = absent""")
    before = [node["damaged"] for node in cluster.ask("scrub")["nodes"]]
    assert [node["damaged"] for node in cluster.ask("scrub", "--now")["nodes"]] == before


def test_a_scrub_sends_the_standbys_no_padding(cluster, shop):
    (before,) = shop.run("select pg_current_wal_insert_lsn()::text")
    cluster.ask("scrub", "--now")
    assert shop.run(f"select pg_current_wal_insert_lsn() - '{before}'")[0] < 4 << 20


def test_a_file_without_checksums_that_the_disk_cannot_read_is_found(cluster, shop):
    if os.geteuid():
        pytest.skip("needs root")
    node = shop.roles()[1]
    file = shop.path(node) / "data/pg_xact/unreadable"
    file.touch()
    # Reading the start of a process's memory gives EIO.
    subprocess.run(["mount", "--bind", f"/proc/{os.getpid()}/mem", file], check=True)
    with file.open("rb") as held:
        try:
            cluster.ask("scrub", "--now")
        finally:
            subprocess.run(["umount", "--lazy", os.readlink(f"/proc/self/fd/{held.fileno()}")], check=True)
    eventually("the repair", lambda: not file.exists())
    shop.roles()


def test_a_page_from_the_future_is_not_cloned_and_is_repaired(cluster, shop):
    a, b, _ = shop.roles()
    file = settled_file(shop, a)
    flip(file, 1)
    cluster.stop(b)
    (shop.path(b) / "rewinding").touch()
    cluster.start(b, waits=False)
    eventually("the refusal", lambda: "the primary has a corrupt page" in cluster.log(b))
    cluster.ask("scrub", "--now")
    assert shop.roles()[0] != a
    assert file.read_bytes()[1] == 0


def test_a_lost_file_that_the_replay_has_created_again_is_found(cluster, shop):
    node = shop.roles()[1]
    file = settled_file(shop, node)
    cluster.stop(node)
    file.unlink()
    cluster.start(node)
    shop.run("insert into t values (0)")
    eventually("the replay", file.exists)
    cluster.ask("scrub", "--now")
    shop.roles()
    assert shop.run_directly(node, "select count(*) from t") == [10001]


@pytest.mark.parametrize("name", ["pg_filenode.map", "PG_VERSION"])
def test_a_primary_whose_database_takes_no_login_gives_way(create, name):
    space = create()
    a = space.roles()[0]
    flip(settled_file(space, a).with_name(name), 0)
    eventually("the handover", lambda: space.roles()[0] != a)
    assert space.run("select count(*) from t") == [10000]


def test_lost_commits_behind_a_damaged_record_are_admitted_and_kept(cluster, create):
    space = create("--strategy", "primary-backup")
    a, b, c = space.roles()
    space.run("create table words (word text)")
    checkpoint(space)
    with space.without_wal(a, b, c):
        for word in ("the first word", "the last word"):
            space.run(f"insert into words values ('{word}')", a)
        # The primary records once a second how far its replies have gone.
        time.sleep(2)
        cluster.kill(a)
    assert space.run("table words", b) == []
    for segment in (space.path(a) / "data/pg_wal").glob("0*"):
        if (offset := segment.read_bytes().find(b"the first word")) >= 0:
            flip(segment, offset)
    cluster.start(a)
    space.roles()
    assert space.info()["postgres"]["wal_bytes_lost"] > 0
    assert space.failovers()[-1]["writes_lost"] is None
    (listed,) = cluster.ask("quarantine", "list")["wal"]
    assert any(b"the last word" in file.read_bytes() for file in (cluster.folder / str(a) / listed["path"]).iterdir())


def test_a_restore_keeps_the_meaning_of_built_in_names(cluster, create, tmp_path):
    space = create("--copies=1")
    space.run("""create view v as select concat('x'::text, null::text), array[1] @> array[1] as has;
        create table g (a int[], n int generated always as (array_length(a, 1)) stored); insert into g values ('{}');
        create table d as select date '2020-01-02';
        create function concat(text, text) returns text return $1 || $2;
        create function array_length(int[], int) returns int immutable return 0;
        create function never(int[], int[]) returns bool return false;
        create operator @> (leftarg = int[], rightarg = int[], function = never);
        create domain date as timestamp; create function abs(int) returns int immutable return 7;
        alter database other set search_path = public, pg_catalog""")
    # These need the database's path.
    space.run("""create function seven(int) returns int immutable language sql as 'select abs($1)';
        create function odd(int) returns bool immutable language sql as 'select never(array[$1], null)';
        create table s (a int, b int generated always as (seven(a)) stored); insert into s values (1);
        create index on s (odd(a))""")
    cluster.ask("backup", "create", str(tmp_path), "--space", "other")
    cluster.ask("backup", "restore", str(tmp_path), "--space", "other", "--replace")
    assert space.run("select (v.*, n, d.*, b)::text from v, g, d, s") == ["(x,t,,2020-01-02,7)"]
