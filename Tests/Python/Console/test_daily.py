"""The page for ordinary days, and what every page owes a reader: axes, a legend, and amber only for an action."""

import json
from datetime import UTC, datetime

import psycopg
import redis
from playwright.sync_api import expect

from harness.browser import check_layout
from harness.nodes import HOST
from harness.testing import PORT, s3_client

AMBER = """elements => {
    const probe = document.body.appendChild(document.createElement("i"));
    const shades = ["gold", "seam", "glow"].map(name => (probe.style.color = `var(--${name})`, getComputedStyle(probe).color));
    probe.remove();
    return elements.filter(each => ["color", "backgroundColor", "stroke", "fill"].some(part => shades.includes(getComputedStyle(each)[part])))
        .map(each => each.textContent);
}"""


def amber(page):
    return page.locator("main *").evaluate_all(AMBER)


def test_the_daily_page_answers_its_questions(cluster, page, tmp_path):
    cluster.start(3)
    for name, kind in [("orders", "database"), ("photos", "files")]:
        cluster.ask("space", "create", name, "--kind", kind)
    shop = cluster.ask("user", "add", "shop", "--space", "*", "--can", "write")
    page.goto(cluster.url(1))
    expect(page.locator("h1")).to_have_text("All is well.")
    assert amber(page) == []
    for chart in page.locator(".courses svg").all():
        expect(chart).to_contain_text("1 h ago")
        assert chart.locator(".level").count() >= 2

    page.get_by_role("link", name="Daily").click()
    expect(page.locator("h1")).to_have_text("1 thing to do")
    assert amber(page) == ["Schedule backups.kintsugi backup schedule --help"]
    expect(page.locator("#certificates")).to_contain_text("plain text")
    check_layout(page, "daily-unscheduled", page.errors)

    caches = [redis.Redis(HOST, PORT + node, username="shop", password=shop["password"]) for node in (2, 3)]
    for cache in caches:
        cache.set("secret-key", "secret-value")
    bucket = s3_client(cluster.port(3, "s3"), shop)
    bucket.put_object(Bucket="photos", Key="secret-name", Body=b"")
    caches[0].eval("for i = 1, 1e7 do end", 0)
    login = {"user": "shop", "password": shop["password"]}
    with psycopg.connect(host=HOST, port=cluster.port(2, "postgres"), dbname="orders", **login) as session:
        session.execute("select 'secret', pg_sleep(1)")
        expect(page.locator("#clients tr", has_text="shop").locator("td")).to_have_text(["shop", "2", "1", "1", "2, 3"])
        expect(page.locator("#slowest tr", has_text="orders").first).to_contain_text("PostgreSQL")
        expect(page.locator("#slowest")).to_contain_text("Redis EVAL")
        (tmp_path / "key").write_text("5a" * 32)
        cluster.say("backup", "schedule", tmp_path / "vault", "--continuous", "--key-file", tmp_path / "key")
        expect(page.locator("#backups")).to_contain_text("any moment")
        expect(page.locator("h1")).to_have_text("No routine work is due")
        assert amber(page) == []
        check_layout(page, "daily", page.errors)
    assert "secret" not in cluster.get("/api/v1/daily")[1]

    # Other users' names are for administrators, by whichever way the reports are fetched.
    guest = cluster.ask("user", "add", "guest", "--space", "default", "--can", "read")
    as_guest = redis.Redis(HOST, PORT + 2, username="guest", password=guest["password"])
    as_administrator = redis.Redis(HOST, PORT + 2)
    for words in ["KINTSUGI REPORT", "KINTSUGI REPORT ALL"]:
        assert b'"shop"' in as_administrator.execute_command(*words.split())
        assert b'"shop"' not in as_guest.execute_command(*words.split())

    # The browser reaches only plain consoles, so the certificates are put into the answer.
    daily = json.loads(cluster.get("/api/v1/daily")[1])
    authority = {"fingerprint": "C0:BA" + ":13" * 30, "expires": "2099-01-01T00:00:00Z"}
    for each, days in zip(daily["certificates"], [90, 60, 2], strict=True):
        expires = datetime.fromtimestamp(daily["time"] + days * 86_400, UTC).isoformat()
        each["certificate"] = {"expires": expires, "is_due": days < 14, "authority": authority}
    page.route("**/daily", lambda route: route.fulfill(json=daily))
    expect(page.locator("#certificates")).to_contain_text("valid for 90 days")
    assert [text[:33] for text in amber(page)] == ["valid for 2 days", "Replace the certificate of node 3"]
    check_layout(page, "daily-certificates", page.errors)
    page.unroute_all(behavior="ignoreErrors")

    cluster.kill(3)
    expect(page.locator(".lead")).to_contain_text("Node 3 has sent no details.")
    page.get_by_role("link", name="Incidents", exact=True).click()
    expect(page.locator(".legend dt")).to_have_text(["R", "Tr, Tc", "D", "Pr"])
    page.get_by_role("link", name="Now").click()
    expect(page.locator(".you")).to_contain_text("Start node 3")
    assert len(amber(page)) == 1
