"""What the drivers of all ports share."""

import hashlib
import reprlib
import time
from abc import ABC, abstractmethod
from collections import Counter, deque

from fuzz.draw import Draw
from harness.nodes import NODES, Cluster

REMEMBERED = 40
QUOTA = "128mb"
# Digests of the stored items, by name.
Contents = dict[str, str]


class Brief(reprlib.Repr):
    def __init__(self) -> None:
        super().__init__()
        self.maxlist = self.maxdict = 20
        self.maxstring = 200

    def repr_bytes(self, value: bytes, _: int) -> str:
        return repr(value)[1:] if len(value) <= 500 else f"{value[:80]!r}…{value[-40:]!r} ({len(value)} bytes)"

    def repr_list(self, value: list[object], level: int) -> str:
        return super().repr_list(value, level) + (f" ({len(value)} items)" if len(value) > self.maxlist else "")


brief = Brief().repr


def digest(value: object) -> str:
    return hashlib.sha256(value if isinstance(value, bytes) else repr(value).encode()).hexdigest()[:16]


class Driver(ABC):
    """The client of one port, with spaces of its own. It waits without limit; the run watches `heard_at`."""

    port: str

    def __init__(self, cluster: Cluster, draw: Draw) -> None:
        self.cluster = cluster
        self.draw = draw
        self.sessions = self.requests = 0
        self.errors: Counter[str] = Counter()
        self.recent: deque[str] = deque(maxlen=REMEMBERED)
        self.heard_at = time.monotonic()

    def prepare(self) -> None:
        """Creates the spaces."""

    @abstractmethod
    def converse(self, node: int) -> None:
        """Sends the requests of one session."""

    def contents(self, node: int) -> Contents:
        return {}

    def run_session(self, seed: int) -> None:
        # Seeded anew, so that a reply that depends on timing does not change the later sessions.
        self.draw.seed(f"{seed} {self.port} {self.sessions}")
        self.draw.begin_request()
        self.sessions += 1
        self.heard()
        self._node = self.draw.choice(NODES)
        self.converse(self._node)

    def sending(self, request: object) -> None:
        self.requests += 1
        self.recent.append(f"session {self.sessions}, node {self._node}: {brief(request)}")

    def heard(self, error: str | None = None) -> None:
        self.heard_at = time.monotonic()
        if error:
            self.errors[error] += 1
