"""A restore from the archive installs what it has replayed, and `default` takes its contents in one step."""

import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import psycopg
import pytest
import redis
from archiving import archived, moment
from restoring import KINDS, Space, build_shim, items, listed, restoring

from harness.nodes import HOST, TIMEOUT, eventually
from harness.testing import PORT, one_node, three_nodes

SAVED, LIVE = items("saved"), items("live")
LIBRARY = "#!lua name=app\nredis.register_function('answer', function() return 42 end)"
MOST_RESTORES = 500


@pytest.fixture(scope="module")
def shim(tmp_path_factory):
    return build_shim(tmp_path_factory.mktemp("shim"))


@pytest.fixture(scope="module")
def target(tmp_path_factory):
    folder = tmp_path_factory.mktemp("archive")
    (folder / "key").write_text("0123456789abcdef" * 4)
    return folder / "vault", "--key-file", folder / "key"


def default(database=0):
    return redis.Redis(HOST, PORT + 1, database, socket_timeout=TIMEOUT)


def archived_moment(kintsugi, *names):
    archived(kintsugi, *names)
    return moment()


def values(client):
    return {key: (client.dump(key), client.pexpiretime(key)) for key in client.scan_iter(count=1000)}


@contextmanager
def visited():
    """An application that counts its visits in `default`, and notes each size of it that it sees."""
    sizes, ended = set(), threading.Event()

    def visit():
        with default() as client:
            while not ended.wait(0.005):
                client.incr("visits")
                sizes.add(client.dbsize())

    with ThreadPoolExecutor() as pool:
        visits = pool.submit(visit)
        try:
            yield sizes
        finally:
            ended.set()
            visits.result()


class TestOnThreeNodes:
    @pytest.fixture(scope="class")
    @classmethod
    def kintsugi(cls, tmp_path_factory, target):
        with three_nodes(tmp_path_factory.mktemp("cluster") / "k") as (_, command):
            command("backup", "schedule", *target, "--continuous")
            yield command

    def test_postgres_comes_back_as_it_was_with_the_users_of_now(self, kintsugi, target):
        kintsugi("space", "create", "shop", "--kind", "postgres", "--set", "max_prepared_transactions=2")
        kintsugi("user", "add", "clerk", "--space", "shop", "--can", "write")
        archived(kintsugi, "shop")
        # The WAL after the base then spans two timelines.
        primary = listed(kintsugi)["shop"]["leader"]
        kintsugi("transfer", "--group", "shop")
        eventually("another primary", lambda: listed(kintsugi)["shop"]["leader"] not in (None, primary))
        with Space(kintsugi, "shop").sql() as sql:
            sql.execute("create table bookings (id int primary key, starts timestamptz check (starts > now()))")
            sql.execute("insert into bookings values (1, now() + interval '1 millisecond')")
            sql.execute("create materialized view counted as select count(*) from bookings")
            sql.execute("insert into bookings values (2, 'infinity')")
            sql.execute("create table locked (id int)")
            sql.execute("begin; lock locked; insert into locked values (1); prepare transaction 'open'")
            assert sql.execute("select pg_has_role('clerk', 'kintsugi_owner', 'member')").fetchone() == (True,)
            before = archived_moment(kintsugi, "shop")
            sql.execute("drop table bookings cascade")
        kintsugi("user", "remove", "clerk")

        for name, words in [("shop-old", ["--as", "shop-old"]), ("shop", ["--replace"])]:
            assert kintsugi("backup", "restore", *target, "--space", "shop", "--at", before, *words)["warnings"] == []
            space = Space(kintsugi, name)
            assert sorted(copy["state"] for copy in space.info["postgres"]["copies"]) == ["primary", *["standby"] * 2]
            with space.sql() as sql:
                assert sql.execute("select current_database(), count(*) from bookings").fetchone() == (name, 2)
                assert sql.execute("table counted").fetchall() == [(1,)]
                assert sql.execute("table pg_prepared_xacts").fetchall() == []
                assert sql.execute("table locked").fetchall() == []
                assert sql.execute("select pg_has_role('clerk', 'kintsugi_owner', 'member')").fetchone() == (False,)
                with pytest.raises(psycopg.errors.CheckViolation):
                    sql.execute("insert into bookings values (3, '2000-01-01')")
                sql.execute("insert into bookings values (3, 'infinity')")

        # The installed space fails over, and is archived, as any other.
        primary = listed(kintsugi)["shop"]["leader"]
        kintsugi("transfer", "--group", "shop")
        eventually("another primary", lambda: listed(kintsugi)["shop"]["leader"] not in (None, primary))
        kintsugi("space", "drop", "shop-old")
        after = archived_moment(kintsugi, "shop")
        assert kintsugi("backup", "restore", *target, "--space", "shop", "--at", after, "--replace")["warnings"] == []
        with Space(kintsugi, "shop").sql() as sql:
            assert sql.execute("select count(*) from bookings").fetchone() == (3,)

    @pytest.mark.parametrize("kind", ["cache", "sharded"])
    def test_a_cache_gets_its_values_functions_and_settings_and_no_subscribers(self, kintsugi, target, shim, kind):
        space = Space.create(kintsugi, kind, kind, SAVED)
        client = space.cache()
        client.mset({f"plain:{number}": number for number in range(250)})
        client.set("brief", "x", ex=3600)
        client.rpush("long", *(b"%0200d" % number for number in range(7000)))
        client.hset("hash", mapping={"a": 1, "b": 2})
        client.xadd("stream", {"a": 1}, id="1-1")
        client.function_load(LIBRARY)
        client.config_set("maxmemory", 50 << 20, "maxmemory-policy", "allkeys-lru")
        saved = values(client)
        with client.pubsub() as subscriber:
            subscriber.subscribe("news")
            eventually("the subscription", lambda: client.publish("news", "x"))
            before = archived_moment(kintsugi, kind)
        client.flushall()
        client.function_flush()

        words = [*target, "--space", kind, "--at", before, "--replace"]
        with restoring(kintsugi, shim, *words, PAUSE_AT_TEXT="kintsugi.install") as restore:
            assert restore.has_paused()
            assert client.dbsize() == 0
            assert restore.finish()[0] == 0
        client = Space(kintsugi, kind).cache()
        assert values(client) == saved
        assert client.fcall("answer", 0) == 42
        assert client.publish("news", "x") == 0
        restored = listed(kintsugi)[kind]
        assert (restored["maxmemory"], restored["maxmemory_policy"]) == (50 << 20, "allkeys-lru")

    def test_a_bucket_keeps_its_live_keys_and_costs_no_request_for_each_object(self, kintsugi, target, shim):
        space = Space.create(kintsugi, "photos", "files", SAVED)
        small = {f"small/{number}": b"%d" % number for number in range(300)}
        with ThreadPoolExecutor(10) as pool:
            list(pool.map(lambda key: space.s3.put_object(Bucket="photos", Key=key, Body=small[key]), small))
        saved = SAVED | small
        revoked = kintsugi("files", "key", "create", "photos")["access_key"]
        before = archived_moment(kintsugi, "photos")
        kintsugi("files", "key", "drop", revoked)
        space.s3.delete_objects(Bucket="photos", Delete={"Objects": [{"Key": "a"}, {"Key": "z"}]})

        words = [*target, "--space", "photos", "--at", before, "--replace"]
        with restoring(kintsugi, shim, *words, PAUSE_AFTER_STEP=len(saved)) as restore:
            assert not restore.has_paused()
            code, said = restore.finish()
        assert code == 0, said
        assert space.read() == saved
        assert revoked not in str(kintsugi("files", "key", "list"))

    def test_a_database_gets_its_pages_without_a_temporary_node(self, kintsugi, target, shim):
        space = Space.create(kintsugi, "notes", "database", SAVED)
        before = archived_moment(kintsugi, "notes")
        space.write(LIVE)
        words = [*target, "--space", "notes", "--at", before, "--replace"]
        # A temporary node would be asked for its pages before anything is sent to the cluster.
        with restoring(kintsugi, shim, *words, PAUSE_AT_TEXT="kintsugi.pages") as restore:
            assert restore.has_paused()
            assert [row["replaces"] for row in listed(kintsugi).values() if "replaces" in row] == ["notes"]
            code, said = restore.finish()
        assert code == 0, said
        assert space.read() == SAVED

    @pytest.mark.parametrize("is_archived", [False, True])
    def test_default_is_replaced_in_one_step_while_it_is_in_use(self, kintsugi, target, tmp_path, is_archived):
        client = default()
        client.flushall()
        client.config_set("maxmemory", 100 << 20)
        client.mset({f"session:{number}": "x" * 1000 for number in range(2500)} | {"visits": 0})
        default(3).set("other", "database")
        if is_archived:
            source = [*target, "--at", archived_moment(kintsugi, "default")]
        else:
            source = [tmp_path / "b"]
            kintsugi("backup", "create", *source, "--space", "default")
        client.flushall()
        client.function_load(LIBRARY)

        with visited() as sizes:
            eventually("a visit", lambda: sizes)
            assert kintsugi("backup", "restore", *source, "--space", "default", "--replace")["warnings"] == []
            eventually("a later visit", lambda: 2501 in sizes)
        assert sizes == {1, 2501}
        assert default(3).get("other") == b"database"
        assert client.function_list() == []
        assert listed(kintsugi)["default"]["maxmemory"] == 100 << 20

    def test_a_full_default_loses_nothing_to_a_restore_that_is_killed(self, kintsugi, shim, tmp_path):
        client = default()
        client.flushall()
        client.config_set("maxmemory", 0)
        for start in range(0, 60, 10):
            client.mset({f"old:{number}": "x" * 100_000 for number in range(start, start + 10)})
        client.function_load(LIBRARY, replace=True)
        kintsugi("backup", "create", tmp_path / "b", "--space", "default")
        client.flushall()
        client.config_set("maxmemory", 3 << 20, "maxmemory-policy", "allkeys-lru")
        client.mset({f"live:{number}": "x" * 100_000 for number in range(10)})

        # The library comes after all keys, so most of their pieces are held by then.
        words = [tmp_path / "b", "--space", "default", "--replace"]
        with restoring(kintsugi, shim, *words, PAUSE_AT_TEXT="register_function") as restore:
            assert restore.has_paused()
            client.set("live:10", "x" * 100_000)
        assert sorted(client.keys()) == sorted(b"live:%d" % number for number in range(11))
        assert listed(kintsugi)["default"]["maxmemory"] == 3 << 20
        kintsugi("backup", "restore", *words)
        assert sorted(client.keys()) == sorted(b"old:%d" % number for number in range(60))

    def test_only_an_administrator_installs_and_only_from_the_archive(self, kintsugi):
        password = kintsugi("user", "add", "writer", "--space", "default", "--can", "admin")["password"]
        with pytest.raises(redis.exceptions.NoPermissionError):
            redis.Redis(HOST, PORT + 1, username="writer", password=password).execute_command(
                "kintsugi.install", *"abcde"
            )
        with pytest.raises(redis.ResponseError, match="only a restore"):
            default().execute_command("KINTSUGI", "SPACE", "CREATE", "forged", "KIND", "postgres", "ORIGIN", "x")


def test_postgres_is_dumped_if_the_nodes_cannot_check_the_archive_themselves(tmp_path, key):
    first, second = (tmp_path / "first", *key), (tmp_path / "second", *key)
    with one_node(tmp_path / "k", PORT) as kintsugi:
        space = Space.create(kintsugi, "shop", "postgres", SAVED)
        kintsugi("backup", "schedule", *first, "--continuous")
        before = archived_moment(kintsugi, "shop")
        kintsugi("backup", "schedule", *second, "--continuous")
        space.write(LIVE)
        [warning] = kintsugi("backup", "restore", *first, "--space", "shop", "--at", before, "--replace")["warnings"]
        assert "is loaded from a dump" in warning
        assert space.read() == SAVED
        assert list(listed(kintsugi)) == ["default", "shop"]


@pytest.mark.long
@pytest.mark.parametrize("kind", [*KINDS, "default"])
def test_a_kill_at_any_step_leaves_the_old_or_the_new_data(tmp_path, key, shim, kind):
    target, name = (tmp_path / "vault", *key), "default" if kind == "default" else "shop"
    with one_node(tmp_path / "k", PORT) as kintsugi:
        space = Space(kintsugi, name) if kind == "default" else Space.create(kintsugi, name, kind, {})
        space.write(SAVED)
        kintsugi("backup", "schedule", *target, "--continuous")
        words = [*target, "--space", name, "--at", archived_moment(kintsugi, name), "--replace"]
        space.write(LIVE)
        outcomes, step = set(), 0
        for _ in range(MOST_RESTORES):
            step += 1
            with restoring(kintsugi, shim, *words, PAUSE_AFTER_STEP=step) as restore:
                has_paused = restore.has_paused()
                restore.send_signal(signal.SIGKILL)
                code, said = restore.finish()
            # It also waits for a swap that was under way.
            assert len(listed(kintsugi)) <= 3
            found = space.read()
            if not has_paused:
                assert (code, found) == (0, SAVED), said
                if outcomes == {"saved", "live"}:
                    return
                # A restore after a killed one takes more steps, to clean up. So the count can jump over the swap.
                step -= 2
            else:
                assert found in (SAVED, LIVE), f"step {step}: {said}"
                outcomes.add("saved" if found == SAVED else "live")
            if found == SAVED:
                space.write(LIVE)
    pytest.fail("no restore has ended")


@pytest.mark.long
@pytest.mark.parametrize("node", [1, 2, 3])
def test_an_installation_of_postgres_outlasts_a_node(tmp_path, key, shim, node):
    target = (tmp_path / "vault", *key)
    with three_nodes(tmp_path / "k") as (cluster, kintsugi):
        space = Space.create(kintsugi, "shop", "postgres", SAVED)
        kintsugi("backup", "schedule", *target, "--continuous")
        words = [*target, "--space", "shop", "--at", archived_moment(kintsugi, "shop"), "--replace"]
        space.write(LIVE)
        with restoring(kintsugi, shim, *words) as restore:
            eventually("the first copy", lambda: list(cluster.folder.glob("*/postgres/*/upgrade")))
            cluster.kill(node)
            code, said = restore.finish()
        assert code == 0 and "dump" not in said, said
        assert Space(kintsugi, "shop", node % 3 + 1).read() == SAVED
