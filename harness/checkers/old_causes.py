"""Read the causes that earlier releases stored only as text. Pure.

The result always reads as its text did. But if a user's rule has brackets in its name, its parts
may be divided otherwise than in the cause that a checker makes.
"""

import re
from typing import Final

from msgspec.structs import replace

from reprise.harness.checkers.invariant_names import CODES
from reprise.harness.checkers.signature import BEFORE_MESSAGE, EXPLORE, Cause

_TEXT: Final = re.compile(r"(.*?): (.*?)(?: \((.+)\))?(?:, after ([^\s()]+))?", re.DOTALL)


def cause_from_stored(text: str) -> Cause:
    """Return the cause whose `Cause.stored` is `text`."""
    if not (parts := _TEXT.fullmatch(text)):
        return cause_from_entry(text)
    checker, anomaly, message, code_point = parts.groups("")
    return Cause(checker, anomaly, code_point, message)


def cause_from_words(text: str) -> Cause:
    """Return the cause whose `Cause.words` is `text`."""
    cause = cause_from_stored(text)
    return replace(cause, anomaly=CODES.get(cause.anomaly, cause.anomaly))


def cause_from_entry(text: str) -> Cause:
    """Return the cause of an exploration that this entry accepts."""
    crash, _, message = text.partition(BEFORE_MESSAGE)
    return Cause(EXPLORE, crash, message=message)
