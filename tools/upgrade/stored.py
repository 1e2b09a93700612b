"""Opens the recorded data directories of each release, and checks that the data is there and takes new writes.

A recording has three nodes that were killed, with snapshots and later log entries, and that release's answers to queries.
In one whose name ends with "-crashed", the nodes died of a transaction instead, and that release cannot start them.
"""

import argparse
import json
import socket
import subprocess
import tempfile
from pathlib import Path
from typing import Any

from harness.nodes import HOST, NODES, TIMEOUT, Cluster, Failure, eventually
from harness.spaces import Bucket, Cache, Database, Space, create_all, has_spaces, open_all

RECORDINGS = Path(__file__).resolve().parents[2] / "Tests/Fixtures/releases"
# The peer addresses are part of the recorded data.
BASE_PORT = 24000
FLAGS = ["--journal-segment-bytes", "1mb"]
# Half are written before the checkpoint, and half after it.
ITEMS = 8

# Writes, each with the query that reads it. "#" is the round: before or after the checkpoint.
STRINGS = {"SET text# héllo": "GET text#", "SET lease# 1 PXAT 4102444800000": "PEXPIRETIME lease#"}
COLLECTIONS = {
    "HSET hash# a 1 b 2": "HMGET hash# a b",
    "RPUSH list# a b c": "LRANGE list# 0 -1",
    "SADD set# a b": "SMISMEMBER set# a b c",
    "ZADD ranks# 1.5 a 2 b": "ZRANGE ranks# 0 -1 WITHSCORES",
    "XADD stream# 1-1 a 1": "XRANGE stream# - +",
    "PFADD visitors# a b c": "PFCOUNT visitors#",
}
TABLES = {
    "create table t# (name varchar(9) unique, price numeric(10,2), at timestamptz, tags text[], doc jsonb, raw bytea);"
    """insert into t# values ('bowl', 12.5, '2020-01-02 03:04:05+00', '{a,b}', '{"a": [1]}', '\\x00ff')""": (
        "select * from t# where name = 'bowl'"
    ),
    "create view v# as select upper(name) as name, price * 2 as price from t#": "select * from v#",
}


def execute(space: Space, node: int, request: str) -> Any:
    if isinstance(space, Cache):
        return space.call(node, *request.split())
    assert isinstance(space, Database)
    with space.connect(node) as connection:
        cursor = connection.execute(request)
        return [[str(value) for value in row] for row in cursor] if cursor.description else None


def fill(cluster: Cluster, spaces: list[Space], items: range, answers: dict[str, dict[str, Any]]) -> None:
    samples = {Cache: STRINGS | (COLLECTIONS if has_spaces(cluster) else {}), Database: TABLES, Bucket: {}}
    for space in spaces:
        for item in items:
            space.write(1, item)
        for sample in samples[type(space)].items():
            write, query = (text.replace("#", str(items.start)) for text in sample)
            execute(space, 1, write)
            answers[space.name][query] = execute(space, 1, query)
        space.expect(items.stop)


def crash(cluster: Cluster, answers: dict[str, dict[str, Any]]) -> None:
    """Commits a transaction that pauses after its last command. Release 0.8.0 traps on it, also at each start."""
    name, size = "cache-consensus", 3_000_000
    number = next(space["number"] for space in cluster.ask("space", "list")["spaces"] if space["name"] == name)
    write = f"*3\r\n$3\r\nSET\r\n$5\r\nlarge\r\n${size}\r\n{'x' * size}\r\n"

    def is_down() -> bool:
        return all(") Z " in Path(f"/proc/{cluster.pid(node)}/stat").read_text() for node in NODES)

    with socket.create_connection((HOST, cluster.port(1, "redis")), TIMEOUT) as client:
        client.sendall(f"SELECT {number}\r\nMULTI\r\n{write}EXEC\r\n".encode())
        eventually("the nodes to die", is_down)
    cluster.kill(*NODES)
    cluster.start(*NODES, waits=False)
    eventually("the nodes to die again", is_down)
    answers[name] |= {"STRLEN large": size, "BITCOUNT large": size * ord("x").bit_count()}


def record(binary: Path, folder: Path, archive: Path) -> None:
    if archive.exists():
        raise Failure(f"{archive} exists, and a recording never changes")
    with Cluster(binary, folder, BASE_PORT, FLAGS) as cluster:
        cluster.start(*NODES)
        spaces = create_all(cluster)
        answers: dict[str, dict[str, Any]] = {space.name: {} for space in spaces}
        fill(cluster, spaces, range(ITEMS // 2), answers)
        for space in spaces:
            if isinstance(space, Bucket):
                cluster.ask("files", "snapshot", space.name, "half")

        def restart(checkpoint_seconds: int) -> None:
            cluster.stop(*NODES)
            cluster.flags = [*FLAGS, "--checkpoint-seconds", str(checkpoint_seconds)]
            cluster.start(*NODES)

        def checkpointed(node: int) -> set[str]:
            return {rest.split()[0] for rest in cluster.log(node).split("checkpoint done group=")[1:]} - {"system"}

        restart(1)
        eventually("checkpoints", lambda: all(len(checkpointed(node)) == len(spaces) for node in NODES))
        restart(3600)
        fill(cluster, spaces, range(ITEMS // 2, ITEMS), answers)
        if archive.name.endswith("-crashed.tar.xz"):
            crash(cluster, answers)
    (folder / "answers.json").write_text(json.dumps(answers, indent=1))
    subprocess.run(["tar", "-cJf", archive, "answers.json", "cluster.seed", *map(str, NODES)], cwd=folder, check=True)


def verify(binary: Path, folder: Path, archive: Path) -> None:
    subprocess.run(["tar", "--no-same-owner", "-xJf", archive], cwd=folder, check=True)
    answers = json.loads((folder / "answers.json").read_text())
    with Cluster(binary, folder, BASE_PORT, FLAGS) as cluster:
        # Otherwise a node could hide a file that it cannot read, by repairing it from its peers.
        for node in NODES:
            cluster.run("journal", "verify", str(folder / str(node)))
        cluster.start(*NODES)
        spaces = open_all(cluster)
        if {space.name for space in spaces} != answers.keys():
            raise Failure(f"the spaces should be {list(answers)}")
        for listed in cluster.ask("space", "list")["spaces"]:
            if listed["name"] not in ("default", f"{listed['kind']}-{listed['strategy']}"):
                raise Failure(f"a space has changed its kind or strategy: {listed}")
        for space in spaces:
            for query, expected in answers[space.name].items():
                for node in NODES:
                    if (found := execute(space, node, query)) != expected:
                        raise Failure(f"{space.name}, node {node}: `{query}` gives {found}, not {expected}")
            if isinstance(space, Bucket):
                Bucket(cluster, f"{space.name}_half").expect(ITEMS // 2)
            space.expect(ITEMS)
            # A machine that stalls can cause a failover, in which primary-backup may lose the new write.
            space.write(2, ITEMS)
            if not space.name.endswith("primary-backup"):
                space.expect(ITEMS + 1)
    print(f"{archive.name}: all data is there, in {', '.join(answers)}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kintsugi", required=True, type=Path, metavar="PATH", help="the binary")
    parser.add_argument("--record", metavar="RELEASE", help="make a recording; the binary must be that release's")
    options = parser.parse_args()
    archives = [RECORDINGS / f"{options.record}.tar.xz"] if options.record else sorted(RECORDINGS.iterdir())
    for archive in archives:
        with tempfile.TemporaryDirectory(prefix="kintsugi-stored-") as folder:
            (record if options.record else verify)(options.kintsugi, Path(folder), archive)


if __name__ == "__main__":
    main()
