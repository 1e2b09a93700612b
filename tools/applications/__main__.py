"""Runs unchanged applications on three hosts through faults, and prints what their users saw. Needs root.

It fails if an acknowledged item is lost, a row names a missing file, a worker stays deaf, or an application needs a
restart. Through the proxy, it also fails if a job is lost or repeated, or if an action fails at a planned stop or at the
loss of a node that is not PostgreSQL's primary.
"""

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import requests
from rolling import binary_of

from applications.application import Application, Refusal
from applications.gitea import Gitea
from applications.hosts import ROOT, fresh_site
from applications.mediawiki import MediaWiki
from applications.redmine import Redmine
from applications.report import Report, say
from applications.routes import ROUTES
from applications.scenario import FAULTS, Scenario
from applications.users import Users
from applications.wagtail import Wagtail
from applications.watch import Watch
from harness.network import isolate
from harness.nodes import Failure

APPLICATIONS: dict[str, type[Application]] = {each.name: each for each in (Gitea, Wagtail, MediaWiki, Redmine)}


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="applications", description=__doc__)
    add = parser.add_argument
    add("--kintsugi", type=Path, required=True, help="the program")
    add("--package", type=Path, help="its Debian package; by default, one is made")
    add("--applications", nargs="+", choices=APPLICATIONS, default=list(APPLICATIONS))
    add("--routes", nargs="+", choices=ROUTES, default=ROUTES)
    add("--faults", nargs="+", choices=FAULTS, default=FAULTS)
    add("--from", dest="release", help="the commit or binary from which to upgrade through the address")
    add("--from-build", dest="build", help="the same through the proxy; by default, the program itself")
    add("--rate", type=float, default=1, help="actions per second in each application")
    add("--rounds", type=int, default=1, help="how often to inject each fault, apart from upgrade and restore")
    add("--keep", action="store_true", help="keep the logs even without a finding")
    options = parser.parse_args()
    if "upgrade" in options.faults and "address" in options.routes and not options.release:
        parser.error("an upgrade through the address needs --from")
    if os.geteuid() != 0:
        parser.error("the hosts' namespaces need root")
    options.kintsugi = options.kintsugi.resolve()
    return options


def make_package(binary: Path, folder: Path) -> Path:
    command = [ROOT / "packaging/build.sh", binary, folder]
    subprocess.run(command, env=os.environ | {"FAST": "1"}, stdout=subprocess.DEVNULL, check=True)
    return next(folder.glob("*.deb"))


def earlier_binary(route: str, options: argparse.Namespace) -> Path:
    earlier = options.build if route == "proxy" else options.release
    return Path(binary_of(earlier) if earlier and "upgrade" in options.faults else options.kintsugi)


def run_route(route: str, earlier: Path, folder: Path, options: argparse.Namespace) -> Report:
    say(f"through the {route}")
    report = Report(route, options.applications)
    try:
        with fresh_site(folder, options.package, has_floating_address=route == "address") as site:
            loads = []
            for number, name in enumerate(options.applications, start=1):
                application = APPLICATIONS[name](folder / name, host=f"127.0.0.{number}")
                loads.append(Users(application, options.rate))
            scenario = Scenario(site, Watch(loads, report), options.kintsugi)
            scenario.run(options.faults, earlier, options.rounds)
    except (Failure, Refusal, requests.RequestException) as failure:
        report.add_finding(f"the run ended early: {failure}")
    return report


def main() -> int:
    options = parse_arguments()
    # A build of an earlier commit may need the network.
    earlier = {route: earlier_binary(route, options) for route in options.routes}
    folder = Path(tempfile.mkdtemp(prefix="kintsugi-applications-"))
    # Gitea runs as another user.
    folder.chmod(0o711)
    say(f"a failure leaves the logs in {folder}")
    options.package = options.package or make_package(options.kintsugi, folder / "package")
    isolate(folder)
    reports = [run_route(route, earlier[route], folder / route, options) for route in options.routes]
    for report in reports:
        print(f"\n{report.text()}", flush=True)
    if findings := sum(len(report.findings) for report in reports):
        print(f"FAILED with {findings} findings; the logs are in {folder}")
        return 1
    if not options.keep:
        shutil.rmtree(folder)
    print("held")
    return 0


if __name__ == "__main__":
    sys.exit(main())
