import os
import sqlite3
import subprocess
from contextlib import closing

import psycopg
import pytest
import redis

from harness.nodes import ENVIRONMENT, HOST, eventually
from harness.testing import BINARY, PORT, one_node


@pytest.fixture(scope="module")
def kintsugi(tmp_path_factory):
    with one_node(tmp_path_factory.mktemp("commands") / "k", PORT) as command:
        yield command


def cache(number=0):
    return redis.Redis(HOST, PORT + 1, number, socket_timeout=60, decode_responses=True)


def database(name):
    return psycopg.connect(host=HOST, port=PORT + 201, dbname=name, autocommit=True)


def change_byte(path, offset, by=1):
    data = bytearray(path.read_bytes())
    data[offset] = (data[offset] + by) % 256
    path.write_bytes(data)


@pytest.mark.parametrize(
    ("files", "damage", "message"),
    [
        ("b/packs/*", lambda path: change_byte(path, 30), "corrupt"),
        ("b/packs/*", os.unlink, "missing"),
        ("b/packs/*", lambda path: os.truncate(path, 10), "truncated"),
        ("b/backups/*", lambda path: change_byte(path, 100), "corrupt manifest"),
        ("b/backups/*", lambda path: change_byte(path, 15, by=2), "newer format"),
        ("key", lambda path: path.write_text("x" * 32), "another key"),
    ],
)
def test_a_bad_backup_changes_nothing(kintsugi, tmp_path, key, files, damage, message):
    cache().set("state", "old")
    kintsugi("backup", "create", tmp_path / "b", *key)
    cache().set("state", "new")
    damage(next(tmp_path.glob(files)))
    assert message in kintsugi.refusal("backup", "verify", tmp_path / "b", *key)
    assert message in kintsugi.refusal("backup", "restore", tmp_path / "b", *key, "--replace")
    assert cache().get("state") == "new"


def test_corruption_is_not_inherited(kintsugi, tmp_path):
    cache().set("large", os.urandom(500_000))
    kintsugi("backup", "create", tmp_path)
    change_byte(next(tmp_path.glob("packs/*")), 300_000)
    kintsugi("backup", "verify", tmp_path, "--id", kintsugi("backup", "create", tmp_path)["id"])


def test_an_interrupted_backup_leaves_nothing(kintsugi, tmp_path):
    cache().set("large", os.urandom(3_000_000))
    words = [BINARY, "backup", "create", tmp_path, "--max-rate", "256kb", *kintsugi.flags]
    with subprocess.Popen(words, env=ENVIRONMENT) as backup:
        eventually("the backup to begin", lambda: any(tmp_path.glob("*/*")))
        backup.terminate()
    cache().delete("large")
    assert not any(tmp_path.glob("*/*"))


def test_a_backup_is_private(kintsugi, tmp_path, key):
    cache().set("state", "confidential")
    kintsugi("backup", "create", tmp_path / "b", *key)
    for path in [tmp_path / "b", *(tmp_path / "b").rglob("*")]:
        assert path.stat().st_mode & 0o077 == 0
        assert path.is_dir() or b"confidential" not in path.read_bytes()
    assert "--key-file" in kintsugi.refusal("backup", "create", tmp_path / "b")


def test_only_replace_overwrites_and_only_the_chosen_space(kintsugi, tmp_path):
    number = kintsugi("space", "create", "carts")["spaces"][0]["number"]
    backups = []
    for state in ["first", "second"]:
        cache().set("state", state)
        cache(number).set("state", state)
        backups.append(kintsugi("backup", "create", tmp_path)["id"])
    for name in ["default", "carts"]:
        assert "--replace" in kintsugi.refusal("backup", "restore", tmp_path, "--space", name)
    kintsugi("backup", "restore", tmp_path, "--id", backups[0], "--space", "carts", "--replace")
    assert [cache(number).get("state"), cache().get("state")] == ["first", "second"]


def test_a_space_that_does_not_fit_does_not_stop_the_others(kintsugi, tmp_path, monkeypatch):
    for name, count in [("large", 24), ("small", 0)]:
        client = cache(kintsugi("space", "create", name)["spaces"][0]["number"])
        for at in range(count):
            client.setrange(str(at), 1_000_000, "x")
    kintsugi("backup", "create", tmp_path / "b")
    kintsugi("space", "drop", "large")
    monkeypatch.setitem(ENVIRONMENT, "KINTSUGI_MAX_MEMORY", "16mb")
    with one_node(tmp_path / "k", PORT + 10) as other:
        assert "'large': OOM" in other.refusal("backup", "restore", tmp_path / "b")
        assert other("space", "list")["spaces"][-1]["name"] == "small"


def test_an_export_without_the_right_says_so(kintsugi, tmp_path):
    (tmp_path / "password").write_text(kintsugi("user", "add", "guest", "--space", "x", "--can", "read")["password"])
    login = ["--user", "guest", "--password-file", tmp_path / "password"]
    assert kintsugi.refusal("space", "export", "default", tmp_path / "rdb", *login).startswith("This user has no")


def test_an_imported_cache_gets_its_number_again(kintsugi, tmp_path):
    number = kintsugi("space", "create", "jobs")["spaces"][0]["number"]
    cache(number).set("who", "jobs")
    kintsugi("space", "export", "jobs", tmp_path / "rdb")
    kintsugi("space", "drop", "jobs")
    kintsugi("space", "import", "jobs", tmp_path / "rdb")
    assert cache(number).get("who") == "jobs"


@pytest.mark.parametrize(("port", "message"), [(PORT + 99, "Connection refused"), (PORT + 301, "of this cluster")])
def test_an_unusable_s3_target_fails(kintsugi, monkeypatch, port, message):
    monkeypatch.setitem(ENVIRONMENT, "AWS_ENDPOINT_URL_S3", f"http://{HOST}:{port}")
    for name in ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"]:
        monkeypatch.setitem(ENVIRONMENT, name, "x")
    assert message in kintsugi.refusal("backup", "create", "s3://vault")


def test_a_database_of_several_batches_appears_whole_and_is_stored_once(kintsugi, tmp_path):
    with closing(sqlite3.connect(tmp_path / "db", isolation_level=None)) as file:
        file.execute("create table t (id integer primary key, body blob)")
        file.executemany("insert into t values (?, cast(zeroblob(1000000) as blob))", [[n] for n in range(8)])
        file.execute("insert into t values (8, randomblob(1000000))")
    kintsugi("space", "create", "big", "--kind", "database")
    with database("big") as sql:
        with pytest.raises(psycopg.DataError), sql.cursor().copy("copy kintsugi.pages from stdin") as copy:
            copy.write((tmp_path / "db").read_bytes()[:-4096])
        with pytest.raises(psycopg.errors.UndefinedTable):
            sql.execute("select * from t")
        assert kintsugi("database", "export", "big", tmp_path / "left")["bytes"] == 4096
        kintsugi("database", "import", "big", tmp_path / "db")
        assert "has tables" in kintsugi.refusal("database", "import", "big", tmp_path / "db")
        first = kintsugi("backup", "create", tmp_path / "b")
        sql.execute("insert into t values (9, 'x')")
    assert kintsugi("backup", "create", tmp_path / "b")["new_bytes"] < 200_000 < first["new_bytes"]
    kintsugi("backup", "remove", tmp_path / "b", "--id", first["id"])
    kintsugi("backup", "restore", tmp_path / "b", "--space", "big", "--replace")
    with database("big") as sql:
        assert sql.execute("select sum(length(body)) from t").fetchone() == (9_000_001,)
