"""Recognise a cause whose signature was written down less precisely than today. Pure.

An earlier release may have stored a rough signature (`harness.checkers.signature`), one that quotes
a value which is masked now (`harness.checkers.masked_signatures`), or one without its message
(`harness.records.old_nights`). A night gives such a cause the precise signature at its first
sighting. After that, two causes are the same only if their signatures are equal.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from reprise.harness.checkers.entries import Entry, escaped, parse_entry
from reprise.harness.checkers.masked_signatures import reads_as
from reprise.harness.checkers.signature import EXPLORE
from reprise.harness.records.night_evidence import SeenCause


def stands_for(known: SeenCause, seen: SeenCause) -> bool:
    """Return whether `known` has the signature of `seen`, or a less precise form of it."""
    lacks_message = known.is_rough and known.has(replace(seen.cause, message="", place=""))
    return known.has(seen.cause) or lacks_message or is_earlier_name(known, seen)


def is_earlier_name(known: SeenCause, seen: SeenCause) -> bool:
    """Return whether the signature of `known` is the rough or the unmasked one of `seen`."""
    return known.has(seen.rough) or is_unmasked_name(known, seen)


def is_unmasked_name(known: SeenCause, seen: SeenCause) -> bool:
    """Return whether `seen` differs only by stars in place of a value that `known` quotes."""
    texts = [cause.words for cause in (seen.cause, seen.rough) if cause]
    return known.signature not in texts and any(reads_as(known.signature, text) for text in texts)


def rough_lines(seen: SeenCause) -> Sequence[str]:
    """Return the lines that accept `seen` by its rough signature."""
    if not seen.rough:
        return seen.accept_lines
    if seen.rough.checker == EXPLORE:
        return [seen.rough.words for _ in seen.accept_lines]
    signature = escaped(seen.rough.words)
    return [str(Entry(signature, parse_entry(line).faults)) for line in seen.accept_lines]


def has_lines(seen: SeenCause, lines: Sequence[str]) -> bool:
    """Return whether each of `lines` is one that accepts `seen`, in any of its forms."""
    own_lines = {*seen.accept_lines, *rough_lines(seen)}
    return all(any(reads_as(line, own) for own in own_lines) for line in lines)
