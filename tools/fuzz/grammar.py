r"""Expands the files in `grammars`. A rule is a line `name:`, and below it one indented line for each form.

    <name>       a form of that rule (the first, when nested deeply), or one of `TERMINALS`
    <name:14M>   a terminal with its limit
    <i>          the number of the current repetition
    {a|b|}       one of these
    {a}*100      repeated, up to just past 100 times; with # for *, the count comes first, as a word
    {a|b|c}^100  b, nested in a and c up to just past 100 times
    {a b}=       as one word
    \{           the character itself; \n is a line feed

Spaces separate words.
"""

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from fuzz.draw import KIB, MIB, Draw

TOKEN = re.compile(r"\\.|<[a-z_]+(?::\d+[KM]?)?>|\}(?:[*#^]\d+[KM]?|=)?|[^\\<{|} ]+|.")
DEEPEST = 6
TERMINALS: dict[str, Callable[[Draw, int], bytes | str | int]] = {
    "bytes": Draw.blob,
    "text": Draw.text,
    "letters": Draw.letters,
    "digits": lambda draw, limit: draw.text(limit, "01234567899") or "0",
    "size": Draw.size,
    "upto": Draw.up_to,
    "natural": lambda draw, bits: draw.natural(bits or 63),
    "positive": lambda draw, bits: draw.natural(bits or 63) or 1,
    "integer": lambda draw, bits: draw.integer(bits or 63),
    "real": lambda draw, _: draw.real(),
}


@dataclass
class Name:
    name: str
    limit: int


@dataclass
class Group:
    forms: list["Form"]
    operator: str
    limit: int


# None ends a word.
Form = list[bytes | Name | Group | None]


def amount(text: str) -> int:
    return int(text.rstrip("KM") or 0) * {"K": KIB, "M": MIB}.get(text[-1:], 1)


def parse(tokens: Iterator[str]) -> Group:
    """Up to the closing brace."""
    forms: list[Form] = [[]]
    while not (token := next(tokens)).startswith("}"):
        if token == "|":
            forms.append([])
        elif token == "{":
            forms[-1].append(parse(tokens))
        elif token[0] == "<" and token[-1] == ">":
            name, _, limit = token[1:-1].partition(":")
            forms[-1].append(Name(name, amount(limit)))
        else:
            forms[-1].append(None if token == " " else token.replace(r"\n", "\n").removeprefix("\\").encode())
    return Group(forms, token[1:2], amount(token[2:]))


class Grammar:
    def __init__(self, draw: Draw, *files: str) -> None:
        self.rules: dict[str, list[Form]] = {}
        self._draw = draw
        self._index = 0
        for file in files:
            for line in (Path(__file__).parent / "grammars" / file).read_text(encoding="utf-8").splitlines():
                if line[:1].isalpha():
                    forms = self.rules[line.removesuffix(":")] = []
                elif line.startswith(" "):
                    forms += parse(iter(TOKEN.findall(line.strip() + "}"))).forms

    def define(self, rule: str, value: bytes) -> None:
        self.rules[rule] = [[value]]

    def words(self, rule: str) -> list[bytes]:
        self._draw.begin_request()
        self._index = 0
        words: list[list[bytes]] = [[]]
        self._draw.is_drawing = True
        self._expand([Name(rule, 0)], words, 0)
        self._draw.is_drawing = False
        return [b"".join(word) for word in words if word]

    def text(self, rule: str) -> bytes:
        return b" ".join(self.words(rule))

    def _expand(self, form: Form, words: list[list[bytes]], depth: int) -> None:
        for part in form:
            if part is None:
                words.append([])
            elif isinstance(part, bytes):
                words[-1].append(part)
            elif isinstance(part, Group):
                self._expand_group(part, words, depth)
            elif forms := self.rules.get(part.name):
                self._expand(forms[0] if depth > DEEPEST else self._draw.choice(forms), words, depth + 1)
            else:
                value = self._index if part.name == "i" else TERMINALS[part.name](self._draw, part.limit)
                words[-1].append(value if isinstance(value, bytes) else str(value).encode())

    def _expand_group(self, group: Group, words: list[list[bytes]], depth: int) -> None:
        if not group.operator:
            self._expand(self._draw.choice(group.forms), words, depth)
        elif group.operator == "=":
            inner: list[list[bytes]] = [[]]
            self._expand(self._draw.choice(group.forms), inner, depth)
            words[-1].append(b" ".join(map(b"".join, inner)))
        elif group.operator == "^":
            before, middle, after = group.forms
            with self._draw.items(group.limit) as count:
                self._expand(before * count + middle + after * count, words, depth)
        else:
            with self._draw.items(group.limit) as count:
                if group.operator == "#":
                    words += [[b"%d" % count], []]
                for index in range(count):
                    self._index = index
                    self._expand(self._draw.choice(group.forms), words, depth)
