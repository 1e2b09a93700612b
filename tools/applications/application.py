"""What the applications have in common: their processes, and requests to their HTTP APIs."""

import contextlib
import os
import random
import signal
import subprocess
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, ClassVar
from urllib.parse import urljoin

import requests

from applications.hosts import ROOT
from applications.verdict import Jobs
from harness.nodes import TIMEOUT, Failure, eventually

PROGRAMS = ROOT / ".build/applications"
PORT = 8000
# A user gives up on a request after so many seconds.
REQUEST_TIMEOUT = 60
FILE_BYTES = 4000
# Of the applications' own administrators, who exist only within the run's network.
ADMINISTRATOR = "editor"
PASSWORD = "only-for-this-run-1"


class Refusal(Exception):
    """The application has answered with an error."""


def contents(name: str) -> str:
    """What belongs in the item of that name."""
    return random.Random(name).randbytes(FILE_BYTES // 2).hex()


class Application(ABC):
    """Its users create items, such as documents. No request is repeated, and no process is restarted."""

    name: ClassVar[str]
    kinds: ClassVar[Sequence[str]] = ("postgres", "cache", "files")
    has_movable_sessions: ClassVar[bool] = True
    # A page that needs no login.
    front_page: ClassVar[str]

    def __init__(self, folder: Path, host: str) -> None:
        self.folder = folder
        self.host = host
        self.variables: Mapping[str, str] = {}
        self.headers: dict[str, str] = {}
        self.cookies: dict[str, str] = {}
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        self._is_logged_in = False
        folder.mkdir()

    @property
    def spaces(self) -> dict[str, str]:
        """The name of its space of each kind."""
        return {kind: f"{self.name}-{kind}" for kind in self.kinds}

    def adapt_to_earlier_release(self) -> None:
        """Comes before `install`, if the cluster begins on the release from which it is upgraded."""

    @abstractmethod
    def install(self) -> None:
        """Creates its files, its tables and its administrator."""

    @abstractmethod
    def launch(self) -> None:
        """Starts its processes, with the current `variables`."""

    @abstractmethod
    def log_in(self) -> None:
        """Prepares for the first action."""

    @abstractmethod
    def create(self, name: str) -> None:
        """One action of a user."""

    @abstractmethod
    def inventory(self) -> dict[str, bool]:
        """Says for each item that it lists whether it delivers the right contents."""

    def delete(self, name: str) -> None:
        """Deletes an acknowledged item. Only applications with files are asked to."""
        raise NotImplementedError

    def jobs(self) -> Jobs | None:
        """None if it has no worker."""
        return None

    def await_start(self) -> None:
        """Logs in only the first time, because a session has to survive upgrades and restores."""
        eventually(f"{self.name} to start", lambda: self.exited() or self._answers())
        if exited := self.exited():
            raise Failure(f"{self.name} does not start: see {self.folder / exited[0]}.log")
        if not self._is_logged_in:
            self.log_in()
            self._is_logged_in = True

    def _answers(self) -> bool:
        with contextlib.suppress(requests.ConnectionError):
            return bool(self.request("GET", self.front_page))
        return False

    def exited(self) -> list[str]:
        return [role for role, process in self._processes.items() if process.poll() is not None]

    def stop(self) -> None:
        for process in self._processes.values():
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        self._processes = {}

    def environment(self) -> dict[str, str]:
        # Without the last, an AWS library may look for a cloud's credentials.
        own = {"PATH": os.defpath, "LANG": "C.UTF-8", "HOME": str(self.folder), "AWS_EC2_METADATA_DISABLED": "true"}
        return {**own, **self.variables}

    def run(self, *words: object) -> str:
        command = [str(word) for word in words]
        done = subprocess.run(
            command,
            cwd=self.folder,
            env=self.environment(),
            capture_output=True,
            text=True,
            timeout=5 * TIMEOUT,
            check=False,
        )
        if done.returncode != 0:
            raise Failure(f"`{' '.join(command)}` failed: {done.stdout}{done.stderr}")
        return done.stdout

    def spawn(self, role: str, *words: object) -> None:
        with (self.folder / f"{role}.log").open("ab") as log:
            self._processes[role] = subprocess.Popen(
                [str(word) for word in words],
                cwd=self.folder,
                env=self.environment(),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def request(self, method: str, path: str, **options: Any) -> requests.Response:
        """Uses a new connection, and follows no redirect: one to the login page would look like a success."""
        with requests.Session() as session:
            session.trust_env = False
            session.verify = self.variables.get("SSL_CERT_FILE", True)
            session.headers.update(self.headers)
            session.cookies.update(self.cookies)
            url = urljoin(f"http://{self.host}:{PORT}", path)
            response = session.request(method, url, timeout=REQUEST_TIMEOUT, allow_redirects=False, **options)
        if not response.ok:
            raise Refusal(f"{response.status_code} from {method} {path}: {' '.join(response.text.split())}")
        return response

    def keep_cookies(self, response: requests.Response) -> None:
        self.cookies |= {cookie.name: cookie.value for cookie in response.cookies if cookie.value}

    def delivers(self, path: str, name: str) -> bool:
        """Whether a download has the item's contents. It may be redirected to the bucket."""
        try:
            response = self.request("GET", path)
            if response.is_redirect:
                response = self.request("GET", response.headers["Location"])
        except Refusal:
            return False
        return response.content == contents(name).encode()
