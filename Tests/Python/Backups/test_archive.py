"""The commands of the continuous archive, on one node."""

import urllib.request

import psycopg
import pytest
import redis
from archiving import Keys, Objects, Rows, StockRows, archived, incidents, moment, opened, utc, write
from scripted_s3 import scripted_s3

from harness.nodes import HOST, eventually
from harness.testing import PORT, Command, one_node, run

REDIS = PORT + 1


@pytest.fixture
def target(tmp_path, key):
    return tmp_path / "vault", *key


@pytest.fixture
def kintsugi(tmp_path):
    with one_node(tmp_path / "k", PORT) as command:
        yield command


def test_a_moment_is_opened_restored_or_refused(kintsugi, target):
    assert "--key-file" in kintsugi.refusal("backup", "schedule", target[0], "--continuous")
    kintsugi("backup", "schedule", *target, "--continuous")
    archived(kintsugi, "default")
    carts = Keys.create(kintsugi, "carts")
    period = archived(kintsugi, "carts")["carts"]["periods"][0]
    write(carts, [1])
    carts.connect(REDIS).set("brief", "x", px=8000)
    first = moment()
    write(carts, [2])
    kintsugi("space", "drop", "carts")

    restore = ("backup", "restore", *target, "--space", "carts")
    early = kintsugi.refusal(*restore, "--at", "10m ago")
    assert f"the nearest moment is {utc(period['from_ms'] / 1000)}" in early
    assert "cannot be restored to" in kintsugi.refusal(*restore, "--at", "2200-01-01T00:00:00+01:00")
    assert "--at takes a time" in kintsugi.refusal(*restore, "--at", "2026-02-30 10:00")
    assert "no space 'cart'" in kintsugi.refusal("backup", "restore", *target, "--space", "cart", "--at", first)

    [event] = kintsugi("backup", "events", *target)["events"]
    assert (event["space"], event["kind"]) == ("carts", "dropped space")
    assert "it had not been dropped or replaced yet" in kintsugi.refusal(*restore, "--at", moment())
    assert "is no event" in kintsugi.refusal(*restore, "--before", event["id"][:-2] + event["id"][-1])
    kintsugi(*restore)
    assert carts.read(REDIS) == {1, 2}
    assert "already has carts" in kintsugi.refusal(*restore, "--at", first)
    write(carts, [3])
    assert kintsugi(*restore, "--at", first, "--replace")["as_of"] == [{"space": "carts", "time": first}]
    assert carts.read(REDIS) == {1}
    # The restore has waited for the archive, so it can be undone too.
    [replaced] = eventually("the upload of its event", lambda: kintsugi("backup", "events", *target)["events"][1:])
    kintsugi(*restore, "--before", replaced["id"], "--as", "undone")
    assert Keys(kintsugi, "undone").read(REDIS) == {1, 2, 3}
    actions = [action for incident in incidents(kintsugi, "restored") for action in incident["actions"]]
    assert f"restored carts as of {first}; later writes to it were given up" in actions

    # The copy's clock starts at its moment, so a key that has expired since is there.
    eventually("the expiry", lambda: not carts.connect(REDIS).exists("brief"))
    with opened(*target, "--space", "carts", "--at", first) as past:
        assert sorted(redis.from_url(past["spaces"][0]["url"]).keys()) == [b"1", b"brief", b"{dice}"]

    archived(kintsugi, "carts")
    with urllib.request.urlopen(f"http://{HOST}:{REDIS + 400}/metrics") as response:
        metrics = response.read().decode()
    assert 'kintsugi_archive_restorable_from_seconds{space="carts"}' in metrics
    assert "kintsugi_archive_failing 0" in metrics


def test_a_moment_that_has_just_passed_is_waited_for(tmp_path, target):
    with one_node(tmp_path / "k", PORT) as kintsugi:
        wide = Keys.create(kintsugi, "wide", "--shards", 3)
        kintsugi("backup", "schedule", *target, "--continuous")
        archived(kintsugi, "wide")
        restore = ("backup", "restore", *target, "--space", "wide")
        write(wide, [1])
        kintsugi(*restore, "--at", moment(), "--as", "recent")
        assert Keys(kintsugi, "recent").read(REDIS) == {1}

        write(wide, [2])
        wide.destroy(wide.connect(REDIS))
        [event] = eventually("the event", lambda: kintsugi("backup", "events", *target)["events"])
        kintsugi(*restore, "--before", event["id"], "--replace")
        assert wide.read(REDIS) == {1, 2}

    # Nothing archives any more, so the wait ends. The archive's end could hold the very mistake, and is not advised.
    refusal = Command().refusal("backup", "open", *target, "--at", moment())
    assert "the nearest moment is" in refusal
    assert "latest" not in refusal


def test_a_schedule_archives_the_last_writes_before_it_ends_or_moves(kintsugi, target, tmp_path, key):
    carts = Keys.create(kintsugi, "carts")
    other = (tmp_path / "other", *key)
    kintsugi("backup", "schedule", *target, "--continuous")
    for item, (ending, last) in enumerate([(["schedule", *other, "--continuous"], target), (["unschedule"], other)]):
        archived(kintsugi, "carts")
        write(carts, [item])
        written = moment()
        kintsugi("backup", *ending)
        kintsugi("backup", "restore", *last, "--space", "carts", "--at", written, "--as", f"copy{item}")
        assert Keys(kintsugi, f"copy{item}").read(REDIS) == set(range(item + 1))


@pytest.mark.parametrize("kind", [Rows, StockRows])
def test_events_name_the_tables_and_leave_ordinary_work_out(kintsugi, target, kind):
    rows = kind.create(kintsugi, "shop")
    kintsugi("backup", "schedule", *target, "--continuous")
    archived(kintsugi, "shop")
    with rows.connect(REDIS) as session:
        for table in ["orders", "lines", "renamed"]:
            session.execute(f"create table {table} (id int primary key, text text)")
            session.execute(f"insert into {table} select n, repeat('x', 200) from generate_series(1, 2000) n")
        archived(kintsugi, "shop")
        session.execute("delete from orders where id = 1")
        session.execute("alter table renamed rename to kept")
        with session.transaction(force_rollback=True):
            session.execute("delete from kept")
        session.execute("vacuum")
        session.execute("delete from orders where id > 500")
        session.execute("truncate lines")
        archived(kintsugi, "shop")
        session.execute("drop table orders")
    archived(kintsugi, "shop")
    events = kintsugi("backup", "events", *target, "--since", "10m")["events"]
    assert [event["kind"] for event in events] == ["deletion", "truncated table", "dropped table"]
    assert events[1]["description"].startswith("TRUNCATE lines")
    assert events[2]["description"] == "DROP TABLE orders"
    with opened(*target, "--before", events[0]["id"]) as past:
        url = next(space["url"] for space in past["spaces"] if space["name"] == "shop")
        with psycopg.connect(url) as session:
            assert session.execute("select count(*) from orders").fetchone() == (1999,)


@pytest.mark.long
def test_old_batches_and_chunks_expire_and_the_rest_replays(kintsugi, target):
    def chunks():
        # One chunk may be stored for more than one batch, whose number is the suffix.
        return {path.stem for path in (target[0] / "chunks").iterdir()}

    photos = Objects.create(kintsugi, "photos")
    write(photos, [0])
    kintsugi("backup", "schedule", *target, "--continuous", "--every", "3s", "--keep", 2)
    archived(kintsugi, "photos")
    write(photos, [4])
    archived(kintsugi, "photos")
    photos.connect(REDIS).delete_object(Bucket="photos", Key="4")
    assert len(chunks()) == 2
    first = min((target[0] / "log").iterdir())
    eventually("the first batch to expire", lambda: not first.exists(), 300)
    eventually("the deleted object's chunk to expire", lambda: len(chunks()) == 1)
    assert "error" not in eventually("the schedule's test", lambda: kintsugi.status().get("last_verified"))
    kintsugi("backup", "restore", *target, "--space", "photos", "--as", "copy")
    assert Objects(kintsugi, "copy").read(REDIS) == {0}


def test_a_base_that_is_pruned_as_the_test_begins_does_not_fail_it(kintsugi, key, monkeypatch):
    pruned = []

    def delay_first_mark(request):
        if request.command == "PUT" and "/backups/reading." in request.path and not pruned:
            pruned.append(request.path.split("/backups/reading.")[1].split(".")[0])
            eventually("the pruning", lambda: not any(f"backups/{pruned[0]}" in name for name in list(s3.objects)))

    with scripted_s3(monkeypatch) as s3:
        kintsugi("backup", "schedule", "s3://vault", *key, "--continuous", "--every", "5s", "--keep", 2)
        eventually("the schedule's own test", lambda: kintsugi.status().get("last_verified"))
        s3.script = delay_first_mark
        kintsugi("backup", "verify", "s3://vault", *key, "--replay")
        assert pruned
        kintsugi("backup", "unschedule")


@pytest.mark.long
def test_a_removed_base_is_replaced(kintsugi, target):
    kintsugi("backup", "schedule", *target, "--continuous")
    archived(kintsugi, "default")
    removed = kintsugi.status()["last_written"]
    kintsugi("backup", "remove", *target, "--id", removed)
    eventually("a new base", lambda: run("backup", "verify", *target, "--replay")[0] == 0, 40)
    assert removed not in [backup["id"] for backup in kintsugi("backup", "list", *target)["backups"]]


def test_damage_fails_the_test_and_the_restore_and_a_recovery_ends_before_it(kintsugi, target, tmp_path):
    carts = Keys.create(kintsugi, "carts")
    kintsugi("backup", "schedule", *target, "--continuous")
    archived(kintsugi, "carts")
    write(carts, [1])
    kintsugi("space", "export", "carts", tmp_path / "for-a-checkpoint.rdb")
    sound = moment()
    archived(kintsugi, "carts")
    carts.connect(REDIS).set("large", bytes(200_000))
    write(carts, [2])
    archived(kintsugi, "carts")
    kintsugi("backup", "unschedule")
    assert kintsugi("backup", "verify", *target, "--replay")["checkpoints"] >= 2

    batch = max((target[0] / "log").iterdir(), key=lambda path: path.stat().st_size)
    batch.write_bytes(batch.read_bytes()[:-1] + b"?")
    restore = ("backup", "restore", *target, "--space", "carts", "--as", "old")
    for words in [("backup", "verify", *target, "--replay"), restore]:
        assert f"log/{batch.name} is corrupt, so 'carts' can be replayed only up to" in kintsugi.refusal(*words)
    assert run("backup", "events", *target)[0] == 1
    kintsugi(*restore, "--at", sound)
    assert Keys(kintsugi, "old").read(REDIS) == {1}
    receipt = Command()("recover", "--dir", tmp_path / "new", "--from", *target, "--accept-loss", "--stopped")
    assert "is corrupt" in receipt["warnings"][0]
