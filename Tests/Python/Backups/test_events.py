"""`--before` has every earlier write, or says that it is a guess."""

import os
import random
import subprocess
import tempfile
import time
from contextlib import closing
from pathlib import Path

import psycopg
import pytest
from archiving import Objects, Rows, StockRows, archived, every_kind, moment, opened, serving, write

from harness.nodes import ENVIRONMENT, HOST, eventually
from harness.testing import PORT, Command, one_node

REDIS = PORT + 1
VICTIMS, OLD = range(240), range(500, 505)


def test_an_emptied_table_comes_back_from_its_first_deleted_row(tmp_path, key):
    target = (tmp_path / "vault", *key)
    with one_node(tmp_path / "k", PORT) as kintsugi, Rows.create(kintsugi, "shop").connect(REDIS) as session:
        session.execute("insert into items select generate_series(0, 3999)")
        session.execute("create table settings (name text primary key, price numeric(9, 2), note text default 'a, (')")
        session.execute("insert into settings values ('only')")
        kintsugi("backup", "schedule", *target, "--continuous")
        archived(kintsugi, "shop")
        for customer in range(20):
            session.execute(f"delete from items where id % 20 = {customer}")
        session.execute("alter table settings rename column note to remark")
        session.execute("alter table settings add constraint cheap check (price < 5)")
        session.execute("alter table settings drop constraint cheap")
        session.execute("alter table settings drop column price")
        session.execute("delete from settings")
        session.execute("create table drafts (id int); insert into drafts values (1)")
        with session.transaction():
            session.execute("drop table drafts")
            session.execute("create table options (name text)")
        archived(kintsugi, "shop")
        *deletions, column, emptied, dropped = kintsugi("backup", "events", *target)["events"]
        assert dropped["description"] == "DROP TABLE drafts"
        assert sum(event["count"] for event in deletions) == 4000
        assert column["description"] == "ALTER TABLE settings DROP COLUMN price"
        assert emptied["description"].startswith("TRUNCATE settings")
        pasted = deletions[0]["id"] + " \r"
        kintsugi("backup", "restore", *target, "--space", "shop", "--before", pasted, "--as", "old")
        assert Rows(kintsugi, "old").read(REDIS) == set(range(4000))


def test_a_table_that_is_dropped_at_once_is_listed_and_unlogged_ones_are_named(tmp_path, key):
    target = (tmp_path / "vault", *key)
    with one_node(tmp_path / "k", PORT) as kintsugi, StockRows.create(kintsugi, "shop").connect(REDIS) as session:
        session.execute("create unlogged table scratch (id int)")
        kintsugi("backup", "schedule", *target, "--continuous")
        archived(kintsugi, "shop")
        session.execute("create table brief (id int); insert into brief values (1); insert into items values (1)")
        session.execute("drop table brief")
        archived(kintsugi, "shop")
        # The base has switched to the next segment of WAL, whose padding is not stored.
        assert sum(path.stat().st_size for path in target[0].glob("log/*")) < 2 << 20
        [event] = kintsugi("backup", "events", *target)["events"]
        restored = kintsugi("backup", "restore", *target, "--space", "shop", "--before", event["id"], "--as", "old")
        assert restored["warnings"] == ["the unlogged tables of 'shop' come back empty: scratch"]
        with StockRows(kintsugi, "old").connect(REDIS) as old:
            assert old.execute("select id from brief").fetchall() == [(1,)]


def test_small_tables_and_columns_of_stock_postgres_are_listed(tmp_path, key):
    target = (tmp_path / "vault", *key)
    with one_node(tmp_path / "k", PORT) as kintsugi, StockRows.create(kintsugi, "shop").connect(REDIS) as session:
        session.execute("insert into items values (1), (2), (3)")
        session.execute('create table "odd one" as select 1 as "a b", 7 as price')
        kintsugi("backup", "schedule", *target, "--continuous")
        archived(kintsugi, "shop")
        for table in ["copied", "spared"]:
            session.execute(f"create table {table} (id int)")
            with session.cursor().copy(f"copy {table} from stdin") as copy:
                copy.write("1\n2\n3\n")
        session.execute("delete from spared where id < 3")
        session.execute("delete from items where id < 3")
        session.execute("create index passing on spared (id)")
        session.execute("drop index passing")
        session.execute('alter table "odd one" drop column price')
        session.execute('delete from "odd one"')
        session.execute("delete from copied")
        session.execute("create table brief (id int)")
        session.execute("drop table brief")
        archived(kintsugi, "shop")
        *events, brief = kintsugi("backup", "events", *target)["events"]
        assert brief["kind"] == "dropped table"
        assert [event["description"] for event in events] == [
            'ALTER TABLE "odd one" DROP COLUMN (number 2)',
            'DELETE FROM "odd one", 1 rows deleted',
            "DELETE FROM copied, 3 rows deleted",
        ]
        kintsugi("backup", "restore", *target, "--space", "shop", "--before", events[0]["id"], "--as", "old")
        with StockRows(kintsugi, "old").connect(REDIS) as old:
            assert old.execute('select price from "odd one"').fetchall() == [(7,)]


CLOCK = """
#include <errno.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

int gettimeofday(struct timeval *time, void *zone) {
    struct timespec now;
    int saved = errno;
    clock_gettime(CLOCK_REALTIME, &now);
    *time = (struct timeval){now.tv_sec + (access(FLAG, F_OK) ? 0 : 600), now.tv_nsec / 1000};
    errno = saved;
    return 0;
}
"""


@pytest.fixture
def ahead(monkeypatch):
    """While this file exists, PostgreSQL's clock is ten minutes ahead."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        folder.chmod(0o755)
        words = ["cc", "-shared", "-fPIC", f'-DFLAG="{folder}/ahead"', "-xc", "-", "-o", folder / "clock.so"]
        subprocess.run(words, input=CLOCK, text=True, check=True)
        for program in max(Path("/usr/lib/postgresql").glob("*/bin")).iterdir():
            (folder / program.name).write_text(f'#!/bin/sh\nLD_PRELOAD={folder}/clock.so exec {program} "$@"\n')
            (folder / program.name).chmod(0o755)
        monkeypatch.setitem(ENVIRONMENT, "KINTSUGI_POSTGRES_BIN", name)
        yield folder / "ahead"


@pytest.mark.long
def test_a_restore_that_a_wrong_clock_cuts_short_says_so(tmp_path, key, ahead):
    target = (tmp_path / "vault", *key)
    with one_node(tmp_path / "k", PORT) as kintsugi:
        shop = StockRows.create(kintsugi, "shop")
        kintsugi("backup", "schedule", *target, "--continuous")
        archived(kintsugi, "shop")
        ahead.touch()
        write(shop, [1])
        ahead.unlink()
        for _ in range(2):
            archived(kintsugi, "default")
        idle = moment()
        write(shop, [2])
        busy = moment()
        write(shop, [3])
        archived(kintsugi, "default")
        restore = ("backup", "restore", *target, "--space", "shop", "--as")
        assert "clock was wrong" in kintsugi(*restore, "idle", "--at", idle)["warnings"][0]
        [warning] = kintsugi(*restore, "short", "--at", busy)["warnings"]
        assert kintsugi(*restore, "whole", "--before", warning.split("--before ")[1].split()[0])["warnings"] == []
        assert StockRows(kintsugi, "whole").read(REDIS) == {1, 2}


def make_mistake(items, chance):
    """Deletes the victims among other writes. Returns the items that the space had just before."""
    present, fresh = {*VICTIMS, *OLD}, iter(range(1000, 2000))
    with closing(items.connect(REDIS)) as client:
        for old in OLD[: chance.choice([0, len(OLD)])]:
            items.delete(client, [old])
            items.write(client, new := next(fresh))
            present ^= {old, new}
        steps = chance.choice([1, 2, 8])
        for step in range(steps):
            items.delete(client, VICTIMS[step::steps])
            for _ in range(chance.randrange(4)):
                items.write(client, next(fresh))
    return present


@pytest.mark.long
@pytest.mark.parametrize("seed", os.environ.get("SEED", "1 2").split())
def test_mistakes_among_other_writes_in_each_kind(tmp_path, key, seed):
    target, chance = (tmp_path / "vault", *key), random.Random(seed)
    with one_node(tmp_path / "k", PORT) as kintsugi:
        spaces = every_kind(kintsugi)
        names = [items.name for items in spaces]
        for items in spaces:
            write(items, [*VICTIMS, *OLD])
        kintsugi("backup", "schedule", *target, "--continuous")
        archived(kintsugi, *names)
        expected = [make_mistake(items, chance) for items in spaces]
        archived(kintsugi, *names)
        events = kintsugi("backup", "events", *target)["events"]
        for items, present in zip(spaces, expected, strict=True):
            event = next(event for event in events if event["space"] == items.name)
            done = kintsugi("backup", "restore", *target, "--space", items.name, "--before", event["id"], "--replace")
            assert any("a guess" in warning for warning in done["warnings"]) != event["exact"]
            restored = items.read(REDIS)
            assert set(VICTIMS) <= restored, event
            assert restored == present or (not event["exact"] and not set(OLD) <= present), event


@pytest.mark.long
def test_lifecycle_rules_are_an_event_and_do_not_run_in_the_past(tmp_path, key):
    target = (tmp_path / "vault", *key)
    rule = {"Status": "Enabled", "Filter": {"Prefix": ""}, "Expiration": {"Date": "2020-01-01T00:00:00Z"}}
    with one_node(tmp_path / "k", PORT) as kintsugi:
        photos = Objects.create(kintsugi, "photos")
        write(photos, range(20))
        s3 = photos.connect(REDIS)
        later = rule | {"Expiration": {"Days": 9}}
        s3.put_bucket_lifecycle_configuration(Bucket="photos", LifecycleConfiguration={"Rules": [later]})
        kintsugi("backup", "schedule", *target, "--continuous")
        archived(kintsugi, "photos")
        # Any sooner, the deletion might have begun before the archive, and would be called a guess.
        time.sleep(2.1)
        s3.put_bucket_lifecycle_configuration(Bucket="photos", LifecycleConfiguration={"Rules": [rule]})
        eventually("the expiry", lambda: not photos.keys(s3))
        archived(kintsugi, "photos", "default")
        [event] = kintsugi("backup", "events", *target)["events"]
        assert event["count"] == 20
    recover = ("recover", "--from", *target, "--accept-loss", "--no-fence", "--dir")
    assert Command()(*recover, tmp_path / "end")["warnings"] == []
    receipt = Command()(*recover, tmp_path / "new", "--before", event["id"])
    assert receipt["warnings"] == ["the lifecycle rules of 'photos' come back disabled"]
    with serving(tmp_path, receipt, REDIS):
        assert Objects(Command("--connect", f"{HOST}:{REDIS}"), "photos").read(REDIS) == set(range(20))
        assert s3.get_bucket_lifecycle_configuration(Bucket="photos")["Rules"][0]["Status"] == "Disabled"


@pytest.mark.long
def test_the_past_has_no_later_setval_and_runs_no_jobs(tmp_path, key):
    target = (tmp_path / "vault", *key)
    with one_node(tmp_path / "k", PORT) as kintsugi, StockRows.create(kintsugi, "shop").connect(REDIS) as session:
        kintsugi("backup", "schedule", *target, "--continuous")
        archived(kintsugi, "shop")
        session.execute("create sequence ids; select setval('ids', 1000)")
        before = moment()
        session.execute("select setval('ids', 1)")
        archived(kintsugi, "shop", "default")
    with opened(*target, "--space", "shop", "--at", before) as past, psycopg.connect(past["spaces"][0]["url"]) as sql:
        assert sql.execute("select nextval('ids')").fetchone() == (1001,)
        assert sql.execute("show cron.database_name").fetchone() == ("template1",)
