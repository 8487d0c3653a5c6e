"""What is wrong with a crash state. Pure."""

from __future__ import annotations

import msgspec

LINE_MAX = 300
"""Characters of a quoted line of a log."""


class Symptom(msgspec.Struct, frozen=True):
    """`words` are for the user. Two states fail alike if they have one `message`, which has no
    particulars (`cluster.telling_line`).
    """

    words: str
    message: str
    hang_s: float = 0.0
    """How long a check that did not end was waited for."""
    log: str = ""
    """The end of a node's log. A check's log is made again when its image is stored."""


def shortened(line: str) -> str:
    """Return as much of a line of a log as is quoted."""
    return line if len(line) <= LINE_MAX else f"{line[:LINE_MAX]}..."
