"""The console in a browser."""

import json

import redis
from playwright.sync_api import expect

from harness.browser import check_layout
from harness.nodes import eventually
from harness.testing import PORT


def test_a_failover_appears_and_the_page_outlives_its_node(cluster, page):
    assert f"console {cluster.url(1)}" in cluster.start(3)
    cluster.say("space", "create", "x" * 63, "--strategy", "in-sync")
    redis.Redis("127.0.0.1", PORT + 1).set("secret-key", "secret-value")
    leader = eventually("a leader", lambda: cluster.overview()["spaces"][0].get("leader"))
    viewer, last = (node for node in (1, 2, 3) if node != leader)
    requests, loads, headline = [], [], page.locator("h1")
    page.on("request", lambda request: requests.append(request.url))
    page.on("load", lambda _: loads.append(page.url))
    page.goto(cluster.url(viewer))
    expect(headline).to_have_text("All is well.")
    check_layout(page, "healthy", page.errors)

    cluster.kill(leader)
    expect(headline).to_have_text(f"Serving, but node {leader} is down.")
    check_layout(page, "degraded", page.errors)
    cluster.say("cluster", "restart", "--node", leader)
    expect(headline).to_have_text("All is well.")
    for name, text in [("Spaces", "2 spaces"), ("Data", "No known corruption"), ("Incidents", "none open")]:
        page.get_by_role("link", name=name, exact=True).click()
        expect(headline).to_contain_text(text)
        check_layout(page, name.lower(), page.errors)
    page.locator("tr", has_text=f"Node {leader}").first.get_by_role("link").click()
    page.get_by_role("button").click()
    assert "Detection, T_r" in eventually("the copied text", lambda: page.evaluate("navigator.clipboard.readText()"))
    check_layout(page, "incident", page.errors)
    page.get_by_role("link", name="Spaces", exact=True).click()
    page.get_by_role("link", name="default", exact=True).click()
    expect(headline).to_have_text("default is available.")
    expect(page.locator("tr", has_text=f"{leader} →").first).to_contain_text("nothing lost")
    check_layout(page, "space", page.errors)
    assert len(loads) == 1
    assert all(url.startswith("http://127.0.0.1:") for url in requests)
    assert "secret" not in json.dumps(cluster.overview()) + cluster.get("/metrics")[1]

    page.get_by_role("link", name="Now").click()
    cluster.kill(leader)
    expect(headline).to_have_text(f"Serving, but node {leader} is down.")
    eventually(
        "the silence to be shown", lambda: cluster.overview(last)["nodes"][leader - 1].get("silence_ms", 0) > 1000
    )
    cluster.kill(viewer)
    expect(page.locator("#live")).to_have_text(f"live from node {last}")
    expect(page.locator(".act strong")).to_have_text(f"Start node {viewer}")
    page.errors[:] = [error for error in page.errors if "net::ERR_" not in error]
    check_layout(page, "unavailable", page.errors)


def test_names_stay_text(cluster, page):
    """No space can have such a name, so it is put into the event."""
    name = "<script>alert(1)</script><img src=x>"
    cluster.start(1)
    event = json.dumps(cluster.overview()).replace("default", name)
    page.route("**/events", lambda route: route.fulfill(content_type="text/event-stream", body=f"data: {event}\n\n"))
    for view in ["now", "spaces"]:
        page.goto(f"{cluster.url(1)}/#{view}")
        expect(page.locator("main .nodes" if view == "now" else "main table")).to_contain_text(name)
        assert page.locator("main script, main img").count() == 0
    page.unroute_all(behavior="ignoreErrors")


def test_the_spaces_page_shows_what_the_archive_can_restore(cluster, page, tmp_path):
    cluster.start(1)
    (tmp_path / "key").write_text("5a" * 32)
    page.goto(f"{cluster.url(1)}/#spaces")
    cluster.say("backup", "schedule", tmp_path / "vault", "--continuous", "--key-file", tmp_path / "key")
    expect(page.locator("main")).to_contain_text("Restorable periods")
    expect(page.locator("main table").last.locator("td").nth(1)).to_contain_text(":")
    check_layout(page, "archive", page.errors)
