"""Runs clients of all protocols through mixed faults and operator commands, then checks what they wrote.

Exits 0 if every node has every acknowledged write once, except for those that the quarantine shows. Needs root.
"""

import argparse
import json
import os
import random
import shutil
import sys
import tempfile
import time
from collections import Counter, defaultdict
from pathlib import Path

from cluster import NODES, Cluster, Stuck
from faults import FAULTS
from writers import MountWriter, PostgresWriter, RedisWriter, S3Writer, Writer

SPACES = ("cache", "database", "files")


def make_writers(cluster: Cluster, strategy: str) -> list[Writer]:
    # A space of files cannot have primary-backup.
    strategies = (strategy, strategy, "in-sync" if strategy == "primary-backup" else strategy)
    outputs = [
        cluster.ask("space", "create", kind, "--kind", kind, "--strategy", name)
        for kind, name in zip(SPACES, strategies, strict=True)
    ]
    database = outputs[0]["spaces"][0]["number"]
    environment = cluster.ask("files", "env")
    keys = environment["access_key"], environment["secret_key"]
    writers: list[Writer] = []
    for node in NODES:
        s3 = S3Writer(node, "files", keys)
        writers += [RedisWriter(node, database), RedisWriter(node, database, moves=False)]
        writers += [PostgresWriter(node, "database"), s3, MountWriter(node, cluster.mount("files", node, keys), s3)]
    return writers


def inject_faults(cluster: Cluster, writers: list[Writer], arguments: argparse.Namespace) -> None:
    draw = random.Random(arguments.seed)
    pauses: dict[str, dict[str, float]] = defaultdict(lambda: defaultdict(float))
    counts: Counter[str] = Counter()
    deadline = time.monotonic() + arguments.minutes * 60
    while time.monotonic() < deadline:
        fewest = min(counts[name] for name in arguments.faults)
        name = draw.choice([name for name in arguments.faults if counts[name] == fewest])
        node = draw.choice(NODES)
        counts[name] += 1
        for group in ("system", *SPACES):
            if group != "system" or draw.random() < 0.5:
                cluster.command("transfer", "--group", group, "--to", node)
        print(f"{time.strftime('%X')} {name} at node {node}", flush=True)
        start = time.monotonic()
        FAULTS[name](cluster, node, draw.uniform(*arguments.seconds))
        end = time.monotonic()
        for writer in writers:
            # A broken link has two ends, and either may be the one that turns its clients away.
            is_healthy = writer.node not in (node, node % len(NODES) + 1 if name == "broken-link" else node)
            if writer.moves or is_healthy:
                column = writer.protocol if writer.moves else "healthy"
                pauses[name][column] = max(pauses[name][column], writer.longest_pause(start, end))
        cluster.wait_until_up()
        time.sleep(3)
    columns = ("healthy", "redis", "sql", "s3", "mount")
    print("Longest pause between acknowledged writes, in seconds: at healthy nodes, and for clients that move on")
    print(f"{'fault':18}{'times':>6}" + "".join(f"{column:>9}" for column in columns))
    for name, row in sorted(pauses.items()):
        print(f"{name:18}{counts[name]:6}" + "".join(f"{row[column]:9.1f}" for column in columns))


def quarantined_text(cluster: Cluster) -> str:
    items = cluster.ask("quarantine", "list")["items"]
    return json.dumps([cluster.ask("quarantine", "show", item["id"]) for item in items])


def check(cluster: Cluster, writers: list[Writer], strategy: str) -> bool:
    quarantine = quarantined_text(cluster) if strategy == "primary-backup" else ""
    holds = True
    for writer in writers:
        copies = [Counter(writer.read(node)) for node in NODES]
        missing = [item for item in writer.acknowledged if item not in copies[0]]
        lost = [item for item in missing if item not in quarantine]
        doubled = [item for item, count in copies[0].items() if count > 1]
        differs = any(copy != copies[0] for copy in copies)
        print(
            f"{writer.name:12} {len(writer.acknowledged):6} acknowledged, {writer.errors} errors,",
            f"{len(missing) - len(lost)} quarantined, {len(lost)} lost, {len(doubled)} doubled",
            *lost[:5],
            *doubled[:5],
            "- the nodes differ" * differs,
        )
        holds &= bool(writer.acknowledged) and not (lost or doubled or differs)
    return holds


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kintsugi", type=Path, required=True, help="the program")
    parser.add_argument("--strategy", choices=("consensus", "in-sync", "primary-backup"), required=True)
    parser.add_argument("--minutes", type=float, default=20)
    parser.add_argument("--seconds", type=float, nargs=2, default=(2, 14), help="shortest and longest fault")
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=list(FAULTS))
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    return parser.parse_args()


def main() -> int:
    arguments = parse_arguments()
    if os.getpid() != 1:
        # Nodes, mounts and the network end with the first process of these namespaces.
        namespaces = ["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
        os.execvp("unshare", ["unshare", *namespaces, sys.executable, *sys.argv])
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    directory = Path(tempfile.mkdtemp(prefix="kintsugi-soak-"))
    print(f"{arguments.strategy}, seed {arguments.seed}; data and logs are in {directory}", flush=True)
    try:
        cluster = Cluster(arguments.kintsugi.resolve(), directory)
        writers = make_writers(cluster, arguments.strategy)
        for writer in writers:
            writer.start()
        inject_faults(cluster, writers, arguments)
        for writer in writers:
            writer.stop()
        holds = check(cluster, writers, arguments.strategy)
    except Stuck as error:
        print(error)
        holds = False
    print("held" if holds else "FAILED")
    if holds:
        cluster.close()
        shutil.rmtree(directory)
    return 0 if holds else 1


if __name__ == "__main__":
    sys.exit(main())
