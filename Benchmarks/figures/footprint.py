"""The memory of a cache and the time of its restart, beside one Valkey that keeps an append-only file."""

import subprocess
import tempfile
import time
from collections import defaultdict
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from figures.run import BASE_PORT, VALKEY, Fault, Run, Samples
from figures.subject import started
from harness.nodes import HOST, NODES, TIMEOUT, Failure
from harness.rivals import arrangements

# Memory is read so long after a start or a load.
REST_SECONDS = 2


def serves(address: str, keys: int) -> bool:
    """Whether it takes a write, and has the last of the loaded keys."""
    with suppress(OSError), arrangements.Client(address, TIMEOUT) as client:
        client.call("SET", "after-restart", 1)
        if client.call("GET", f"key:{keys - 1:012}") is None:
            raise Failure(f"{address} has lost a key in its restart")
        return True
    return False


def await_service(address: str, keys: int) -> None:
    arrangements.wait_until(partial(serves, address, keys), TIMEOUT, "the restart")


def largest_memory(pids: list[int]) -> float:
    time.sleep(REST_SECONDS)
    return float(max(map(arrangements.pss, pids)))


def of_kintsugi(run: Run) -> dict[str, float]:
    with started(run) as cluster:
        pids = [cluster.pid(node) for node in NODES]
        idle = largest_memory(pids)
        arrangements.preload(str(run.kintsugi), cluster.address(cluster.leader("default"), "redis"), run.keys)
        loaded = largest_memory(pids)
        cluster.kill(*NODES)
        began = time.monotonic()
        cluster.start(*NODES, waits=False)
        for node in NODES:
            await_service(cluster.address(node, "redis"), run.keys)
        return {"idle": idle, "loaded": loaded, "restart": time.monotonic() - began}


def of_valkey(run: Run) -> dict[str, float]:
    port = BASE_PORT + 50
    address = f"{HOST}:{port}"
    command = [str(VALKEY), "--bind", HOST, "--port", str(port), "--dir", str(run.folder), "--save", ""]
    command += ["--appendonly", "yes", "--appendfsync", "always"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as server:
        try:
            arrangements.wait_until(lambda: arrangements.listens(port), TIMEOUT, "Valkey")
            idle = largest_memory([server.pid])
            arrangements.preload(str(run.kintsugi), address, run.keys)
            loaded = largest_memory([server.pid])
        finally:
            Fault.KILL.strike(server.pid)
    began = time.monotonic()
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as server:
        try:
            await_service(address, run.keys)
            return {"idle": idle, "loaded": loaded, "restart": time.monotonic() - began}
        finally:
            Fault.KILL.strike(server.pid)


def measure(run: Run) -> Samples:
    samples: Samples = defaultdict(list)
    for _ in run.rounds():
        for column, figures_of in {"plain": of_kintsugi, "peer": of_valkey}.items():
            with tempfile.TemporaryDirectory(dir=run.folder) as folder:
                for row, figure in figures_of(replace(run, folder=Path(folder))).items():
                    samples[f"{row}/{column}"].append(figure)
    return samples
