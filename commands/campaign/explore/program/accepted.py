"""The file of ``--accept``: a line for each known cause, and comments after ``#``."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path

from harness.errors import UserMistake
from harness.records.crash_causes import CAUSE_KINDS, CrashCause
from harness.store import write_atomically

_HEAD = "# Known causes, which do not fail `reprise explore --accept`."


class Accepted:
    """The entries of `file`. If it is `renewed`, they become those of the causes that occur."""

    def __init__(self, file: Path, *, renewed: bool) -> None:
        """Raises UserMistake."""
        self.file, self._renewed = file, renewed
        try:
            self._lines = file.read_text(encoding="utf-8-sig").splitlines()
        except FileNotFoundError:
            if not file.parent.is_dir():
                raise UserMistake(f"--accept: there is no folder {file.parent}") from None
            if not renewed:
                raise UserMistake(f"--accept: {file} is missing; --accept-all writes it") from None
            self._lines = [_HEAD]
        except (OSError, UnicodeError) as error:
            raise UserMistake(f"--accept: {file} cannot be read: {error}") from None
        for number, entry in enumerate(map(_entry, self._lines), 1):
            if entry and entry.partition(": ")[0] not in CAUSE_KINDS:
                raise UserMistake(f"{file}:{number} is no cause; begin a comment with #")

    def mark(self, causes: Sequence[CrashCause], *, complete: bool) -> list[str]:
        """Mark the `causes` that are accepted, and return the entries that none of them has.

        Only a `complete` exploration tells that an entry is stale.
        """
        entries = [entry for entry in map(_entry, self._lines) if entry]
        found = dict.fromkeys(cause.entry for cause in causes)
        stale = [entry for entry in entries if complete and entry not in found]
        for cause in causes:
            cause.accepted = self._renewed or cause.entry in entries
        if not self._renewed:
            return stale
        lines = [line for line in self._lines if _entry(line) not in stale]
        lines += sorted(entry for entry in found if entry not in entries)
        try:
            write_atomically(self.file.resolve(), "".join(f"{one}\n" for one in lines).encode())
        except OSError as error:
            raise UserMistake(f"--accept-all cannot write {self.file}: {error.strerror}") from None
        return []


def tell_apart(causes: Sequence[CrashCause]) -> None:
    """Number equal entries by their lines, so that one does not cover a second bug beside it."""
    alike: dict[str, list[CrashCause]] = defaultdict(list)
    for cause in causes:
        alike[" ".join(cause.entry.replace("#", "?").split())].append(cause)
    for entry, group in alike.items():
        places = sorted({*map(_line_numbers, group)})
        for cause in group:
            number = places.index(_line_numbers(cause)) + 1
            cause.entry = entry if number == 1 else f"{entry} ({number})"


def _line_numbers(cause: CrashCause) -> tuple[int, ...]:
    return tuple(map(int, re.findall(r":(\d+) in ", " ".join(cause.lines))))


def _entry(line: str) -> str:
    return " ".join(line.partition("#")[0].split())
