"""The request rates of the cache and of both kinds of database, with many clients and with one."""

from contextlib import ExitStack
from functools import partial

import peers
from figures.run import BASE_PORT, POSTGRES, VALKEY, Run, Samples, Turn
from figures.subject import Subject, started
from harness import rivals

TURN_SECONDS = 1
CLIENTS = {"cache": 64, "database": 16}


def start_clusters(stack: ExitStack, run: Run) -> dict[str, Subject]:
    return {"plain": stack.enter_context(started(run)), "secure": stack.enter_context(started(run, is_secure=True))}


def turns_of(
    generator: peers.Generator, kind: str, operation: str, targets: dict[str, peers.Target]
) -> dict[str, Turn]:
    def rate(target: peers.Target, clients: int) -> float:
        load = peers.Load(title=operation, kind=kind, peer="", operation=operation, clients=clients)
        # Many SQL clients need a good part of the first second to connect.
        seconds = 2 * TURN_SECONDS if kind == "database" and clients > 1 else TURN_SECONDS
        return generator.take_turn(load, target, seconds).rate

    return {
        f"{operation}, {crowd}/{column}": partial(rate, target, clients)
        for crowd, clients in {"many": CLIENTS[kind], "one": 1}.items()
        for column, target in targets.items()
    }


def measure_cache(run: Run) -> Samples:
    generator = peers.Generator(run.kintsugi, POSTGRES)
    with ExitStack() as stack:
        ours = {name: cluster.create_target("cache") for name, cluster in start_clusters(stack, run).items()}
        # Its primary answers a GET alone, and a SET once a replica has it too.
        valkey = rivals.valkey(stack, str(VALKEY), "wait")
        targets = ours | {"peer": peers.Target(lambda: valkey.port, valkey.pids, "0", awaited=1)}
        for target in targets.values():
            generator.fill("cache", target)
        return run.alternate(
            turns_of(generator, "cache", "set", targets) | turns_of(generator, "cache", "get", targets)
        )


def measure_sql(run: Run) -> Samples:
    generator = peers.Generator(run.kintsugi, POSTGRES)
    with ExitStack() as stack:
        targets = {
            f"{kind}, {name}": cluster.create_target(kind)
            for name, cluster in start_clusters(stack, run).items()
            for kind in ("postgres", "database")
        }
        peer = rivals.PostgreSQL(stack, POSTGRES, run.folder / "peer", BASE_PORT + 50).behind_haproxy()
        targets["peer"] = peers.Target(lambda: peer.port, peer.pids, "postgres")
        # All get the smaller tables. Unlike TPC-B, `simple-update` has no hot rows, so it needs no larger ones.
        for target in targets.values():
            generator.fill("database", target)
        writes = turns_of(generator, "database", "simple-update", targets)
        return run.alternate(writes | turns_of(generator, "database", "select-only", targets))
