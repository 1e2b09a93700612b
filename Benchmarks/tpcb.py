#!/usr/bin/env python3
"""pgbench's TPC-B script and single updates: Kintsugi on three nodes beside PostgreSQL with two standbys, in turn.

    tpcb.py .build/release/kintsugi [--seconds 10] [--rounds 3]

All processes and the load are on this machine. PostgreSQL waits for one of its standbys at each commit (ANY 1), as Kintsugi does for
one of two other nodes. Needs PostgreSQL's programs and pgbench (Debian: postgresql); not as root, where PostgreSQL refuses to run.
"""

import argparse
import glob
import json
import os
import re
import signal
import statistics
import subprocess
import sys
import tempfile

PROGRAMS = next(iter(sorted(glob.glob("/usr/lib/postgresql/*/bin"), reverse=True)), "/usr/bin")
UPDATE = "\\set aid random(1, 100000 * :scale)\nUPDATE pgbench_accounts SET abalance = abalance + 1 WHERE aid = :aid;\n"
READ = "\\set aid random(1, 100000 * :scale)\nSELECT abalance FROM pgbench_accounts WHERE aid = :aid;\n"


def run(*command, **options):
    return subprocess.run(command, check=True, capture_output=True, text=True, timeout=300, **options).stdout


class PostgreSQL:
    name = "PostgreSQL"

    def __init__(self, directory, base):
        self.directory, self.port, self.started = directory, base, []
        first = f"{directory}/pg0"
        run(f"{PROGRAMS}/initdb", "-D", first, "-A", "trust", "-U", "bench", "--locale=C", "--encoding=UTF8")
        with open(f"{first}/postgresql.conf", "a") as file:
            file.write(
                f"unix_socket_directories = '{directory}'\nshared_buffers = 512MB\nmax_wal_size = 4GB\n"
                "synchronous_standby_names = 'ANY 1 (pg1, pg2)'\nsynchronous_commit = local\n")
        self.start("pg0", base)
        for number in (1, 2):
            run(f"{PROGRAMS}/pg_basebackup", "-h", "127.0.0.1", "-p", str(base), "-U", "bench", "-R", "-X", "stream",
                "-D", f"{directory}/pg{number}", "-d", f"application_name=pg{number}")
            self.start(f"pg{number}", base + number)
        run(*self.client("psql"), "-c", "ALTER SYSTEM SET synchronous_commit = on", "-c", "SELECT pg_reload_conf()", "postgres")

    def start(self, name, port):
        run(f"{PROGRAMS}/pg_ctl", "-D", f"{self.directory}/{name}", "-w", "-l", f"{self.directory}/{name}.log", "-o",
            f"-p {port}", "start")
        self.started.append(name)

    def client(self, program):
        return [f"{PROGRAMS}/{program}", "-h", "127.0.0.1", "-p", str(self.port), "-U", "bench"]

    database = "postgres"

    def stop(self):
        for name in reversed(self.started):
            subprocess.run([f"{PROGRAMS}/pg_ctl", "-D", f"{self.directory}/{name}", "-m", "immediate", "stop"], capture_output=True)


class Kintsugi:
    name = "Kintsugi"
    database = "bench"

    def __init__(self, program, directory, base):
        self.program, self.directory = program, f"{directory}/k"
        started = json.loads(run(program, "cluster", "start", "--nodes", "3", "--dir", self.directory, "--base-port", str(base), "--json"))
        run(program, "space", "create", "bench", "--kind", "database", "--dir", self.directory)
        spaces = json.loads(run(program, "space", "list", "--dir", self.directory, "--json"))["spaces"]
        leader = next(space["leader"] for space in spaces if space["name"] == "bench")
        self.port = next(node["postgres"] for node in started["nodes"] if node["id"] == leader).split(":")[1]

    def client(self, program):
        return [f"{PROGRAMS}/{program}", "-h", "127.0.0.1", "-p", self.port, "-U", "bench"]

    def stop(self):
        subprocess.run([self.program, "cluster", "stop", "--dir", self.directory], capture_output=True)


def busy_seconds():
    """Of all processors, since the machine began: nothing else is to run."""
    with open("/proc/stat") as file:
        user, nice, system, _, _, interrupts, soft = map(int, file.readline().split()[1:8])
    return (user + nice + system + interrupts + soft) / os.sysconf("SC_CLK_TCK")


def measure(server, clients, seconds, script, is_stale):
    """Transactions a second, and microseconds of processor time for each, beside pgbench's own."""
    options = ["-f", script] if script else []
    environment = dict(os.environ, PGOPTIONS="-c kintsugi.read=stale" if is_stale else "")
    before = busy_seconds() - sum(os.times()[2:4])
    text = run(*server.client("pgbench"), "-n", "-M", "prepared", "-c", str(clients), "-T", str(seconds), "-s", "10", *options,
               server.database, env=environment)
    count = int(re.search(r"actually processed: (\d+)", text)[1])
    return float(re.search(r"tps = ([0-9.]+)", text)[1]), (busy_seconds() - sum(os.times()[2:4]) - before) / count * 1e6


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("--seconds", type=int, default=10)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    servers = []
    with tempfile.TemporaryDirectory(prefix="kintsugi-tpcb-") as directory:
        scripts = {"TPC-B": None}
        for name, text in (("one-row update", UPDATE), ("point read", READ), ("point read, stale", READ)):
            scripts[name] = f"{directory}/{name.split()[-1]}.sql"
            with open(scripts[name], "w") as file:
                file.write(text)
        try:
            servers.append(PostgreSQL(directory, 17432))
            servers.append(Kintsugi(os.path.abspath(options.program), directory, 17500))
            for server in servers:
                run(*server.client("pgbench"), "-i", "-q", "-s", "10", server.database)
            print(f"{'transactions a second, median':32}{'clients':>8}{'PostgreSQL':>12}{'Kintsugi':>12}{'ratio':>8}{'processor time':>18}")
            for name, script in scripts.items():
                for clients in (1, 16):
                    found = {server.name: [] for server in servers}
                    for _ in range(options.rounds):
                        for server in servers:
                            found[server.name].append(measure(server, clients, options.seconds, script, "stale" in name))
                    (theirs, their_time), (ours, our_time) = (map(statistics.median, zip(*found[server.name])) for server in servers)
                    print(f"{name:32}{clients:8}{theirs:12.0f}{ours:12.0f}{ours / theirs:8.2f}{our_time / their_time:18.2f}", flush=True)
        finally:
            for server in servers:
                server.stop()


if __name__ == "__main__":
    main()
