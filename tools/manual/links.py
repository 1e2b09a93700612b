#!/usr/bin/env python3
"""Checks that the links, anchors and repository file names in all Markdown files exist.

A file name is a path that begins with a top-level folder, or, in a code span, the bare name of a source file:
`Strings.swift`, `bars.py`, `Replica+Lead`. Links to other sites are not followed.
"""

import posixpath
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path, PurePosixPath
from urllib.parse import unquote, urlsplit

ROOT = Path(__file__).resolve().parents[2]
CODE_SPAN = re.compile(r"`([^`]+)`")
LINK = re.compile(r"\]\(([^)\s]+)[^)]*\)|^\[[^]]+\]:\s+(\S+)")
PATH = re.compile(r"(?<![\w./-])([\w.-]+)/[\w./+-]*[\w/]")
SOURCE_FILE = re.compile(r"[\w+-]+\.(swift|py|sh|c|h|md)")
SWIFT_EXTENSION = re.compile(r"[A-Z]\w+\+[A-Z]\w+")


def lines_of(page: str) -> Iterator[tuple[int, str, bool]]:
    """Each line with its number, and whether it is in a code block."""
    is_code = False
    for number, line in enumerate((ROOT / page).read_text(encoding="utf-8").splitlines(), 1):
        if line.lstrip().startswith("```"):
            is_code = not is_code
        else:
            yield number, line, is_code


def anchors_of(page: str) -> set[str]:
    """The anchors that GitHub gives the headings."""
    seen: Counter[str] = Counter()
    anchors = set()
    for _, line, is_code in lines_of(page):
        if not is_code and (heading := re.match(r"#+ (.*)", line)):
            slug = re.sub(r"[^\w -]", "", heading[1].lower()).replace(" ", "-")
            anchors.add(f"{slug}-{seen[slug]}" if seen[slug] else slug)
            seen[slug] += 1
    return anchors


def links_in(page: str, line: str) -> Iterator[tuple[str, str]]:
    """The path from the repository's root, and the anchor, of each link that does not lead to another site."""
    for match in LINK.finditer(CODE_SPAN.sub("", line)):
        link = urlsplit(match[1] or match[2])
        if not link.scheme:
            target = posixpath.join(posixpath.dirname(page), unquote(link.path)) if link.path else page
            yield posixpath.normpath(target), link.fragment


class Repository:
    def __init__(self) -> None:
        command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
        listed = subprocess.check_output(command, cwd=ROOT, text=True).split("\0")
        files = [PurePosixPath(name) for name in listed if name and (ROOT / name).exists()]
        self.folders = {str(folder) for file in files for folder in file.parents}
        self.paths = {str(file) for file in files} | self.folders
        self.names = {file.name for file in files}
        self.anchors = {str(file): anchors_of(str(file)) for file in files if file.suffix == ".md"}

    def broken_links(self, page: str, line: str) -> Iterator[str]:
        for target, anchor in links_in(page, line):
            if target not in self.paths:
                yield f"the link's target {target} does not exist"
            elif anchor and anchor not in self.anchors.get(target, ()):
                yield f"{target} has no heading for #{anchor}"

    def missing_files(self, line: str, is_code: bool) -> Iterator[str]:
        for match in PATH.finditer(line if is_code else LINK.sub("", line)):
            is_tracked = match[1] in self.folders - {"."} and "/.build/" not in match[0]
            if is_tracked and match[0].rstrip("/") not in self.paths:
                yield f"{match[0]} does not exist"
        for span in [] if is_code else CODE_SPAN.findall(line):
            name = span + ".swift" if SWIFT_EXTENSION.fullmatch(span) else span
            if SOURCE_FILE.fullmatch(name) and name not in self.names:
                yield f"no file is named {name}"

    def problems(self) -> Iterator[str]:
        for page in sorted(self.anchors):
            for number, line, is_code in lines_of(page):
                links = [] if is_code else self.broken_links(page, line)
                for problem in [*links, *self.missing_files(line, is_code)]:
                    yield f"{page}:{number}: {problem}"


def main() -> int:
    problems = list(Repository().problems())
    for problem in problems:
        print(problem, file=sys.stderr)
    return int(bool(problems))


if __name__ == "__main__":
    sys.exit(main())
