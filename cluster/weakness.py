"""`Weakness`: a documented way in which a program fails."""

import re
from collections.abc import Iterable
from typing import NamedTuple


class Weakness(NamedTuple):
    """`pattern` is a regular expression for the entry that accepts it. `words` explain it."""

    pattern: str
    words: str


def known_as(entry: str, weaknesses: Iterable[Weakness]) -> str:
    """Return the words of the weakness that has this entry; ``""`` if none has."""
    return next(
        (weakness.words for weakness in weaknesses if re.search(weakness.pattern, entry)), ""
    )
