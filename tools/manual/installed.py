"""Generates the man pages and the example settings file of a package from the binary's help, and copies the manual."""

import argparse
import gzip
import shutil
import textwrap
from collections.abc import Iterator
from pathlib import Path

from links import ROOT, lines_of, links_in
from reference import Command, ask, flag, parse_command


def roff(text: str) -> str:
    """One line, which is never taken for a request."""
    return "\\&" + text.replace("\\", "\\e").replace("-", "\\-").replace("'", "\\(aq").replace("`", "\\(ga")


def page_name(command: Command) -> str:
    return command.name.replace(" ", "-")


def man_page(command: Command) -> Iterator[str]:
    yield from [f'.TH {page_name(command).upper()} 1 "" Kintsugi', ".ad l", ".SH NAME"]
    yield f"{page_name(command)} \\- {roff(command.summary)}"
    required = [each.syntax for each in command.arguments if each.is_required]
    yield ".SH SYNOPSIS"
    yield roff(" ".join([command.name, *required, "<command>" if command.subcommands else "[options]"]))
    if command.discussion:
        yield ".SH DESCRIPTION"
    for line in command.discussion.splitlines():
        is_example = line.startswith((" ", "kintsugi "))
        yield from [".nf", roff(line), ".fi"] if is_example else [roff(line) if line else ".PP"]
    sections = {
        "OPTIONS": [(each.syntax, each.description) for each in command.arguments],
        "COMMANDS": [(f"{page_name(each)}(1)", each.summary) for each in command.subcommands],
    }
    for title, items in sections.items():
        if items:
            yield f".SH {title}"
        for name, description in items:
            yield from [".TP", f"\\fB{roff(name)}\\fR", roff(description)]


def settings_file(serve: Command, settings: list[str]) -> Iterator[str]:
    yield "# Every setting of `kintsugi serve`. Copy the lines that you need to /etc/kintsugi/node.yaml."
    by_flag = {flag(setting): setting for setting in settings if setting != "config"}
    for argument in serve.arguments:
        if argument.name in by_flag:
            yield ""
            yield textwrap.fill(argument.description, 100, initial_indent="# ", subsequent_indent="# ")
            yield f"#{by_flag[argument.name]}: {argument.syntax.partition(' ')[2]}"


def manual_files() -> set[str]:
    """The README and every file that its links lead to, so that no link of the installed manual is broken."""
    found, unread = {"README.md"}, ["README.md"]
    while unread:
        page = unread.pop()
        prose = [line for _, line, is_code in lines_of(page) if not is_code]
        new = {target for line in prose for target, _ in links_in(page, line)} - found
        found |= new
        unread += [target for target in new if target.endswith(".md")]
    return found


def write(path: Path, lines: Iterator[str]) -> None:
    data = "".join(line + "\n" for line in lines).encode()
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(gzip.compress(data, mtime=0) if path.suffix == ".gz" else data)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kintsugi", required=True, metavar="PATH", help="the binary")
    parser.add_argument("--share", required=True, type=Path, help="the package's /usr/share")
    options = parser.parse_args()
    for command in parse_command(ask(options.kintsugi, "--experimental-dump-help")["command"]).walk():
        write(options.share / f"man/man1/{page_name(command)}.1.gz", man_page(command))
        if command.name == "kintsugi serve":
            settings = list(ask(options.kintsugi, "config", "show", "--json"))
            write(options.share / "doc/kintsugi/examples/node.yaml", settings_file(command, settings))
    for name in manual_files():
        copy = options.share / "doc/kintsugi/manual" / name
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(ROOT / name, copy)


if __name__ == "__main__":
    main()
