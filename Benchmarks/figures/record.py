"""What a run has measured so far, and on what."""

import json
from dataclasses import asdict, dataclass, field
from pathlib import Path

from figures.run import Samples


@dataclass
class Record:
    # What `kintsugi --version` prints, and the SHA-256 of that program.
    release: str
    digest: str
    date: str
    machine: str
    # The versions of the peers, by their names.
    peers: dict[str, str]
    # As in `Run`.
    keys: int
    # The most that other work took of the processors before a section, in percent.
    other_work: float = 0
    sections: dict[str, Samples] = field(default_factory=dict)

    @staticmethod
    def load(file: Path) -> "Record":
        return Record(**json.loads(file.read_text()))

    def save(self, file: Path) -> None:
        file.write_text(json.dumps(asdict(self), indent=1))
