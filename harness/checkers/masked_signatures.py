"""Compare two signatures of a bug, of which the newer has ``***`` in place of a secret. Pure.

A signature is the text that identifies a bug from run to run, and it may quote a program's error.
One that was stored or accepted before a value in it was masked must still match. The value itself
is gone, and the earlier text has it only without its digits and folders. So the stars stand for any
text without a space, except a plain word, which tells two errors apart.
"""

import re
from typing import Final

_STARS: Final = re.compile(r"(?:\bN[-.,:/_])?\*{3}(?:\S*\*)?(?:[-.,:/_]N\b|/)?")
"""With what a signature would have merged into the value: a number, or the slash of a folder."""
_PLAIN_WORD: Final = re.compile(r"\W*[A-Z]?[a-z]+(?:[-_][a-z]+)?\W*")


def reads_as(earlier: str, today: str) -> bool:
    """Return whether both texts are equal, but for values that are masked `today`."""
    around = _STARS.split(today)
    if len(around) == 1:
        return earlier == today
    found = re.fullmatch(r"(\S*)".join(map(re.escape, around)), earlier)
    return found is not None and not any(
        _PLAIN_WORD.fullmatch(value) and "***" not in value for value in found.groups()
    )
