"""`Symptom`: how the check of a crash state (a disk that a crash could leave) has failed, such as
an error or a hang. ``reprise explore`` compares symptoms to decide whether two states fail in the
same way. Pure.
"""

from __future__ import annotations

import msgspec

from reprise.harness.checkers.signature import EXPLORE, Cause, with_location

LINE_MAX = 300
"""Characters of a quoted line of a log."""


class Symptom(msgspec.Struct, frozen=True):
    """How a check has failed. `text` is for the user, and `place` the code that failed.
    Two states fail alike if they have one `message`, which has no particulars
    (`cluster.error_line`).
    """

    text: str
    error: str
    hang_s: float = 0.0
    """How long a check that did not end was waited for."""
    log: str = ""
    """The end of a node's log. A check's log is made again when its image is stored."""
    rough_message: str = ""
    """The message by the error line alone, which an entry without a place may have."""
    place: str = ""
    """The function in which `error` arose, if a backtrace tells it."""

    @property
    def message(self) -> str:
        """The error with its place."""
        return with_location(self.error, self.place)

    @property
    def cause(self) -> Cause:
        """Its part of a signature. The crash is added when all causes are known."""
        return Cause(EXPLORE, "", message=self.error, place=self.place)


def shortened(line: str) -> str:
    """Return as much of a line of a log as is quoted."""
    return line if len(line) <= LINE_MAX else f"{line[:LINE_MAX]}..."
