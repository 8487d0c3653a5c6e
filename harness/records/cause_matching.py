"""Decide whether a bug that tonight's nightly run sees is one that earlier nights remember. Pure.

Bugs (*causes*) are compared by signature: checker, broken rule, message and function. A remembered
signature stands for any that agrees in the parts which it has. It may lack the function in which
the error arose, or quote a value that is masked now (`harness.checkers.masked_signatures`). It
takes the precise signature when the bug is next seen.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from reprise.harness.checkers.accept_entries import AcceptEntry, escaped, parse_entry
from reprise.harness.checkers.masked_signatures import reads_as
from reprise.harness.checkers.signature import EXPLORE
from reprise.harness.records.night_evidence import SeenCause


def stands_for(known: SeenCause, seen: SeenCause) -> bool:
    """Return whether `known` has the signature of `seen`, or a less precise form of it."""
    return known.has(seen.cause) or is_less_precise(known, seen)


def is_less_precise(known: SeenCause, seen: SeenCause) -> bool:
    """Return whether `known` is `seen` without some part of its signature, or without its mask."""
    shorter = [replace(seen.cause, place="")]
    if known.is_partial:
        shorter.append(replace(seen.cause, message="", place=""))
    lacks_parts = not known.has(seen.cause) and any(map(known.has, shorter))
    return lacks_parts or is_unmasked_name(known, seen)


def is_unmasked_name(known: SeenCause, seen: SeenCause) -> bool:
    """Return whether `seen` differs only by stars in place of a value that `known` quotes."""
    texts = [seen.cause.words, replace(seen.cause, place="").words]
    return known.signature not in texts and any(reads_as(known.signature, text) for text in texts)


def lines_without_place(seen: SeenCause) -> Sequence[str]:
    """Return the lines that accept the error of `seen` from any function."""
    if not seen.cause.place:
        return seen.accept_lines
    text = replace(seen.cause, place="").words
    if seen.cause.checker == EXPLORE:
        return [text for _ in seen.accept_lines]
    return [str(AcceptEntry(escaped(text), parse_entry(line).faults)) for line in seen.accept_lines]


def has_lines(seen: SeenCause, lines: Sequence[str]) -> bool:
    """Return whether each of `lines` is one that accepts `seen`, with or without its function."""
    own_lines = {*seen.accept_lines, *lines_without_place(seen)}
    return all(any(reads_as(line, own) for own in own_lines) for line in lines)
