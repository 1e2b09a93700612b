"""The floating address, on the packaged hosts with Debian's keepalived. With `-s`, it prints how fast the address moves."""

import ctypes
import ipaddress
import json
import os
import re
import select
import socket
import ssl
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from pathlib import Path

import boto3
import botocore.exceptions
import psycopg
import pytest
import redis
from hosts import FOUNDERS, succeed

from harness.nodes import TIMEOUT, eventually
from harness.testing import BINARY

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="namespaces need root")

DIR = "--dir /var/lib/kintsugi"
NEWCOMER = "10.0.0.4"
INSTALL = "dpkg --install --no-triggers kintsugi_*.deb"
NODE = "$(cat /run/kintsugi.pid)"
# The host's port of the switch.
PORT = "nsenter --target 1 --net ip link set $(hostname)"
NO_SOCKETS = "ss --kill --tcp state connected"
CLONE_NEWNET = 0x40000000
ROUNDS = int(os.environ.get("ROUNDS", "1"))


def wall(incoming="", outgoing=""):
    chains = [
        f"chain {hook} {{ type filter hook {hook} priority 0; {rule} drop; }};"
        for hook, rule in [("input", f"iif eth0 {incoming}"), ("output", f"oif eth0 {outgoing}")]
    ]
    return f"nft 'table inet wall {{ {' '.join(chains)} }}'", "nft delete table inet wall"


# How each begins and ends.
FAULTS = {
    "cut off": wall(),
    "killed": (f"kill -KILL {NODE}", "systemctl restart kintsugi"),
    "frozen": (f"kill -STOP {NODE}", f"kill -CONT {NODE}"),
    "in a minority": wall("th dport 7101", "th dport 7101"),
    "stopped": (f"kill {NODE}", "systemctl restart kintsugi"),
    "unplugged": (f"{PORT} down", f"{PORT} up"),
    "without power": (f"{PORT} down; kill -KILL {NODE}", f"{NO_SOCKETS}; {PORT} up; systemctl restart kintsugi"),
    "told to let go": ("systemctl stop kintsugi-address", "systemctl start kintsugi-address"),
}


@pytest.fixture(autouse=True)
def _on_the_switch(ssh, tmp_path, monkeypatch):
    """Moves the test into the hosts' network."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("no_proxy", "*")
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    enter = ctypes.CDLL(None).setns
    with open("/proc/thread-self/ns/net") as home, open(tmp_path / "network") as network:
        assert enter(network.fileno(), 0) == 0
        yield
        assert enter(home.fileno(), 0) == 0


class Site:
    """A cluster with a floating address."""

    def __init__(self, ssh, address, hosts):
        self.ssh, self.address, self.hosts = ssh, address, list(hosts)
        for host in hosts:
            succeed(ssh, host, INSTALL)
        init = f"kintsugi init --tls --address {address} --tls-names data.example --peers {','.join(hosts)}"
        seed = succeed(ssh, hosts[0], init)
        for host in hosts:
            succeed(ssh, host, f"echo '{seed}' > seed; kintsugi setup --seed seed")
        self.settle()
        self.authority = self.ask("ca")
        self.context = ssl.create_default_context(cadata=self.authority)

    def ask(self, words):
        return succeed(self.ssh, self.hosts[0], f"kintsugi {words} {DIR}")

    def holders(self):
        return [host for host in self.hosts if succeed(self.ssh, host, f"ip address show to {self.address}")]

    def settle(self):
        """Returns the one host that has the address."""
        eventually("health", lambda: self.ssh(self.hosts[0], f"kintsugi status {DIR}").stdout.startswith("Healthy"))
        return eventually("one holder", lambda: len(found := self.holders()) == 1 and found[0])

    def connect(self, timeout, name=None):
        with socket.create_connection((self.address, 7001), timeout) as plain:
            self.connected = time.time()
            plain.settimeout(max(timeout, 2))
            return self.context.wrap_socket(plain, server_hostname=name or self.address)

    def answering(self, timeout=2, name=None):
        """The host that a client reaches, as its verified certificate tells."""
        with suppress(OSError), self.connect(timeout, name) as client:
            return next(host for _, host in client.getpeercert()["subjectAltName"] if host in self.hosts)

    def suffer(self, fault, meanwhile):
        holder = self.settle()
        begin, end = FAULTS[fault]
        began = float(succeed(self.ssh, holder, f"echo $EPOCHREALTIME; {begin}"))
        self.began = began
        while self.answering(timeout=0.05) in (None, holder):
            assert time.time() - began < TIMEOUT, f"the address stays with a host that is {fault}"
            time.sleep(0.01)
        moved = self.connected - began
        meanwhile()
        print(
            f"{fault}: another host accepts after {moved:.2f} s, and all clients write after {time.time() - began:.2f} s"
        )
        eventually("the old holder to let go", lambda: holder not in self.holders())
        succeed(self.ssh, holder, end)

    def suffer_with_waiting(self, fault, clients, meanwhile=lambda: None):
        """Each of the clients, which send nothing, must lose its connection before the old holder is back."""

        def time_of_reset(client):
            waiting = select.poll()
            waiting.register(client, select.POLLRDHUP)
            return waiting.poll(TIMEOUT * 1000 // 4) and time.time()

        def check():
            meanwhile()
            times = [reset.result() for reset in resets]
            assert all(times), f"a client still waits for a host that is {fault}"
            assert min(times) > self.began
            print(f"{fault}: waiting clients are reset after {max(times) - self.began:.2f} s")

        # The holder reports new connections ten times a second.
        time.sleep(1)
        with ThreadPoolExecutor(len(clients)) as pool:
            resets = [pool.submit(time_of_reset, client) for client in clients]
            self.suffer(fault, check)


class Application:
    """Has what `connect` prints, and no failover code: it only tries again."""

    def __init__(self, site, tmp_path, monkeypatch):
        (tmp_path / "ca.pem").write_text(site.authority)
        for name, kind in [("carts", "cache"), ("orders", "database"), ("photos", "files")]:
            site.ask(f"space create {name} --kind {kind}")
            printed = site.ask(f"connect {name} --password-file /etc/kintsugi/password --json")
            for variable, value in json.loads(printed)["variables"].items():
                monkeypatch.setenv(variable, value)
        assert all(site.address in os.environ[name] for name in ["REDIS_URL", "DATABASE_URL", "AWS_ENDPOINT_URL"])
        self.cache = redis.from_url(f"{os.environ['REDIS_URL']}?{os.environ['REDIS_OPTIONS']}")
        self.files = boto3.Session().client("s3", endpoint_url=os.environ["AWS_ENDPOINT_URL"])
        self.session = None
        self.count = 0
        self.write()

    def _redis(self):
        with suppress(redis.RedisError):
            self.cache.sadd("all", self.count)
            return self.cache.scard("all")

    def _sql(self):
        with suppress(psycopg.OperationalError):
            if not self.session or self.session.closed:
                self.session = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)
            self.session.execute("create table if not exists t (n int primary key)")
            self.session.execute("insert into t values (%s) on conflict do nothing", [self.count])
            return self.session.execute("select count(*) from t").fetchone()[0]

    def _s3(self):
        with suppress(botocore.exceptions.BotoCoreError):
            self.files.put_object(Bucket="photos", Key=str(self.count), Body=b"x")
            return self.files.list_objects_v2(Bucket="photos")["KeyCount"]

    def suffer(self, site, fault):
        """With a subscriber and a listener that only wait."""
        site.settle()
        subscriber = self.cache.pubsub()
        with closing(subscriber), closing(psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)) as listener:
            subscriber.subscribe("news")
            assert subscriber.get_message(timeout=TIMEOUT)
            listener.execute("listen news")
            site.suffer_with_waiting(fault, [subscriber.connection._sock, listener], self.write)

    def write(self):
        """Over each protocol, and finds all earlier writes."""
        self.count += 1
        with ThreadPoolExecutor() as pool:
            counts = pool.map(eventually, ["Redis", "SQL", "S3"], [self._redis, self._sql, self._s3])
            assert list(counts) == [self.count] * 3


@pytest.mark.parametrize(
    ("address", "faults"),
    [
        pytest.param("10.0.0.100", ["cut off", "frozen"], id="quick"),
        pytest.param("10.0.0.100", [*FAULTS], id="ipv4", marks=pytest.mark.long),
        pytest.param("fd00::100", [*FAULTS], id="ipv6", marks=pytest.mark.long),
    ],
)
def test_plain_clients_resume(ssh, tmp_path, monkeypatch, address, faults):
    site = Site(ssh, address, FOUNDERS)
    application = Application(site, tmp_path, monkeypatch)
    for fault in faults * ROUNDS:
        application.suffer(site, fault)
    holder = site.hosts.index(site.settle()) + 1
    eventually("the holder's name", lambda: f"Node {holder} holds the floating address." in site.ask("status"))
    eventually("the time without a holder", lambda: "no host held the floating" in site.ask("incidents --json"))
    application.write()


@pytest.mark.long
def test_a_waiting_client_in_a_container_is_reset(ssh):
    """Its host translates addresses, and so tracks the connection's sequence numbers."""
    site = Site(ssh, "10.0.0.100", FOUNDERS)
    host = """
        ip link add container up type veth peer name eth0
        ip address add 172.17.0.1/24 dev container
        echo 1 > /proc/sys/net/ipv4/ip_forward
        nft 'table ip nat { chain out { type nat hook postrouting priority 100; ip saddr 172.17.0.2 masquerade; }; }'
    """
    container = "ip address add 172.17.0.2/24 dev eth0; ip link set eth0 up; ip route add default via 172.17.0.1"

    def connect_from_container():
        thread = threading.get_native_id()
        subprocess.run(["sh", "-ec", host], check=True)
        with open("/proc/thread-self/ns/net") as network:
            assert ctypes.CDLL(None).unshare(CLONE_NEWNET) == 0
            move = f"nsenter --net=/proc/{os.getpid()}/fd/{network.fileno()} ip link set eth0 netns {thread}"
            subprocess.run(["sh", "-ec", f"{move}; {container}"], check=True)
        return [site.connect(TIMEOUT) for _ in range(12)]

    # Only that thread enters the container. Several connections have sequence numbers of all kinds.
    with ThreadPoolExecutor() as pool:
        clients = pool.submit(connect_from_container).result()
    password = succeed(ssh, FOUNDERS[0], "cat /etc/kintsugi/password").strip()
    for client in clients:
        client.sendall(f"AUTH {password}\r\n".encode())
        assert client.recv(5) == b"+OK\r\n"
    site.suffer_with_waiting("without power", clients)


@pytest.mark.long
def test_a_waiting_client_is_reset_after_all_hosts_have_lost_power(ssh):
    site = Site(ssh, "10.0.0.100", FOUNDERS)
    holder = site.settle()
    with site.connect(TIMEOUT) as client:
        client.sendall(f"AUTH {succeed(ssh, holder, 'cat /etc/kintsugi/password').strip()}\r\n".encode())
        assert client.recv(5) == b"+OK\r\n"
        # Longer than the holder waits between two writings of its clients.
        time.sleep(7)
        for host in FOUNDERS:
            succeed(ssh, host, f"{PORT} down")
        for host in FOUNDERS:
            succeed(ssh, host, f"kill -KILL {NODE}; systemctl stop kintsugi-address; {NO_SOCKETS}")
        for host in FOUNDERS:
            succeed(ssh, host, f"{PORT} up; systemctl restart kintsugi; systemctl start kintsugi-address")
        waiting = select.poll()
        waiting.register(client, select.POLLRDHUP)
        assert waiting.poll(TIMEOUT * 1000 // 2)


def test_tickles_are_sent_only_by_the_holder_and_not_as_root():
    command = [BINARY, "tickle", "10.0.0.100"]
    refused = subprocess.run(command, input="", capture_output=True, text=True, check=False)
    assert refused.returncode == 1 and "10.0.0.100" in refused.stderr

    subprocess.run(["ip", "address", "add", "10.0.0.100", "dev", "switch"], check=True)
    with subprocess.Popen(command, stdin=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as sender:
        threads = Path(f"/proc/{sender.pid}/task")
        powerless = re.compile(r"Uid:(\s65534){4}.*CapPrm:\s0+\n", re.DOTALL)
        eventually("no privilege", lambda: all(powerless.search(each.read_text()) for each in threads.glob("*/status")))
        _, warning = sender.communicate("10.0.0.100 7001 10.0.0.4 1\n10.0.0.9 7001 10.0.0.4 1\n\n")
    assert sender.returncode == 0 and "2 lines" in warning


@pytest.mark.long
def test_it_follows_nodes_that_come_and_go(ssh):
    site = Site(ssh, "10.0.0.100", FOUNDERS)
    assert "floating address" in ssh(FOUNDERS[0], f"kintsugi node add 10.0.0.100 {DIR}").stderr
    succeed(ssh, NEWCOMER, f"{INSTALL}; echo '{site.ask(f'node add {NEWCOMER}')}' > join; mv /usr/sbin/keepalived .")
    assert "apt install keepalived" in ssh(NEWCOMER, "kintsugi setup --seed join").stderr
    succeed(ssh, NEWCOMER, "test ! -e /etc/kintsugi; mv keepalived /usr/sbin; kintsugi setup --seed join")
    site.hosts.append(NEWCOMER)
    site.settle()

    # A client that only waits is told when the address leaves.
    with site.connect(TIMEOUT) as idle:
        for host in FOUNDERS:
            succeed(ssh, host, "systemctl stop kintsugi-address")
        with suppress(ConnectionResetError):
            assert idle.recv(1) == b""
    site.context = ssl.create_default_context(cadata=json.loads(site.ask("ca rotate --json"))["certificate"])
    for name in [site.address, "data.example"]:
        eventually("a new certificate", lambda name=name: site.answering(name=name) == NEWCOMER)

    succeed(ssh, FOUNDERS[0], "systemctl start kintsugi-address")
    site.ask("node remove 4")
    eventually("the move", lambda: site.holders() == [site.answering()] == FOUNDERS[:1])
    succeed(ssh, FOUNDERS[0], "systemctl stop kintsugi-address")
    assert "no node answers at the floating" in ssh(FOUNDERS[0], f"kintsugi connect default {DIR}").stderr


@pytest.mark.long
def test_mistakes_are_found(ssh):
    def diagnose(pattern):
        eventually(pattern, lambda: re.search(pattern, ssh(FOUNDERS[0], "kintsugi doctor").stdout))

    taken = f"{INSTALL}; kintsugi init --peers {NEWCOMER} --address 10.0.0.9 --out seed; kintsugi setup --seed seed"
    assert "10.0.0.9 is in use" in ssh(NEWCOMER, taken).stderr
    site = Site(ssh, "10.0.0.100", FOUNDERS)
    diagnose(r"ok +address +node \d holds 10.0.0.100")
    succeed(ssh, FOUNDERS[0], wall("ip protocol 112", "ip protocol 112")[0])
    diagnose(r"PROBLEM +address +nodes 1, \d: each holds")
    for host in FOUNDERS:
        succeed(ssh, host, "kill -KILL $(cat /run/kintsugi-address/{vrrp,keepalived}.pid)")
    diagnose(r"PROBLEM +address +nodes 1, 2, 3: cannot take over.*\n.*\nPROBLEM +address +no node")
    succeed(ssh, FOUNDERS[1], "sed -i s/eth0/gone0/ /etc/kintsugi/keepalived.conf; kintsugi setup --seed seed")
    assert site.settle() == FOUNDERS[1]
    narrow = f"sed -i s/0.0.0.0:7001/{FOUNDERS[1]}:7001/ /etc/kintsugi/node.yaml; systemctl restart kintsugi"
    succeed(ssh, FOUNDERS[1], narrow)
    diagnose(r"PROBLEM +address +nodes 1, 2, 3: cannot take over.*\n.*\nPROBLEM +address +no node")


@pytest.mark.long
def test_it_shares_the_network(ssh):
    """With another cluster, and with the operator's own keepalived. All three have the same router ID."""
    subprocess.run(["ip", "route", "add", "10.0.0.0/16", "dev", "switch"], check=True)
    for host in FOUNDERS:
        succeed(ssh, host, f"ip address add {ipaddress.ip_address(host) + 256}/16 dev eth0")
    own = "vrrp_instance own {\ninterface eth0\nvirtual_router_id 111\nvirtual_ipaddress {\n10.0.2.100\n}\n}\n"
    succeed(ssh, FOUNDERS[0], f"printf '{own}' > /etc/keepalived/keepalived.conf; keepalived")
    sites = [Site(ssh, "10.0.0.100", FOUNDERS[:1]), Site(ssh, "10.0.1.99", FOUNDERS[1:2])]
    eventually("both clusters", lambda: [site.answering() for site in sites] == FOUNDERS[:2])
    eventually("the operator's address", lambda: succeed(ssh, FOUNDERS[0], "ip address show to 10.0.2.100"))
    assert succeed(ssh, FOUNDERS[0], "cat /etc/keepalived/keepalived.conf") == own
    for host in FOUNDERS[:2]:
        assert "virtual_router_id 111" in succeed(ssh, host, "cat /etc/kintsugi/keepalived.conf")
        assert "VRID" not in succeed(ssh, host, "journalctl --unit kintsugi-address")

    change = "sed -i s/10.0.1.99/10.0.1.101/ /etc/kintsugi/node.yaml; systemctl restart kintsugi"
    succeed(ssh, FOUNDERS[1], f"{change}; kintsugi setup --seed /etc/kintsugi/cluster.seed")
    assert sites[1].holders() == []
    sites[1].address = "10.0.1.101"
    eventually("the new address", sites[1].answering)
