#!/usr/bin/env python3
"""Nodes that come and go under full load, with real processes: what clients see of it.

  nodes.py rounds [N]   one node grows to three, to five, and shrinks to three, a node being killed on the way; N times
  nodes.py join [KEYS]  a fourth node joins a cluster with so many keys
  nodes.py spare        a node is lost for good; a spare takes its place after 5 s without a command
  nodes.py addresses    nodes change their addresses, one after the other and all at once
  nodes.py recover [KEYS]  two of three disks are gone for good, and a new cluster is made of the third

KINTSUGI names the program; default: .build/release/kintsugi. With PLACED=1 the clients count in a cache of three copies, which
move, and not in `default`, which is on all nodes."""
import json, os, random, shutil, signal, socket, subprocess, sys, tempfile, threading, time

PROGRAM = os.path.abspath(os.environ.get("KINTSUGI", ".build/release/kintsugi"))
BASE = int(os.environ.get("BASE_PORT", 23400))
DATABASE = 16 if os.environ.get("PLACED") else 0


class Client:
    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=10)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.file = self.socket.makefile("rb")

    def send(self, *commands):
        self.socket.sendall(b"".join(
            b"*%d\r\n" % len(c) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in c) for c in commands))

    def reply(self):
        line = self.file.readline()
        if not line.endswith(b"\r\n"): raise ConnectionError("the connection ended")
        if line[:1] != b"$" or line[1:2] == b"-": return line[:-2]
        return self.file.read(int(line[1:]) + 2)[:-2]

    def ask(self, *words):
        self.send([w if isinstance(w, bytes) else str(w).encode() for w in words])
        return self.reply()


class Cluster:
    def __init__(self, options=()):
        self.dir = tempfile.mkdtemp(prefix="kintsugi-nodes-")
        self.options, self.processes, self.last = list(options), {}, 1
        self.away = set()       # Something is done to these.
        self.command("init", "--peers", f"1=127.0.0.1:{self.peer(1)}", "--out", self.seed(1))
        self.serve(1)
        self.until(lambda: self.states().get(1) == "up")
        if DATABASE: self.command("space", "create", "counts")

    def redis(self, node): return BASE + node
    def peer(self, node, move=0): return BASE + 100 + 10 * move + node
    def seed(self, node): return f"{self.dir}/{node}.join"

    def other(self): return next(n for n in self.processes if n not in self.away)

    def command(self, *words):
        """Of the cluster, once it has begun."""
        for _ in range(5):
            target = ["--connect", f"127.0.0.1:{self.redis(self.other())}"] if self.processes else []
            outcome = subprocess.run([PROGRAM, *map(str, words), *target], capture_output=True, text=True)
            # The node that was asked was killed meanwhile: said again, the command goes on.
            if outcome.returncode not in (69, 75): break
        if outcome.returncode: sys.exit(f"{' '.join(map(str, words))}: {outcome.stderr.strip()}; logs in {self.dir}")

    def serve(self, node, move=0, more=()):
        listen = [w for name, port in (("redis", 0), ("peer", 100 + 10 * move), ("postgres", 200), ("s3", 300))
                  for w in (f"--{name}-listen", f"127.0.0.1:{BASE + port + node}")]
        self.processes[node] = subprocess.Popen(
            [PROGRAM, "serve", "--dir", f"{self.dir}/{node}", "--node", str(node), "--seed", self.seed(node), *listen,
             *self.options, *more], stdout=subprocess.DEVNULL, stderr=open(f"{self.dir}/{node}.log", "ab"))

    def states(self):
        for node in list(self.processes):
            try:
                return {n["id"]: n["state"] for n in json.loads(Client(self.redis(node)).ask("KINTSUGI", "NODE", "LIST"))["nodes"]}
            except (OSError, ValueError): continue
        return {}

    def is_strong(self):
        """Each space survives the loss of a node."""
        spaces = json.loads(Client(self.redis(self.other())).ask("KINTSUGI", "SPACE", "LIST"))["spaces"]
        return all(space["survives"] > 0 for space in spaces)

    def serves(self, node):
        """Others may not have noticed yet that it was gone: so it is asked itself."""
        try: return not Client(self.redis(node)).ask("GET", "count:0").startswith(b"-")
        except OSError: return False

    def takes(self, node):
        try: return Client(self.redis(node)).ask("SET", "taken", "1") == b"+OK"
        except OSError: return False

    def knows(self, node, move):
        try: nodes = json.loads(Client(self.redis(self.other())).ask("KINTSUGI", "NODE", "LIST"))["nodes"]
        except (OSError, ValueError): return False
        return any(n["id"] == node and n["peer"].endswith(f":{self.peer(node, move)}") for n in nodes)

    def until(self, condition, seconds=60):
        began = time.time()
        while not condition():
            if time.time() - began > seconds: sys.exit(f"not so after {seconds} s: {self.states()}; logs in {self.dir}")
            time.sleep(0.02)
        return time.time() - began

    def join(self, *options):
        """Returns how long it took until the new node counted."""
        self.last += 1
        node = self.last
        self.command("node", "add", f"{node}=127.0.0.1:{self.peer(node)}", "--out", self.seed(node), *options)
        self.away.add(node)
        self.serve(node)
        took = self.until(lambda: self.states().get(node) == ("spare" if options else "up"))
        self.away.discard(node)
        return took

    def kill(self, node):
        self.processes[node].kill()
        self.processes[node].wait()

    def remove(self, node):
        self.command("node", "remove", node, "--force")
        self.processes.pop(node).wait()

    def end(self):
        for process in self.processes.values(): process.kill()
        for process in self.processes.values(): process.wait()
        shutil.rmtree(self.dir)


class Load:
    """Clients that count up, each a key of its own, at nodes that nothing is done to."""

    def __init__(self, cluster, clients=8, depth=4):
        self.cluster, self.depth = cluster, depth
        self.over, self.errors, self.gap, self.at = False, [], 0, time.time()
        self.counts = [[0, 0] for _ in range(clients)]      # acknowledged; of unknown outcome
        self.threads = [threading.Thread(target=self.run, args=(i,)) for i in range(clients)]
        for thread in self.threads: thread.start()

    def run(self, number):
        cluster, key, count = self.cluster, b"count:%d" % number, self.counts[number]
        while not self.over:
            homes = [n for n in list(cluster.processes) if n not in cluster.away]
            if not homes: continue
            home = homes[number % len(homes)]
            owed = 0
            try:
                client = Client(cluster.redis(home))
                if client.ask("SELECT", DATABASE) != b"+OK": raise ConnectionError("SELECT is refused")
                while not self.over and home not in cluster.away:
                    owed = self.depth
                    client.send(*[[b"INCR", key]] * owed)
                    while owed:
                        reply = client.reply()
                        owed -= 1
                        if reply[:1] != b":":
                            count[1] += reply.startswith(b"-UNKNOWN")
                            if home not in cluster.away: self.errors.append(f"node {home}: {reply.decode()}")
                            continue
                        count[0] += 1
                        now = time.time()
                        self.gap, self.at = max(self.gap, now - self.at), now
            except OSError as error:
                count[1] += owed
                if home not in cluster.away: self.errors.append(f"node {home}: {error}")
                time.sleep(0.005)

    def end(self):
        """Returns acknowledged increments, those that are missing, and those done twice."""
        self.over = True
        for thread in self.threads: thread.join()
        client = Client(self.cluster.redis(next(iter(self.cluster.processes))))
        client.ask("SELECT", DATABASE)
        lost = twice = 0
        for number, (acknowledged, unknown) in enumerate(self.counts):
            value = int(client.ask("GET", f"count:{number}") or 0)
            lost += max(0, acknowledged - value)
            twice += max(0, value - acknowledged - unknown)
        return sum(c[0] for c in self.counts), lost, twice


def rounds(times):
    worst = 0
    for at in range(times):
        cluster = Cluster()
        load = Load(cluster)

        def leave(node):
            cluster.away.add(node)
            time.sleep(0.05)
            cluster.remove(node)

        def crash():
            time.sleep(random.uniform(0, 2))
            node = random.choice([n for n in cluster.processes if n not in cluster.away])
            cluster.away.add(node)
            cluster.kill(node)
            time.sleep(random.uniform(0, 0.5))
            cluster.serve(node)
            cluster.until(lambda: cluster.serves(node) and cluster.states().get(node) == "up")
            cluster.away.discard(node)

        for _ in range(2): cluster.join()
        cluster.until(cluster.is_strong)
        fault = threading.Thread(target=crash)
        fault.start()
        for _ in range(2): cluster.join()
        fault.join()
        for node in random.sample(sorted(cluster.processes), 2): leave(node)
        acknowledged, lost, twice = load.end()
        worst = max(worst, load.gap)
        print(f"round {at + 1}: {acknowledged} acknowledged, {lost} lost, {twice} twice, {len(load.errors)} errors {load.errors[:2]}, "
              f"longest gap {load.gap * 1000:.0f} ms", flush=True)
        cluster.end()
    print(f"longest gap of all {worst * 1000:.0f} ms")


def join(keys):
    cluster = Cluster()
    for _ in range(2): cluster.join()
    client = Client(cluster.redis(1))
    for at in range(0, keys, 1000):
        client.send(*[[b"SET", b"key:%d" % i, b"value of %d" % i] for i in range(at, at + 1000)])
        for _ in range(1000): client.reply()
    load = Load(cluster)
    time.sleep(2)
    load.gap = 0
    took = cluster.join()
    print(f"{keys} keys: the node counts after {took:.1f} s; longest gap {load.gap * 1000:.0f} ms; {load.end()}, {len(load.errors)} errors")
    cluster.end()


def spare():
    cluster = Cluster(["--replace-after", "5s"])
    for _ in range(2): cluster.join()
    cluster.join("--spare")
    load = Load(cluster)
    time.sleep(1)
    cluster.away.add(2)
    cluster.kill(2)
    del cluster.processes[2]
    took = cluster.until(lambda: cluster.states() == {1: "up", 3: "up", 4: "up"} and cluster.is_strong())
    print(f"full strength again after {took:.1f} s; longest gap {load.gap * 1000:.0f} ms; {load.end()}, {len(load.errors)} errors")
    cluster.end()


def addresses():
    cluster = Cluster()
    for _ in range(2): cluster.join()
    nodes = sorted(cluster.processes)
    for move in (1, 2, 3):
        waits = []
        for node in nodes:
            cluster.kill(node)
            cluster.serve(node, move, ["--peer-advertise", f"127.0.0.1:{cluster.peer(node, move)}"])
            waits.append(cluster.until(lambda: cluster.takes(node)))
            # The next one has to know where this one is.
            cluster.until(lambda: cluster.states().get(node) == "up" and cluster.knows(node, move))
        print(f"one after the other: each serves {' '.join(f'{w:.2f}' for w in waits)} s after its start", flush=True)
    for move in (4, 5, 6):
        for node in nodes: cluster.kill(node)
        for node in nodes:
            lower = ",".join(f"{n}=127.0.0.1:{cluster.peer(n, move)}" for n in nodes if n < node)
            cluster.serve(node, move, ["--peer-advertise", f"127.0.0.1:{cluster.peer(node, move)}", *(["--peer-find", lower] if lower else [])])
        took = cluster.until(lambda: all(map(cluster.takes, nodes)))
        print(f"all at once: all serve {took:.2f} s after their start", flush=True)
        cluster.until(lambda: all(cluster.knows(node, move) for node in nodes))
    cluster.end()


def recover(keys):
    cluster = Cluster()
    for _ in range(2): cluster.join()
    client = Client(cluster.redis(1))
    for at in range(0, keys, 1000):
        client.send(*[[b"SET", b"key:%d" % i, b"value of %d" % i] for i in range(at, at + 1000)])
        for _ in range(1000): client.reply()
    time.sleep(1)
    for node in list(cluster.processes): cluster.kill(node)
    for node in (1, 3): shutil.rmtree(f"{cluster.dir}/{node}")
    began = time.time()
    subprocess.run([PROGRAM, "recover", "--dir", f"{cluster.dir}/new", "--survivors", f"{cluster.dir}/2"], check=True, stdout=subprocess.DEVNULL)
    made = time.time() - began
    cluster.processes = {2: subprocess.Popen([PROGRAM, "serve", "--dir", f"{cluster.dir}/new"],
                                             stdout=subprocess.DEVNULL, stderr=open(f"{cluster.dir}/new.log", "ab"))}
    cluster.until(lambda: cluster.takes(2))
    took = time.time() - began
    client = Client(cluster.redis(2))
    there = 0
    for at in range(0, keys, 1000):
        client.send(*[[b"GET", b"key:%d" % i] for i in range(at, at + 1000)])
        there += sum(client.reply() == b"value of %d" % i for i in range(at, at + 1000))
    print(f"{keys} keys: a new cluster serves after {took:.1f} s, {made:.1f} of them for `recover`; {there} are there")
    cluster.end()


mode, *rest = sys.argv[1:] or ["rounds"]
{"rounds": lambda: rounds(int(rest[0]) if rest else 20), "join": lambda: join(int(rest[0]) if rest else 1_000_000),
 "spare": spare, "addresses": addresses, "recover": lambda: recover(int(rest[0]) if rest else 1_000_000)}[mode]()
