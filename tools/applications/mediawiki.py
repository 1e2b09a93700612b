"""Debian's MediaWiki (PHP), with its pages in PostgreSQL, and its cache and sessions in Redis."""

from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, urlsplit

from applications.application import ADMINISTRATOR, PASSWORD, PORT, Application, Refusal, contents

CODE = Path("/usr/share/mediawiki")
# These follow what the installer has written.
SETTINGS = """
$redis = parse_url(getenv('REDIS_URL'));
$wgObjectCaches['redis'] = [
    'class' => 'RedisBagOStuff',
    'servers' => [($redis['scheme'] == 'rediss' ? 'tls://' : '') . "{$redis['host']}:{$redis['port']}"],
    'password' => $redis['user'] ? [$redis['user'], $redis['pass']] : $redis['pass'],
];
$wgMainCacheType = 'redis';
$wgSessionCacheType = 'redis';
$wgCacheDirectory = __DIR__ . '/cache';
$wgShowExceptionDetails = true;
"""


class MediaWiki(Application):
    """A user who is logged in creates a page."""

    name = "mediawiki"
    kinds = ("postgres", "cache")
    # Each edit takes advisory locks.
    has_movable_sessions = False
    front_page = "/api.php?action=query&meta=siteinfo&format=json"

    def __init__(self, folder: Path, host: str) -> None:
        super().__init__(folder, host)
        self._settings = folder / "LocalSettings.php"
        self._token = ""

    @property
    def spaces(self) -> dict[str, str]:
        # MediaWiki has no setting for Redis's database number.
        return super().spaces | {"cache": "default"}

    def environment(self) -> dict[str, str]:
        own = {"MW_CONFIG_FILE": str(self._settings), "PHP_CLI_SERVER_WORKERS": "3"}
        # MediaWiki has no settings for these, but libpq reads them from the environment.
        options = dict(parse_qsl(urlsplit(self.variables["DATABASE_URL"]).query))
        for option in options.keys() & {"sslmode", "sslrootcert", "connect_timeout"}:
            own[f"PG{option.upper()}"] = options[option]
        return super().environment() | own

    def adapt_to_earlier_release(self) -> None:
        """Release 0.9.0 refuses the schema that the installer gives to its user, unless that user acts as itself."""
        statements = "SET ROLE NONE; ALTER ROLE CURRENT_USER SET role = none"
        self.run("psql", self.variables["DATABASE_URL"], "--command", statements)

    def install(self) -> None:
        database = urlsplit(self.variables["DATABASE_URL"])
        options = {
            "dbtype": "postgres",
            "dbserver": database.hostname,
            "dbport": database.port,
            "dbname": self.spaces["postgres"],
            "dbuser": database.username,
            "dbpass": database.password,
            "server": f"http://{self.host}:{PORT}",
            "scriptpath": "",
            "confpath": self.folder,
            "pass": PASSWORD,
        }
        flags = [f"--{name}={value}" for name, value in options.items()]
        self.run("php", CODE / "maintenance/install.php", *flags, "Notes", ADMINISTRATOR)
        self._settings.write_text(self._settings.read_text() + SETTINGS)

    def launch(self) -> None:
        self.spawn("web", "php", "--server", f"{self.host}:{PORT}", "--docroot", CODE)

    def _call(self, **fields: object) -> Any:
        response = self.request("POST", "/api.php", data={"format": "json", "formatversion": 2, **fields})
        answer = response.json()
        if "error" in answer:
            raise Refusal(f"{answer['error']['code']}: {answer['error']['info']}")
        self.keep_cookies(response)
        return answer

    def log_in(self) -> None:
        token = self._call(action="query", meta="tokens", type="login")["query"]["tokens"]["logintoken"]
        self._call(action="login", lgname=ADMINISTRATOR, lgpassword=PASSWORD, lgtoken=token)
        self._token = self._call(action="query", meta="tokens")["query"]["tokens"]["csrftoken"]

    def create(self, name: str) -> None:
        # Without the assertion, a user whose session is lost would edit anonymously.
        answer = self._call(action="edit", title=name, text=contents(name), token=self._token, **{"assert": "user"})
        if answer["edit"]["result"] != "Success":
            raise Refusal(answer)

    def inventory(self) -> dict[str, bool]:
        found = {}
        query = {"action": "query", "generator": "allpages", "gapprefix": "Item", "gaplimit": 50}
        position: dict[str, str] | None = {}
        while position is not None:
            answer = self._call(**query, **position, prop="revisions", rvprop="content", rvslots="main")
            for page in answer.get("query", {}).get("pages", []):
                name = page["title"].lower()
                found[name] = page["revisions"][0]["slots"]["main"].get("content") == contents(name)
            position = answer.get("continue")
        return found
