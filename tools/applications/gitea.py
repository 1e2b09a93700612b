"""Gitea (Go), with its tables in PostgreSQL, its cache, sessions, queues and locks in Redis, and its attachments in S3."""

import itertools
import shutil
from pathlib import Path
from urllib.parse import urlsplit

from applications.application import ADMINISTRATOR, PASSWORD, PORT, PROGRAMS, Application, contents

ISSUES = f"/api/v1/repos/{ADMINISTRATOR}/notes/issues"
# Gitea refuses to run as root.
GITEA = ("setpriv", "--reuid", "nobody", "--regid", "nogroup", "--clear-groups", "./gitea", "--config")
SETTINGS = """\
RUN_USER = nobody
[server]
HTTP_ADDR = {host}
HTTP_PORT = {port}
DISABLE_SSH = true
[security]
INSTALL_LOCK = true
[cron.update_checker]
ENABLED = false
[database]
DB_TYPE = postgres
HOST = {database.hostname}:{database.port}
NAME = {spaces[postgres]}
USER = {database.username}
PASSWD = {database.password}
SSL_MODE = {ssl_mode}
[cache]
ADAPTER = redis
HOST = {REDIS_URL}
[session]
PROVIDER = redis
PROVIDER_CONFIG = {REDIS_URL}
[queue]
TYPE = redis
CONN_STR = {REDIS_URL}
[global_lock]
SERVICE_TYPE = redis
SERVICE_CONN_STR = {REDIS_URL}
[storage]
STORAGE_TYPE = minio
MINIO_ENDPOINT = {endpoint.netloc}
MINIO_USE_SSL = {has_tls}
MINIO_BUCKET = {spaces[files]}
MINIO_ACCESS_KEY_ID = {AWS_ACCESS_KEY_ID}
MINIO_SECRET_ACCESS_KEY = {AWS_SECRET_ACCESS_KEY}
"""


class Gitea(Application):
    """A user opens an issue, and attaches a file."""

    name = "gitea"
    front_page = "/api/healthz"

    def __init__(self, folder: Path, host: str) -> None:
        super().__init__(folder, host)
        self._settings = folder / "app.ini"
        self._numbers: dict[str, int] = {}

    def environment(self) -> dict[str, str]:
        return super().environment() | {"USER": "nobody", "GITEA_WORK_DIR": str(self.folder)}

    def _configure(self) -> None:
        endpoint = urlsplit(self.variables["AWS_ENDPOINT_URL"])
        has_tls = endpoint.scheme == "https"
        settings = SETTINGS.format(
            host=self.host,
            port=PORT,
            spaces=self.spaces,
            database=urlsplit(self.variables["DATABASE_URL"]),
            ssl_mode="verify-full" if has_tls else "disable",
            endpoint=endpoint,
            has_tls=has_tls,
            **self.variables,
        )
        self._settings.write_text(settings)
        shutil.chown(self._settings, "nobody")

    def install(self) -> None:
        # That user may have no access to the checkout.
        shutil.copy(PROGRAMS / "gitea/bin/gitea", self.folder)
        shutil.chown(self.folder, "nobody")
        self._configure()
        self.run(*GITEA, self._settings, "migrate")
        login = ["--username", ADMINISTRATOR, "--password", PASSWORD, "--email", "editor@example.com"]
        token = ["--access-token", "--access-token-scopes", "all", "--must-change-password=false"]
        printed = self.run(*GITEA, self._settings, "admin", "user", "create", *login, *token)
        self.headers["Authorization"] = f"token {printed.split()[-1]}"

    def launch(self) -> None:
        self._configure()
        self.spawn("web", *GITEA, self._settings, "web")

    def log_in(self) -> None:
        self.request("POST", "/api/v1/user/repos", json={"name": "notes"})

    def create(self, name: str) -> None:
        issue = self.request("POST", ISSUES, json={"title": name}).json()
        self._numbers[name] = issue["number"]
        self.request(
            "POST", f"{ISSUES}/{issue['number']}/assets", files={"attachment": (f"{name}.txt", contents(name))}
        )

    def delete(self, name: str) -> None:
        self.request("DELETE", f"{ISSUES}/{self._numbers[name]}")

    def inventory(self) -> dict[str, bool]:
        found = {}
        for page in itertools.count(1):
            issues = self.request("GET", ISSUES, params={"page": page, "limit": 50}).json()
            if not issues:
                break
            for issue in issues:
                for attachment in issue["assets"]:
                    found[issue["title"]] = self.delivers(f"/attachments/{attachment['uuid']}", issue["title"])
        return found
