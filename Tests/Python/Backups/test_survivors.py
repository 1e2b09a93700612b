"""After a disaster: nodes without their volumes, `recover`, and `space recover`."""

import json
import shutil
import subprocess
import urllib.request
from contextlib import contextmanager, suppress
from datetime import UTC, datetime

import psycopg
import pytest
import redis

from harness import golden
from harness.nodes import ENVIRONMENT, HOST, NODES, TIMEOUT, Cluster, eventually
from harness.spaces import Cache
from harness.testing import BINARY, PORT, Command, one_node, run, three_nodes


def attempt(action):
    with suppress(redis.RedisError, psycopg.Error):
        return action()
    return None


def sql(node, statement):
    with psycopg.connect(host=HOST, port=PORT + 200 + node, dbname="shop", user="test", autocommit=True) as shop:
        cursor = shop.execute(statement)
        return cursor.fetchall() if cursor.description else True


def space(command, name):
    return next(each for each in command("space", "list")["spaces"] if each["name"] == name)


def ledger(node):
    words = [BINARY, "incidents", "--connect", f"{HOST}:{PORT + node}"]
    return subprocess.check_output(words, env=ENVIRONMENT, text=True, timeout=TIMEOUT).splitlines()


def unknown_losses(node):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://{HOST}:{PORT + 400 + node}/metrics", timeout=TIMEOUT) as metrics:
        return int(metrics.read().decode().split("\nkintsugi_unknown_losses ")[1].split()[0])


@contextmanager
def recovered(folder, *survivors):
    """Yields what `recover` said. The new node has the ports of node 1."""
    code, receipt = run("recover", "--dir", folder / "new", "--survivors", *(folder / str(node) for node in survivors))
    assert code == 0, receipt
    words = [BINARY, "serve", "--dir", folder / "new", "--redis-listen", f"{HOST}:{PORT + 1}"]
    with (folder / "new.log").open("w") as log, subprocess.Popen(words, env=ENVIRONMENT, stdout=log) as node:
        try:
            eventually("the new node", lambda: "ready node=" in (folder / "new.log").read_text())
            yield receipt
        finally:
            node.terminate()


def test_empty_directories_rejoin_a_cluster_but_found_none(tmp_path):
    def wipe(*nodes):
        cluster.stop(*nodes)
        for node in nodes:
            shutil.rmtree(tmp_path / str(node))

    with Cluster(BINARY, tmp_path, PORT) as cluster:
        cluster.start(*NODES)
        Cache(cluster).write(1, 0)
        wipe(3)
        cluster.start(3)
        assert Cache(cluster).read(3) == [0]

        wipe(*NODES)
        # One record is enough.
        for record in tmp_path.glob("served-*-node[12]"):
            record.unlink()
        cluster.start(*NODES, waits=False)
        eventually("an outcome", lambda: "founds none" in cluster.log(3) or "ready node=" in cluster.log(3))
        assert not any("ready node=" in cluster.log(node) for node in NODES)

        cluster.stop(*NODES)
        (record,) = tmp_path.glob("served-*")
        record.write_text("")
        cluster.start(*NODES)
        assert Cache(cluster).read(1) == []


def test_recover_refuses_a_survivor_whose_chunks_cannot_be_listed(tmp_path):
    with Cluster(BINARY, tmp_path, PORT) as cluster:
        cluster.start(*NODES)
        Cache(cluster).write(1, 0)
    chunks = tmp_path / "1/chunks"
    shutil.rmtree(chunks, ignore_errors=True)
    chunks.symlink_to(tmp_path / "unmounted")
    words = ("recover", "--dir", tmp_path / "new", "--survivors", tmp_path / "1")
    code, refusal = run(*words)
    assert code and str(chunks) in str(refusal)
    chunks.unlink()
    assert run(*words)[0] == 0


def test_setup_prepares_a_record_that_does_not_count_yet(tmp_path):
    subprocess.run([BINARY, "init", "--peers", HOST, "--out", tmp_path / "seed"], check=True)
    subprocess.run([BINARY, "setup", "--seed", tmp_path / "seed", "--into", tmp_path / "etc"], check=True)
    assert [record.read_text() for record in (tmp_path / "etc").glob("served-*-node1")] == [""]


def test_a_local_cluster_starts_again_without_its_data(tmp_path):
    for _ in range(2):
        with one_node(tmp_path / "k", PORT + 1) as command:
            assert command("status")["nodes"][0]["state"] == "up"
        shutil.rmtree(tmp_path / "k" / "1")


def test_recover_takes_the_best_copy_of_postgres_and_keeps_the_s3_key(tmp_path):
    with three_nodes(tmp_path / "old") as (cluster, command):
        command("space", "create", "shop", "--kind", "postgres")
        command("space", "create", "single", "--copies", 1)
        key = command("files", "env")
        eventually("three copies", lambda: space(command, "shop")["survives"] == 1)
        sql(1, "create table item as select 1 as id")
        (holder,) = space(command, "single")["nodes"]
        behind, ahead = (node for node in NODES if node != holder)
        cluster.stop(behind)
        eventually("a primary", lambda: attempt(lambda: sql(ahead, "update item set id = 2")))
    lost_at = datetime.now(UTC)
    with recovered(tmp_path / "old", behind, ahead) as receipt:
        new = Command("--connect", f"{HOST}:{PORT + 1}")
        assert new("files", "env")["secret_key"] == key["secret_key"]
        assert receipt["missing"] == ["single"]
        eventually("a primary", lambda: attempt(lambda: sql(1, "insert into item values (3)")))
        assert sql(1, "select distinct id from item order by id") == [(2,), (3,)]
        assert any("rolled back" in line and "writes lost: unknown" in line for line in ledger(1))
        # The rollback, and the outage that lists each space's failover.
        eventually("the metric", lambda: unknown_losses(1) == 2)
        for name in "default", "shop":
            eventually(f"the loss of {name}", lambda name=name: None in failovers(new, name))
        (blackout,) = (each for each in new("incidents")["incidents"] if each["cause"] == "all down")
        assert datetime.fromisoformat(blackout["occurred"]["after"]) < lost_at


@pytest.mark.long
def test_a_corrupt_entry_is_taken_from_another_survivor_or_reported(tmp_path):
    values = {str(item): b"value-%04d" % item * 900 for item in range(30)}
    with three_nodes(tmp_path / "old") as (_, command):
        command("space", "create", "carts", "--strategy", "in-sync", "--min-copies", 3)
        carts = redis.Redis(HOST, PORT + 1, space(command, "carts")["number"])
        eventually("three copies", lambda: attempt(lambda: carts.set("0", "")))
        for key, value in values.items():
            carts.set(key, value)
    for node, key in (1, "10"), (2, "20"):
        for file in tmp_path.glob(f"old/{node}/journal/*"):
            if (offset := file.read_bytes().find(values[key][:3500])) >= 0:
                rot(file, offset)
    with recovered(tmp_path / "old", 1, 2) as receipt:
        assert eventually("the keys", lambda: attempt(lambda: carts.mget(list(values)))) == list(values.values())
        assert receipt["warnings"] == []
    [warning] = Command()("recover", "--dir", tmp_path / "alone", "--survivors", tmp_path / "old/1")["warnings"]
    assert "carts is corrupt" in warning


def rot(file, offset):
    with file.open("r+b") as opened:
        opened.seek(offset)
        opened.write(b"rot")


@pytest.mark.long
def test_corrupt_wal_and_pages_are_avoided_or_reported(tmp_path):
    def warnings(node):
        receipt = Command()("recover", "--dir", tmp_path / "alone", "--survivors", tmp_path / f"old/{node}")
        shutil.rmtree(tmp_path / "alone")
        return " ".join(receipt["warnings"])

    def places(node, text):
        segments = tmp_path.glob(f"old/{node}/postgres/*/data/pg_wal/0*")
        return [(file, offset) for file in segments if (offset := file.read_bytes().find(text)) >= 0]

    with three_nodes(tmp_path / "old") as (_, command):
        command("space", "create", "shop", "--kind", "postgres")
        eventually("three copies", lambda: space(command, "shop")["survives"] == 1)
        [(table,)] = sql(1, "select pg_relation_filepath('pg_description')")
        sql(1, "create table item as select 'early-row' as name from generate_series(1, 500)")
        sql(1, "create table other as select 'later-row' from generate_series(1, 2)")
        eventually("the WAL", lambda: all(places(node, b"later-row") for node in NODES))
        primary = space(command, "shop")["leader"]
    short, sound = set(NODES) - {primary}
    assert warnings(primary) == warnings(short) == ""
    # If the nodes die far enough apart for a failover, the row is in the files of two timelines, and the later is read.
    for place in places(short, b"early-row"):
        rot(*place)
    assert "latest WAL of shop is corrupt" in warnings(short)
    rot(*tmp_path.glob(f"old/{primary}/postgres/*/data/{table}"), 8000)
    assert "page that is corrupt" in warnings(primary)
    with recovered(tmp_path / "old", primary, short, sound):
        assert eventually("a primary", lambda: attempt(lambda: sql(1, "select count(*) from item"))) == [(500,)]
        assert sql(1, "select max(description) from pg_description")


def test_a_partial_export_and_a_recovered_shard_admit_their_loss(tmp_path):
    with three_nodes(tmp_path / "nodes") as (cluster, command):
        command("space", "create", "carts", "--shards", 3, "--copies", 2)
        eventually("leaders", lambda: all(shard.get("leader") for shard in space(command, "carts")["shards"]))
        shard = space(command, "carts")["shards"][1]
        (survivor,) = set(shard["nodes"]) - {shard["leader"]}
        command = Command("--connect", cluster.address(survivor, "redis"))
        cluster.kill(shard["leader"])
        eventually("no leader", lambda: not space(command, "carts")["shards"][1].get("leader"))

        file = tmp_path / "carts.rdb"
        eventually("the export", lambda: run("space", "export", "carts", file, "--partial", *command.flags)[0] == 0)
        subprocess.run(["redis-check-rdb", file], check=True)
        assert shard["name"] in command("space", "import", "default", file)["missing_shards"]

        receipt = command("space", "recover", shard["name"], "--from", survivor, "--accept-loss", "--stopped")
        golden.expect("space recover", receipt)
        eventually("both incidents", lambda: failovers(command, shard["name"]) == [None, None])
        assert all("writes lost: unknown" in line for line in ledger(survivor) if shard["name"] in line)


def failovers(command, name):
    groups = [group for incident in command("incidents")["incidents"] for group in incident["groups"]]
    return [group["writes_lost"] for group in groups if group["group"] == name][-2:]


@pytest.mark.long
def test_a_recovered_postgres_admits_its_loss(tmp_path):
    with Cluster(BINARY, tmp_path, PORT) as cluster:
        cluster.founders = range(1, 6)
        cluster.start(*cluster.founders)
        cluster.ask("space", "create", "shop", "--kind", "postgres", "--copies", "3")
        command = Command("--connect", cluster.address(1, "redis"))
        eventually("three copies", lambda: space(command, "shop")["survives"] == 1)
        shop = space(command, "shop")
        survivor = min(set(shop["nodes"]) - {shop["leader"]})
        command = Command("--connect", cluster.address(survivor, "redis"))
        for node in sorted(set(shop["nodes"]) - {survivor}, key=lambda node: node == shop["leader"]):
            cluster.kill(node)
        words = ["space", "recover", "shop", "--from", survivor, "--accept-loss", "--stopped", *command.flags]
        eventually("the recovery", lambda: run(*words)[0] == 0)
        eventually("both incidents", lambda: failovers(command, "shop") == [None, None])
        assert json.dumps(command("incidents")).count('"loss_unknown": true') >= 2


@pytest.mark.long
@pytest.mark.parametrize("strategy", ["in-sync", "primary-backup"])
def test_postgres_is_recovered_from_snapshots_and_gets_a_standby_again(tmp_path, strategy):
    with Cluster(BINARY, tmp_path, PORT, ["--checkpoint-seconds", "1"]) as cluster:
        cluster.start(*NODES)
        command = Command("--connect", cluster.address(1, "redis"))
        command("space", "create", "shop", "--kind", "postgres", "--strategy", strategy)
        command("user", "add", "ada", "--can", "read", "--space", "shop")
        key = command("files", "env")
        sql(1, "create table item as select 1 as id")
        eventually("three copies", lambda: space(command, "shop")["survives"] >= 1)
        eventually("snapshots", lambda: len(list((tmp_path / "3" / "snapshots").glob("*.snapshot"))) >= 2)
    with recovered(tmp_path, 3):
        assert command("files", "env")["secret_key"] == key["secret_key"]
        eventually("a primary", lambda: attempt(lambda: sql(1, "insert into item values (2)")))
        (tmp_path / "joining").mkdir()
        with Cluster(BINARY, tmp_path / "joining", PORT) as joining:
            command("node", "add", "4=" + joining.address(4, "peer"), "--out", joining.folder / "cluster.seed")
            joining.start(4)
            eventually("a standby", lambda: "standby" in json.dumps(space(command, "shop")["postgres"]["copies"]))
            assert sql(4, "select distinct id from item order by id") == [(1,), (2,)]
