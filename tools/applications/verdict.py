"""Judges what the applications' users saw. It uses no clock and no cluster, and all times are in seconds."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, auto

# So many successes in a row show that an application works again.
SUCCESSES = 3
SHOWN_NAMES = 3

# For each item, the times at which a worker has run its job.
Jobs = Mapping[str, Sequence[float]]


class Promise(Enum):
    """Which actions have to succeed during a fault."""

    NONE = auto()
    # At a planned handover, PostgreSQL's sessions go on unless they have state that cannot move.
    MOVABLE_SESSIONS = auto()
    ALL = auto()

    def covers(self, has_movable_sessions: bool) -> bool:
        return self is Promise.ALL or (self is Promise.MOVABLE_SESSIONS and has_movable_sessions)


@dataclass(frozen=True)
class Action:
    """A user's attempt to create the item `name`. Without an error, the application has acknowledged it."""

    name: str
    began: float
    ended: float
    error: str | None = None


@dataclass(frozen=True)
class Tally:
    """What one application's users saw during one fault."""

    actions: int = 0
    failed: int = 0
    longest_wait: float = 0

    def __add__(self, other: "Tally") -> "Tally":
        return Tally(
            self.actions + other.actions, self.failed + other.failed, max(self.longest_wait, other.longest_wait)
        )


def ended_between(actions: Sequence[Action], began: float, ended: float) -> list[Action]:
    """An action belongs to the fault in which it ends, because a fault also hits the actions that are under way."""
    return [action for action in actions if began <= action.ended < ended]


def tally(actions: Sequence[Action]) -> Tally:
    failed = sum(action.error is not None for action in actions)
    longest_wait = max((action.ended - action.began for action in actions), default=0)
    return Tally(len(actions), failed, longest_wait)


def acknowledged(actions: Sequence[Action]) -> list[str]:
    return [action.name for action in actions if action.error is None]


def has_recovered(actions: Sequence[Action], since: float) -> bool:
    """Whether the latest actions have succeeded. Those that began before `since` prove nothing."""
    later = sorted((action for action in actions if action.began >= since), key=lambda action: action.began)
    return len(acknowledged(later[-SUCCESSES:])) == SUCCESSES


def is_deaf(actions: Sequence[Action], jobs: Jobs, since: float) -> bool:
    """Whether the worker has run no job that was queued after `since`."""
    return not any(action.name in jobs for action in actions if action.began >= since)


def longest_job_delay(actions: Sequence[Action], jobs: Jobs) -> float:
    return max((jobs[action.name][0] - action.began for action in actions if action.name in jobs), default=0)


def judge_items(actions: Sequence[Action], deleted: Collection[str], found: Mapping[str, bool]) -> list[str]:
    """`found` has the items that the application lists, and says for each whether its contents are right.

    A failed action may have taken effect, and so may a failed deletion. But any item that is listed has to be whole.
    """
    lost = [name for name in acknowledged(actions) if name not in found and name not in deleted]
    damaged = [name for name, is_whole in found.items() if not is_whole]
    return _count("acknowledged items are lost", lost) + _count("rows name missing or wrong contents", damaged)


def judge_jobs(actions: Sequence[Action], jobs: Jobs) -> list[str]:
    lost = [name for name in acknowledged(actions) if name not in jobs]
    repeated = [name for name, times in jobs.items() if len(times) > 1]
    return _count("acknowledged jobs never ran", lost) + _count("jobs ran twice", repeated)


def _count(what: str, names: Sequence[str]) -> list[str]:
    return [f"{what}: {len(names)}, such as {', '.join(names[:SHOWN_NAMES])}"] if names else []
