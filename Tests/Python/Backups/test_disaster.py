"""A cluster with all kinds of space is backed up under load, loses every disk, and is restored."""

import json
import os
import shutil
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
import redis

from harness.nodes import HOST, eventually
from harness.spaces import Bucket, Cache, Database
from harness.testing import s3_client, three_nodes

SPACES = [
    "dropped",
    "jobs --strategy in-sync --copies 2 --maxmemory 50mb --maxmemory-policy allkeys-lfu",
    "clicks --strategy primary-backup --max-lag 77,1mb,300ms --min-copies 2",
    "shop --kind database --maxmemory 90mb",
    "untouched --kind database --strategy in-sync",
    "photos --kind files",
    "uploads --kind files --strategy in-sync",
]
COLUMNS = {
    "smallint": "-32768",
    "bigint": "9223372036854775807",
    "boolean": "true",
    "varchar(9)": "größe",
    "char(4)": "a",
    "numeric(30, 5)": "1234567890123456789012345.12345",
    "real": "1.5",
    "double precision": "-Infinity",
    "date": "2024-02-29",
    "time": "23:59:59.999999",
    "timetz": "01:02:03+04",
    "timestamp": "2024-02-29 01:02:03",
    "timestamptz": "2024-02-29 01:02:03+05",
    "interval": "1 day 2 hours",
    "uuid": "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11",
    "citext": "Abc",
    "json": '{"b": 1,  "a": 2}',
    "jsonb": '{"b": [1, null]}',
    "bytea": "\\x00ff",
    "integer[]": "{1,NULL}",
    "mood": "glad",
}
LIBRARY = "#!lua name=lib\nredis.register_function('one', function() return 1 end)"


def cache(cluster, number, **login):
    return redis.Redis(HOST, cluster.port(1, "redis"), number, socket_timeout=60, **login)


@contextmanager
def mounted(cluster):
    folder = cluster.folder / "mount"
    folder.mkdir(exist_ok=True)
    cluster.run("mount", "photos", str(folder), "--connect", cluster.address(1, "redis"))
    try:
        yield folder
    finally:
        subprocess.run(["fusermount3", "-uz", folder], check=True)


def fill_caches(cluster):
    cache(cluster, 5).set(b"\xff\0", os.urandom(700_000), ex=100_000)
    jobs = cache(cluster, 17)
    jobs.mset({f"key{n}": n for n in range(300)})
    jobs.rpush("list", *(os.urandom(100) for _ in range(3000)))
    jobs.hset("hash", "a", 1)
    jobs.sadd("set", "a")
    jobs.zadd("scores", {"a": 0.1, "b": float("inf")})
    jobs.xadd("stream", {"a": 1})
    jobs.xgroup_create("stream", "group", 0)
    jobs.xreadgroup("group", "worker", {"stream": ">"})
    jobs.function_load(LIBRARY)
    jobs.config_set("notify-keyspace-events", "Ex")


def fill_database(cluster):
    with Database(cluster, "shop").connect(1) as sql:
        sql.execute("create type mood as enum ('sad', 'glad')")
        columns = ", ".join(f"c{n} {kind}" for n, kind in enumerate(COLUMNS))
        sql.execute(f"create table kinds ({columns}, id serial, head text generated always as (left(c3, 2)) stored)")
        sql.execute("create index on kinds (c5, lower(c3), (c17 ->> 'b'))")
        names, values = ", ".join(f"c{n}" for n in range(len(COLUMNS))), "', '".join(COLUMNS.values())
        sql.execute(f"insert into kinds ({names}) values ('{values}')")
        sql.execute("create view heads as select head from kinds")


def fill_bucket(cluster):
    s3 = Bucket(cluster, "photos").client(1)
    for name, size in [("empty", 0), ("edge", 65536), ("a/film", 4_300_000), ("a/ü &", 9), ("implied/gone", 1)]:
        s3.put_object(Bucket="photos", Key=name, Body=os.urandom(size), Metadata={"by": "me"}, ContentType="a/b")
    rule = {"AllowedMethods": ["GET"], "AllowedOrigins": ["*"]}
    s3.put_bucket_cors(Bucket="photos", CORSConfiguration={"CORSRules": [rule]})
    with mounted(cluster) as folder:
        (folder / "implied/gone").unlink()
        (folder / "hollow").mkdir(0o710)
        (folder / "link").symlink_to("a/film")
        (folder / "script").write_text("exit")
        if os.geteuid() == 0:
            os.chown(folder / "script", 1234, 5678)
        (folder / "script").chmod(0o751)
        os.utime(folder / "script", ns=(0, 1_234_567_890_123_456_789))


def rows(cluster, name):
    with Database(cluster, name).connect(1) as sql:
        return sql.execute("select * from kinds, heads").fetchall()


def with_jobs_last(spaces):
    """A restore keeps the order of spaces, except that it creates a cache with an eviction policy last."""
    return sorted(spaces, key=lambda space: space["name"] == "jobs")


def describe(cluster, kintsugi, user, bucket_key):
    """Everything that the load does not change, read with the credentials of before the disaster."""
    fields = ["name", "kind", "number", "asked", "min_copies", "maxmemory", "maxmemory_policy"]
    spaces = with_jobs_last(kintsugi("space", "list")["spaces"])
    state = {"spaces": [[space.get(field) for field in fields] for space in spaces]}
    definitions = json.loads(cache(cluster, 0).execute_command("KINTSUGI", "BACKUP", "SPACES"))
    state["definitions"] = with_jobs_last(definitions)
    state["users"] = kintsugi("user", "list")
    jobs = cache(cluster, 17, username="app", password=user["password"])
    for client in [cache(cluster, 5), jobs]:
        state |= {name: (client.dump(name), client.pexpiretime(name)) for name in client.scan_iter(count=1000)}
    state["settings"] = jobs.config_get("notify-keyspace-events"), jobs.fcall("one", 0)
    state["rows"] = rows(cluster, "shop")
    s3 = s3_client(cluster.port(1, "s3"), bucket_key)
    state["cors"] = s3.get_bucket_cors(Bucket="photos")["CORSRules"]
    state["uploads"] = s3.list_multipart_uploads(Bucket="photos").get("Uploads")
    for entry in s3.list_objects_v2(Bucket="photos")["Contents"]:
        got = s3.get_object(Bucket="photos", Key=entry["Key"])
        state[entry["Key"]] = entry, got["Metadata"], got["ContentType"], hash(got["Body"].read())
    with mounted(cluster) as folder:
        for path in folder.rglob("*"):
            found = path.lstat()
            time = None if path.name in ("a", "implied") else found.st_mtime_ns
            state[path.relative_to(folder)] = found.st_mode, found.st_uid, found.st_gid, found.st_size, time
        state["target"] = (folder / "link").readlink()
    return state


def loaded_spaces(cluster):
    return [Cache(cluster), Cache(cluster, "clicks", 18), Database(cluster, "shop"), Bucket(cluster, "uploads")]


@contextmanager
def load(cluster):
    """Yields how many items each space has acknowledged so far."""
    spaces, stop = loaded_spaces(cluster), threading.Event()
    counts = {space.name: 0 for space in spaces}

    def write(space):
        while not stop.wait(0.05):
            space.write(1 + counts[space.name] % 3, counts[space.name])
            counts[space.name] += 1

    with ThreadPoolExecutor(len(spaces)) as pool:
        writers = [pool.submit(write, space) for space in spaces]
        try:
            eventually("the first writes", lambda: min(counts.values()) > 2)
            yield counts
        finally:
            stop.set()
            for writer in writers:
                writer.result()


@pytest.mark.long
def test_everything_comes_back_after_all_disks_are_lost(tmp_path, vault, key):
    acknowledged = {}
    with three_nodes(tmp_path / "old") as (cluster, kintsugi):
        for words in SPACES:
            kintsugi("space", "create", *words.split())
        kintsugi("space", "drop", "dropped")
        kintsugi("space", "alter", "default", "--strategy", "in-sync")
        user = kintsugi("user", "add", "app", "--space", "jobs", "--can", "write")
        bucket_key = kintsugi("files", "key", "create", "photos", "--can", "read")
        for fill in [fill_caches, fill_database, fill_bucket]:
            fill(cluster)
        before = describe(cluster, kintsugi, user, bucket_key)
        with load(cluster) as counts:
            for target in [(tmp_path / "backups",), ("s3://vault/a b/ü", *key)]:
                acknowledged[target] = dict(counts)
                kintsugi("backup", "create", *target)
        kintsugi("database", "export", "shop", tmp_path / "shop.db")
        kintsugi("database", "import", "copy", tmp_path / "shop.db")
        assert rows(cluster, "copy") == before["rows"]
    shutil.rmtree(tmp_path / "old")

    for target, counts in acknowledged.items():
        with three_nodes(tmp_path / "new") as (cluster, kintsugi):
            assert kintsugi("backup", "restore", *target)["warnings"] == []
            assert describe(cluster, kintsugi, user, bucket_key) == before
            for space in loaded_spaces(cluster):
                items = space.read(2)
                assert items == list(range(len(items)))
                assert len(items) >= counts[space.name]
                space.write(3, len(items))
            assert kintsugi("space", "create", "later")["spaces"][0]["number"] == 19
        shutil.rmtree(tmp_path / "new")
