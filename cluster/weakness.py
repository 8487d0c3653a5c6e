"""A `Weakness` is a documented way in which a database fails, such as a refusal to start after a
power loss. When a finding matches one, Reprise shows its explanation.

The match is made on the finding's *entry*: the line with which a user would accept it as known.
"""

import re
from collections.abc import Iterable
from typing import NamedTuple


class Weakness(NamedTuple):
    """`pattern` is a regular expression for the entry that accepts the finding."""

    pattern: str
    explanation: str


def known_as(entry: str, weaknesses: Iterable[Weakness]) -> str:
    """Return the explanation of the weakness that has this entry; ``""`` if none has."""
    return next(
        (weakness.explanation for weakness in weaknesses if re.search(weakness.pattern, entry)), ""
    )
