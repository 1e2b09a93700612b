"""A consumer of a change stream: `pg_recvlogical` with the plugin `test_decoding`."""

import re
import subprocess
from pathlib import Path
from typing import Self

from harness.nodes import TIMEOUT


class Consumer:
    def __init__(self, program: Path, url: str, slot: str, output: Path) -> None:
        self._words = [str(program), "--dbname", url, "--slot", slot]
        self._output = output
        self._process: subprocess.Popen[bytes] | None = None
        output.touch()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def attempt(self, *words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([*self._words, *words], capture_output=True, text=True, timeout=TIMEOUT, check=False)

    def create(self, *words: str) -> subprocess.CompletedProcess[str]:
        return self.attempt("--create-slot", "--plugin", "test_decoding", *words)

    def follow(self) -> None:
        """Connects, unless it is connected. It ends with its connection."""
        if self._process is not None and self._process.poll() is None:
            return
        options = ["--start", "--no-loop", "--status-interval=1", "--fsync-interval=1", "--file", str(self._output)]
        with self._output.with_suffix(".errors").open("ab") as errors:
            self._process = subprocess.Popen([*self._words, *options], stderr=errors)

    def stop(self) -> None:
        if self._process is not None:
            self._process.kill()
            self._process.wait()

    def inserted(self, table: str) -> set[int]:
        """The column `id` of the rows that it has heard of."""
        return {int(id) for id in re.findall(rf"public\.{table}: INSERT: id\[\w+\]:(\d+)\s", self._output.read_text())}
