"""Real clusters and a headless browser."""

import pytest
from playwright.sync_api import expect

from harness.browser import new_page
from harness.local import LocalCluster
from harness.nodes import TIMEOUT
from harness.testing import BINARY, PORT

expect.set_options(timeout=TIMEOUT * 1000)


@pytest.fixture
def cluster(tmp_path):
    with LocalCluster(BINARY, tmp_path, PORT) as cluster:
        yield cluster


@pytest.fixture
def page():
    with new_page() as page:
        page.errors = []
        page.on("console", lambda message: message.type == "error" and page.errors.append(message.text))
        page.on("pageerror", lambda error: page.errors.append(str(error)))
        yield page
