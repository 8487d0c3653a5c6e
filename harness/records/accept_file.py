"""Read and extend the file of ``--accept``: the user's list of known bugs, which do not fail a run.

Each line has one *entry*, the signature of a bug, and comments begin with ``#``. The entries of
the command ``explore`` have another form. One file may have both, and each reader takes its own.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from reprise.cluster.atomic_files import write_atomically
from reprise.harness.checkers.accept_entries import is_covered, mistake_in, without_covered
from reprise.harness.errors import UserMistake
from reprise.harness.records.crash_causes import CAUSE_KINDS
from reprise.harness.text_files import read_text

_HEAD: Final = "# Known causes, which do not fail `reprise run` or `reprise search` with --accept."
_BEFORE_COMMENT: Final = re.compile(r"(?:\\.?|[^\\#])*")
_BEFORE_TICKET: Final = ", ticket: "


class AcceptFile:
    """The `lines` of the file at `path`."""

    def __init__(self, path: Path, head: str = "") -> None:
        """Read the file. With a `head` it may be missing, and then begins with that line.

        Raises UserMistake.
        """
        self._path = path
        try:
            text = read_text(path)
        except FileNotFoundError:
            if not path.parent.is_dir():
                raise UserMistake(f"--accept: there is no folder {path.parent}") from None
            if not head:
                advice = "--accept-all writes it, or begin with an empty file"
                raise UserMistake(f"--accept: {path} is missing; {advice}") from None
            text = head
        except OSError as error:
            raise UserMistake(f"--accept: {path} cannot be read: {error.strerror}") from None
        # Not splitlines: a form feed in a comment ends no line in an editor.
        self.lines = text.removesuffix("\n").split("\n") if text else []
        for number, entry in enumerate(map(entry_in, self.lines), 1):
            if entry and not is_of_exploration(entry) and (mistake := mistake_in(entry)):
                raise UserMistake(f"{path}:{number} is no cause; {mistake}")

    @property
    def entries(self) -> list[str]:
        """The lines without their comments."""
        return [entry for entry in map(entry_in, self.lines) if entry]

    def write(self, lines: Sequence[str]) -> None:
        """Replace the file by `lines` in UTF-8, and keep its line endings. Raises UserMistake."""
        self.lines = [*lines]
        try:
            old = self._path.read_bytes() if self._path.exists() else b""
            ending = "\r\n" if b"\r" in old else "\n"
            write_atomically(
                self._path.resolve(), "".join(line + ending for line in lines).encode()
            )
        except OSError as error:
            raise UserMistake(f"--accept-all cannot write {self._path}: {error.strerror}") from None


def entry_in(line: str) -> str:
    """Return the entry in a line; ``""`` if it has only a comment."""
    return " ".join(_BEFORE_COMMENT.findall(line)[0].split())


def is_of_exploration(entry: str) -> bool:
    """Return whether an entry has the form of ``explore``."""
    return entry.partition(": ")[0] in CAUSE_KINDS


def read_accepted(path: Path, *, may_be_missing: bool = False) -> list[str]:
    """Return the entries of a file for runs and searches. Raises UserMistake."""
    entries = AcceptFile(path, _HEAD if may_be_missing else "").entries
    return [entry for entry in entries if not is_of_exploration(entry)]


def add_accepted(path: Path, entries: Iterable[str]) -> list[str]:
    """Append those of `entries` that the file does not cover, and return them. Raises UserMistake.

    None is removed: a search that has missed a cause does not show that it is gone.
    """
    file = AcceptFile(path, _HEAD)
    new = sorted(entry for entry in without_covered(entries) if not is_covered(entry, file.entries))
    if new or not path.exists():
        file.write([*file.lines, *new])
    return new


def add_bug(path: Path, name: str, ticket: str, entries: Iterable[str]) -> list[str]:
    """Put the `entries` that the file lacks below a comment with the `name` of their bug and its
    `ticket`. Return the lines that are new. Raises UserMistake.
    """
    file = AcceptFile(path, _HEAD)
    lines = [*file.lines]
    at = next((at for at, line in enumerate(lines) if _is_heading(line, name)), len(lines))
    heading = f"# {name}{_BEFORE_TICKET}{' '.join(ticket.split())}" if ticket.strip() else ""
    heading = heading or next(iter(lines[at:]), f"# {name}")
    lacking = [entry for entry in dict.fromkeys(entries) if entry not in file.entries]
    lines[at : at + 1] = [heading, *lacking]
    if new := [line for line in (heading, *lacking) if line not in file.lines]:
        file.write(lines)
    return new


def ticket_in(path: Path, names: Iterable[str]) -> str:
    """Return the ticket that `add_bug` has written for a bug with one of these `names`, if any."""
    with suppress(UserMistake):
        lines = AcceptFile(path).lines
        headings = (line for name in names for line in lines if _is_heading(line, name))
        return next(filter(None, (line.partition(_BEFORE_TICKET)[2] for line in headings)), "")
    return ""


def _is_heading(line: str, name: str) -> bool:
    return line.partition(_BEFORE_TICKET)[0].strip() == f"# {name}"
