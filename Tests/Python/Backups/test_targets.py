"""Targets that fail, hang, vanish or forbid deleting, and the retention of their backups."""

import itertools
import os
import random
import signal
import subprocess
import threading
import time
from datetime import datetime

import every_kind
import pytest
from archiving import archived
from scripted_s3 import error, scripted_s3

from harness.nodes import ENVIRONMENT, TIMEOUT, eventually
from harness.testing import BINARY, PORT, one_node, run

VAULT = "s3://vault"
SMALL = ("--space", "default")


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with one_node(tmp_path_factory.mktemp("targets") / "k", PORT) as command:
        every_kind.fill(command)
        yield command


@pytest.fixture
def kintsugi(node):
    yield node
    node("backup", "unschedule")


@pytest.fixture
def s3(monkeypatch):
    with scripted_s3(monkeypatch) as server:
        yield server


def listed(target):
    return run("backup", "list", target)[1].get("backups", [])


def finished(target):
    return [backup["id"] for backup in listed(target) if backup["state"] == "complete"]


def test_a_locked_bucket_with_terse_replies_takes_backups(kintsugi, s3):
    s3.is_terse = True
    made = kintsugi("backup", "create", VAULT)
    assert [backup["id"] for backup in kintsugi("backup", "verify", VAULT)["backups"]] == [made["id"]]


def test_passing_errors_are_retried_when_the_server_says(kintsugi, s3):
    codes = [(400, "RequestTimeout"), (409, "OperationAborted"), (400, "BadDigest"), (500, "InternalError")]
    answers = [error(503, "SlowDown", Retry_After=2), *itertools.starmap(error, codes)]
    times = []

    def script(request):
        if request.command != "PUT":
            return None
        times.append(time.monotonic())
        return answers.pop(0) if answers else None

    s3.script = script
    kintsugi("backup", "create", VAULT, *SMALL)
    assert times[1] - times[0] >= 2
    kintsugi("backup", "verify", VAULT)


def test_a_body_that_is_cut_off_is_read_again(kintsugi, s3):
    kintsugi("backup", "create", VAULT)
    s3.is_terse = True
    cut = set()

    def script(request):
        if not request.headers["Range"] or request.path in cut:
            return None
        cut.add(request.path)
        status, body, fields = request.carry_out()
        return status, body[:-1], fields

    s3.script = script
    kintsugi("backup", "verify", VAULT)


PAGE = 200, b"<html>We will be back soon.</html>", {"Content-Type": "text/html", "ETag": '"page"'}


def test_a_proxys_page_is_not_taken_for_a_stored_object(kintsugi, s3):
    s3.script = lambda request: PAGE if request.command == "PUT" and "/packs/" in request.path else None
    assert "does not agree with its listing" in kintsugi.refusal("backup", "create", VAULT, *SMALL)


@pytest.mark.parametrize("status", [200, 206, 404])
def test_a_proxys_page_is_not_taken_for_a_corrupt_backup(kintsugi, s3, status):
    kintsugi("backup", "create", VAULT, *SMALL)
    s3.script = lambda request: (status, *PAGE[1:]) if request.headers["Range"] else None
    assert "does not agree with its listing" in kintsugi.refusal("backup", "list", VAULT)


@pytest.mark.parametrize("answer", [PAGE, error(403, "AccessDenied")], ids=["page", "denied"])
def test_an_odd_answer_for_the_marker_stops_nothing(kintsugi, s3, key, answer):
    s3.script = lambda request: answer if "/promoted." in request.path else None
    kintsugi("backup", "schedule", VAULT, *key, "--continuous", *SMALL)
    archived(kintsugi, "default")
    assert not kintsugi.status().get("fenced")


def test_a_listing_is_read_to_its_last_page(kintsugi, s3):
    s3.page_size = 1
    made = [kintsugi("backup", "create", VAULT, *SMALL)["id"] for _ in range(3)]
    assert finished(VAULT) == made
    assert kintsugi("backup", "prune", VAULT, "--manual", "--keep", 1)["removed"] == made[:2]
    assert [backup["id"] for backup in kintsugi("backup", "verify", VAULT)["backups"]] == made[2:]


@pytest.mark.parametrize(
    ("right", "wrong"),
    [
        (b"</ListBucketResult>", b""),
        (b"<Size>", b"<Size>about "),
        (b"false", b"true"),
        (b"<IsTruncated>false", b"<NextContinuationToken>!</NextContinuationToken><IsTruncated>true"),
    ],
    ids=["cut off", "no size", "no token", "one token for ever"],
)
def test_nothing_is_pruned_by_a_listing_that_is_not_understood(kintsugi, s3, right, wrong):
    for _ in range(2):
        kintsugi("backup", "create", VAULT, *SMALL, "--full")
    stored = dict(s3.objects)
    s3.script = lambda request: (200, request.carry_out()[1].replace(right, wrong), {}) if "?" in request.path else None
    assert "a listing that is not S3's" in kintsugi.refusal("backup", "prune", VAULT, "--manual", "--keep", 1)
    assert s3.objects == stored


def test_a_server_that_ignores_ranges_restores(kintsugi, s3):
    kintsugi("backup", "create", VAULT)

    def script(request):
        whole = s3.objects.get(request.path.removeprefix("/vault/"))
        return (200, whole, {}) if whole and request.headers["Range"] else None

    s3.script = script
    kintsugi("backup", "verify", VAULT)
    kintsugi("backup", "restore", VAULT, "--space", "carts", "--replace")
    every_kind.check(kintsugi)


def test_requests_are_signed_by_the_servers_clock_once_it_complains(kintsugi, s3):
    def script(request):
        signed = datetime.fromisoformat(request.headers["x-amz-date"]).timestamp()
        return error(403, "RequestTimeTooSkewed") if abs(time.time() + 7200 - signed) > 900 else None

    s3.script = script
    # Its own Date says that the clocks agree, so another attempt would change nothing.
    assert "RequestTimeTooSkewed" in kintsugi.refusal("backup", "create", VAULT, *SMALL)
    s3.skew = 7200
    made = kintsugi("backup", "create", VAULT, *SMALL)
    assert finished(VAULT) == [made["id"]]


def test_the_right_region_is_named(kintsugi, s3):
    s3.script = lambda _: error(301, "PermanentRedirect", x_amz_bucket_region="eu-north-1")
    assert "region eu-north-1" in kintsugi.refusal("backup", "create", VAULT)


def test_a_schedule_warns_of_a_session_token(kintsugi, s3):
    words = [BINARY, "backup", "schedule", VAULT, "--every", "1h", *kintsugi.flags]
    environment = {**ENVIRONMENT, "AWS_SESSION_TOKEN": "temporary"}
    assert "session token" in subprocess.run(words, env=environment, capture_output=True, text=True, check=True).stderr


def test_a_schedule_that_cannot_delete_is_pruned_from_elsewhere(kintsugi, s3, monkeypatch):
    def script(request):
        is_denied = request.command == "DELETE" and "Credential=node/" in request.headers["Authorization"]
        return error(403, "AccessDenied") if is_denied else None

    s3.script = script
    manual = kintsugi("backup", "create", VAULT, *SMALL)["id"]
    kintsugi("backup", "schedule", VAULT, "--every", "1s", "--keep", 1, *SMALL)
    eventually("three scheduled backups", lambda: len(finished(VAULT)) > 3)
    assert kintsugi("backup", "status")["last_good"]["unpruned"]
    kintsugi("backup", "unschedule")
    assert "AccessDenied" in kintsugi.refusal("backup", "prune", VAULT, "--keep", 1)
    monkeypatch.setitem(ENVIRONMENT, "AWS_ACCESS_KEY_ID", "keeper")
    before = finished(VAULT)
    assert before[1] in kintsugi("backup", "prune", VAULT, "--keep-daily", 1, "--dry-run")["removed"]
    assert finished(VAULT)[: len(before)] == before
    kintsugi("backup", "prune", VAULT, "--keep", 1)
    assert finished(VAULT)[0] == manual
    assert not set(before[1:-1]) & set(finished(VAULT))
    kintsugi("backup", "verify", VAULT)


def test_a_schedule_keeps_its_options(kintsugi, tmp_path):
    options = ["--keep-daily", 7, "--keep-weekly", 4, "--keep-monthly", 12, "--exclude", "shop"]
    assert "no space 'shpo'" in kintsugi.refusal("backup", "schedule", tmp_path, "--every", "1h", "--exclude", "shpo")
    schedule = kintsugi("backup", "schedule", tmp_path, "--every", "1h", *options)["schedule"]
    assert [schedule[f"keep_{period}"] for period in ["daily", "weekly", "monthly"]] == [7, 4, 12]
    eventually("a backup", lambda: finished(tmp_path))
    assert listed(tmp_path)[0]["excluded"] == ["shop"]
    assert "shop" not in listed(tmp_path)[0]["spaces"]


def test_a_target_that_lost_its_backups_fails_until_they_return(kintsugi, tmp_path):
    target, away = tmp_path / "share", tmp_path / "away"
    schedule = ["backup", "schedule", target, "--every", "2s", *SMALL]

    def is_lost():
        return "has lost its identity" in (kintsugi.status()["last_failure"] or {}).get("error", "")

    def next_backup():
        """Returns while the schedule is idle."""
        before = kintsugi.status().get("last_written")
        eventually("a backup", lambda: kintsugi.status().get("last_written") != before)
        return kintsugi.status()["last_written"]

    kintsugi(*schedule)
    next_backup()
    target.rename(away)
    eventually("the failure", is_lost)
    assert "has lost its identity" in kintsugi.refusal("backup", "create", target)
    assert not finished(target)
    target.mkdir(exist_ok=True)
    target.rename(tmp_path / "local")
    away.rename(target)
    eventually("a backup to be removed", lambda: run("backup", "remove", target, "--id", next_backup())[0] == 0)
    next_backup()
    assert not is_lost()
    target.rename(away)
    eventually("the failure", is_lost)
    kintsugi(*schedule)
    next_backup()
    assert kintsugi("backup", "status")["last_failure"] is None


def test_a_backup_that_is_being_read_is_not_deleted_until_its_mark_expires(kintsugi, s3):
    old, new = (kintsugi("backup", "create", VAULT, *SMALL, "--full")["id"] for _ in range(2))
    is_reading = threading.Event()

    def script(request):
        if "/packs/" in request.path and not is_reading.is_set():
            reader.send_signal(signal.SIGSTOP)
            is_reading.set()

    s3.script = script
    with subprocess.Popen([BINARY, "backup", "verify", VAULT, "--id", old], env=ENVIRONMENT) as reader:
        try:
            assert is_reading.wait(TIMEOUT)
            assert kintsugi("backup", "prune", VAULT, "--manual", "--keep", 1)["removed"] == []
            assert "being read" in kintsugi.refusal("backup", "remove", VAULT, "--id", old)
        finally:
            reader.kill()
    (mark,) = (key for key in s3.objects if key.startswith("backups/reading."))
    s3.objects[f"backups/reading.{old}.{int(time.time()) - 1}.1"] = s3.objects.pop(mark)
    assert kintsugi("backup", "prune", VAULT, "--manual", "--keep", 1)["removed"] == [old]
    assert all(new in key for key in s3.objects)


def test_a_read_only_target_restores(kintsugi, s3):
    kintsugi("backup", "create", VAULT, "--space", "carts")
    s3.script = lambda request: None if request.command == "GET" else error(403, "AccessDenied")
    kintsugi("backup", "restore", VAULT, "--space", "carts", "--replace")
    every_kind.check(kintsugi)


def test_unschedule_releases_the_locks_of_a_backup_whose_target_hangs(kintsugi, s3):
    is_hanging, has_ended = threading.Event(), threading.Event()

    def script(request):
        # Each byte restarts the client's limit on silence.
        while "/packs/" in request.path and not has_ended.wait(1):
            is_hanging.set()
            request.wfile.write(b"H")

    s3.script = script
    with every_kind.sql("shop") as session:
        # The dump must not fit into the sockets' buffers, which can grow to tens of megabytes.
        session.execute("create table log as select repeat(md5(n::text), 30000) from generate_series(1, 200) n")
        try:
            kintsugi("backup", "schedule", VAULT, "--every", "1h", "--space", "shop")
            assert is_hanging.wait(TIMEOUT)
            locks = "select count(*) from pg_locks where relation = 'items'::regclass"
            assert session.execute(locks).fetchone() == (1,)
            kintsugi("backup", "unschedule")
            eventually("the locks to go", lambda: session.execute(locks).fetchone() == (0,))
        finally:
            has_ended.set()
            session.execute("drop table log")


def interrupt_everywhere(s3, words, seed):
    """Kills the command at its first change to the target, then at its second, and so on.

    The seed decides whether that change takes effect.
    """
    chance, start = random.Random(seed), s3.objects.copy()
    for step in itertools.count():
        s3.objects = start.copy()
        requests = itertools.count()

        def script(request, requests=requests, step=step):
            if request.command == "GET" or next(requests) < step:
                return None
            command.kill()
            command.wait()
            return None if chance.random() < 0.5 else error(500, "InternalError")

        s3.script = script
        with subprocess.Popen([BINARY, *map(str, words)], env=ENVIRONMENT) as command:
            code = command.wait(TIMEOUT)
        s3.script = lambda _: None
        assert code in (0, -signal.SIGKILL)
        assert run("backup", "verify", VAULT)[0] == 0, f"SEED={seed}, step {step}"
        yield
        if code == 0:
            assert step > 2
            return


@pytest.mark.long
def test_create_and_prune_may_be_interrupted_at_every_step(kintsugi, s3):
    seed = int(os.environ.get("SEED", "1"))
    first = kintsugi("backup", "create", VAULT)["id"]
    with every_kind.sql("notes") as session:
        session.execute("create table later (id int)")
    for _ in interrupt_everywhere(s3, ["backup", "create", VAULT, *kintsugi.flags], seed):
        assert finished(VAULT)[0] == first
    last = kintsugi("backup", "create", VAULT, "--full")["id"]
    prune = ["backup", "prune", VAULT, "--manual", "--keep", 1]
    for _ in interrupt_everywhere(s3, prune, seed):
        assert finished(VAULT)[-1] == last
        kintsugi(*prune)
        assert all(last in key for key in s3.objects)
    assert sorted(listed(VAULT)[0]["spaces"]) == sorted(every_kind.SPACES)
