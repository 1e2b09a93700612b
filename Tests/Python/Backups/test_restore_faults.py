"""Restores that are interrupted, lack memory or meet another PostgreSQL. SEED repeats a run."""

import os
import random
import signal
from pathlib import Path

import pytest
from restoring import KINDS, Space, build_shim, items, listed, restoring

from harness.nodes import ENVIRONMENT, NODES, Cluster, eventually
from harness.testing import BINARY, PORT, Command, one_node, three_nodes

SEED = int(os.environ.get("SEED", random.randrange(1 << 32)))
SAVED, LIVE = items(f"saved-{SEED}"), items(f"live-{SEED}")
WORDS = ["--space", "shop", "--replace"]
MOST_RESTORES = 500


@pytest.fixture(scope="module")
def shim(tmp_path_factory):
    print(f"SEED={SEED}")
    return build_shim(tmp_path_factory.mktemp("shim"))


def backed_up(kintsugi, target, kind):
    space = Space.create(kintsugi, "shop", kind, SAVED)
    kintsugi("backup", "create", target)
    space.write(LIVE)
    return space


@pytest.mark.long
@pytest.mark.parametrize("kind", KINDS)
def test_an_interruption_at_any_step_leaves_the_old_or_the_new_data(tmp_path, shim, kind):
    generator, outcomes = random.Random(SEED), []
    with one_node(tmp_path / "k", PORT) as kintsugi:
        space = backed_up(kintsugi, tmp_path / "b", kind)
        step = 0
        for _ in range(MOST_RESTORES):
            step += 1
            with restoring(kintsugi, shim, tmp_path / "b", *WORDS, PAUSE_AFTER_STEP=step) as restore:
                if not restore.has_paused():
                    assert restore.finish()[0] == 0
                    if any(outcomes):
                        break
                    # A restore after a killed one takes more steps, to clean up. So the count can jump over the swap.
                    space.write(LIVE)
                    step -= 2
                    continue
                restore.send_signal(generator.choice([signal.SIGKILL, signal.SIGKILL, signal.SIGTERM]))
                code, said = restore.finish()
            # It also waits for a swap that was under way.
            assert len(listed(kintsugi)) <= 3, f"SEED={SEED}, step {step}"
            found = space.read()
            assert found == SAVED or (found == LIVE and code != 0), f"SEED={SEED}, step {step}: {said}"
            outcomes.append(found == SAVED)
            if found == SAVED:
                space.write(LIVE)
        assert set(outcomes) == {False, True}
        assert space.read() == SAVED
        assert list(listed(kintsugi)) == ["default", "shop"]
        kintsugi("backup", "verify", tmp_path / "b")


@pytest.mark.long
@pytest.mark.parametrize("kind", KINDS)
def test_a_restore_outlasts_a_node(tmp_path, shim, kind):
    generator = random.Random(SEED)
    with three_nodes(tmp_path / "k") as (cluster, kintsugi):
        space = backed_up(kintsugi, tmp_path / "b", kind)
        # Before it creates the staged space, while it loads it, and before the swap.
        for pause in ["REPLACES", "b/c", "SWAP"]:
            victim = generator.choice(NODES)
            with restoring(kintsugi, shim, tmp_path / "b", *WORDS, PAUSE_AT_TEXT=pause) as restore:
                assert restore.has_paused(), restore.finish()
                cluster.kill(victim)
                code, said = restore.finish()
            assert code == 0, f"SEED={SEED}, {pause}: {said}"
            cluster.start(victim)
            assert space.read() == SAVED
            assert list(listed(kintsugi)) == ["default", "shop"]
            space.write(LIVE)


def test_every_node_serves_a_restored_database_as_soon_as_it_is_listed(tmp_path, shim):
    with three_nodes(tmp_path / "k") as (_, kintsugi):
        space = backed_up(kintsugi, tmp_path / "b", "postgres")
        space.name = "old"
        with restoring(kintsugi, shim, tmp_path / "b", "--space", "shop", "--as", "old") as restore:
            eventually("the swap", lambda: "old" in listed(kintsugi))
            for node in NODES:
                space.port = PORT + node
                assert space.read() == SAVED
            code, said = restore.finish()
        assert code == 0, said


def fill(client, megabytes):
    for at in range(megabytes * 4):
        client.set(f"key{at}", os.urandom(250_000))


@pytest.mark.long
def test_building_beside_evicts_nothing(tmp_path, monkeypatch):
    monkeypatch.setitem(ENVIRONMENT, "KINTSUGI_MAX_MEMORY", "16mb")
    with one_node(tmp_path / "k", PORT) as kintsugi:
        shop, pages = (Space.create(kintsugi, name, "cache", {}).cache() for name in ["shop", "pages"])
        fill(shop, 4)
        kintsugi("backup", "create", tmp_path / "b")
        assert kintsugi("backup", "restore", tmp_path / "b", *WORDS)["warnings"] == []

        pages.config_set("maxmemory-policy", "allkeys-lru")
        fill(pages, 7)
        shop.delete("key0")
        [warning] = kintsugi("backup", "restore", tmp_path / "b", *WORDS)["warnings"]
        assert "in place" in warning
        assert [shop.dbsize(), pages.dbsize()] == [16, 28]

        shop.flushdb()
        shop.set("live", 1)
        pages.config_set("maxmemory-policy", "noeviction")
        fill(pages, 12)
        assert "even in place" in kintsugi.refusal("backup", "restore", tmp_path / "b", *WORDS)
        assert shop.keys() == [b"live"]


@pytest.mark.long
@pytest.mark.skipif("NEWER_POSTGRES" not in os.environ, reason="needs the programs of PostgreSQL 17 or later")
def test_postgres_keeps_its_version_or_takes_a_newer_one(tmp_path):
    def version():
        return listed(kintsugi)["shop"]["postgres"]["version"]

    def restart(*flags):
        cluster.stop(1)
        cluster.flags = flags
        # A node that lacks a space's PostgreSQL is never up.
        cluster.start(1, waits=False)
        eventually("the node", lambda: "ready node=" in cluster.log(1))

    newer = os.environ["NEWER_POSTGRES"]
    with Cluster(BINARY, tmp_path, PORT) as cluster, pytest.MonkeyPatch.context() as patch:
        cluster.founders = [1]
        cluster.start(1)
        kintsugi = Command("--connect", cluster.address(1, "redis"))
        space = backed_up(kintsugi, tmp_path / "old", "postgres")
        with space.sql() as sql:
            sql.execute("select lo_from_bytea(0, 'large object')")
        kintsugi("backup", "create", tmp_path / "old")
        old = version()
        with patch.context() as both:
            both.setitem(ENVIRONMENT, "PATH", f"{ENVIRONMENT['PATH']}:{newer}")
            restart()
        assert kintsugi("backup", "restore", tmp_path / "old", *WORDS)["warnings"] == []
        assert version() == old

        restart("--postgres-bin", newer)
        warning, about_grants = kintsugi("backup", "restore", tmp_path / "old", *WORDS)["warnings"]
        # The live space cannot start without its PostgreSQL.
        assert "could not be compared" in about_grants
        assert version() > old and f"gets PostgreSQL {version()}" in warning
        assert space.read() == LIVE
        kintsugi("backup", "create", tmp_path / "new")
        kintsugi("backup", "restore", tmp_path / "new", *WORDS)

        restart("--postgres-bin", f"/usr/lib/postgresql/{old}/bin")
        kintsugi("backup", "restore", tmp_path / "old", *WORDS)
        assert "or later" in kintsugi.refusal("backup", "restore", tmp_path / "new", *WORDS)
        assert space.read() == LIVE


@pytest.mark.long
@pytest.mark.skipif("RELEASE" not in os.environ, reason="needs the program of a release before protocol version 8")
def test_during_an_upgrade_it_replaces_in_place(tmp_path):
    with Cluster(Path(os.environ["RELEASE"]), tmp_path, PORT) as cluster:
        cluster.start(*NODES)
        kintsugi = Command("--connect", cluster.address(1, "redis"))
        spaces = [Space.create(kintsugi, f"my-{kind}", kind, SAVED) for kind in KINDS]
        cluster.ask("backup", "create", str(tmp_path / "b"))
        cluster.stop(1)
        cluster.binary = BINARY
        cluster.start(1)
        eventually("the leaders", lambda: all(space["leader"] for space in listed(kintsugi).values()))
        for space in spaces:
            space.write(LIVE)
        assert "upgraded" in kintsugi.refusal("space", "alter", "my-cache", "--protect")
        warnings = kintsugi("backup", "restore", tmp_path / "b", "--replace")["warnings"]
        assert warnings == [f"my-{kind} is replaced in place, because not all nodes are upgraded" for kind in KINDS]
        assert [space.read() for space in spaces] == [SAVED] * len(KINDS)
        assert list(listed(kintsugi)) == ["default", *(space.name for space in spaces)]
