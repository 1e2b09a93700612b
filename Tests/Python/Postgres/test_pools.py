"""Connection pools at planned handovers. `tools/setup.sh frameworks` installs what they need.

Each worker adds orders until its input ends, and then prints their number. It repeats nothing, so any error fails it.
"""

import contextlib
import os
import subprocess
from pathlib import Path

import pytest

from harness.nodes import HOST, NODES, TIMEOUT, eventually
from harness.testing import PASSWORD

FOLDER = Path(__file__).with_name("pools")
JARS = [f"/usr/share/java/{name}.jar" for name in ("postgresql", "HikariCP", "slf4j-api")]
WORKERS = {
    "psycopg": ["/usr/bin/python3", FOLDER / "psycopg_worker.py"],
    "jdbc": ["java", "-Xmx200m", "-XX:TieredStopAtLevel=1", "-cp", ":".join(JARS), FOLDER / "HikariWorker.java"],
    "activerecord": ["ruby", FOLDER / "active_record_worker.rb"],
}
HANDOVERS = int(os.environ.get("HANDOVERS", "100"))

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(not all(map(os.path.exists, JARS)), reason="needs tools/setup.sh frameworks"),
]


def start(command, port):
    login = {"PGHOST": HOST, "PGPORT": str(port), "PGUSER": "app", "PGPASSWORD": PASSWORD}
    return subprocess.Popen(command, env=os.environ | login, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def count_orders(space):
    with space.connect() as session:
        return dict(session.execute("select client, count(*) from orders group by client").fetchall())


def await_orders(space):
    """Until each worker has added another."""
    before = count_orders(space)

    def have_all_ordered():
        after = count_orders(space)
        return all(after.get(name, 0) > before.get(name, 0) for name in WORKERS)

    eventually("an order from each worker", have_all_ordered)


def test_pools_see_no_error(cluster, shop):
    shop.run("create table orders (id serial primary key, client text)")
    with contextlib.ExitStack() as stack:
        workers = {
            name: stack.enter_context(start(command, cluster.port(node, "postgres")))
            for node, (name, command) in zip(NODES, WORKERS.items(), strict=True)
        }
        await_orders(shop)
        for number in range(HANDOVERS):
            successor = shop.roles()[1 + number % 2]
            cluster.ask("transfer", "--group", "shop", "--to", str(successor))
            await_orders(shop)
        reports = {name: worker.communicate(timeout=TIMEOUT)[0] for name, worker in workers.items()}
    assert {name: worker.returncode for name, worker in workers.items()} == dict.fromkeys(WORKERS, 0)
    assert {name: int(report) for name, report in reports.items()} == count_orders(shop)
