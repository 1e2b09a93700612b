"""Which kinds have met which faults or commands, and which is to come next. Pure."""

from collections import Counter
from collections.abc import Iterable, Sequence
from random import Random

# A pair that so many rounds have not covered is given up.
TRIES = 3


class Pairs:
    def __init__(self, kinds: Iterable[str], events: Iterable[str]) -> None:
        self._kinds = list(kinds)
        self._covered = {event: Counter[str]() for event in events}
        self._tries = Counter[str]()

    def record(self, event: str, kinds: Iterable[str]) -> None:
        """Counts one round, in which these kinds met the event."""
        self._tries[event] += 1
        self._covered[event].update(kinds)

    def lacking(self, event: str) -> list[str]:
        return [kind for kind in self._kinds if not self._covered[event][kind]]

    def missed(self) -> list[str]:
        return [f"{kind} with {event}" for event in self._covered for kind in self.lacking(event)]

    def due(self) -> list[str]:
        """The events that lack a kind, and have tries left."""
        return [event for event in self._covered if self.lacking(event) and self._tries[event] < TRIES]

    def draw(self, random: Random) -> str:
        """One that is due if there is any, and of those one that was tried least."""
        events = self.due() or list(self._covered)
        fewest = min(self._tries[event] for event in events)
        return random.choice([event for event in events if self._tries[event] == fewest])

    def table(self, title: str) -> str:
        def row(name: str, cells: Sequence[object]) -> str:
            return f"{name:18}" + "".join(f"{cell:>15}" for cell in cells)

        rows = [row(event, [counts[kind] or "-" for kind in self._kinds]) for event, counts in self._covered.items()]
        return "\n".join([row(title, self._kinds), *rows])
