"""Reads the table of the embedded database's operators, functions and casts from its Swift source."""

import re
from dataclasses import dataclass
from pathlib import Path

FOLDER = Path(__file__).resolve().parents[2] / "Sources/SQL/Embedded/PostgresLanguage/Dialect"


@dataclass(frozen=True)
class Row:
    """For a cast, `name` is the source type and the only parameter is the target."""

    name: str
    parameters: tuple[str, ...]
    is_variadic: bool = False


def _text(section: str, file: str = "Dialect+Table") -> str:
    source = (FOLDER / f"{file}.swift").read_text()
    return str(re.findall(rf'static let {section} = [^"]*"""(.*?)"""', source, re.DOTALL)[0])


def words(section: str, file: str = "Dialect+Table") -> list[str]:
    return _text(section, file).split()


def rows(section: str) -> list[Row]:
    found = []
    for line in _text(section).strip().splitlines():
        names, signatures = line.split(":")
        for signature in signatures.split(";"):
            parameters = tuple(re.findall(r"[\w\[\]]+", signature))
            found += [Row(name, parameters, signature.endswith("...")) for name in names.split()]
    return found
