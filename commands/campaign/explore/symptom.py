"""What is wrong with a crash state. Pure."""

from __future__ import annotations

from collections.abc import Collection

import msgspec

from cluster.backtraces import Crash
from cluster.telling_line import signed_message
from harness.checkers.signature import with_place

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
    rough_message: str = ""
    """The message by the telling line alone, which entries of earlier releases have."""


def message_for(line: str, crash: Crash | None, nodes: Collection[str] = ()) -> str:
    """Return the message of a failure with this telling `line`, and the `crash` behind it."""
    error, place = crash or (line, "")
    return with_place(signed_message(error, nodes), place)


def shortened(line: str) -> str:
    """Return as much of a line of a log as is quoted."""
    return line if len(line) <= LINE_MAX else f"{line[:LINE_MAX]}..."
