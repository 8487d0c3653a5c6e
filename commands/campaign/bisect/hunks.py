"""Find the fewest hunks of a commit whose revert cures a bug. Pure.

It is delta debugging (Zeller, 1999). Parts are cut where hunks lie far apart, since those that lie
together often need each other. A part that cannot be reverted alone stays with its neighbours,
while other parts are left out.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from itertools import pairwise
from math import inf
from typing import NamedTuple

from reprise.harness.records.bisection import Mark

_HEADER = re.compile(rb"^@@ -(\d+)(?:,(\d+))? \+(\d+)(?:,(\d+))? @@", re.MULTILINE)


class Edit(NamedTuple):
    """The `new` lines of a file stand in place of the `old` ones; both are counted from 0.

    Without any lines it is the whole file: a new, deleted or binary one, a link, or a mode.
    """

    file: str
    old: range = range(0)
    new: range = range(0)

    @property
    def is_whole_file(self) -> bool:
        """Whether it has no lines."""
        return not (self.old or self.new)


Edits = tuple[Edit, ...]


def edits_in(file: str, diff: bytes) -> Edits:
    """Return the hunks of a unified `diff` without context."""

    def lines(first: bytes, count: bytes) -> range:
        length = int(count or 1)
        start = int(first) - bool(length)  # an empty range names the line before it
        return range(start, start + length)

    return tuple(
        Edit(file, lines(*header[:2]), lines(*header[2:])) for header in _HEADER.findall(diff)
    )


def lines_of(content: bytes) -> list[bytes]:
    """Return the lines with their ends, as git counts them."""
    return re.findall(rb"[^\n]*\n|[^\n]+", content)


def reverted(old: bytes, new: bytes, edits: Sequence[Edit]) -> bytes:
    """Return the `new` content of a file without these `edits`, which are in its order."""
    before, after = lines_of(old), lines_of(new)
    for edit in reversed(edits):
        after[edit.new.start : edit.new.stop] = before[edit.old.start : edit.old.stop]
    return b"".join(after)


def smaller_cures(
    edits: Edits, test: Callable[[Edits], Mark], likely: Edits = ()
) -> Iterator[Edits]:
    """Yield ever fewer `edits` that `test` calls good, when it has reverted them.

    None can be left out of the last. The `likely` ones are tried first.
    """
    in_vain: list[set[Edit]] = []

    def cures(part: Edits) -> bool:
        if any(tried.issuperset(part) for tried in in_vain):
            return False
        if (mark := test(part)) == "bad":
            in_vain.append({*part})
        return mark == "good"

    suspects, count = edits, 2
    if likely and cures(likely):
        yield (suspects := likely)
    while len(suspects) > 1:
        parts = _parts(suspects, count)
        rests = [tuple(suspect for suspect in suspects if suspect not in part) for part in parts]
        if cure := next(filter(cures, dict.fromkeys([*parts, *rests])), None):
            count = 2 if cure in parts else max(2, len(parts) - 1)
            yield (suspects := cure)
        elif len(parts) == len(suspects):
            break
        else:
            count *= 2
    if edits and suspects == edits and cures(edits):
        yield edits


def _parts(edits: Edits, count: int) -> list[Edits]:
    """Cut the largest part in two, until there are `count`."""
    parts = [edits]
    while len(parts) < min(count, len(edits)):
        largest = max(parts, key=len)
        cut, index = _widest_gap(largest), parts.index(largest)
        parts[index : index + 1] = [largest[:cut], largest[cut:]]
    return parts


def _widest_gap(edits: Edits) -> int:
    """Return the number of edits before it. Each side gets at least a quarter of them."""
    gaps = [
        later.new.start - earlier.new.stop if later.file == earlier.file else inf
        for earlier, later in pairwise(edits)
    ]
    least = max(1, len(edits) // 4)
    cuts = range(least, len(edits) - least + 1)
    return max(cuts, key=lambda cut: (gaps[cut - 1], -abs(2 * cut - len(edits))))
