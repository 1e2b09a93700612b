#!/usr/bin/env python3
"""What values of many elements cost, beside SET and beside Valkey:

    python3 elements.py rates|wait|large --kintsugi PROGRAM [--valkey PROGRAM]
    python3 elements.py memory|reads --kintsugi PROGRAM --valkey PROGRAM

`rates`: commands a second at the leader, 64 connections of redis-benchmark, each command and SET in turn. `wait`: how long a push and
the answer of who waits for it take. `memory`: bytes an element, as INFO has them. `reads`: of values of 10 and 100 elements. `large`:
what other writers feel of a sorted set of `--count` members: of its checkpoint, a leader's death, its DEL. Needs
redis-py (Debian: python3-redis) and redis-benchmark.
"""
import argparse
import json
import os
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time

import redis

ROUNDS = 3
BUCKET = ("local t=redis.call('hincrby',KEYS[1],'n',1) if t>1000 then redis.call('hset',KEYS[1],'n',0) end "
          "redis.call('pexpire',KEYS[1],60000) return t")
COMMANDS = {
    "HSET": "HSET h:__rand_int__ f __data__", "RPUSH": "RPUSH l:__rand_int__ __data__", "LPOP": "LPOP l:__rand_int__",
    "SADD": "SADD s:__rand_int__ __data__", "XADD": "XADD x:__rand_int__ * f __data__",
    "ZADD": "ZADD z __rand_int__ m:__rand_int__", "PUBLISH": "PUBLISH news __data__",
}


class Cluster:
    def __init__(self, program, nodes):
        self.program, self.directory = program, tempfile.mkdtemp()
        started = self.run("start", "--nodes", str(nodes), "--json")
        self.ports = [int(node["redis"].split(":")[1]) for node in json.loads(started)["nodes"]]
        clients = [redis.Redis(port=port) for port in self.ports]
        self.port = next(port for port, client in zip(self.ports, clients) if client.role()[0] == b"master")

    def run(self, verb, *rest):
        return subprocess.run([self.program, "cluster", verb, "--dir", self.directory, *rest], check=True,
                              stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True).stdout


def rate(port, words, count, keys=1_000_000):
    text = subprocess.run(["redis-benchmark", "-p", str(port), "-c", "64", "-n", str(count), "-r", str(keys), "-d", "100",
                           "--csv", *words], check=True, capture_output=True, text=True).stdout
    return float(text.splitlines()[-1].split('","')[1])


def hear(port, heard):
    """Counts messages by their first byte: redis-py takes longer to read one than all nodes take to deliver it."""
    with socket.create_connection(("127.0.0.1", port)) as listener:
        listener.sendall(b"SUBSCRIBE news\r\n")
        listener.recv(100)
        while data := listener.recv(1 << 16):
            heard[port] += data.count(b"*")


def rates(cluster, count):
    """Of three rounds in turn: the median, and that of what it is beside the SET just before."""
    client = redis.Redis(port=cluster.port)
    commands = {name: text.replace("__data__", "x" * 20).split() for name, text in COMMANDS.items()}
    commands["EVALSHA"] = ["EVALSHA", client.script_load(BUCKET), "1", "b:__rand_int__"]
    heard = dict.fromkeys(cluster.ports, 0)
    for port in heard:
        threading.Thread(target=hear, args=(port, heard), daemon=True).start()
    found = {name: [] for name in commands}
    for _ in range(ROUNDS):
        for name, words in commands.items():
            beside = rate(cluster.port, ["SET", "k:__rand_int__", "x" * 100], count)
            found[name].append((rate(cluster.port, words, count), beside))
    assert all(number == ROUNDS * count for number in heard.values()), heard
    for name, pairs in found.items():
        print(f"{name}: {statistics.median(p[0] for p in pairs):,.0f}/s, "
              f"{statistics.median(p[0] / p[1] for p in pairs):.2f} x SET", flush=True)


def wait(cluster, count):
    waiter, pusher = redis.Redis(port=cluster.port), redis.Redis(port=cluster.port)
    began, answered, sets = 0.0, [], []
    for _ in range(count):
        ended = []
        thread = threading.Thread(target=lambda: (waiter.brpop("jobs", 10), ended.append(time.perf_counter())))
        thread.start()
        while pusher.info("clients")["blocked_clients"] == 0:
            pass
        began = time.perf_counter()
        pusher.lpush("jobs", 1)
        thread.join()
        answered.append(ended[0] - began)
        began = time.perf_counter()
        pusher.set("a", 1)
        sets.append(time.perf_counter() - began)
    one, other = statistics.median(answered) * 1e3, statistics.median(sets) * 1e3
    print(f"BRPOP that waited: p50 {one:.2f} ms from the push's start, SET {other:.2f} ms: {one / other:.1f} x")


def large(cluster, count):
    client = redis.Redis(port=cluster.port)
    for first in range(0, count, 10_000):
        client.execute_command("ZADD", "z", *(word for i in range(first, first + 10_000) for word in (i, f"{i:012}")))
    time.sleep(15)
    leader = cluster.ports.index(cluster.port) + 1
    other = cluster.ports[leader % 3]

    def gap(what, seconds, action):
        writers = subprocess.Popen([cluster.program, "bench", "--connect", f"127.0.0.1:{other}", "--failover", "--connections", "2",
                                    "--keys", "1000", "--duration", str(seconds), "--json"],
                                   stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
        time.sleep(0.5)
        action()
        print(f"{what}: longest gap {json.loads(writers.communicate()[0])['gap_ms']:.0f} ms", flush=True)

    def export():
        # Has every node write a checkpoint at once.
        with socket.create_connection(("127.0.0.1", cluster.port)) as copy:
            copy.sendall(b"REPLCONF CAPA EOF\r\nREPLCONF RDB-ONLY 1\r\nSYNC\r\n")
            time.sleep(1)

    gap("nothing", 10, lambda: None)
    gap("a checkpoint", 10, export)
    gap("the leader's death", 2, lambda: cluster.run("kill", "--node", str(leader)))
    cluster.run("restart", "--node", str(leader))
    time.sleep(30)
    # No longer: a virtual machine may stand still 2 s after much memory was freed (docs/internals/benchmarking.md).
    gap("DEL", 2, lambda: redis.Redis(port=other).delete("z"))


def event(number):
    return ["type", "order", "customer", f"c{number * 7 % 5000}", "amount", number % 1000, "currency", "EUR", "state", "paid"]


def fill(port):
    client = redis.Redis(port=port)
    value = "v" * 26

    def cost(name, commands, elements):
        before = client.info("memory")["used_memory"]
        for start in range(0, len(commands), 500):
            pipe = client.pipeline(transaction=False)
            for command in commands[start:start + 500]:
                pipe.execute_command(*command)
            pipe.execute()
        return name, (client.info("memory")["used_memory"] - before) / elements

    numbers = range(200_000)
    return dict([
        cost("hashes of 10 fields", [["HSET", f"h{i}"] + [w for j in range(10) for w in (f"{j:06}", value)] for i in range(20_000)],
             200_000),
        cost("a hash of 200,000", [["HSET", "H", f"{i:06}", value] for i in numbers], 200_000),
        cost("a list", [["RPUSH", "L", f"{i:020}"] for i in numbers], 200_000),
        cost("a set", [["SADD", "S", f"{i:06}member"] for i in numbers], 200_000),
        cost("a sorted set", [["ZADD", "Z", i, f"{i:06}member"] for i in numbers], 200_000),
        cost("a stream", [["XADD", "X", "*", "f", f"{i:06}"] for i in numbers], 200_000),
        cost("a stream, 5 fields", [["XADD", "Y", "*", *event(i)] for i in numbers], 200_000),
        cost("a stream, 2 kinds of entry", [["XADD", "W", "*", *(event(i) if i % 2 else ["done", i])] for i in numbers], 200_000),
        cost("streams of 10, 5 fields", [["XADD", f"x{i % 20_000}", "*", *event(i)] for i in numbers], 200_000),
    ])


def reads(cluster, valkey, count):
    """Of three rounds in turn: the median of what a read is beside Valkey's."""
    for port in (cluster.port, valkey):
        client = redis.Redis(port=port)
        for number in range(1000):
            pipe = client.pipeline(transaction=False)
            pipe.hset(f"h{number:012}", mapping={f"{i:06}": "v" * 26 for i in range(10)})
            pipe.rpush(f"l{number:012}", *[f"{i:020}" for i in range(100)])
            pipe.zadd(f"z{number:012}", {f"{i:06}member": i for i in range(100)})
            for i in range(100):
                pipe.xadd(f"x{number:012}", {"f": i})
            pipe.execute()
    commands = {"HGETALL of 10": ["HGETALL", "h"], "LRANGE of 100": ["LRANGE", "l", "0", "-1"],
                "ZRANGE of 100": ["ZRANGE", "z", "0", "-1"], "XRANGE of 100": ["XRANGE", "x", "-", "+"]}
    for name, words in commands.items():
        words[1] += "__rand_int__"
        found = []
        for _ in range(ROUNDS):
            found.append([rate(port, words, count, keys=1000) for port in (cluster.port, valkey)])
        print(f"{name}: {statistics.median(f[0] for f in found):,.0f}/s, Valkey {statistics.median(f[1] for f in found):,.0f}/s: "
              f"{statistics.median(f[0] / f[1] for f in found):.2f} x", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("what", choices=["rates", "wait", "large", "memory", "reads"])
    parser.add_argument("--kintsugi", required=True)
    parser.add_argument("--valkey", default="valkey-server")
    parser.add_argument("--count", type=int, default=20_000)
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    cluster = Cluster(os.path.abspath(options.kintsugi), 1 if options.what == "memory" else 3)
    try:
        if options.what == "rates":
            return rates(cluster, options.count)
        if options.what == "large":
            return large(cluster, options.count)
        if options.what == "wait":
            return wait(cluster, min(options.count, 300))
        beside = subprocess.Popen([options.valkey, "--port", "27999", "--save", "", "--appendonly", "no"], stdout=subprocess.DEVNULL)
        try:
            time.sleep(1)
            if options.what == "reads":
                return reads(cluster, 27999, options.count)
            ours, theirs = fill(cluster.port), fill(27999)
        finally:
            beside.terminate()
        for name, size in ours.items():
            print(f"{name}: {size:.0f} B an element, Valkey {theirs[name]:.0f} B: {size / theirs[name]:.2f} x")
    finally:
        cluster.run("stop")


main()
