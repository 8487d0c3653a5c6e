"""The file of ``explore --accept``, which lists known causes of failure that shall not fail an
exploration of crash states. This module reads and writes its entries, and marks the causes that
they cover.

An entry is ``KIND: CRASH; message: MESSAGE``. A *rough* entry has no message. It covers every
failure that can be reduced to its crash, whatever the check says.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path

from reprise.harness.checkers.masked_signatures import reads_as
from reprise.harness.checkers.signature import BEFORE_MESSAGE, EXPLORE, Cause
from reprise.harness.records.accept_file import AcceptFile, entry_in, is_of_exploration
from reprise.harness.records.crash_causes import KINDS_OF_A_CRASH, CrashCause

_HEAD = "# Known causes, which do not fail `reprise explore --accept`."


class AcceptedCauses:
    """The entries of `file`. If it is `renewed`, they become those of the causes that occur.

    If it `is_shared` with other explorations, no entry is called stale or removed.
    """

    def __init__(self, file: Path, *, renewed: bool, is_shared: bool = False) -> None:
        """Raises UserMistake."""
        self.file, self._renewed, self._is_shared = file, renewed, is_shared
        self._content = AcceptFile(file, _HEAD if renewed else "")

    @property
    def entries(self) -> list[str]:
        """Those of the file that are about explorations."""
        return [*filter(is_of_exploration, self._content.entries)]

    @property
    def has_rough_entries(self) -> bool:
        """Whether an entry accepts any message."""
        return any(BEFORE_MESSAGE not in entry for entry in self.entries)

    def lacks_places(self, causes: Sequence[CrashCause]) -> bool:
        """Return whether an entry accepts the error of one of `causes` from any function."""
        return any(cause.rough.words in self.entries for cause in causes if cause.rough)

    def mark(self, causes: Sequence[CrashCause], *, complete: bool) -> list[str]:
        """Mark the `causes` that are accepted, and return the entries that none of them has.

        Only a `complete` exploration tells that an entry is stale.
        """
        covered = {
            entry: [cause.entry for cause in causes if _covers(entry, cause)]
            for entry in self.entries
        }
        complete = complete and not self._is_shared
        for cause in causes:
            cause.accepted = self._renewed or any(
                cause.entry in lines for lines in covered.values()
            )
        if not self._renewed:
            return [entry for entry, found in covered.items() if complete and not found]
        lines, written = [], {*covered}
        for line in self._content.lines:
            entry = entry_in(line)
            if entry not in covered or entry in covered[entry] or not (complete or covered[entry]):
                lines.append(line)
            else:  # a rough entry passes its place and its comment on
                comment = "".join(line.partition("#")[1:])
                lines += [
                    f"{line}  {comment}".strip() for line in sorted({*covered[entry]} - written)
                ]
                written.update(covered[entry])
        self._content.write(lines + sorted({cause.entry for cause in causes} - written))
        return []


def complete_entries(causes: Sequence[CrashCause]) -> None:
    """Give each entry its message, and a number if another reads the same."""
    precise = _numbering((cause.entry, cause.lines, cause.message) for cause in causes)
    rough = _numbering(
        (*rough_entry, "") for cause in causes for rough_entry in cause.rough_entries.items()
    )
    placeless = _numbering((cause.entry, cause.lines, cause.rough_message) for cause in causes)
    for cause in causes:
        error, location = _writable(cause.signature.message), _writable(cause.signature.place)
        if cause.rough_message not in ("", cause.message):
            crash = placeless(cause.entry, cause.lines, cause.rough_message)
            cause.rough = Cause(EXPLORE, crash, message=_writable(cause.rough_message))
        crash = precise(cause.entry, cause.lines, cause.message)
        cause.signature = Cause(EXPLORE, crash, message=error, place=location)
        cause.entry = cause.signature.words
        cause.rough_entries = {
            rough(entry, lines, ""): lines for entry, lines in cause.rough_entries.items()
        }


def one_for_each_entry(causes: Sequence[CrashCause]) -> list[CrashCause]:
    """Merge a cause that was met before the first output into the same one after it."""
    merged: dict[Cause, CrashCause] = {}
    for cause in sorted(causes, key=lambda cause: cause.before_first_output):
        if (kept := merged.setdefault(cause.signature, cause)) is not cause:
            kept.failures += cause.failures
            kept.rough_entries |= cause.rough_entries
            kept.found_after_s = min(kept.found_after_s, cause.found_after_s)
    return [*merged.values()]


def _numbering(
    entries: Iterable[tuple[str, list[str], str]],
) -> Callable[[str, list[str], str], str]:
    """Number equal entries by their lines, so that one does not cover a second bug beside it."""
    line_numbers: dict[tuple[str, str], set[tuple[int, ...]]] = defaultdict(set)
    for entry, lines, message in entries:
        line_numbers[_writable(entry), message].add(_line_numbers(lines))

    def numbered(entry: str, lines: list[str], message: str) -> str:
        entry = _writable(entry)
        number = sorted(line_numbers[entry, message]).index(_line_numbers(lines)) + 1
        return entry if number == 1 else f"{entry} ({number})"

    return numbered


def _covers(entry: str, cause: CrashCause) -> bool:
    kind, _, crash = entry.partition(": ")
    rough = crash if kind in KINDS_OF_A_CRASH else entry
    with_message = [signature.words for signature in (cause.signature, cause.rough) if signature]
    return any(reads_as(entry, text) for text in with_message) or rough in cause.rough_entries


def _line_numbers(lines: Sequence[str]) -> tuple[int, ...]:
    return tuple(map(int, re.findall(r":(\d+) in ", " ".join(lines))))


def _writable(text: str) -> str:
    return " ".join(text.replace("#", "?").split())
