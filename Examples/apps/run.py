#!/usr/bin/env python3
"""Runs frameworks against three nodes of which one is killed every 5 seconds: `make apps`, or

    python3 run.py --kintsugi .build/release/kintsugi [--seconds 30] [celery rq ...]

Python's frameworks come from PyPI (pip install -r requirements.txt), those of Ruby and PHP from Debian.
"""
import argparse
import collections
import json
import os
import shutil
import subprocess
import sys
import tempfile
import threading
import time

HERE = os.path.dirname(os.path.abspath(__file__))
APPS = {
    "Celery": "celery_jobs.py",
    "Celery, countdown": "celery_jobs.py countdown",
    "Celery, chord": "celery_jobs.py chord",
    "Celery, results": "celery_jobs.py results",
    "Dramatiq": "dramatiq_jobs.py",
    "RQ": "rq_jobs.py",
    "Huey": "huey_jobs.py",
    "BullMQ": "bullmq_jobs.py",
    "arq": "arq_jobs.py",
    "saq": "saq_jobs.py",
    "Channels": "channels_messages.py",
    "python-socketio": "socketio_messages.py",
    "Flask-Limiter": "flask_limits.py",
    "Django": "django_visits.py",
    "redis-py's lock": "lock.py",
    "publish/subscribe": "messages.py",
    "Sidekiq": "sidekiq_jobs.rb",
    "Rails": "rails_visits.rb",
    "Laravel": "laravel_cache.php",
    "PHP's sessions": "php_sessions.php",
}
# By the ends of the programs' names.
LANGUAGES = {"py": sys.executable, "rb": "ruby", "php": "php"}
# These lose what is in transit to a client when its server dies; see docs/reference/compatibility.md.
MAY_LOSE: tuple[str, ...] = ("Celery", "Huey", "Sidekiq", "Channels", "python-socketio", "publish/subscribe")


class Cluster:
    """Three nodes, of which one is ended with SIGKILL every 5 seconds, in turn, and started again a second later."""

    def __init__(self, program, directory):
        self.command = [program, "cluster"]
        self.directory = directory
        self.nodes = json.loads(self.run("start", "--nodes", "3", "--json"))["nodes"]
        self.ports = ",".join(node["redis"].split(":")[1] for node in self.nodes)
        self.stopped = threading.Event()
        self.killer = threading.Thread(target=self.kill)
        self.killer.start()

    def run(self, verb, *rest):
        done = subprocess.run([*self.command, verb, "--dir", self.directory, *rest], capture_output=True, text=True)
        if done.returncode:
            raise RuntimeError(f"kintsugi cluster {verb}: {done.stderr}")
        return done.stdout

    def kill(self):
        turn = 0
        while not self.stopped.wait(5):
            node = str(self.nodes[turn % 3]["id"])
            with open(self.directory + ".kills", "a") as kills:
                kills.write(f"{time.time()}\n")
            self.run("kill", "--node", node)
            self.stopped.wait(1)
            self.run("restart", "--node", node)
            turn += 1

    def stop(self):
        self.stopped.set()
        self.killer.join()
        self.run("stop")


def judge(path):
    """Of the ledger's lines: acknowledged, errors, lost, done twice, longest wait in seconds."""
    times = collections.defaultdict(lambda: collections.defaultdict(list))
    with open(path) as lines:
        for line in lines:
            event, job, at = line.split(" ")
            if not job.endswith("first"):
                times[event][job].append(float(at))
    begun, acknowledged, done = times["begun"], times["acknowledged"], times["done"]
    waits = [max(*acknowledged[job], min(done[job])) - min(begun[job]) for job in acknowledged if job in done]
    lost = acknowledged.keys() - done.keys() - times["held"].keys()
    return (len(acknowledged), sum(map(len, times["error"].values())), len(lost),
            sum(len(each) > 1 for each in done.values()), max(waits, default=0))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kintsugi")
    parser.add_argument("--ports", help="servers that run already, none of which is killed: 6379")
    parser.add_argument("--seconds", type=int, default=30)
    parser.add_argument("--keep", help="a directory for the ledgers, what the programs print, and the times of the kills")
    parser.add_argument("apps", nargs="*")
    options = parser.parse_args()
    chosen = {name: program for name, program in APPS.items()
              if not options.apps or any(app.lower() in name.lower() for app in options.apps)}
    missing = {language for language in LANGUAGES.values() if not shutil.which(language)}
    if missing:
        print(f"without {' and '.join(sorted(missing))}; for all rows: tools/setup.sh apps")
    print(f"{'framework':20}{'jobs acknowledged':>18}{'errors seen':>13}{'lost':>6}{'done twice':>12}{'longest wait':>14}")
    failed: list[str] = []
    with tempfile.TemporaryDirectory() as directory:
        directory = options.keep or directory
        for name, program in chosen.items():
            language = LANGUAGES[program.split()[0].split(".")[1]]
            if language in missing:
                continue
            ledger = f"{directory}/{program.replace(' ', '-')}"
            # Its own, or it would find what the one before has left.
            cluster = None if options.ports else Cluster(os.path.abspath(options.kintsugi), ledger + ".cluster")
            environment = dict(os.environ, PORTS=options.ports or cluster.ports, LEDGER=ledger,
                               SECONDS=str(options.seconds), PYTHONPATH=HERE)
            try:
                with open(ledger + ".log", "w") as log:
                    subprocess.run([language, *program.split()], cwd=HERE, env=environment, stdout=log, stderr=log,
                                   timeout=options.seconds + 120)
            finally:
                if cluster:
                    cluster.stop()
            taken, errors, lost, twice, wait = judge(ledger)
            print(f"{name:20}{taken:18}{errors:13}{lost:6}{twice:12}{wait:12.1f} s", flush=True)
            if not taken or (lost and not name.startswith(MAY_LOSE)):
                failed.append(name)
    if failed:
        sys.exit(f"lost an acknowledged job, or had none acknowledged: {'; '.join(failed)}")


if __name__ == "__main__":
    main()
