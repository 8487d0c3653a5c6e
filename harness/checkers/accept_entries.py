"""Parse and compare the entries of an ``--accept`` file, the user's list of known bugs that must
not fail a run.

An entry is ``SIGNATURE`` or ``SIGNATURE; after: FAULT, FAULT``. The signature names a bug by its
checker, the broken rule and a message; with faults, the bug is accepted only after all of these. An
entry is one printable line, whatever a program has logged, and entries are compared in that form.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final, NamedTuple

from reprise.harness.checkers.masked_signatures import reads_as
from reprise.harness.checkers.run.circumstances import FAULT_WORDS, REPAIR
from reprise.harness.errors import allowed_names

EVERY_CAUSE: Final = "*"
"""The entry that ``--accept-all`` gives a scenario. No file can have it."""

_AFTER: Final = "; after: "
_WITH_FAULTS: Final = re.compile(r"(.*?) ?; ?after:([^()]*)")
_EXITS: Final = ("errors: no-unexpected-failure (", "rejoin: cluster-recovers (")
_LOGGED: Final = "log: no-unexpected-failure ("


class AcceptEntry(NamedTuple):
    """Accepts the findings with this `signature` that came after all these kinds of `faults`."""

    signature: str
    faults: frozenset[str] = frozenset()

    def __str__(self) -> str:
        return self.signature + (_AFTER + ", ".join(sorted(self.faults)) if self.faults else "")

    def covers(self, other: AcceptEntry) -> bool:
        """Return whether this entry accepts all that `other` does."""
        if self.signature == EVERY_CAUSE:
            return True
        # A repair may discard any amount of data, whichever fault has made it necessary.
        if REPAIR in other.faults - self.faults:
            return False
        is_named = any(reads_as(signature, other.signature) for signature in self._signatures())
        return is_named and self.faults <= other.faults

    def _signatures(self) -> list[str]:
        # One refusal to start is an exit, a node that does not rejoin (where programs may exit), or
        # only a line in the log (if a fault kills the program first).
        for beginning in _EXITS:
            if self.signature.startswith(beginning):
                message = self.signature.removeprefix(beginning)
                return [other + message for other in (*_EXITS, _LOGGED)]
        return [self.signature]


def parse_entry(text: str) -> AcceptEntry:
    """Return the entry that `text` spells."""
    if match := _WITH_FAULTS.fullmatch(text):
        return AcceptEntry(match[1], frozenset(fault.strip() for fault in match[2].split(",")))
    return AcceptEntry(text)


def mistake_in(text: str) -> str:
    """Return why `text` is no entry; ``""`` if it is one."""
    entry = parse_entry(text)
    rule = entry.signature.partition(": ")[2]
    if not rule or not text.isprintable():
        return "copy the line that a failure prints, or begin a comment with #"
    if "(" in rule and ")" not in rule:
        return r"its message does not end with ); write a # in it as \#"
    if re.search(r"\) ?;[^()]*$", rule):
        return f"only {_AFTER.strip()!r} and faults may follow its message"
    if unknown := sorted(entry.faults.difference(FAULT_WORDS)):
        return f"the fault {unknown[0]!r} is unknown; {allowed_names(unknown[0], FAULT_WORDS)}"
    return ""


def escaped(text: str) -> str:
    """Return `text` as one printable line in which no ``#`` begins a comment."""
    line = " ".join(text.split()).replace("\\", "\\\\").replace("#", r"\#")
    return "".join(
        character if character.isprintable() else ascii(character)[1:-1] for character in line
    )


def is_covered(entry: str, entries: Iterable[str]) -> bool:
    """Return whether one of `entries` accepts all that `entry` does."""
    wanted = parse_entry(entry)
    return any(parse_entry(known).covers(wanted) for known in entries)


def without_covered(entries: Iterable[str]) -> list[str]:
    """Return `entries` without those that another makes unnecessary."""
    kept: list[str] = []
    for entry in dict.fromkeys(entries):
        if not is_covered(entry, kept):
            kept = [*(earlier for earlier in kept if not is_covered(earlier, [entry])), entry]
    return kept
