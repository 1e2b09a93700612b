"""S3 and the mount, beside SeaweedFS."""

import os
import subprocess
import tempfile
import time
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import objects
import seaweed
import trees
from figures.run import BASE_PORT, WEED, Run, Samples, Turn
from figures.services import TURN_SECONDS, start_clusters
from harness.nodes import TIMEOUT, eventually

CLIENTS = 32
SMALL_KEYS = seaweed.SMALL_KEYS[:200]
TREE_FILES = 300


def start_seaweed(stack: ExitStack, run: Run, mounts: bool) -> objects.Server:
    folder = run.folder / "peer"
    (folder / "mount").mkdir(parents=True)
    return seaweed.start_seaweed(stack, WEED, folder, BASE_PORT + 50, mounts)


def then_sync(turn: Turn) -> float:
    """SeaweedFS leaves its writes to the kernel, which would flush them in another system's turn."""
    figure = turn()
    os.sync()
    return figure


def small_rate(server: objects.Server, method: str, clients: int) -> float:
    return seaweed.request_rate(server, method, objects.paths(server, method, SMALL_KEYS), clients)


def measure_s3(run: Run) -> Samples:
    objects.SECONDS = TURN_SECONDS
    with ExitStack() as stack:
        servers = {"peer": start_seaweed(stack, run, mounts=False)}
        seaweed.fill_bucket(servers["peer"], SMALL_KEYS)
        for name, cluster in start_clusters(stack, run).items():
            seaweed.fill_bucket(cluster.s3(cluster.contact), SMALL_KEYS)
            servers[name] = cluster.s3(cluster.entry(objects.BUCKET))
        os.sync()
        turns: dict[str, Turn] = {}
        for method in ("PUT", "GET"):
            for name, server in servers.items():
                turns[f"{method}, many/{name}"] = partial(small_rate, server, method, CLIENTS)
                turns[f"{method}, one/{name}"] = partial(small_rate, server, method, 1)
                turns[f"{method}, large/{name}"] = partial(seaweed.large_rate, server, method)
        return run.alternate({name: partial(then_sync, turn) for name, turn in turns.items()})


def duration(*command: object) -> float:
    began = time.monotonic()
    subprocess.run(list(map(str, command)), check=True, stdout=subprocess.DEVNULL, timeout=5 * TIMEOUT)
    return time.monotonic() - began


def unpack(archive: Path, mount: Path) -> float:
    return duration("tar", "-xf", archive, "-C", tempfile.mkdtemp(dir=mount))


def search(tree: Path) -> float:
    return duration("grep", "-rc", "abc", tree)


def search_again(tree: Path) -> float:
    time.sleep(trees.PAUSE_SECONDS)
    return search(tree)


def measure_mount(run: Run) -> Samples:
    trees.make_source(run.folder, TREE_FILES)
    archive = run.folder / "source.tar"
    with ExitStack() as stack:
        start_seaweed(stack, run, mounts=True)
        for cluster in start_clusters(stack, run).values():
            cluster.ask("space", "create", "tree", "--kind", "files")
            cluster.mount("tree")
        turns: dict[str, Turn] = {}
        for name in ("plain", "secure", "peer"):
            mount = run.folder / name / "mount"
            eventually("the mount", mount.is_mount)
            stack.callback(subprocess.call, ["umount", "--lazy", str(mount)])
            unpack(archive, mount)
            (tree,) = mount.iterdir()
            search(tree)
            turns[f"tar/{name}"] = partial(then_sync, partial(unpack, archive, mount))
            turns[f"grep/{name}"] = partial(search_again, tree)
        os.sync()
        return run.alternate(turns)
