"""What happens to one node. Each fault lasts for a `with` block."""

import contextlib
from collections.abc import Iterator

from applications.hosts import Site

NODE = "$(cat /run/kintsugi.pid)"
WALL = """nft 'table inet wall {
    chain input { type filter hook input priority 0; iif eth0 drop; }
    chain output { type filter hook output priority 0; oif eth0 drop; }
}'"""


@contextlib.contextmanager
def kill(site: Site, node: int) -> Iterator[None]:
    site.run(node, f"kill -KILL {NODE}")
    yield
    site.run(node, "systemctl start kintsugi")


@contextlib.contextmanager
def freeze(site: Site, node: int) -> Iterator[None]:
    site.run(node, f"kill -STOP {NODE}")
    yield
    site.run(node, f"kill -CONT {NODE}")


@contextlib.contextmanager
def cut_off(site: Site, node: int) -> Iterator[None]:
    site.run(node, WALL)
    yield
    site.run(node, "nft delete table inet wall")


@contextlib.contextmanager
def power_cut(site: Site, node: int) -> Iterator[None]:
    site.power_off(node)
    yield
    site.reconnect(node)
    site.run(node, "systemctl start kintsugi; systemctl start kintsugi-address")


NODE_FAULTS = {"kill": kill, "freeze": freeze, "cut-off": cut_off, "power-cut": power_cut}
