#!/usr/bin/env python3
"""Runs the commands of the README and the tutorial in order, and checks the output that they show.

Each page gets one Bash session. In a `sh` block every line is a command. In a `console` block a command begins with
"$ ", and the lines after it are its output: "..." there matches any text within a line, and runs of blanks are equal.
Every command must succeed. Output is not compared if the page shows none. `make` commands are skipped, and so are
`bash` blocks, which are for other machines.

To run next to other clusters, paths in /tmp move to a temporary folder, and the ports to a free block.
"""

import argparse
import contextlib
import json
import os
import re
import select
import shlex
import signal
import socket
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass, field
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PAGES = ["README.md", "docs/tutorial.md"]
# Reached only if something is wrong.
TIMEOUT_SECONDS = 120
DEFAULT_BASE_PORT = 7000
PORT = re.compile(r"\b7[0-4]0[1-9]\b")
# These are repeated until they match. They are idempotent, and wait only briefly for slow nodes.
REPEATABLE = re.compile(r"kintsugi (status|incidents|transfer)\b")
# A command prints such lines only if it takes long.
PROGRESS = re.compile(r"[a-z]+ing [\w .-]+: [\d.]+ [KMG]?B")
# A reader's redis-cli writes to a terminal, and formats its replies accordingly.
PRELUDE = 'set -o pipefail; redis-cli() { command redis-cli --no-raw "$@"; }'


class Failure(Exception):
    pass


@dataclass
class Step:
    line: int
    command: str
    expected: list[str] = field(default_factory=list)

    def accepts(self, output: str) -> bool:
        if not self.expected:
            return True
        patterns = [".*".join(map(re.escape, line.split("..."))) for line in normalized(self.expected)]
        return re.fullmatch("\n".join(patterns), "\n".join(normalized(output.splitlines()))) is not None


def normalized(lines: list[str]) -> list[str]:
    return [" ".join(line.split()) for line in lines if line.strip() and not PROGRESS.fullmatch(line)]


def steps_of(page: str) -> list[Step]:
    steps: list[Step] = []
    language = None
    for number, line in enumerate((ROOT / page).read_text(encoding="utf-8").splitlines(), 1):
        if line.startswith("```"):
            language = line[3:] if language is None else None
        elif language not in ("sh", "console") or not line.strip():
            continue
        elif steps and steps[-1].command.endswith("\\"):
            steps[-1].command += "\n" + line
        elif language == "sh" or line.startswith("$ "):
            steps.append(Step(number, line.removeprefix("$ ")))
        elif steps:
            steps[-1].expected.append(line)
        else:
            raise Failure(f"{page}:{number}: output without a command")
    if not any(step.expected for step in steps):
        raise Failure(f"{page} shows no output to check")
    return [step for step in steps if not step.command.startswith("make ")]


def free_base_port() -> int:
    """A base for three nodes, among the hundred ports from BASE_PORT."""
    first = int(os.environ.get("BASE_PORT", "21000"))
    for base in range(first, first + 100, 10):
        ports = [base + offset + node for offset in range(0, 600, 100) for node in (1, 2, 3)]
        with contextlib.suppress(OSError), contextlib.ExitStack() as sockets:
            for port in ports:
                probe = sockets.enter_context(socket.socket())
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                probe.bind(("127.0.0.1", port))
            return base
    raise Failure(f"no block of ports is free from {first}")


class Session:
    """One Bash process, whose variables and functions last from command to command."""

    def __init__(self, kintsugi: Path, folder: Path) -> None:
        self.folder = folder
        self.base_port = free_base_port()
        (folder / "bin").mkdir()
        (folder / "bin/kintsugi").symlink_to(kintsugi)
        # The caller's proxies, credentials and client settings must not reach the commands.
        environment = {name: os.environ[name] for name in ["LD_LIBRARY_PATH"] if name in os.environ} | {
            "PATH": f"{folder}/bin:{os.environ['PATH']}",
            "HOME": str(folder),
            "LC_ALL": "C",
            # An overloaded machine should slow requests down, not fail them.
            "KINTSUGI_REQUEST_TIMEOUT": "60s",
        }
        self.shell = subprocess.Popen(
            ["bash"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            cwd=folder,
            env=environment,
            bufsize=0,
            start_new_session=True,
        )

    def relocated(self, command: str) -> str:
        command = PORT.sub(lambda port: str(int(port[0]) - DEFAULT_BASE_PORT + self.base_port), command)
        command = command.replace("kintsugi cluster start", f"kintsugi cluster start --base-port {self.base_port}")
        return command.replace("/tmp/", shlex.quote(f"{self.folder}/"))

    def run(self, command: str) -> tuple[int, str]:
        """The exit status, and standard output and error together."""
        assert self.shell.stdin and self.shell.stdout
        script = f"eval {shlex.quote(self.relocated(command))} </dev/null >~/output 2>&1; echo $?\n"
        self.shell.stdin.write(script.encode())
        if not select.select([self.shell.stdout], [], [], TIMEOUT_SECONDS)[0]:
            raise Failure(f"`{command}` did not finish within {TIMEOUT_SECONDS} s")
        status = self.shell.stdout.readline()
        if not status:
            raise Failure(f"`{command}` ended the shell")
        return int(status), (self.folder / "output").read_text(errors="replace")

    def log_tails(self) -> str:
        logs = sorted(self.folder.glob("*/*.log"))
        tails = [[f"--- {log.name}", *log.read_text(errors="replace").splitlines()[-10:]] for log in logs]
        return "\n".join(line for tail in tails for line in tail)

    def close(self) -> None:
        """Ends the shell, and the nodes that a failed page left running."""
        os.killpg(self.shell.pid, signal.SIGKILL)
        self.shell.wait()
        for cluster in self.folder.glob("*/cluster.json"):
            for node in json.loads(cluster.read_text())["nodes"]:
                self.kill(node["pid"])

    def kill(self, pid: int) -> None:
        with contextlib.suppress(OSError), os.fdopen(os.pidfd_open(pid)) as process:
            # A node that has ended may have passed its ID on to another process.
            if os.fsencode(self.folder) in Path(f"/proc/{pid}/cmdline").read_bytes():
                signal.pidfd_send_signal(process.fileno(), signal.SIGKILL)
                select.select([process], [], [], TIMEOUT_SECONDS)


def check(page: str, step: Step, session: Session) -> None:
    deadline = time.monotonic() + (TIMEOUT_SECONDS if REPEATABLE.match(step.command) else 0)
    while True:
        status, output = session.run(step.command)
        if status == 0 and step.accepts(output):
            return
        if time.monotonic() >= deadline:
            break
        time.sleep(0.2)
    expected = ["--- the page shows", *step.expected] if step.expected else []
    report = [f"{page}:{step.line}: {step.command}", *expected, f"--- exit status {status}, with", output.rstrip()]
    # The report comes last, because summaries show only the end of a log.
    raise Failure("\n".join([session.log_tails(), *report]))


def follow(page: str, kintsugi: Path) -> None:
    steps = steps_of(page)
    with (
        tempfile.TemporaryDirectory(prefix="kintsugi-manual-") as folder,
        contextlib.closing(Session(kintsugi, Path(folder).resolve())) as session,
    ):
        session.run(PRELUDE)
        for step in steps:
            check(page, step, session)
    print(f"{page}: {len(steps)} commands ran as shown")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kintsugi", required=True, type=Path, metavar="PATH", help="the binary")
    kintsugi = parser.parse_args().kintsugi.resolve()
    if not kintsugi.is_file():
        parser.error(f"{kintsugi} does not exist")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        for page in PAGES:
            follow(page, kintsugi)
    except Failure as failure:
        print(failure, file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
