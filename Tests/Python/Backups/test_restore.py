"""A restore destroys last, and says that it succeeded only of what it has compared."""

import os
import random
from pathlib import Path

import psycopg
import pytest
import redis
from botocore.exceptions import ClientError
from restoring import KINDS, Space, build_shim, items, listed, restoring

from harness.nodes import HOST
from harness.testing import PORT, one_node

OLD, NEW = items("old"), items("new")
LONG = pytest.mark.long


@pytest.fixture(scope="module")
def kintsugi(tmp_path_factory):
    with one_node(tmp_path_factory.mktemp("restore") / "k", PORT) as command:
        yield command


@pytest.fixture(autouse=True)
def drop_spaces(kintsugi):
    yield
    for name, space in listed(kintsugi).items():
        if space.get("protected"):
            kintsugi("space", "alter", name, "--no-protect")
        if name != "default":
            kintsugi("space", "drop", name)


@pytest.fixture(scope="module")
def shim(tmp_path_factory):
    return build_shim(tmp_path_factory.mktemp("shim"))


def backed_up(kintsugi, target, kind, saved=OLD):
    """The space `shop`, which has changed to NEW since its backup."""
    space = Space.create(kintsugi, "shop", kind, saved)
    kintsugi("backup", "create", target)
    space.write(NEW)
    return space


def spoil(target, text):
    """Corrupts the piece of the backup that holds the text."""
    [pack] = [path for path in Path(target).glob("packs/*") if text in path.read_bytes()]
    pack.write_bytes(pack.read_bytes().replace(text, bytes(len(text)), 1))


@pytest.mark.parametrize("kind", [pytest.param(kind, marks=LONG if kind == "postgres" else ()) for kind in KINDS])
def test_the_live_space_stays_until_the_swap(kintsugi, shim, tmp_path, kind):
    space = backed_up(kintsugi, tmp_path, kind)
    words = [tmp_path, "--space", "shop", "--replace"]
    with restoring(kintsugi, shim, *words, PAUSE_AT_TEXT="SWAP") as restore:
        assert restore.has_paused()
    assert space.read() == NEW
    assert [info.get("replaces") for info in listed(kintsugi).values()] == [None, None, "shop"]
    assert kintsugi("backup", "create", tmp_path / "other")["spaces"] == ["default", "shop"]

    assert kintsugi("backup", "restore", *words)["warnings"] == []
    assert space.read() == OLD
    after = listed(kintsugi)
    assert list(after) == ["default", "shop"]
    assert after["shop"]["number"] == space.info["number"]
    if kind == "sharded":
        assert [shard["name"] for shard in after["shop"]["shards"]] == ["shop", "shop/2", "shop/3"]
    if kind == "postgres":
        with space.sql() as sql:
            assert sql.execute("select current_database()").fetchone() == ("shop",)


@pytest.mark.parametrize(
    ("kind", "text", "replacement", "message"),
    [
        ("database", "needle", "N", "differs from the backup"),
        ("files", "needle", "N", "'a' differs from the backup"),
        # The rest of the table looks like the end of its data.
        pytest.param("postgres", "first\t", "\\.\n", "public.items", marks=LONG),
    ],
)
def test_a_result_that_differs_is_not_swapped_in(kintsugi, shim, tmp_path, kind, text, replacement, message):
    space = backed_up(kintsugi, tmp_path, kind, {"a": b"needle", "first": b"", "second": b""})
    words = [tmp_path, "--space", "shop", "--replace"]
    with restoring(kintsugi, shim, *words, SPOIL=text, SPOIL_WITH=replacement) as restore:
        code, said = restore.finish()
    assert code == 1 and message in said, said
    assert space.read() == NEW
    assert list(listed(kintsugi)) == ["default", "shop"]


def test_a_second_restore_ends_the_first(kintsugi, shim, tmp_path):
    space = backed_up(kintsugi, tmp_path, "cache")
    words = [tmp_path, "--space", "shop", "--replace"]
    with restoring(kintsugi, shim, *words, PAUSE_AT_TEXT="SWAP") as first:
        assert first.has_paused()
        with restoring(kintsugi, shim, *words, PAUSE_AT_TEXT="b/c") as second:
            assert second.has_paused()
            code, said = first.finish()
    assert code == 1 and "another restore" in said, said
    assert space.read() == NEW


@pytest.mark.parametrize("kind", ["cache", "database", "files"])
def test_a_restore_ends_when_its_space_is_dropped(kintsugi, shim, tmp_path, kind):
    backed_up(kintsugi, tmp_path, kind)
    pause = {"cache": "b/c", "database": "kintsugi.pages", "files": "b/c"}[kind]
    with restoring(kintsugi, shim, tmp_path, "--space", "shop", "--as", "new", PAUSE_AT_TEXT=pause) as restore:
        assert restore.has_paused()
        kintsugi("space", "drop", list(listed(kintsugi))[-1])
        other = Space.create(kintsugi, "new", kind, NEW)
        code, said = restore.finish()
    assert code == 1 and "was dropped while" in said, said
    assert other.read() == NEW
    assert list(listed(kintsugi)) == ["default", "shop", "new"]


@pytest.mark.parametrize("pause", ["b/c", "SWAP"])
def test_a_restore_spares_a_space_that_takes_its_name(kintsugi, shim, tmp_path, pause):
    backed_up(kintsugi, tmp_path, "cache")
    with restoring(kintsugi, shim, tmp_path, "--space", "shop", "--as", "new", PAUSE_AT_TEXT=pause) as restore:
        assert restore.has_paused()
        other = Space.create(kintsugi, "new", "cache", NEW)
        code, said = restore.finish()
    assert code == 1 and "somebody else" in said, said
    assert other.read() == NEW


def test_a_wrong_name_or_prefix_is_refused(kintsugi, tmp_path):
    backed_up(kintsugi, tmp_path, "files")
    other = Space.create(kintsugi, "other", "cache", NEW)
    words = ["backup", "restore", tmp_path, "--space", "shop"]
    assert "kind cache" in kintsugi.refusal(*words, "--as", "other", "--replace")
    assert "no object" in kintsugi.refusal(*words, "--prefix", "b/x")
    assert other.read() == NEW


def test_an_import_that_exceeds_the_quota_deletes_nothing(kintsugi, tmp_path):
    Space.create(kintsugi, "large", "cache", {}).cache().mset({f"k{number}": "old" for number in range(3000)})
    kintsugi("space", "export", "large", tmp_path / "rdb")
    small = Space.create(kintsugi, "small", "cache", {"precious": b"1"})
    kintsugi("space", "alter", "small", "--maxmemory", "20kb")
    message = kintsugi.refusal("space", "import", "small", tmp_path / "rdb", "--replace")
    assert small.read() == {"precious": b"1"}
    assert "Nothing was changed" in message


def test_clients_of_a_cache_follow_the_swap(kintsugi, tmp_path):
    space = Space.create(kintsugi, "shop", "cache", OLD)
    client = space.cache()
    client.config_set("notify-keyspace-events", "E$")
    client.function_load("#!lua name=lib\nredis.register_function('one', function() return 1 end)")
    password = kintsugi("user", "add", "app", "--space", "shop", "--can", "write")["password"]
    kintsugi("backup", "create", tmp_path)
    client.delete("a")
    kintsugi("backup", "restore", tmp_path, "--space", "shop", "--replace")
    assert client.get("a") == OLD["a"]
    listener = client.pubsub()
    listener.psubscribe("__keyevent@*")
    listener.get_message(timeout=60)
    redis.Redis(HOST, PORT + 1, space.info["number"], username="app", password=password).set("x", 1)
    assert listener.get_message(timeout=60)["channel"].decode() == f"__keyevent@{space.info['number']}__:set"


def test_caches_get_the_numbers_that_they_have_exchanged(kintsugi, tmp_path):
    first, second = (Space.create(kintsugi, name, "cache", items(name)) for name in "ab")
    kintsugi("backup", "create", tmp_path)
    with redis.Redis(HOST, PORT + 1) as admin:
        for space in first, second:
            kintsugi("space", "drop", space.name)
        for space, other in (first, second), (second, first):
            admin.execute_command("KINTSUGI", "SPACE", "CREATE", space.name, "NUMBER", other.info["number"])
    kintsugi("backup", "restore", tmp_path, "--space", "a", "--space", "b", "--replace")
    assert [first.read(), second.read()] == [items("a"), items("b")]


@pytest.mark.parametrize("kind", ["sharded", "database", "files", pytest.param("postgres", marks=LONG)])
def test_as_restores_beside_the_live_space(kintsugi, tmp_path, kind):
    space = backed_up(kintsugi, tmp_path, kind)
    assert kintsugi("backup", "restore", tmp_path, "--space", "shop", "--as", "old")["spaces"] == ["old"]
    assert [Space(kintsugi, "old").read(), space.read()] == [OLD, NEW]
    assert "--replace" in kintsugi.refusal("backup", "restore", tmp_path, "--space", "shop", "--as", "old")


def test_as_does_not_mix_the_databases_of_default(kintsugi, tmp_path):
    with redis.Redis(HOST, PORT + 1, 3) as client:
        client.set("a", 1)
        kintsugi("backup", "create", tmp_path)
        client.flushall()
    assert "database 3" in kintsugi.refusal("backup", "restore", tmp_path, "--space", "default", "--as", "old")


def test_prefix_restores_some_objects_into_the_live_bucket(kintsugi, tmp_path):
    saved = {"b/gone": os.urandom(70_000), "b/changed": b"old", "b/same": b"same", "other": b"old"}
    space = backed_up(kintsugi, tmp_path, "files", saved)
    live = {"b/changed": b"new", "b/same": b"same", "b/later": b"new"}
    space.write(live)
    words = ["backup", "restore", tmp_path, "--space", "shop", "--prefix", "b/"]
    assert "--replace overwrites 'b/changed'." in kintsugi.refusal(*words)
    assert space.read() == live | {"b/gone": saved["b/gone"]}
    kintsugi(*words, "--replace")
    assert space.read() == live | {"b/gone": saved["b/gone"], "b/changed": b"old"}


def test_prefix_keeps_an_object_that_is_written_meanwhile(kintsugi, shim, tmp_path):
    space = backed_up(kintsugi, tmp_path, "files", {"d/raced": b"needle", "d/gone": b"old"})
    with restoring(kintsugi, shim, tmp_path, "--space", "shop", "--prefix", "d/", PAUSE_AT_TEXT="needle") as restore:
        assert restore.has_paused()
        space.write({"d/raced": b"new"})
        code, said = restore.finish()
    assert space.read() == {"d/raced": b"new", "d/gone": b"old"}
    assert code == 1 and "--replace overwrites 'd/raced'." in said, said


def test_prefix_restores_the_directories_above_it_only_if_they_are_missing(kintsugi, tmp_path):
    space = Space.create(kintsugi, "shop", "files", {"home/docs/a": b"secret", "ho": b""})
    home = {"Bucket": "shop", "Key": "home/"}
    space.s3.put_object(**home, Metadata={"mode": "16832"})
    kintsugi("backup", "create", tmp_path)
    space.write({})
    for mode in "16832", "16872":
        kintsugi("backup", "restore", tmp_path, "--space", "shop", "--prefix", "home/docs/", "--replace")
        assert space.keys() == {"home/", "home/docs/a"}
        assert space.s3.head_object(**home)["Metadata"]["mode"] == mode
        space.s3.put_object(**home, Metadata={"mode": "16872"})


def test_a_replaced_bucket_keeps_its_live_keys(kintsugi, tmp_path):
    kintsugi("space", "create", "shop", "--kind", "files")
    revoked = kintsugi("files", "key", "create", "shop")
    saved = kintsugi("files", "key", "list")
    kintsugi("backup", "create", tmp_path)
    kintsugi("files", "key", "drop", revoked["access_key"])
    kintsugi("files", "key", "create", "shop")
    for wanted in kintsugi("files", "key", "list"), saved:
        kintsugi("backup", "restore", tmp_path, "--space", "shop", "--replace")
        assert kintsugi("files", "key", "list") == wanted
        kintsugi("space", "drop", "shop")


def test_default_gets_its_read_mode(kintsugi, tmp_path):
    kintsugi("space", "alter", "default", "--reads", "lease")
    kintsugi("backup", "create", tmp_path)
    kintsugi("space", "alter", "default", "--reads", "quorum")
    kintsugi("backup", "restore", tmp_path, "--space", "default", "--replace")
    assert listed(kintsugi)["default"].get("reads") == "lease"
    kintsugi("space", "alter", "default", "--reads", "quorum")


@LONG
def test_an_object_that_fails_does_not_cost_the_rest_of_a_dump(kintsugi, tmp_path):
    space = Space.create(kintsugi, "shop", "postgres", OLD)
    with space.sql() as sql:
        sql.execute("create table n as select 1 n; create materialized view m as select 1 / n.n from n")
        sql.execute("update n set n = 0")
    kintsugi("backup", "create", tmp_path)
    space.write(NEW)
    words = ["backup", "restore", tmp_path, "--space", "shop"]
    assert "division by zero" in kintsugi.refusal(*words, "--as", "new")
    assert Space(kintsugi, "new").read() == OLD
    assert "--as restores the rest" in kintsugi.refusal(*words, "--replace")
    assert space.read() == NEW


@pytest.mark.parametrize("damaged", ["large", "small-00", "small-20"])
def test_a_corrupt_piece_costs_only_its_objects(kintsugi, tmp_path, damaged):
    generator = random.Random(1)
    saved = {f"small-{n:02}": generator.randbytes(20_000) for n in range(40)} | {"large": generator.randbytes(200_000)}
    space = backed_up(kintsugi, tmp_path, "files", saved)
    spoil(tmp_path, saved[damaged][:16])
    words = ["backup", "restore", tmp_path, "--space", "shop"]
    assert "Nothing was changed" in kintsugi.refusal(*words, "--replace")
    assert space.read() == NEW

    message = kintsugi.refusal(*words, "--as", "rest")
    lost = {key for key in saved if f"'{key}'" in message}
    # A piece has at most 256 KiB.
    assert damaged in lost and len(lost) <= 14
    assert Space(kintsugi, "rest").read() == {key: saved[key] for key in saved.keys() - lost}


def test_every_command_spares_a_protected_space(kintsugi, tmp_path):
    cache = backed_up(kintsugi, tmp_path / "b", "cache")
    bucket, database = (Space.create(kintsugi, kind, kind, {}) for kind in ["files", "database"])
    for space in cache, bucket, database:
        kintsugi("space", "alter", space.name, "--protect")
    assert kintsugi("space", "show", "shop")["space"]["protected"]
    kintsugi("space", "export", "shop", tmp_path / "rdb")
    for words in [
        ["space", "drop", "shop"],
        ["space", "import", "shop", tmp_path / "rdb", "--replace"],
        ["backup", "restore", tmp_path / "b", "--space", "shop", "--replace"],
    ]:
        assert "--no-protect" in kintsugi.refusal(*words)
    assert cache.read() == NEW
    with pytest.raises(ClientError, match="protected"):
        bucket.s3.delete_bucket(Bucket="files")
    bucket.write({"still": b"open"})
    with database.sql() as sql, pytest.raises(psycopg.Error, match="protected"):
        sql.execute('drop database "database"')

    kintsugi("backup", "create", tmp_path / "b")
    kintsugi("space", "alter", "shop", "--no-protect")
    kintsugi("space", "drop", "shop")
    kintsugi("backup", "restore", tmp_path / "b", "--space", "shop")
    assert listed(kintsugi)["shop"]["protected"]


def test_protection_that_comes_during_a_restore_stops_its_swap(kintsugi, shim, tmp_path):
    space = backed_up(kintsugi, tmp_path, "cache")
    with restoring(kintsugi, shim, tmp_path, "--space", "shop", "--replace", PAUSE_AT_TEXT="SWAP") as restore:
        assert restore.has_paused()
        kintsugi("space", "alter", "shop", "--protect")
        code, said = restore.finish()
    assert code == 1 and "protected" in said, said
    assert space.read() == NEW
