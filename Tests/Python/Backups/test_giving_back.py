"""A restore gives back what was saved, takes nothing from other spaces, and loads no more than it needs."""

import os
import subprocess
import tempfile
from pathlib import Path

import psycopg
import pytest
import redis
from archiving import Keys, Objects, StockRows, archived, moment, opened, write
from restoring import Space
from scripted_s3 import scripted_s3

from harness.nodes import ENVIRONMENT, HOST, Cluster, eventually
from harness.testing import BINARY, PORT, Command, one_node

REDIS = PORT + 1


@pytest.fixture
def target(tmp_path, key):
    return tmp_path / "vault", *key


@pytest.fixture
def kintsugi(tmp_path):
    with one_node(tmp_path / "k", PORT) as command:
        yield command


def test_a_share_that_is_mounted_late_costs_nothing(tmp_path, target):
    vault, share = target[0], tmp_path / "share"
    with Cluster(BINARY, tmp_path, PORT) as cluster:
        cluster.founders = [1]
        cluster.start(1)
        kintsugi = Command("--connect", cluster.address(1, "redis"))
        write(Keys.create(kintsugi, "carts"), [1])
        kintsugi("backup", "schedule", *target, "--continuous")
        archived(kintsugi, "carts")
        kintsugi("space", "drop", "carts")
        # The archive runs when the share goes, and starts without it.
        vault.rename(share)
        vault.mkdir()
        cluster.stop(1)
        cluster.start(1)
        eventually("the report", lambda: "has lost its identity" in kintsugi.status()["archive"].get("error", ""))
        assert "has lost its identity" in kintsugi.refusal("backup", "create", f"{vault}/", *target[1:])
        assert not list(vault.glob("*/*"))
        vault.rename(tmp_path / "bare")
        share.rename(vault)
        archived(kintsugi, "default")
        kintsugi("backup", "restore", *target, "--space", "carts")
        assert Keys(kintsugi, "carts").read(REDIS) == {1}


def test_a_bucket_that_s3_has_deleted_comes_back(kintsugi, target):
    photos = Objects.create(kintsugi, "photos")
    client = photos.connect(REDIS)
    rules = [{"AllowedMethods": ["GET"], "AllowedOrigins": ["*"]}]
    client.put_bucket_cors(Bucket="photos", CORSConfiguration={"CORSRules": rules})
    kintsugi("backup", "schedule", *target, "--continuous")
    archived(kintsugi, "photos")
    client.delete_bucket(Bucket="photos")
    archived(kintsugi, "default")
    kintsugi("backup", "restore", *target, "--space", "photos")
    assert client.get_bucket_cors(Bucket="photos")["CORSRules"] == rules
    write(photos, [1])


@pytest.mark.parametrize("is_continuous", [False, True], ids=["ordinary", "continuous"])
def test_one_folder_is_restored_without_the_others_contents(tmp_path, key, monkeypatch, is_continuous):
    target = ("s3://vault", *key)
    size = 600_000
    photos = {f"{album}/{name}": os.urandom(size) for album in range(20) for name in "ab"} | {"7/small": b"note"}
    loaded = []

    def count(request):
        if request.command == "GET":
            loaded.append(len(request.carry_out()[1]))

    with scripted_s3(monkeypatch) as server, one_node(tmp_path / "k", PORT) as kintsugi:
        bucket = Space.create(kintsugi, "photos", "files", photos)
        kintsugi("files", "snapshot", "photos", "kept")
        if is_continuous:
            kintsugi("backup", "schedule", *target, "--continuous")
            archived(kintsugi, "photos")
            source = ("--at", moment())
            archived(kintsugi, "photos")
            kintsugi("backup", "unschedule")
        else:
            source = ("--id", kintsugi("backup", "create", *target)["id"])
        for name in ["7/a", "7/b", "7/small", "8/a"]:
            bucket.s3.delete_object(Bucket="photos", Key=name)
        server.script = count
        kintsugi("backup", "restore", *target, *source, "--space", "photos", "--prefix", "7/")
        del photos["8/a"]
        assert bucket.read() == photos
    assert sum(loaded) < 12 * size


def fill(client, count):
    for at in range(count):
        client.set(f"key{at}", os.urandom(50_000))


def test_a_new_space_takes_no_keys_from_another(tmp_path, monkeypatch):
    monkeypatch.setitem(ENVIRONMENT, "KINTSUGI_MAX_MEMORY", "24mb")
    restore = ("backup", "restore", tmp_path / "b")
    with one_node(tmp_path / "k", PORT) as kintsugi:
        pages, jobs = (Space.create(kintsugi, name, "cache", {}).cache() for name in ["pages", "jobs"])
        pages.config_set("maxmemory-policy", "allkeys-lru")
        fill(pages, 260)
        fill(jobs, 130)
        kintsugi("backup", "create", tmp_path / "b")
        assert "lack the memory" in kintsugi.refusal(*restore, "--space", "jobs", "--as", "old")
        kintsugi("space", "drop", "jobs")
        [warning] = kintsugi(*restore, "--space", "pages", "--as", "old")["warnings"]
        copied = Space(kintsugi, "old").cache().dbsize()
        assert copied > 50
        assert f"evicted {260 - copied} of its keys" in warning
        assert pages.dbsize() == 260

    # In a smaller cluster, the cache with a policy gets what the other one leaves.
    monkeypatch.setitem(ENVIRONMENT, "KINTSUGI_MAX_MEMORY", "16mb")
    with one_node(tmp_path / "small", PORT) as kintsugi:
        [warning] = kintsugi(*restore)["warnings"]
        assert "pages has evicted" in warning
        assert Space(kintsugi, "jobs").cache().dbsize() == 130


CONSTRAINTS = """
    create function today() returns int language sql as 'table public.calendar';
    create table calendar as select 1 as day;
    create domain future as int constraint ahead check (value > today());
    create domain small as int constraint low check (value < 100);
    create domain tag as text constraint short check (length(value) < 9);
    create table "Bookings $_$" (
        day int primary key constraint open check (day > today()), until future, seats small, tags tag[],
        note text constraint plain check (note !~ '[;''%]') no inherit);
    comment on constraint open on "Bookings $_$" is 'it''s for new ones';
    comment on constraint low on domain small is 'a bus';
    create table child (constraint plain check (note <> '')) inherits ("Bookings $_$");
    create table parts (day int constraint soon check (day > today()) constraint sane check (day < 99))
        partition by range (day);
    create table early partition of parts for values from (0) to (5);
    create table late partition of parts default;
    create table guests (day int constraint booked references "Bookings $_$");
    create table hosts (day int constraint "$_$" references "Bookings $_$");
    insert into "Bookings $_$" values (2, 2, 1, '{a}', 'x'), (9, 9, 1, null, 'y');
    insert into parts values (2), (9);
    insert into hosts values (9);
    alter table parts add constraint known check (day > 50) not valid;
    update calendar set day = 3"""
DEFINITIONS = """select conrelid::regclass || ' ' || conname, convalidated,
        replace(pg_get_constraintdef(oid), ' NOT VALID', ''), conislocal, coninhcount, obj_description(oid)
    from pg_constraint where connamespace = 'public'::regnamespace order by 1"""


def test_a_constraint_that_old_rows_fail_becomes_not_valid(kintsugi, tmp_path):
    kintsugi("space", "create", "shop", "--kind", "postgres")
    with Space(kintsugi, "shop").sql() as sql:
        sql.execute("set check_function_bodies = off")
        sql.execute(CONSTRAINTS)
        # A trigger keeps the row that its foreign key has told it to delete.
        sql.execute("""alter table guests drop constraint booked,
                add constraint booked foreign key (day) references "Bookings $_$" on delete cascade;
            create function stay() returns trigger language plpgsql as 'begin return null; end';
            create trigger stay before delete on guests for each row execute function stay();
            insert into "Bookings $_$" (day) values (7); insert into guests values (7);
            delete from "Bookings $_$" where day = 7""")
        before = sql.execute(DEFINITIONS).fetchall()
    kintsugi("backup", "create", tmp_path / "b")
    warnings = kintsugi("backup", "restore", tmp_path / "b", "--space", "shop", "--replace")["warnings"]
    assert sorted(warning.split(",")[0].split()[-1] for warning in warnings) == ["ahead", "booked", "open", "soon"]
    with Space(kintsugi, "shop").sql() as sql:
        after = sql.execute(DEFINITIONS).fetchall()
        assert [(name, *rest) for name, _, *rest in after] == [(name, *rest) for name, _, *rest in before]
        changed = {new[0] for old, new in zip(before, after, strict=True) if old != new}
        assert changed == {'"Bookings $_$" open', "- ahead", "early soon", "guests booked", "parts soon"}
        assert sql.execute('select day from "Bookings $_$" union all table parts').fetchall() == [(2,), (9,)] * 2
        with pytest.raises(psycopg.errors.CheckViolation):
            sql.execute("insert into parts values (1)")


def test_rows_may_come_back_in_other_partitions_of_a_hash(kintsugi, tmp_path):
    kintsugi("space", "create", "shop", "--kind", "postgres")
    rows = "select mood::text, number from moods order by 1, 2"
    spread = "select tableoid::regclass::text, count(*) from moods group by 1 order by 1"
    with Space(kintsugi, "shop").sql() as sql:
        # The hash of an enum depends on its OIDs. These tables take some, which the restored space will not skip.
        sql.execute("create table dropped (); drop table dropped;" * 100)
        sql.execute("create type mood as enum ('a', 'b', 'c', 'd', 'e', 'f', 'g')")
        sql.execute("create table moods (mood mood, number int) partition by hash (mood)")
        for rest in range(4):
            sql.execute(f"create table moods{rest} partition of moods for values with (modulus 4, remainder {rest})")
        sql.execute("""insert into moods select mood, generate_series(1, 1 << place::int)
            from unnest(enum_range(null::mood)) with ordinality as listed (mood, place)""")
        saved, saved_spread = sql.execute(rows).fetchall(), sql.execute(spread).fetchall()
    kintsugi("backup", "create", tmp_path / "b")
    kintsugi("backup", "restore", tmp_path / "b", "--space", "shop", "--replace")
    with Space(kintsugi, "shop").sql() as sql:
        assert sql.execute(rows).fetchall() == saved
        assert sql.execute(spread).fetchall() != saved_spread


def test_the_past_lets_any_table_be_dumped_and_evicts_nothing(kintsugi, target):
    StockRows.create(kintsugi, "shop")
    password = kintsugi("user", "add", "web", "--space", "shop", "--can", "write")["password"]
    with psycopg.connect(host=HOST, port=REDIS + 200, dbname="shop", user="web", password=password) as sql:
        sql.execute("""set role none; create table private as select 'secret' as word;
            alter table private enable row level security, force row level security""")
    kintsugi("backup", "schedule", *target, "--continuous")
    archived(kintsugi, "shop", "default")
    at = moment()
    archived(kintsugi, "shop", "default")
    with opened(*target, "--at", at) as past:
        urls = {space["name"]: space["url"] for space in past["spaces"]}
        dump = subprocess.run(["pg_dump", "-t", "private", urls["shop"]], capture_output=True, text=True, check=False)
        assert "secret" in dump.stdout, dump.stderr
        limit = int(redis.Redis.from_url(urls["default"]).config_get("maxmemory")["maxmemory"])
        assert limit > 2 * int(redis.Redis(HOST, REDIS).config_get("maxmemory")["maxmemory"])


@pytest.fixture
def public_folder():
    """PostgreSQL runs as another user if the test runs as root."""
    with tempfile.TemporaryDirectory() as name:
        Path(name).chmod(0o755)
        yield Path(name)


@pytest.mark.long
def test_the_daily_test_uses_the_nodes_postgres(tmp_path, target, public_folder):
    for program in max(Path("/usr/lib/postgresql").glob("*/bin")).iterdir():
        # A program gets its space's directory as an open file.
        script = f'#!/bin/sh\nreadlink /proc/$$/fd/* >> {public_folder}/used\nexec {program} "$@"\n'
        (public_folder / program.name).write_text(script)
        (public_folder / program.name).chmod(0o755)
    (public_folder / "used").touch()
    (public_folder / "used").chmod(0o666)
    with Cluster(BINARY, tmp_path, PORT) as cluster:
        cluster.founders = [1]
        cluster.flags = [f"--postgres-bin={public_folder}"]
        cluster.start(1)
        kintsugi = Command("--connect", cluster.address(1, "redis"))
        StockRows.create(kintsugi, "shop")
        kintsugi("backup", "schedule", *target, "--continuous", "--every", "10s")
        assert "error" not in eventually("the test", lambda: kintsugi.status().get("last_verified"))
    assert "kintsugi-replay." in (public_folder / "used").read_text()
