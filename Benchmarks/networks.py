#!/usr/bin/env python3
"""What clients see while a network fails, with real processes: each node in a network namespace of its own. As root; needs ip, nft, ss.

  networks.py leader [N]           the leader's network fails in one way after the other: the longest gap at the others; N times each
  networks.py follower [N]         a follower's large packets are lost, under each strategy: the longest gap at the others; N times
  networks.py cut SECONDS ...      a node is cut off for so long: how long it takes after the healing until it serves
  networks.py reset [N]            the connection between a node and the leader is reset N times: the longest gap through that node
  networks.py kills [N]            under each strategy a space's leader is killed N times: the longest gap at the others
  networks.py elections [SECONDS]  how often another leads, where datagrams are closed, and where 5 % of all packets are lost

KINTSUGI names the program; default: .build/release/kintsugi."""
import ctypes, os, re, shutil, socket, subprocess, sys, tempfile, threading, time

PROGRAM = os.path.abspath(os.environ.get("KINTSUGI", ".build/release/kintsugi"))
NODES = (1, 2, 3)
libc = ctypes.CDLL(None, use_errno=True)
entering = threading.Lock()


def sh(command):
    done = subprocess.run(command, shell=True, capture_output=True, text=True)
    if done.returncode: raise RuntimeError(f"{command}: {done.stderr.strip()}")
    return done.stdout


class Cluster:
    """Three namespaces on a bridge in a fourth."""
    made = 0

    def __init__(self, rules="", strategy="consensus"):
        Cluster.made += 1
        self.name, self.net = f"kn{os.getpid()}{Cluster.made}", f"10.{90 + Cluster.made}.0"
        self.dir, self.processes = tempfile.mkdtemp(prefix="kintsugi-networks-"), {}
        sh(f"ip netns add {self.name}s; ip -n {self.name}s link add br0 type bridge; ip -n {self.name}s link set br0 up")
        for n in NODES:
            sh(f"ip netns add {self.name}{n}; ip -n {self.name}{n} link add eth0 type veth peer name p{n} netns {self.name}s;"
               f"ip -n {self.name}s link set p{n} master br0 up; ip -n {self.name}{n} addr add {self.net}.{n}/24 dev eth0;"
               f"ip -n {self.name}{n} link set eth0 up; ip -n {self.name}{n} link set lo up")
        sh(f"echo word > {self.dir}/word; {PROGRAM} init --out {self.dir}/seed --strategy {strategy} --peers "
           + ",".join(f"{n}={self.net}.{n}:7101" for n in NODES))
        for n in NODES:
            if rules: self.rules(n, rules)
            self.start(n)
        for n in NODES: self.until(lambda: self.ask(n, "SET", "ready", "1") == b"+OK")

    def start(self, n):
        self.processes[n] = subprocess.Popen(
            ["ip", "netns", "exec", f"{self.name}{n}", PROGRAM, "serve", "--dir", f"{self.dir}/{n}", "--node", str(n), "--seed",
             f"{self.dir}/seed", "--redis-listen", f"{self.net}.{n}:7001", "--password-file", f"{self.dir}/word"],
            stdout=subprocess.DEVNULL, stderr=open(f"{self.dir}/{n}.log", "ab"))

    def __enter__(self): return self

    def __exit__(self, *_):
        for process in self.processes.values(): process.kill()
        for process in self.processes.values(): process.wait()
        for n in (*NODES, "s"): sh(f"ip netns del {self.name}{n}")
        if not os.environ.get("KEEP"): shutil.rmtree(self.dir)

    def connect(self, node, seconds=15):
        """From the node's own machine."""
        with entering:
            home = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
            there = os.open(f"/run/netns/{self.name}{node}", os.O_RDONLY)
            try:
                if libc.setns(there, 0x40000000): raise OSError(ctypes.get_errno(), "setns")
                client = socket.socket()
            finally:
                libc.setns(home, 0x40000000)
                os.close(home)
                os.close(there)
        client.settimeout(seconds)
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        client.connect((f"{self.net}.{node}", 7001))
        client.sendall(encode("AUTH", "word"))
        client.recv(100)
        return client

    def ask(self, node, *words, seconds=15):
        try:
            with self.connect(node, seconds) as client:
                client.sendall(encode(*words))
                return client.recv(1 << 16).split(b"\r\n")[0]
        except OSError: return b""

    def until(self, condition, seconds=60):
        began = time.monotonic()
        while not condition():
            if time.monotonic() - began > seconds: raise SystemExit(f"not so after {seconds} s; logs in {self.dir}")
            time.sleep(0.01)

    def leader(self):
        while True:
            for n in NODES:
                if b"*5" == self.ask(n, "ROLE") or b"*3" == self.ask(n, "ROLE"):
                    with self.connect(n) as client:
                        client.sendall(encode("ROLE"))
                        if b"master" in client.recv(1000): return n
            time.sleep(0.05)

    def terms(self):
        with self.connect(1) as client:
            client.sendall(encode("KINTSUGI", "STATUS"))
            return tuple(re.findall(rb'"(?:era|term)":\d+', client.recv(1 << 16)))

    def rules(self, node, rules):
        """Each is dropped."""
        chains = "".join(f"chain {hook} {{ type filter hook {hook} priority 0; {match} drop; }}; " for hook, match in
                         (rule.split(" ", 1) for rule in rules.split(";")))
        sh(f"ip netns exec {self.name}{node} nft 'table inet t {{ {chains} }}'")

    def heal(self, node): sh(f"ip netns exec {self.name}{node} nft flush ruleset")


def encode(*words):
    words = [w if isinstance(w, bytes) else str(w).encode() for w in words]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words)


class Writers:
    """One client a node, each writing again and again; keeps when it was acknowledged."""

    def __init__(self, cluster, nodes=NODES, value=20, pause=0.002):
        self.cluster, self.value, self.pause, self.over = cluster, b"x" * value, pause, False
        self.acks, self.errors = {n: [] for n in nodes}, {n: [] for n in nodes}
        self.threads = [threading.Thread(target=self.run, args=(n,), daemon=True) for n in nodes]
        for thread in self.threads: thread.start()

    def run(self, node):
        client = None
        while not self.over:
            try:
                client = client or self.cluster.connect(node)
                client.sendall(encode("SET", f"w{node}", self.value))
                reply = client.recv(1000)
                if not reply: raise OSError("it ended")
                if reply == b"+OK\r\n": self.acks[node].append(time.monotonic())
                else: self.errors[node].append(reply)
            except OSError as error:
                self.errors[node].append(str(error))
                client = None
            time.sleep(self.pause)

    def gap(self, node, since, until):
        times = [since, *(t for t in self.acks[node] if since < t < until), until]
        return max(b - a for a, b in zip(times, times[1:]))


def ms(seconds): return f"{seconds * 1000:.0f}"


FAULTS = {
    "deaf": "input iif eth0",
    "mute": "output oif eth0",
    "TCP only": "input iif eth0 meta l4proto udp;output oif eth0 meta l4proto udp",
    "UDP only": "input iif eth0 meta l4proto tcp;output oif eth0 meta l4proto tcp",
    "large packets lost": "output oif eth0 meta length > 600",
    "dead connections": None,
}


def dead(cluster, leader):
    """Those that are there carry nothing any more; new ones do."""
    rules = {"input": [], "output": []}
    for line in sh(f"ip netns exec {cluster.name}{leader} ss -Htn state established").splitlines():
        (_, own), (other, port) = (word.rsplit(":", 1) for word in line.split()[2:4])
        if "7101" not in (own, port): continue
        rules["input"].append(f"ip saddr {other} tcp sport {port} tcp dport {own} drop;")
        rules["output"].append(f"ip daddr {other} tcp sport {own} tcp dport {port} drop;")
    sh(f"ip netns exec {cluster.name}{leader} nft 'table inet t {{ " + "".join(
        f"chain {hook} {{ type filter hook {hook} priority 0; {' '.join(lines)} }}; " for hook, lines in rules.items()) + "}'")


def of_leader(times):
    with Cluster() as cluster:
        for name, rules in FAULTS.items():
            gaps, errors = [], 0
            for _ in range(times):
                leader = cluster.leader()
                others = [n for n in NODES if n != leader]
                writers = Writers(cluster, others, value=2000)
                time.sleep(1.5)
                began = time.monotonic()
                if rules: cluster.rules(leader, rules)
                else: dead(cluster, leader)
                time.sleep(8)
                cluster.heal(leader)
                time.sleep(2)
                gaps.append(max(writers.gap(n, began, time.monotonic()) for n in others))
                writers.over = True
                errors += sum(len(e) for e in writers.errors.values())
                cluster.until(lambda: cluster.ask(leader, "SET", "back", "1") == b"+OK")
            print(f"{name}: longest gap at the other two {ms(max(gaps))} ms ({' '.join(map(ms, gaps))}), {errors} errors", flush=True)


def of_follower(times):
    for strategy in "consensus", "in-sync", "primary-backup":
        with Cluster(strategy=strategy) as cluster:
            gaps = []
            for turn in range(times):
                node = (cluster.leader() + turn % 2) % 3 + 1
                writers = Writers(cluster, value=2000)
                time.sleep(1.5)
                began = time.monotonic()
                cluster.rules(node, FAULTS["large packets lost"])
                time.sleep(8)
                gaps.append(max(writers.gap(n, began, time.monotonic()) for n in NODES if n != node))
                cluster.heal(node)
                writers.over = True
                cluster.until(lambda: cluster.ask(node, "SET", "back", "1") == b"+OK")
                time.sleep(2)
            print(f"{strategy}: longest gap at the other two {ms(max(gaps))} ms ({' '.join(map(ms, gaps))})", flush=True)


def of_cuts(lengths):
    with Cluster() as cluster:
        for seconds in lengths:
            leader = cluster.leader()
            node = leader % 3 + 1
            writers = Writers(cluster, [n for n in NODES if n != node], pause=0.01)
            cluster.rules(node, "input iif eth0;output oif eth0")
            time.sleep(seconds)
            answers, waits, tried = [], [], []

            def visit(*words):
                began = time.monotonic()
                if not cluster.ask(node, *words).startswith(b"-"): answers.append((words[0], time.monotonic()))
                waits.append(time.monotonic() - began)

            # Whoever asks when it is healed may be told that there is no leader yet: so another asks each 5 ms.
            healed = time.monotonic()
            cluster.heal(node)
            while len({a[0] for a in answers}) < 2:
                for words in (("GET", "w1"), ("SET", "healed", "1")):
                    tried.append(threading.Thread(target=visit, args=words))
                    tried[-1].start()
                time.sleep(0.005)
            for thread in tried: thread.join()
            writers.over = True
            first = {name: min(at for n, at in answers if n == name) - healed for name in ("GET", "SET")}
            print(f"cut for {seconds} s: a GET {ms(first['GET'])} ms after it, a SET {ms(first['SET'])} ms; "
                  f"{len(tried)} clients asked meanwhile, and waited {ms(max(waits))} ms at most", flush=True)


def of_resets(times):
    with Cluster() as cluster:
        leader = cluster.leader()
        node = leader % 3 + 1
        writers, gaps = Writers(cluster, [node], pause=0.0005), []
        time.sleep(1)
        calm = writers.gap(node, time.monotonic() - 1, time.monotonic())
        for _ in range(times):
            began = time.monotonic()
            ended = sh(f"ip netns exec {cluster.name}{node} ss -K -Htn dst {cluster.net}.{leader} '( sport = 7101 or dport = 7101 )'")
            if not ended: raise SystemExit("this kernel ends no connections (ss -K)")
            time.sleep(0.5)
            gaps.append(writers.gap(node, began, time.monotonic()))
        writers.over = True
        print(f"{times} resets: longest gap {ms(max(gaps))} ms ({' '.join(map(ms, gaps))}; {ms(calm)} before), {len(writers.errors[node])} errors")


def of_kills(times):
    for strategy in "consensus", "in-sync", "primary-backup":
        with Cluster(strategy=strategy) as cluster:
            gaps, errors = [], 0
            for _ in range(times):
                leader = cluster.leader()
                others = [n for n in NODES if n != leader]
                writers = Writers(cluster, others, pause=0.001)
                time.sleep(0.3)
                began = time.monotonic()
                cluster.processes[leader].kill()
                time.sleep(0.5)
                gaps.append(max(writers.gap(n, began, time.monotonic()) for n in others))
                errors += sum(len(e) for e in writers.errors.values())
                writers.over = True
                cluster.processes[leader].wait()
                cluster.start(leader)
                cluster.until(lambda: cluster.ask(leader, "SET", "ready", "1") == b"+OK")
                time.sleep(1)
            print(f"{strategy}: median {ms(sorted(gaps)[times // 2])} ms, worst {ms(max(gaps))} ms, {errors} errors", flush=True)


def of_elections(seconds):
    """Both at once."""
    lost = "input iif eth0 numgen random mod 100 < 5"
    with Cluster("input iif eth0 meta l4proto udp") as closed, Cluster(lost) as lossy:
        time.sleep(5)
        clusters = {"datagrams closed": closed, "5 % of packets lost": lossy}
        before = {name: cluster.terms() for name, cluster in clusters.items()}
        writers = {name: Writers(cluster, pause=0.02) for name, cluster in clusters.items()}
        began = time.monotonic()
        time.sleep(seconds)
        now = time.monotonic()
        for name, cluster in clusters.items():
            gap = max(writers[name].gap(n, began, now) for n in NODES)
            errors = sum(len(e) for e in writers[name].errors.values())
            after = cluster.terms()
            print(f"{name}, {seconds} s: {'no election' if after == before[name] else f'{before[name]} became {after}'}, "
                  f"{errors} errors, longest gap {ms(gap)} ms", flush=True)
            writers[name].over = True


mode, *rest = sys.argv[1:] or ["leader"]
{"leader": lambda: of_leader(int(rest[0]) if rest else 3), "cut": lambda: of_cuts([float(r) for r in rest] or [2, 20]),
 "follower": lambda: of_follower(int(rest[0]) if rest else 3),
 "kills": lambda: of_kills(int(rest[0]) if rest else 10),
 "reset": lambda: of_resets(int(rest[0]) if rest else 20), "elections": lambda: of_elections(int(rest[0]) if rest else 300)}[mode]()
