"""Records how many rounds of each loop in Tests/Fixtures/script-loops.txt redis-server runs in half a second.

A line is `rounds|setup|body`. `ScriptWorkTests` checks that so many rounds fit into a script's limit. Takes no arguments.
"""

import subprocess
import tempfile
from pathlib import Path
from typing import Any

import redis

from harness.nodes import eventually

LOOPS = Path(__file__).resolve().parents[1] / "Tests/Fixtures/script-loops.txt"


def seconds(client: Any, script: str, rounds: int) -> float:
    """Of processor time, which other processes do not add to."""
    client.flushall()
    before = client.info("cpu")
    client.eval(script, 0, rounds)
    after = client.info("cpu")
    return float(sum(after[name] - before[name] for name in ("used_cpu_sys", "used_cpu_user")))


def measure(client: Any, line: str) -> str:
    _, setup, body = line.split("|")
    script = f"local R, t, x, s = redis.call, {{}}, 0 {setup} for i = 1, tonumber(ARGV[1]) do {body} end"
    idle, rounds = seconds(client, script, 0), 16
    while (spent := seconds(client, script, rounds) - idle) < 0.05:
        rounds *= 4
    return f"{round(rounds * 0.5 / spent)}|{setup}|{body}\n"


def main() -> None:
    with tempfile.TemporaryDirectory() as folder:
        socket = Path(folder) / "socket"
        words = ["redis-server", "--port", "0", "--save", "", "--unixsocket", str(socket)]
        with subprocess.Popen(words, cwd=folder, stdout=subprocess.DEVNULL) as server:
            try:
                eventually("redis-server", socket.exists)
                client = redis.Redis(unix_socket_path=str(socket))
                LOOPS.write_text("".join(measure(client, line) for line in LOOPS.read_text().splitlines()))
            finally:
                server.kill()


if __name__ == "__main__":
    main()
