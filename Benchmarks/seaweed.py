#!/usr/bin/env python3
"""Compares S3 and mounts with SeaweedFS, in alternating turns. Needs boto3, wrk, git and FUSE.

Both keep three copies on loopback. SeaweedFS acknowledges from the page cache. Each measurement takes SECONDS (10),
so three turns of S3 alone take five minutes.
"""

import argparse
import contextlib
import http.client
import json
import os
import re
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import objects
from harness.nodes import HOST, NODES, Cluster, Failure, eventually

LARGE_BYTES = 64 << 20
SMALL_KEYS = [f"small/{number}" for number in range(2000)]
TREE_FILES = 500


@contextlib.contextmanager
def running(*words: object) -> Iterator[None]:
    with subprocess.Popen(list(map(str, words)), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.kill()


def start_seaweed(
    stack: contextlib.ExitStack, weed: Path, folder: Path, port: int, mounts: bool = True
) -> objects.Server:
    def start(role: str, offset: int, *flags: str) -> None:
        stack.enter_context(running(weed, f"-logdir={folder}", role, f"-ip={HOST}", f"-port={port + offset}", *flags))

    master = f"-master={HOST}:{port}"
    start("master", 0, f"-mdir={folder}", "-defaultReplication=002", "-peers=none", "-telemetry=false")
    for node in NODES:
        (folder / str(node)).mkdir()
        start("volume", node, master, f"-dir={folder / str(node)}", "-max=100")
    identity = {"name": "bench", "credentials": [{"accessKey": "key", "secretKey": "secret"}], "actions": ["Admin"]}
    (folder / "s3.json").write_text(json.dumps({"identities": [identity]}))
    s3 = ["-s3", f"-s3.port={port + 5}", f"-s3.config={folder}/s3.json"]
    start("filer", 4, master, f"-defaultStoreDir={folder}", *s3)
    eventually("SeaweedFS", lambda: objects.listens(port + 5))
    if mounts:
        stack.enter_context(running(weed, "mount", f"-filer={HOST}:{port + 4}", f"-dir={folder}/mount"))
    return objects.Server(f"{HOST}:{port + 5}", "key", "secret")


def start_kintsugi(
    stack: contextlib.ExitStack, binary: Path, folder: Path, port: int, mounts: bool = True
) -> objects.Server:
    cluster = stack.enter_context(Cluster(binary, folder, port))
    cluster.start(*NODES)
    if mounts:
        cluster.ask("space", "create", "tree", "--kind", "files")
        subprocess.run(
            [binary, "mount", "tree", folder / "mount", "--connect", cluster.address(1, "redis")], check=True
        )
    key = cluster.ask("files", "env")
    return objects.Server(cluster.address(1, "s3"), key["access_key"], key["secret_key"])


def git(tree: Path, *words: str) -> None:
    subprocess.run(["git", "-C", tree, *words], check=True, stdout=subprocess.DEVNULL)


def fill_bucket(server: objects.Server, small_keys: list[str] = SMALL_KEYS) -> None:
    server.s3.create_bucket(Bucket=objects.BUCKET)
    server.s3.put_object(Bucket=objects.BUCKET, Key="large", Body=os.urandom(LARGE_BYTES))
    for key in small_keys:
        server.s3.put_object(Bucket=objects.BUCKET, Key=key, Body=b"x" * 4096)


def fill_tree(tree: Path) -> None:
    for number in range(TREE_FILES):
        (tree / str(number % 25)).mkdir(parents=True, exist_ok=True)
        (tree / str(number % 25) / str(number)).write_text("text")
    git(tree, "init", "--quiet")
    git(tree, "add", ".")


def request_rate(server: objects.Server, method: str, paths: list[str], connections: int) -> float:
    """On a busy machine, the clients can need a whole turn to connect. The turn is then repeated, and is longer."""
    for factor in (1, 4, 16):
        report = objects.requests(server, method, paths, connections, seconds=factor * objects.SECONDS)
        rate = re.search(r"Requests/sec:\s+(\S+)", report)
        if rate is None or "Non-2xx" in report:
            break
        if float(rate.group(1)) > 0:
            return float(rate.group(1))
    raise Failure(report)


def call_rate(call: Callable[[], None]) -> float:
    began, count = time.monotonic(), 0
    while time.monotonic() < began + objects.SECONDS:
        call()
        count += 1
    return count / (time.monotonic() - began)


def large_rate(server: objects.Server, method: str) -> float:
    """Not by wrk, which would drop the unfinished last one of a few requests."""
    is_upload = method == "PUT"
    contents = os.urandom(LARGE_BYTES) if is_upload else None
    (path,) = objects.paths(server, method, ["upload" if is_upload else "large"])
    with contextlib.closing(server.connect()) as connection:
        return call_rate(lambda: request(connection, method, path, contents))


def request(connection: http.client.HTTPConnection, method: str, path: str, contents: bytes | None) -> None:
    connection.request(method, path, body=contents)
    with connection.getresponse() as answer:
        text = answer.read()
    is_refused = answer.status != http.HTTPStatus.OK or (method == "PUT" and text)
    if is_refused:
        raise Failure(f"{method}: {answer.status} {text!r}")


def measure(server: objects.Server, tree: Path | None) -> dict[str, float]:
    listing = server.s3.generate_presigned_url("list_objects_v2", Params={"Bucket": objects.BUCKET, "Prefix": "small/"})
    rates = {
        "PUT of 4 KiB": request_rate(server, "PUT", objects.paths(server, "PUT", SMALL_KEYS), 32),
        "GET of 4 KiB": request_rate(server, "GET", objects.paths(server, "GET", SMALL_KEYS), 32),
        "listing of 1,000": request_rate(server, "GET", [listing.split(server.address, 1)[1]], 1),
        "GET of 64 MiB": large_rate(server, "GET"),
        "PUT of 64 MiB": large_rate(server, "PUT"),
    }
    if tree is not None:
        rates["git status"] = call_rate(lambda: git(tree, "status", "--short"))
    # SeaweedFS leaves its writes to the kernel, which would flush them in the other system's turn.
    os.sync()
    return rates


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kintsugi", required=True, type=Path, nargs="+", help="one binary, or several to compare")
    parser.add_argument("--weed", required=True, type=Path)
    parser.add_argument("--base-port", type=int, default=15000)
    parser.add_argument("--turns", type=int, default=3)
    parser.add_argument("--only-s3", action="store_true", help="mount nothing")
    options = parser.parse_args()
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    with contextlib.ExitStack() as stack:
        systems: list[tuple[objects.Server, Path | None]] = []
        for at, binary in enumerate([options.weed, *options.kintsugi]):
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
            mount = folder / "mount"
            mount.mkdir()
            start = start_kintsugi if at else start_seaweed
            server = start(stack, binary, folder, options.base_port + 10 * at, not options.only_s3)
            fill_bucket(server)
            if options.only_s3:
                systems.append((server, None))
                continue
            eventually("the mount", mount.is_mount)
            stack.callback(subprocess.call, ["fusermount3", "-uz", str(mount)])
            fill_tree(mount / "tree")
            systems.append((server, mount / "tree"))
        turns = [[measure(*system) for system in systems] for _ in range(options.turns)]
    for name in turns[0][0]:
        theirs, *ours = (statistics.median(turn[at][name] for turn in turns) for at in range(len(systems)))
        print(f"{name}: SeaweedFS {theirs:.2f}/s", *(f"{rate:.2f}/s ({rate / theirs:.2f})" for rate in ours), sep="; ")


if __name__ == "__main__":
    main()
