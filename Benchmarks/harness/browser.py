"""A headless browser that reaches only loopback."""

import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager

from playwright.sync_api import Page, sync_playwright

from harness.nodes import HOST, TIMEOUT

FLAGS = [
    "--disable-background-networking",
    "--no-proxy-server",
    f"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE {HOST}",
]


@contextmanager
def new_page() -> Iterator[Page]:
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium-headless-shell"), args=FLAGS)
        page = browser.new_page(permissions=["clipboard-read", "clipboard-write"], reduced_motion="reduce")
        page.set_default_timeout(TIMEOUT * 1000)
        yield page
        browser.close()


def check_layout(page: Page, name: str, errors: list[str]) -> None:
    """SCREENSHOTS names a directory that keeps pictures of the page."""
    for scheme, width in ("dark", 1200), ("light", 390), ("light", 1200):
        page.emulate_media(color_scheme="dark" if scheme == "dark" else "light")
        page.set_viewport_size({"width": width, "height": 800})
        page.evaluate("new Promise(requestAnimationFrame)")
        if directory := os.environ.get("SCREENSHOTS"):
            page.screenshot(path=f"{directory}/{name}-{scheme}-{width}.png", full_page=True)
        wide = "boxes => boxes.filter(box => box.scrollWidth > box.clientWidth).map(box => box.innerText)"
        assert page.locator("html, .card").evaluate_all(wide) == [], (name, width)
    for word in ["undefined", "NaN", "Infinity", "[object"]:
        assert word not in page.inner_html("main"), (name, word)
    assert errors == [], errors
