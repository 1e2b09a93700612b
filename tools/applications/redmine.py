"""Debian's Redmine (Ruby), with its tables in PostgreSQL, and its cache and sessions in Redis."""

import itertools
import re
import secrets
import shutil
from pathlib import Path

from applications.application import PASSWORD, PORT, Application, Refusal, contents

CODE = Path("/usr/share/redmine")
PAGE_SIZE = 100
FILES = {
    "Gemfile.local": "gem 'puma'\ngem 'redis'\n",
    "instances/default/config/database.yml": "production:\n  adapter: postgresql\n",
    "config/additional_environment.rb": """\
config.cache_store = :redis_cache_store, { url: ENV['REDIS_URL'] }
config.session_store :cache_store, key: '_redmine_session'
""",
}
FIRST_DATA = f"""
Redmine::DefaultData::Loader.load('en')
Setting.rest_api_enabled = '1'
Setting.notified_events = []
User.find_by_login('admin').update!(password: '{PASSWORD}', must_change_passwd: false)
Project.create!(name: 'Notes', identifier: 'notes')
puts User.find_by_login('admin').api_key
"""


class Redmine(Application):
    """A user opens an issue through the API, and then visits a page that needs the session."""

    name = "redmine"
    kinds = ("postgres", "cache")
    front_page = "/login"

    def environment(self) -> dict[str, str]:
        return super().environment() | {"RAILS_ENV": "production"}

    def install(self) -> None:
        # The links lead to the settings of the machine's own instance.
        links = shutil.ignore_patterns("instances", "Gemfile.lock", "database.yml")
        shutil.copytree(CODE, self.folder, ignore=links, ignore_dangling_symlinks=True, dirs_exist_ok=True)
        for part in "config", "log", "tmp", "files":
            (self.folder / "instances/default" / part).mkdir(parents=True)
        for name, text in FILES.items():
            (self.folder / name).write_text(text)
        (self.folder / "instances/default/config/secret_key.txt").write_text(secrets.token_hex(32))
        self.run("bundle", "install", "--local", "--quiet")
        self.run("bundle", "exec", "rake", "db:migrate")
        printed = self.run("bundle", "exec", "ruby", "-r", "./config/environment", "-e", FIRST_DATA)
        self.headers["X-Redmine-API-Key"] = printed.split()[-1]

    def launch(self) -> None:
        self.spawn("web", "bundle", "exec", "puma", "--bind", f"tcp://{self.host}:{PORT}")

    def log_in(self) -> None:
        page = self.request("GET", self.front_page)
        self.keep_cookies(page)
        token = re.findall(r'name="authenticity_token" value="([^"]+)"', page.text)[0]
        form = {"username": "admin", "password": PASSWORD, "authenticity_token": token}
        self.keep_cookies(self.request("POST", self.front_page, data=form))

    def create(self, name: str) -> None:
        issue = {"project_id": "notes", "subject": name, "description": contents(name)}
        self.request("POST", "/issues.json", json={"issue": issue})
        if self.request("GET", "/my/api_key").is_redirect:
            raise Refusal("the user is asked to log in again")

    def inventory(self) -> dict[str, bool]:
        found = {}
        for offset in itertools.count(0, PAGE_SIZE):
            issues = self.request("GET", "/issues.json", params={"offset": offset, "limit": PAGE_SIZE}).json()["issues"]
            if not issues:
                break
            for issue in issues:
                found[issue["subject"]] = issue["description"] == contents(issue["subject"])
        return found
