"""Real clusters and a headless browser. KINTSUGI names the binary; BASE_PORT and SCREENSHOTS are optional."""

import base64
import http.client
import json
import os
import shutil
import subprocess
import time
from pathlib import Path
from signal import Signals

import pytest
from playwright.sync_api import expect, sync_playwright

ROOT = Path(__file__).resolve().parents[2]
KINTSUGI = os.path.abspath(os.environ.get("KINTSUGI", ROOT / ".build/debug/kintsugi"))
BASE = int(os.environ.get("BASE_PORT", "25000"))
expect.set_options(timeout=60_000)


def run(*words, **options):
    done = subprocess.run(
        [str(word) for word in words], capture_output=True, text=True, timeout=500, check=False, **options
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def eventually(find):
    deadline = time.monotonic() + 60
    while not (found := find()):
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.1)
    return found


class Cluster:
    def __init__(self, directory):
        self.directory = directory

    def __call__(self, *words, **options):
        return run(KINTSUGI, *words, "--dir", self.directory, **options)

    def start(self, nodes, *flags, **settings):
        settings = {f"KINTSUGI_{name.upper()}": str(value) for name, value in settings.items()}
        return self("cluster", "start", "--nodes", nodes, "--base-port", BASE, *flags, env=os.environ | settings)

    def url(self, node):
        return f"http://127.0.0.1:{BASE + 400 + node}"

    def get(self, path, node=1, offset=400, method="GET", password=None, user="any", **headers):
        if password is not None:
            headers["Authorization"] = "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()
        connection = http.client.HTTPConnection("127.0.0.1", BASE + offset + node, timeout=60)
        connection.request(method, path, headers=headers)
        with connection.getresponse() as response:
            return response.status, response.read().decode()

    def overview(self, node=1):
        return json.loads(self.get("/api/v1/overview", node)[1])

    def metric(self, name, node=1):
        lines = self.get("/metrics", node)[1].splitlines()
        return sum(float(line.split()[-1]) for line in lines if line.startswith(f"kintsugi_{name}"))

    def kill(self, node, signal="KILL"):
        process = json.loads((self.directory / "cluster.json").read_text())["nodes"][node - 1]["pid"]
        os.kill(process, Signals[f"SIG{signal}"])


@pytest.fixture
def cluster(tmp_path):
    cluster = Cluster(tmp_path)
    yield cluster
    cluster("cluster", "stop")
    shutil.rmtree(tmp_path)


@pytest.fixture
def page():
    flags = [
        "--disable-background-networking",
        "--no-proxy-server",
        "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
    ]
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium-headless-shell"), args=flags)
        page = browser.new_page(permissions=["clipboard-read", "clipboard-write"], reduced_motion="reduce")
        page.set_default_timeout(60_000)
        page.errors = []
        page.on("console", lambda message: message.type == "error" and page.errors.append(message.text))
        page.on("pageerror", lambda error: page.errors.append(str(error)))
        yield page
        browser.close()


def check_layout(page, name):
    for scheme, width in [("dark", 1200), ("light", 390), ("light", 1200)]:
        page.emulate_media(color_scheme=scheme)
        page.set_viewport_size({"width": width, "height": 800})
        page.evaluate("new Promise(requestAnimationFrame)")
        if directory := os.environ.get("SCREENSHOTS"):
            page.screenshot(path=f"{directory}/{name}-{scheme}-{width}.png", full_page=True)
        wide = "boxes => boxes.filter(box => box.scrollWidth > box.clientWidth).map(box => box.innerText)"
        assert page.locator("html, .card").evaluate_all(wide) == [], (name, width)
    for word in ["undefined", "NaN", "Infinity", "[object"]:
        assert word not in page.inner_html("main")
    assert page.errors == []
