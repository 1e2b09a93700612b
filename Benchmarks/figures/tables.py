"""The text of the pages' marked parts. Every figure is the median of its rounds."""

import math
import statistics
import textwrap
from collections.abc import Callable, Iterable, Sequence

from figures.record import Record
from figures.run import Fault
from harness.nodes import Failure

# Above this share of the processors, in percent, the pages say that the machine was busy.
QUIET_PERCENT = 25
LARGE_MEGABYTES = (64 << 20) / 1e6
COLUMNS = ("plain", "secure", "peer")
HEADS = ("Kintsugi", "Recommended set-up")
# The title of each row, its section and its name there.
FAILOVERS = [
    ("**Kintsugi, cache**", "failover", "cache"),
    ("**Kintsugi, embedded database**", "failover", "database"),
    ("**Kintsugi, stock PostgreSQL**", "failover", "postgres"),
    ("**Kintsugi, bucket**", "failover", "files"),
    ("etcd, default timeouts", "rivals", "etcd"),
    ("Redis Sentinel, with a timeout of 1 s", "rivals", "sentinel"),
    ("Patroni, with its shortest lease", "rivals", "patroni"),
]


def rounded(figure: float) -> str:
    """To two significant digits, because a third would be noise."""
    short = float(f"{figure:.2g}")
    decimals = max(0, 1 - math.floor(math.log10(short)))
    return f"{short:,.{decimals}f}"


def duration(seconds: float) -> str:
    return f"{rounded(seconds * 1000)} ms" if seconds < 0.995 else f"{rounded(seconds)} s"


def megabytes(count: float) -> str:
    return f"{rounded(count / 1e6)} MB"


def bandwidth(large_objects_per_second: float) -> str:
    return f"{rounded(large_objects_per_second * LARGE_MEGABYTES)} MB/s"


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    lines = [f"| {' | '.join(cells)} |" for cells in [head, *rows]]
    lines.insert(1, "|" + "---|" * len(head))
    return "\n".join(lines)


def paragraph(text: str) -> str:
    return textwrap.fill(text, 120, break_on_hyphens=False)


class Tables:
    def __init__(self, record: Record) -> None:
        self._record = record

    def performance(self) -> dict[str, str]:
        peers = ", ".join(f"{name} {version}" for name, version in self._record.peers.items())
        return {
            "run": paragraph(f"{self._origin()} The peers are {peers}. {self._rounds()}"),
            "failover": self._failover(self._median_and_worst),
            "cache": self._cache(),
            "sql": self._sql(),
            "files": self._files(),
            "footprint": self._footprint(),
        }

    def readme(self) -> dict[str, str]:
        failover = self._failover(lambda section, name: duration(self._median(section, name)))
        return {"failover": f"{failover}\n\n{paragraph(self._origin())}", "speed": paragraph(self._speed())}

    def _samples(self, section: str, name: str) -> list[float]:
        samples = self._record.sections.get(section, {}).get(name)
        if not samples or statistics.median(samples) <= 0:
            raise Failure(f"the section {section} has no figure for {name}")
        return samples

    def _median(self, section: str, name: str) -> float:
        return statistics.median(self._samples(section, name))

    def _median_and_worst(self, section: str, name: str) -> str:
        return f"{duration(self._median(section, name))} ({duration(max(self._samples(section, name)))})"

    def _origin(self) -> str:
        record = self._record
        text = f"Measured with release {record.release} on {record.date}, on {record.machine}."
        if record.other_work > QUIET_PERCENT:
            text += f" **This was only a trial: other work took up to {record.other_work:.0f}% of the processors.**"
        return text

    def _rounds(self) -> str:
        counts = [len(each) for samples in self._record.sections.values() for each in samples.values()]
        extent = " to ".join(map(str, sorted({min(counts), max(counts)})))
        return f"Each figure is the median of {extent} {'round' if max(counts) == 1 else 'rounds'}."

    def _failover(self, cell: Callable[[str, str], str]) -> str:
        rows = [[title, *(cell(section, f"{row}/{fault}") for fault in Fault)] for title, section, row in FAILOVERS]
        return table(["Write downtime when the leader", "is killed", "freezes", "is stopped"], rows)

    def _requests(self, title: str, section: str, row: str, columns: Sequence[str] = COLUMNS) -> list[str]:
        """Each cell has the rate of many clients, and the mean latency of one."""
        cells = [title]
        for column in columns:
            rate = self._median(section, f"{row}, many/{column}")
            latency = 1 / self._median(section, f"{row}, one/{column}")
            cells.append(f"{rounded(rate)}/s, {duration(latency)}")
        return cells

    def _row(
        self, title: str, section: str, row: str, unit: Callable[[float], str], columns: Sequence[str] = COLUMNS
    ) -> list[str]:
        return [title, *(unit(self._median(section, f"{row}/{column}")) for column in columns)]

    def _cache(self) -> str:
        rows = [self._requests(operation.upper(), "cache", operation) for operation in ("set", "get")]
        return table(["64 clients", *HEADS, "Valkey"], rows)

    def _sql(self) -> str:
        rows = [
            self._requests(f"{title}, {action}", "sql", script, [f"{kind}, plain", f"{kind}, secure", "peer"])
            for kind, title in {"postgres": "Stock", "database": "Embedded"}.items()
            for script, action in {"simple-update": "transaction", "select-only": "point read"}.items()
        ]
        return table(["16 clients", *HEADS, "PostgreSQL behind HAProxy"], rows)

    def _files(self) -> str:
        methods = ("PUT", "GET")
        rows = [self._requests(f"{method} of 4 KiB, 32 clients", "s3", method) for method in methods]
        rows += [self._row(f"{method} of 64 MiB", "s3", f"{method}, large", bandwidth) for method in methods]
        rows.append(self._row("Mount: `tar -x` of 300 files", "mount", "tar", duration))
        rows.append(self._row("Mount: repeated `grep -r`", "mount", "grep", duration))
        return table(["Load", *HEADS, "SeaweedFS"], rows)

    def _footprint(self) -> str:
        columns = ("plain", "peer")
        rows = [
            self._row("Memory when empty", "footprint", "idle", megabytes, columns),
            self._row(
                f"Memory just after loading {self._record.keys:,} keys", "footprint", "loaded", megabytes, columns
            ),
            self._row(
                "Restart with those keys, after all nodes were killed", "footprint", "restart", duration, columns
            ),
        ]
        return table(["Measure", "A Kintsugi node", "Valkey"], rows)

    def _speed(self) -> str:
        sets = self._median("cache", "set, many/secure")
        reads = self._median("sql", "select-only, many/postgres, secure")
        peer_reads = self._median("sql", "select-only, many/peer")
        return (
            f"With TLS, through a node that does not lead, and with all nodes on one machine, a cache took "
            f"{rounded(sets)} durable SETs per second. Stock PostgreSQL served {rounded(reads)} point reads per second, "
            f"and PostgreSQL behind HAProxy, without TLS, served {rounded(peer_reads)}."
        )
