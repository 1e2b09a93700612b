"""Replaces the marked parts of Markdown pages. A part lies between `<!-- figures: NAME -->` and `<!-- end -->`."""

import re
from collections.abc import Mapping
from pathlib import Path

from harness.nodes import Failure

# A part whose end is missing must not swallow the text up to the next part's end.
PART = re.compile(r"^<!-- figures: (\S+) -->\n(?:(?!<!-- ).*\n)*<!-- end -->$", re.MULTILINE)


def rewritten(page: Path, parts: Mapping[str, str]) -> str:
    """The page must have exactly these parts, so that no old figure stays, and no new one is dropped."""
    text = page.read_text()
    found = PART.findall(text)
    if sorted(found) != sorted(parts) or text.count("<!-- figures:") != len(found):
        raise Failure(f"{page} must have each of these parts once, and no other: {', '.join(parts)}")
    return PART.sub(lambda part: f"<!-- figures: {part[1]} -->\n{parts[part[1]]}\n<!-- end -->", text)


def write(pages: Mapping[Path, Mapping[str, str]]) -> None:
    """Changes no page unless all of them fit."""
    texts = {page: rewritten(page, parts) for page, parts in pages.items()}
    for page, text in texts.items():
        page.write_text(text)
