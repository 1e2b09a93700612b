"""Holds JSON output to Tests/Fixtures/golden/json.txt, as Golden.swift does for the Swift tests. That has the format."""

import os
from collections import defaultdict
from collections.abc import Iterator
from typing import Any

from harness.testing import ROOT

FILE = ROOT / "Tests/Fixtures/golden/json.txt"
TYPES = {bool: "boolean", int: "integer", float: "number", str: "string", list: "array", dict: "object"}


def walk(path: str, value: Any) -> Iterator[tuple[str, Any]]:
    yield path, value
    if isinstance(value, dict):
        for key, field in value.items():
            yield from walk(f"{path}.{'*' if key.isdigit() else key}", field)
    elif isinstance(value, list):
        for element in value:
            yield from walk(f"{path}[]", element)


def expect(name: str, output: Any) -> Any:
    """Returns the output."""
    lines = dict(line.split(" = ") for line in FILE.read_text().splitlines())
    prefix = f"{name}: "
    recorded = {f".{key[len(prefix) :]}": set(lines[key].split(" | ")) for key in lines if key.startswith(prefix)}
    values = list(walk("", output))
    found: dict[str, set[str]] = defaultdict(set)
    for path, value in values[1:]:
        found[path].add(TYPES.get(type(value), "null"))
    for path in recorded.keys() | found.keys():
        parent, _, key = path.rpartition(".")
        objects = [value for at, value in values if at == parent and isinstance(value, dict)]
        if not key.endswith(("]", "*")) and any(key not in fields for fields in objects):
            found[path].add("absent")
    if "RECORD_GOLDEN" in os.environ:
        for path, types in found.items():
            lines[prefix + path[1:]] = " | ".join(sorted(types | recorded.get(path, set())))
        FILE.write_text("".join(sorted(f"{key} = {text}\n" for key, text in lines.items())))
        return output
    assert recorded, f"{FILE.name} lacks {name}"
    for path, types in recorded.items():
        others = found[path] - types - ({"integer"} if "number" in types else set())
        assert not others, f"{prefix}{path[1:]} = {sorted(others)}, but {FILE.name} records {sorted(types)}"
    return output
