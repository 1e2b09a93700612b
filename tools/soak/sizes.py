"""The sizes of one round, each drawn evenly over its orders of magnitude. Pure."""

import math
from dataclasses import dataclass
from random import Random

MEGABYTE = 1 << 20
# With its keys, such a transaction is just within a cache's limit.
LARGEST_CACHE_WRITE = 14 * MEGABYTE - 65_536
# Nothing is larger than what the round's link carries in this time.
LINK_SECONDS = 30
# A request may wait a second for each 4 MB ahead of it.
PROMISED_RATE = 4 * MEGABYTE


def magnitude(random: Random, least: float, most: float) -> float:
    return math.exp(random.uniform(math.log(least), math.log(most)))


@dataclass(frozen=True)
class Scale:
    # Of the faulty node's link.
    megabits: int
    caches: int
    # In all of them together.
    cache_bytes: int
    value_bytes: int
    transaction_bytes: int
    object_bytes: int

    def __str__(self) -> str:
        return (
            f"{self.megabits} Mbit/s; {self.caches} caches of {self.cache_bytes:,} bytes in all; values of "
            f"{self.value_bytes:,}, transactions of {self.transaction_bytes:,} and objects of {self.object_bytes:,}"
        )

    @property
    def queueing_seconds(self) -> float:
        """How long a small write may wait behind the large ones, which a leader sends twice."""
        ahead = max(self.value_bytes, self.transaction_bytes) + 2 * self.transaction_bytes + self.object_bytes
        return ahead / min(PROMISED_RATE, self.megabits * 125_000 / 2)


def draw_scale(random: Random, largest: int, copied_bytes: int = 0) -> Scale:
    """`copied_bytes` is what earlier rounds have left, if a rebuild or a backup is to carry it through the link."""

    def draw(least: int, most: int) -> int:
        return round(magnitude(random, least, most))

    narrowest = max(20, math.ceil(copied_bytes / (125_000 * LINK_SECONDS))) if copied_bytes else 2
    megabits = draw(min(narrowest, 1000), 1000)
    most = min(largest, megabits * 125_000 * LINK_SECONDS)
    return Scale(
        megabits,
        caches=draw(1, 200),
        cache_bytes=draw(MEGABYTE, most),
        value_bytes=draw(100, min(most, LARGEST_CACHE_WRITE)),
        transaction_bytes=draw(1000, most),
        object_bytes=draw(1000, most),
    )
