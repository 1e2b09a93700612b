#!/usr/bin/env python3
"""How fast objects come and go: `Benchmarks/objects.py [PROGRAM | http://HOST:PORT] [MEASUREMENT …]`.

Of three nodes on loopback, or of any other S3 server that takes AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and has a bucket `photos`.
Needs boto3 and wrk. Measurements: large, small, slow, beside, KILL, STOP, film, names, rot; all but the first three need a cluster of our
own. `slow` has clients that read nothing, and uploads that stand still, beside another client's transfers.
`film` is one object of GIGABYTES (20) that goes up in parts and comes back; KINTSUGI_MAX_MEMORY is the nodes'. `names` lists OBJECTS
(50000), and starts all nodes again."""

import glob
import hashlib
import hmac
import http.client
import json
import os
import random
import re
import shutil
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import urllib.parse

import boto3
from boto3.s3.transfer import TransferConfig
from botocore.client import Config

from arrangements import end, free_port, listens, wait_until
from files import BUCKET, MIB, Cluster

SECONDS = int(os.environ.get("SECONDS", 10))

WRK = """
local urls, at = {{}}, 0
for line in io.lines("{urls}") do urls[#urls + 1] = line end
local body = string.rep("x", {size})
request = function()
  at = at % #urls + 1
  return wrk.format("{method}", urls[at], {{}}, {body})
end
"""


class Server:
    def __init__(self, address, key, secret, authority=None):
        self.address, self.key, self.secret, self.authority = address, key, secret, authority
        self.url = f"{'https' if authority else 'http'}://{address}"
        self.s3 = boto3.client(
            "s3",
            endpoint_url=self.url,
            verify=authority,
            aws_access_key_id=key,
            aws_secret_access_key=secret,
            region_name="us-east-1",
            config=Config(signature_version="s3v4"),
        )

    def connect(self):
        if not self.authority:
            return http.client.HTTPConnection(self.address, timeout=120)
        return http.client.HTTPSConnection(self.address, timeout=120, context=ssl.create_default_context(cafile=self.authority))

    def path(self, method, key):
        url = self.s3.generate_presigned_url(method, Params={"Bucket": BUCKET, "Key": key}, ExpiresIn=3600)
        return url.split(self.address, 1)[1]


def large(server):
    contents = os.urandom(64 * MIB)
    connection = http.client.HTTPConnection(server.address, timeout=60)
    there = 8
    for method, operation in [("PUT", "put_object"), ("GET", "get_object")]:
        until, count = time.monotonic() + SECONDS, 0
        began = time.monotonic()
        while time.monotonic() < until:
            path = server.path(operation, f"large/{count % there}")
            connection.request(method, path, body=contents if method == "PUT" else None)
            answer = connection.getresponse()
            size = len(answer.read())
            if answer.status != 200 or (method == "GET" and size != len(contents)):
                raise AssertionError(f"{method}: {answer.status}")
            count += 1
        there = min(there, count)
        print(f"{method} of 64 MiB, one connection: {count * 64 / (time.monotonic() - began):.0f} MiB/s", flush=True)
    if shutil.which("nginx"): print(f"the same of nginx's static files: {nginx(contents):.0f} MiB/s", flush=True)


def nginx(contents):
    with tempfile.TemporaryDirectory() as home:
        os.chmod(home, 0o755)
        port = free_port()
        with open(f"{home}/large", "wb") as file: file.write(contents)
        with open(f"{home}/conf", "w") as file:
            file.write(f"daemon off; pid pid; events {{}} http {{ access_log off; sendfile on; server {{ listen 127.0.0.1:{port}; root .; }} }}")
        process = subprocess.Popen(["nginx", "-p", home, "-c", "conf", "-e", "stderr"])
        try:
            wait_until(lambda: listens(port), 10, "nginx")
            connection, began, count = http.client.HTTPConnection("127.0.0.1", port, timeout=60), time.monotonic(), 0
            while time.monotonic() < began + SECONDS:
                connection.request("GET", "/large")
                assert len(connection.getresponse().read()) == len(contents)
                count += 1
            return count * len(contents) / MIB / (time.monotonic() - began)
        finally:
            end(process)


def slow(server):
    """CLIENTS (150) of each kind."""
    contents, clients = os.urandom(64 * MIB), []

    def transfer(method, operation, key):
        connection = http.client.HTTPConnection(server.address, timeout=200)
        began = time.monotonic()
        connection.request(method, server.path(operation, key), body=contents if method == "PUT" else None)
        answer = connection.getresponse()
        size = len(answer.read())
        if answer.status != 200 or (method == "GET" and size != len(contents)):
            raise AssertionError(f"{method}: {answer.status}")
        return f"{64 / (time.monotonic() - began):.0f}"

    def both(beside):
        puts = " ".join(transfer("PUT", "put_object", "slow/film") for _ in range(3))
        gets = " ".join(transfer("GET", "get_object", "slow/film") for _ in range(5))
        print(f"64 MiB, {beside}: PUT with {puts}, GET with {gets} MiB/s", flush=True)

    def stand(method, operation, key, more, sent=b""):
        head = f"{method} {server.path(operation, key)} HTTP/1.1\r\nhost: {server.address}\r\n{more}\r\n"
        clients.append(socket.create_connection(server.address.split(":")))
        clients[-1].sendall(head.encode() + sent)

    both("alone")
    for number in range(int(os.environ.get("CLIENTS", 150))):
        stand("GET", "get_object", "slow/film", "")
        stand("PUT", "put_object", f"slow/{number}", f"content-length: {len(contents)}\r\n", contents[:700_000])
    both(f"beside {len(clients)} clients that stand still")
    for client in clients:
        client.close()


def paths(server, method, keys):
    """Signed for an hour, as boto3 does it, and 30 times as fast. The keys need no encoding."""
    now = time.gmtime()
    scope = f"{time.strftime('%Y%m%d', now)}/us-east-1/s3/aws4_request"
    stamp = time.strftime("%Y%m%dT%H%M%SZ", now)
    credential = urllib.parse.quote(f"{server.key}/{scope}", safe="")
    query = f"X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential={credential}&X-Amz-Date={stamp}&X-Amz-Expires=3600"
    query += "&X-Amz-SignedHeaders=host"
    signer = f"AWS4{server.secret}".encode()
    for part in scope.split("/"):
        signer = hmac.digest(signer, part.encode(), "sha256")
    signed = []
    for key in keys:
        path = f"/{BUCKET}/{key}"
        request = f"{method}\n{path}\n{query}\nhost:{server.address}\n\nhost\nUNSIGNED-PAYLOAD"
        text = f"AWS4-HMAC-SHA256\n{stamp}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}"
        signed.append(f"{path}?{query}&X-Amz-Signature={hmac.digest(signer, text.encode(), 'sha256').hex()}")
    return signed


def requests(server, method, wanted, connections=32, size=4096, seconds=None):
    """One after the other, from the start again where there is time; gives what wrk says."""
    with tempfile.TemporaryDirectory() as directory:
        urls, script = os.path.join(directory, "urls"), os.path.join(directory, "wrk.lua")
        with open(urls, "w", encoding="utf-8") as file:
            file.writelines(url + "\n" for url in wanted)
        with open(script, "w", encoding="utf-8") as file:
            file.write(WRK.format(urls=urls, size=size, method=method, body="body" if method == "PUT" else "nil"))
        command = ["wrk", "-t1", f"-c{connections}", f"-d{seconds or SECONDS}s", "--latency", "-s", script, server.url]
        return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout


def small(server):
    for method in ["PUT", "GET"]:
        told = requests(server, method, paths(server, method, [f"small/{number}" for number in range(2000)]))
        rate, p99 = (re.search(pattern, told).group(1) for pattern in [r"Requests/sec:\s+(\S+)", r"99%\s+(\S+)"])
        errors = re.search(r"Non-2xx.*", told)
        print(f"{method} of 4 KiB, 32 connections: {rate}/s, p99 {p99} {errors.group(0) if errors else ''}", flush=True)
    times = []
    for number in range(200):
        began = time.monotonic()
        server.s3.put_object(Bucket=BUCKET, Key=f"small/{number}", Body=b"x" * 4096)
        times.append(time.monotonic() - began)
    print(f"boto3's put_object of 4 KiB, one caller: p50 {sorted(times)[100] * 1000:.1f} ms", flush=True)


def rot(server, cluster):
    """50 bits flip in one node's contents, each in another object, while it is stopped. Not in the last 20 MB that it wrote: what is
    bad there a start takes for torn, and it is fetched without an incident."""
    objects = {f"rot/{number}": os.urandom(MIB) for number in range(80)}
    for key, contents in objects.items():
        server.s3.put_object(Bucket=BUCKET, Key=key, Body=contents)
    time.sleep(2)
    cluster.run("cluster", "kill", "--node", "2")
    rotten = set()
    for path in glob.glob(f"{cluster.directory}/2/chunks/*.chunks"):
        with open(path, "r+b") as file:
            segment = file.read()
            for key in list(objects)[:50]:
                if (at := segment.find(random.choice([objects[key][at:at + 16] for at in range(100, MIB, 4096)]))) >= 0:
                    os.pwrite(file.fileno(), bytes([segment[at] ^ 1 << random.randrange(8)]), at)
                    rotten.add(key)
    cluster.run("cluster", "restart", "--node", "2")

    def wrong(node):
        s3 = cluster.client(node)
        return sum(s3.get_object(Bucket=BUCKET, Key=key)["Body"].read() != contents for key, contents in objects.items())

    print(f"{len(rotten)} objects rotten at one node; read wrongly, by node: {[wrong(node) for node in cluster.nodes]}")
    time.sleep(10)
    ledger = json.dumps(cluster.run("incidents"))
    booked = len(re.findall(r"/rot/\d+", ledger)) + sum(map(int, re.findall(r"and (\d+) more", ledger)))
    print(f"booked as repaired: {booked}; chunks short of copies: {cluster.run('files', 'check', BUCKET)['short']}")


class Film:
    """A file of `blocks` MiB that is nowhere, and has no two alike."""

    def __init__(self, blocks):
        self.blocks, self.at, self.rest, self.base = blocks, 0, b"", os.urandom(MIB - 8)

    def block(self, number):
        return number.to_bytes(8, "little") + self.base

    def read(self, count=-1):
        pieces, wanted = [self.rest], count - len(self.rest)
        while self.at < self.blocks and (count < 0 or wanted > 0):
            pieces.append(self.block(self.at))
            self.at += 1
            wanted -= MIB
        whole = b"".join(pieces)
        if count < 0:
            count = len(whole)
        self.rest = whole[count:]
        return whole[:count]


def film(server, cluster):
    gigabytes = float(os.environ.get("GIGABYTES", 20))
    contents = Film(int(gigabytes * 1000))
    began = time.monotonic()
    parts = TransferConfig(multipart_chunksize=32 * MIB, max_concurrency=2)
    server.s3.upload_fileobj(contents, BUCKET, "film", Config=parts)
    up = time.monotonic() - began
    body = server.s3.get_object(Bucket=BUCKET, Key="film")["Body"]
    for number in range(contents.blocks):
        if body.read(MIB) != contents.block(number):
            raise AssertionError(f"MiB {number} is another one")
    down = time.monotonic() - began - up
    peaks = []
    for node in cluster.run("cluster", "start", "--nodes", "3")["nodes"]:
        with open(f"/proc/{node['pid']}/status", encoding="ascii") as status:
            peaks.append(int(re.search(r"VmHWM:\s+(\d+)", status.read()).group(1)) // 1024)
    rates = f"up {contents.blocks / up:.0f}, down {contents.blocks / down:.0f} MiB/s"
    print(f"{contents.blocks} MiB in one object: {rates}, as it was; most memory of the nodes: {peaks} MiB", flush=True)


def memory(cluster):
    """What each node takes."""
    taken = []
    for node in cluster.run("cluster", "start", "--nodes", "3")["nodes"]:
        with open(f"/proc/{node['pid']}/status", encoding="ascii") as status:
            taken.append(int(re.search(r"VmRSS:\s+(\d+)", status.read()).group(1)) * 1024)
    return taken


def names(server, cluster):
    count, there, before = int(os.environ.get("OBJECTS", 50_000)), 0, memory(cluster)
    began = time.monotonic()
    while there < count:
        # wrk knows no number of requests: what it did not come to is for the next time.
        keys = [f"names/{number // 100}/{number}" for number in range(there, min(there + SECONDS * 20_000, count))]
        told = requests(server, "PUT", paths(server, "PUT", keys), connections=256, size=1)
        if "Non-2xx" in told:
            raise AssertionError(told)
        there += min(int(re.search(r"(\d+) requests in", told).group(1)), len(keys))
    print(f"{there} objects of one byte: {time.monotonic() - began:.0f} s to bring them", flush=True)
    time.sleep(5)
    each = [f"{(after - old) / there:.0f}" for after, old in zip(memory(cluster), before)]
    print(f"memory for each, by node: {' '.join(each)} bytes", flush=True)
    times = {"names": [], "folders": []}
    for kind, more in [("names", {}), ("folders", {"Delimiter": "/"})]:
        for _ in range(30):
            began = time.monotonic()
            page = server.s3.list_objects_v2(Bucket=BUCKET, Prefix="names/", **more)
            times[kind].append(time.monotonic() - began)
        shown = page["KeyCount"]
        url = server.s3.generate_presigned_url("list_objects_v2", Params={"Bucket": BUCKET, "Prefix": "names/", **more})
        connection, plain = http.client.HTTPConnection(server.address, timeout=60), []
        for _ in range(30):
            began = time.monotonic()
            connection.request("GET", url.split(server.address, 1)[1])
            document = connection.getresponse().read()
            plain.append(time.monotonic() - began)
        if f"<KeyCount>{shown}<".encode() not in document:
            raise AssertionError(document[:500])
        print(f"{shown} {kind} of {there} objects: {sorted(plain)[15] * 1000:.1f} ms to the last byte, "
              f"{sorted(times[kind])[15] * 1000:.1f} with boto3's parsing", flush=True)
    for node in cluster.nodes:
        cluster.run("cluster", "kill", "--node", str(node))
    began = time.monotonic()
    cluster.run("cluster", "start", "--nodes", "3")
    server.s3.head_object(Bucket=BUCKET, Key="names/0/1")
    print(f"all nodes killed and started again: {time.monotonic() - began:.2f} s to a HEAD", flush=True)


def beside(server, cluster):
    """A cache's SET alone, and while files are written at full speed."""
    redis = ",".join(cluster.redis.values())

    def latency():
        words = ["bench", "--connect", redis, "--connections", "4", "--duration", str(SECONDS), "--json"]
        done = subprocess.run([cluster.program, *words], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, check=True)
        return json.loads(done.stdout)

    alone, stop, written = latency(), threading.Event(), [0]

    def write():
        contents, number = os.urandom(64 * MIB), 0
        connection = http.client.HTTPConnection(server.address, timeout=60)
        while not stop.is_set():
            number += 1
            connection.request("PUT", server.path("put_object", f"beside/{number % 4}"), body=contents)
            connection.getresponse().read()
            written[0] += 64

    writer = threading.Thread(target=write)
    writer.start()
    time.sleep(1)
    both = latency()
    stop.set()
    writer.join()
    print(f"SET alone: {alone}\nbeside {written[0] / SECONDS:.0f} MiB/s of files: {both}", flush=True)


def gap(server, cluster, fault):
    """The longest time without an acknowledged PUT while another node is gone."""
    stop, lock, last, longest, errors = threading.Event(), threading.Lock(), [time.monotonic()], [0.0], []

    def write(number):
        connection, count = None, 0
        while not stop.is_set():
            try:
                connection = connection or http.client.HTTPConnection(server.address, timeout=10)
                connection.request("PUT", server.path("put_object", f"gap/{number}/{count % 100}"), body=b"x" * 4096)
                answer = connection.getresponse()
                answer.read()
                if answer.status != 200:
                    errors.append(answer.status)
                    continue
            except OSError as error:
                errors.append(repr(error))
                connection = None
                continue
            count += 1
            with lock:
                now = time.monotonic()
                longest[0] = max(longest[0], now - last[0])
                last[0] = now

    writers = [threading.Thread(target=write, args=(number,)) for number in range(4)]
    for writer in writers:
        writer.start()
    time.sleep(2)
    quiet, longest[0] = longest[0], 0.0
    for node in [2, 3]:
        cluster.run("cluster", "kill", "--signal", fault, "--node", str(node))
        time.sleep(3)
        after = ["kill", "--signal", "CONT"] if fault == "STOP" else ["restart"]
        cluster.run("cluster", *after, "--node", str(node))
        time.sleep(3)
    stop.set()
    for writer in writers:
        writer.join()
    print(f"SIG{fault} to each other node: longest gap {longest[0] * 1000:.0f} ms (quiet {quiet * 1000:.0f}), {len(errors)} errors")
    for error in errors[:3]:
        print(f"  {error}")


def main():
    target = sys.argv[1] if len(sys.argv) > 1 else ".build/release/kintsugi"
    wanted = sys.argv[2:] or ["large", "small", "beside", "KILL", "STOP"]
    if target.startswith("http"):
        key = [os.environ.get(name, "none") for name in ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"]]
        server = Server(urllib.parse.urlsplit(target).netloc, *key)
        for name in wanted:
            {"large": large, "small": small, "slow": slow}[name](server)
        return
    with tempfile.TemporaryDirectory() as directory:
        cluster = Cluster(os.path.abspath(target), directory)
        try:
            server = Server(cluster.nodes[1], cluster.key["access_key"], cluster.key["secret_key"])
            for name in wanted:
                if name in ["large", "small", "slow"]:
                    {"large": large, "small": small, "slow": slow}[name](server)
                elif name in ["beside", "film", "names", "rot"]:
                    {"beside": beside, "film": film, "names": names, "rot": rot}[name](server, cluster)
                else:
                    gap(server, cluster, name)
        finally:
            cluster.run("cluster", "stop")


if __name__ == "__main__":
    main()
