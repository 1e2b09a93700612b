import psycopg
import pytest

from harness.nodes import HOST, NODES, Cluster, eventually
from harness.testing import BINARY, PORT, Command


def test_users_survive_snapshots_and_an_administrator_restores_a_removed_one(tmp_path):
    with Cluster(BINARY, tmp_path, PORT, ["--checkpoint-seconds", "1"]) as cluster:
        cluster.require_password("shared")
        cluster.start(*NODES)
        for kind in ["database", "files"]:
            cluster.ask("space", "create", kind, "--kind", kind)
        commands = {}
        for name, right in [("operator", "admin"), ("app", "write")]:
            (tmp_path / name).write_text(cluster.ask("user", "add", name, "--space", "*", "--can", right)["password"])
            commands[name] = Command(
                "--connect", cluster.address(1, "redis"), "--user", name, "--password-file", tmp_path / name
            )
        operator = commands["operator"]
        operator("key", "rotate")
        snapshots = set(tmp_path.glob("1/snapshots/0-*.snapshot"))
        operator("backup", "schedule", tmp_path / "b", "--every", "1h")
        eventually("the backup", lambda: operator("backup", "status")["last_good"])
        eventually("a snapshot", lambda: set(tmp_path.glob("1/snapshots/0-*.snapshot")) - snapshots)
        cluster.stop(*NODES)
        cluster.start(*NODES)

        def connect():
            password, port = (tmp_path / "app").read_text(), cluster.port(2, "postgres")
            return psycopg.connect(host=HOST, port=port, dbname="database", user="app", password=password)

        # It returns once every node serves users.
        cluster.ask("user", "grant", "app", "--space", "files", "--can", "admin")
        assert "administrator" in commands["app"].refusal("backup", "create", tmp_path / "b")
        session = connect()
        operator("user", "remove", "app")
        with pytest.raises(psycopg.OperationalError):
            session.execute("select 1")
        operator("backup", "restore", tmp_path / "b", "--replace")
        connect().close()


@pytest.mark.long
def test_a_former_writer_does_not_own_its_restored_tables(tmp_path):
    with Cluster(BINARY, tmp_path, PORT) as cluster:
        cluster.require_password("shared")
        cluster.start(*NODES)
        cluster.ask("space", "create", "shop", "--kind", "postgres")
        password = cluster.ask("user", "add", "app", "--space", "shop", "--can", "write")["password"]
        login = f"host={HOST} port={cluster.port(1, 'postgres')} dbname=shop user=app"
        with psycopg.connect(login, password=password) as session:
            session.execute("set role none; create table own (id int)")
        cluster.ask("backup", "create", str(tmp_path / "b"))
        cluster.ask("user", "grant", "app", "--space", "shop", "--can", "read")
        cluster.ask("backup", "restore", str(tmp_path / "b"), "--space", "shop", "--replace")
        with psycopg.connect(login, password=password) as session, pytest.raises(psycopg.errors.InsufficientPrivilege):
            session.execute("insert into own values (1)")
