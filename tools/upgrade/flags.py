"""Prints a program's commands and flags, for `Tests/Fixtures/golden/commands-RELEASE.txt`. Hidden ones are left out."""

import argparse
import json
import subprocess
from collections.abc import Iterator
from typing import Any


def lines(command: dict[str, Any], parent: str = "") -> Iterator[str]:
    path = parent + command["commandName"]
    yield path
    arguments = [argument for argument in command.get("arguments", []) if argument["shouldDisplay"]]
    for place in range(sum(argument["kind"] == "positional" for argument in arguments)):
        yield f"{path} ARGUMENT{place + 1}"
    for argument in arguments:
        for name in argument.get("names", []):
            dashes = "--" if name["kind"] == "long" else "-"
            yield f"{path} {dashes}{name['name']}{' VALUE' if argument['kind'] == 'option' else ''}"
    for child in command.get("subcommands", []):
        if child["shouldDisplay"]:
            yield from lines(child, path + " ")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kintsugi", required=True, help="the program")
    described = subprocess.check_output([parser.parse_args().kintsugi, "--experimental-dump-help"])
    print(*sorted(set(lines(json.loads(described)["command"]))), sep="\n")


if __name__ == "__main__":
    main()
