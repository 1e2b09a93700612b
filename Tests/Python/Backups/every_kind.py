"""A little data in each kind of space, on a cluster of one node."""

import random

import psycopg
import redis

from harness.nodes import HOST
from harness.testing import PORT, s3_client

SPACES = ["default", "carts", "notes", "photos", "shop"]
PHOTOS = {"empty": b"", "small.txt": b"small", "2026/large.bin": random.Random(1).randbytes(70_000)}


def sql(name, port=PORT, **login):
    return psycopg.connect(host=HOST, port=port + 201, dbname=name, autocommit=True, **login)


def fill(kintsugi, port=PORT):
    redis.Redis(HOST, port + 1).set("greeting", "hello")
    carts = redis.Redis(HOST, port + 1, kintsugi("space", "create", "carts")["spaces"][0]["number"])
    carts.hset("cart", mapping={"bowls": 3})
    carts.xadd("events", {"added": "bowl"}, id="1-1")
    for name, kind in [("notes", "database"), ("shop", "postgres")]:
        kintsugi("space", "create", name, "--kind", kind)
        with sql(name, port) as session:
            session.execute("create table items (id int primary key, name text)")
            session.execute("insert into items values (1, 'bowl'), (2, 'cup')")
    kintsugi("space", "create", "photos", "--kind", "files")
    bucket = s3_client(port + 301, kintsugi("files", "env"))
    for key, body in PHOTOS.items():
        bucket.put_object(Bucket="photos", Key=key, Body=body)


def check(kintsugi, port=PORT):
    numbers = {space["name"]: space.get("number") for space in kintsugi("space", "list")["spaces"]}
    assert redis.Redis(HOST, port + 1).get("greeting") == b"hello"
    carts = redis.Redis(HOST, port + 1, numbers["carts"], decode_responses=True)
    assert carts.hgetall("cart") == {"bowls": "3"}
    assert carts.xrange("events") == [("1-1", {"added": "bowl"})]
    for name in ["notes", "shop"]:
        with sql(name, port) as session:
            assert session.execute("select * from items order by id").fetchall() == [(1, "bowl"), (2, "cup")]
    assert objects(s3_client(port + 301, kintsugi("files", "env")), "photos") == PHOTOS


def objects(client, bucket):
    keys = [item["Key"] for item in client.list_objects_v2(Bucket=bucket).get("Contents", [])]
    return {key: client.get_object(Bucket=bucket, Key=key)["Body"].read() for key in keys}
