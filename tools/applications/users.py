"""The load on one application, and the record of what it has acknowledged."""

import contextlib
import itertools
import random
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import requests

from applications.application import Application, Refusal
from applications.verdict import Action, acknowledged

# While all of them wait, no action begins. Otherwise an application on a slow machine would fall behind for ever.
USERS = 6
ERROR_CHARACTERS = 200


class Users:
    """They begin actions at a steady rate, also while earlier ones hang."""

    def __init__(self, application: Application, rate: float) -> None:
        self.application = application
        # While this is set, each action also deletes the oldest item.
        self.are_deleting = False
        self.deleted: set[str] = set()
        self._rate = rate
        self._names = (f"item{number}" for number in itertools.count(1))
        self._lock = threading.Lock()
        self._actions: list[Action] = []
        self._under_way: dict[str, float] = {}

    def actions(self) -> list[Action]:
        """Those that have ended."""
        with self._lock:
            return list(self._actions)

    def has_action_from_before(self, moment: float) -> bool:
        """Whether one that began before then is still under way."""
        with self._lock:
            return any(began < moment for began in self._under_way.values())

    def forget_after(self, moment: float) -> None:
        """A restore takes back later actions."""
        with self._lock:
            self._actions = [action for action in self._actions if action.ended < moment]

    @contextlib.contextmanager
    def acting(self) -> Iterator[None]:
        """Leaving the block waits for the actions that are under way."""
        is_over = threading.Event()
        pacer = threading.Thread(target=self._pace, args=[is_over])
        pacer.start()
        try:
            yield
        finally:
            is_over.set()
            pacer.join()

    def _pace(self, is_over: threading.Event) -> None:
        with ThreadPoolExecutor(USERS) as pool:
            # The pauses vary, so that faults meet actions at all of their steps.
            while not is_over.wait(random.uniform(0, 2 / self._rate)):
                with self._lock:
                    if len(self._under_way) == USERS:
                        continue
                    name = next(self._names)
                    self._under_way[name] = time.time()
                pool.submit(self._act, name)

    def _act(self, name: str) -> None:
        error = None
        try:
            self.application.create(name)
            if self.are_deleting:
                self._delete_oldest()
        except (Refusal, requests.RequestException, LookupError) as failure:
            error = f"{type(failure).__name__}: {failure}"[:ERROR_CHARACTERS]
        with self._lock:
            began = self._under_way.pop(name)
            self._actions.append(Action(name, began, time.time(), error))

    def _delete_oldest(self) -> None:
        with self._lock:
            remaining = [name for name in acknowledged(self._actions) if name not in self.deleted]
            oldest = remaining[:1]
            self.deleted.update(oldest)
        for name in oldest:
            self.application.delete(name)
