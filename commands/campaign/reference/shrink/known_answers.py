"""The results of shrinking so far, in a file: for each scenario tried, whether it fails alike.

Shrinking is deterministic given these results, so an interrupted job continues from them. Each is
an appended line; an incomplete last line is ignored. The first line identifies the cause and the
code; results of others are deleted.
"""

from __future__ import annotations

from hashlib import blake2b
from pathlib import Path

import msgspec

from reprise.harness.code_version import environment
from reprise.harness.scenario import Scenario

_LINE = 35
"""Length of a line: 32 characters of digest, a space, 0 or 1, a newline."""


def code_version() -> str:
    """Return a digest of the code and library versions that decide how a run goes."""
    return blake2b(msgspec.json.encode(environment()), digest_size=16).hexdigest()


class KnownResults:
    """The results in the file `path`, valid for `about` (cause and code) only; the file is created
    if necessary.
    """

    def __init__(self, path: Path, about: str) -> None:
        head = f"{blake2b(about.encode(), digest_size=16).hexdigest()} #\n"
        self.known: dict[str, bool] = {}
        kept = _lines(path)
        if kept[:1] == [head]:
            self.known = {line[:32]: line[33] == "1" for line in kept[1:]}
        else:
            kept = [head]
        path.write_text("".join(kept), encoding="ascii")
        self._file = path.open("a", encoding="ascii", buffering=1)

    def of(self, scenario: Scenario) -> bool | None:
        """Return whether `scenario` fails alike, None if it was not tried."""
        return self.known.get(_digest(scenario))

    def note(self, scenario: Scenario, *, alike: bool) -> None:
        """Record a result."""
        digest = _digest(scenario)
        self.known[digest] = alike
        self._file.write(f"{digest} {int(alike)}\n")

    def close(self) -> None:
        """Close the file."""
        self._file.close()


def _digest(scenario: Scenario) -> str:
    return blake2b(msgspec.json.encode(scenario), digest_size=16).hexdigest()


def _lines(path: Path) -> list[str]:
    """Return the complete lines of the file; none if it does not exist or has other content."""
    try:
        lines = path.read_text(encoding="ascii").splitlines(keepends=True)
    except (FileNotFoundError, UnicodeDecodeError):
        return []
    return [line for line in lines if len(line) == _LINE and line.endswith("\n")]
