"""Wagtail (Python) as `wagtail start` makes it, with sessions and Celery's queue in Redis, and documents in S3."""

import itertools
import re
from collections import defaultdict
from pathlib import Path

from applications.application import ADMINISTRATOR, PASSWORD, PORT, PROGRAMS, Application, Refusal, contents
from applications.verdict import Jobs

BIN = PROGRAMS / "wagtail/bin"
DOWNLOAD_LINK = re.compile(r'href="(/documents/\d+/(\w+)\.txt)"')
SETTINGS = """\
import os

import dj_database_url

from .base import STORAGES

DEBUG = False
LOGGING = {
    "version": 1,
    "disable_existing_loggers": False,
    "handlers": {"console": {"class": "logging.StreamHandler"}},
    "loggers": {"django.request": {"handlers": ["console"]}},
}
DATABASES = {"default": dj_database_url.config()}
location = os.environ["REDIS_URL"] + "?" + os.environ.get("REDIS_OPTIONS", "")
CACHES = {"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": location}}
SESSION_ENGINE = "django.contrib.sessions.backends.cache"
STORAGES["default"] = {"BACKEND": "storages.backends.s3.S3Storage"}
AWS_STORAGE_BUCKET_NAME = "wagtail-files"
"""
# Each new document queues a job, which leaves a line in a file.
JOBS = """\
import json
import os
import time

from celery import Celery
from django.db.models.signals import post_save

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "website.settings.dev")
app = Celery("website", broker=os.environ["REDIS_URL"])
if "CELERY_OPTIONS" in os.environ:
    app.conf.update(json.loads(os.environ["CELERY_OPTIONS"]))
elif "SSL_CERT_FILE" in os.environ:
    # Release 0.9.0 prints no options for Celery.
    app.conf.broker_use_ssl = {"ssl_cert_reqs": "required", "ssl_ca_certs": os.environ["SSL_CERT_FILE"]}


@app.task
def announce(title):
    with open("jobs.txt", "a") as file:
        file.write(f"{title} {time.time()}\\n")


def queue_announcement(instance, created, **_):
    if created:
        announce.delay(instance.title)


post_save.connect(queue_announcement, sender="wagtaildocs.Document")
"""


class Wagtail(Application):
    """An editor uploads a document, which also gives a worker a job."""

    name = "wagtail"
    front_page = "/admin/login/"

    def __init__(self, folder: Path, host: str) -> None:
        super().__init__(folder, host)
        self._numbers: dict[str, int] = {}

    def environment(self) -> dict[str, str]:
        return super().environment() | {"DJANGO_SUPERUSER_PASSWORD": PASSWORD}

    def install(self) -> None:
        self.run(BIN / "wagtail", "start", "website", ".")
        (self.folder / "website/settings/local.py").write_text(SETTINGS)
        (self.folder / "website/__init__.py").write_text(JOBS)
        (self.folder / "jobs.txt").touch()
        manage = [BIN / "python", "manage.py"]
        self.run(*manage, "migrate")
        self.run(*manage, "createsuperuser", "--no-input", "--username", ADMINISTRATOR, "--email", "editor@example.com")

    def launch(self) -> None:
        self.spawn(
            "web", BIN / "gunicorn", "--workers", 2, "--preload", "--bind", f"{self.host}:{PORT}", "website.wsgi"
        )
        self.spawn("worker", BIN / "celery", "--app", "website", "worker", "--concurrency", 1, "--loglevel", "info")

    def log_in(self) -> None:
        self.keep_cookies(self.request("GET", self.front_page))
        form = {"username": ADMINISTRATOR, "password": PASSWORD, "csrfmiddlewaretoken": self.cookies["csrftoken"]}
        self.keep_cookies(self.request("POST", self.front_page, data=form))
        self.headers = {"X-CSRFToken": self.cookies["csrftoken"], "X-Requested-With": "XMLHttpRequest"}

    def create(self, name: str) -> None:
        files = {"files[]": (f"{name}.txt", contents(name))}
        answer = self.request("POST", "/admin/documents/multiple/add/", data={"title": name}, files=files).json()
        if not answer["success"]:
            raise Refusal(answer)
        self._numbers[name] = answer["doc_id"]

    def delete(self, name: str) -> None:
        self.request("POST", f"/admin/documents/delete/{self._numbers[name]}/")

    def jobs(self) -> Jobs:
        jobs = defaultdict(list)
        for line in (self.folder / "jobs.txt").read_text().splitlines():
            name, moment = line.split()
            jobs[name].append(float(moment))
        return dict(jobs)

    def inventory(self) -> dict[str, bool]:
        found: dict[str, bool] = {}
        for page in itertools.count(1):
            listing = self.request("GET", "/admin/documents/", params={"p": page, "ordering": "title"}).text
            for path, name in DOWNLOAD_LINK.findall(listing):
                found[name] = self.delivers(path, name)
            if not re.search(rf"[?;&]p={page + 1}\b", listing):
                break
        return found
