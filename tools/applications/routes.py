"""The two ways from an application to the cluster. Each gives it the variables that the manual tells an operator to."""

import contextlib
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urlsplit

from applications.application import Application
from applications.hosts import Site
from harness.nodes import ENVIRONMENT, NODES, eventually

ROUTES = ("proxy", "address")
PROXY_PORTS = {"redis": 6379, "postgres": 5432, "s3": 9000}


def _login(application: Application) -> list[str]:
    return ["--user", application.name, "--password-file", f"{application.name}.password"]


def printed_variables(site: Site, application: Application) -> dict[str, str]:
    """What `kintsugi connect` prints for the application's spaces."""
    variables: dict[str, str] = {}
    for space in application.spaces.values():
        printed = site.ask("connect", space, *_login(application), "--ca-file", site.authority)
        variables |= printed["variables"]
    # For libraries that have no setting for an authority.
    return variables | {"SSL_CERT_FILE": str(site.authority)}


def _proxy_variables(site: Site, application: Application, host: str) -> dict[str, str]:
    """What `kintsugi proxy` would set for a command."""
    printed = printed_variables(site, application)
    password = urlsplit(printed["REDIS_URL"]).password
    database = f"{host}:{PROXY_PORTS['postgres']}/{application.spaces['postgres']}"
    variables = {
        "REDIS_URL": f"redis://:{password}@{host}:{PROXY_PORTS['redis']}",
        "DATABASE_URL": f"postgresql://{application.name}:{password}@{database}?sslmode=disable",
    }
    if "files" in application.spaces:
        variables["AWS_ENDPOINT_URL"] = f"http://{host}:{PROXY_PORTS['s3']}"
        for name in "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_DEFAULT_REGION":
            variables[name] = printed[name]
    return variables


def _is_listening(host: str, port: int) -> bool:
    with socket.socket() as client:
        return client.connect_ex((host, port)) == 0


@contextlib.contextmanager
def proxy(site: Site, application: Application, binary: Path) -> Iterator[dict[str, str]]:
    """Runs a proxy for one application, at that application's loopback address, and yields its variables."""
    file = site.folder / f"{application.name}.conf"
    site.kintsugi("connect", "--proxy", *_login(application), "--output", file.name)
    file.touch(mode=0o600)
    file.write_text(site.run(NODES[0], f"cat {file.name}; rm {file.name}"))
    command = [str(binary), "proxy", str(file)]
    variables = _proxy_variables(site, application, application.host)
    for service, port in PROXY_PORTS.items():
        if service != "s3" or "files" in application.spaces:
            command += [f"--{service}-listen", f"{application.host}:{port}"]
    log = site.folder / f"{application.name}-proxy.log"
    with log.open("ab") as output, subprocess.Popen(command, env=ENVIRONMENT, stdout=output, stderr=output) as process:
        try:
            eventually("the proxy", lambda: _is_listening(application.host, PROXY_PORTS["postgres"]))
            yield variables
        finally:
            process.terminate()
