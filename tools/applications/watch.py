"""Watches the applications' users while something happens to the cluster, and reports what they saw."""

import contextlib
import time
from collections.abc import Iterator, Sequence

from applications import verdict
from applications.report import Report, clock, describe, say
from applications.users import Users
from applications.verdict import Promise
from harness.nodes import Failure, eventually


class Watch:
    def __init__(self, loads: Sequence[Users], report: Report) -> None:
        self.loads = loads
        self.report = report
        self._fault = "start"
        self._counted_until = 0.0

    @contextlib.contextmanager
    def load(self, label: str = "no fault") -> Iterator[None]:
        """The block begins when all applications work."""
        self._counted_until = time.time()
        with contextlib.ExitStack() as stack:
            for users in self.loads:
                stack.enter_context(users.acting())
            with self.during(label, Promise.ALL):
                pass
            yield
        self._count(Promise.NONE)

    @contextlib.contextmanager
    def during(self, fault: str, promise: Promise) -> Iterator[None]:
        """Counts the actions until the applications have recovered from what the block does."""
        say(fault)
        self._fault = fault
        try:
            yield
            if not self.await_recovery("afterwards"):
                raise Failure("an application needs a restart")
        finally:
            self._count(promise)

    def await_recovery(self, when: str) -> bool:
        since = time.time()
        with contextlib.suppress(Failure):
            eventually("the applications", lambda: not self._complaints(since))
            return True
        for complaint in self._complaints(since):
            self.report.add_finding(f"{self._fault}, {when}: {complaint}")
        return False

    def _complaints(self, since: float) -> list[str]:
        complaints = []
        for users in self.loads:
            application = users.application
            actions = users.actions()
            jobs = application.jobs()
            if exited := application.exited():
                complaints.append(f"{application.name}'s {exited[0]} process has exited")
            elif users.has_action_from_before(since) or not verdict.has_recovered(actions, since):
                complaints.append(f"{application.name} does not work")
            elif jobs is not None and verdict.is_deaf(actions, jobs, since):
                complaints.append(f"{application.name}'s worker stays deaf")
        return complaints

    def _count(self, promise: Promise) -> None:
        began = self._counted_until
        self._counted_until = time.time()
        for users in self.loads:
            name = users.application.name
            actions = verdict.ended_between(users.actions(), began, self._counted_until)
            tally = verdict.tally(actions)
            self.report.add_tally(self._fault, name, tally)
            if (jobs := users.application.jobs()) is not None:
                self.report.add_job_delay(self._fault, verdict.longest_job_delay(actions, jobs))
            if tally.failed:
                say(f"  {name}: {describe(tally)}")
            for action in actions:
                if action.error:
                    say(f"    {action.name}, {clock(action.began)} to {clock(action.ended)}: {action.error}")
            if tally.failed and promise.covers(users.application.has_movable_sessions):
                self.report.add_finding(f"{self._fault}: {name} failed {tally.failed} of {tally.actions} actions")

    def check_items(self, when: str) -> None:
        """Compares each application's items with the record. Call it without a load."""
        for users in self.loads:
            name = users.application.name
            actions = users.actions()
            found = users.application.inventory()
            say(f"{when}: {name} lists {len(found)} items, and has acknowledged {len(verdict.acknowledged(actions))}")
            for finding in verdict.judge_items(actions, users.deleted, found):
                self.report.add_finding(f"{when}: {name}: {finding}")

    def check_jobs(self, are_guaranteed: bool) -> None:
        """Without the proxy, a job that is on its way to the worker is lost with the connection."""
        with contextlib.suppress(Failure):
            eventually("the last jobs", lambda: not self._judge_jobs(), seconds=10)
        for finding in self._judge_jobs():
            if are_guaranteed:
                self.report.add_finding(finding)
            else:
                say(f"outside the guarantees: {finding}")

    def _judge_jobs(self) -> list[str]:
        findings = []
        for users in self.loads:
            if (jobs := users.application.jobs()) is not None:
                findings += verdict.judge_jobs(users.actions(), jobs)
        return findings
