"""The signature of a finding, which decides whether two violations show the same bug, or *cause*.

Searches group failures by it, and shrinking and bisection look for it. It is the checker, the rule
that was broken, and a message that tells two violations of that rule apart; for a crash also its
location (``place``), the function in which the error arose. It has nothing that differs between two
seeds of one bug: no number, node or fault.

A stored signature may lack its location or its message. It then stands for every cause that agrees
in the parts which it has.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any, Final

import msgspec

from reprise.cluster.backtraces import LoggedCrash
from reprise.cluster.crash_points import ALL_POINTS, point_phrase
from reprise.cluster.error_line import (
    rough_line,
    signed_message,
    whole_message,
    without_particulars,
)
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.invariant_names import CODES, name_of
from reprise.harness.checkers.masked_signatures import reads_as
from reprise.harness.log_gist import reason_in

UNNAMED: Final = "violation"
"""The anomaly of a finding that names no rule."""
EXPLORE: Final = "reprise explore"
"""The checker of a cause that an exploration has found. Its anomaly is the crash, with its kind."""
BEFORE_MESSAGE: Final = "; message: "
"""What follows that crash in the text of a cause."""
_EXIT: Final = CODES["no-unexpected-failure"]


class Cause(msgspec.Struct, frozen=True):
    """Why a run is invalid. `checker`, `anomaly`, `message` and `place` are its signature.

    `code_point` is the crash that preceded the anomaly in a replica of the reference cluster. It
    is no part of the signature, because one bug shows after many crashes. But shrinking and a
    replay in another world keep it, so that they show the same events.
    """

    checker: str
    anomaly: str
    code_point: str = ""
    message: str = ""
    place: str = ""

    @property
    def signature(self) -> Cause:
        """What is equal for all findings of one bug."""
        return Cause(self.checker, self.anomaly, message=self.message, place=self.place)

    @property
    def words(self) -> str:
        """The cause as output and pages show it."""
        return self._text(name_of(self.anomaly), self._crash_in_words())

    @property
    def stored(self) -> str:
        """The cause as results store it, with the code of its invariant."""
        return self._text(self.anomaly, self.code_point)

    def is_shown_by(self, found: Finding) -> bool:
        """Return whether a finding has this cause.

        A message or a place that this cause lacks stands for any.
        """
        other = cause_in(found)
        return (
            self.checker == other.checker
            and self.anomaly in (other.anomaly, found.invariant)
            and (not self.message or reads_as(self.message, other.message))
            and self.place in ("", other.place)
            and self.code_point in ("", found.crash_point)
        )

    def _crash_in_words(self) -> str:
        is_point = self.code_point in ALL_POINTS
        return f"a fault at {point_phrase(self.code_point)}" if is_point else self.code_point

    def _text(self, anomaly: str, crash: str) -> str:
        error = with_location(self.message, self.place)
        if self.checker == EXPLORE:
            return f"{anomaly}{BEFORE_MESSAGE}{error}" if error else anomaly
        message = f" ({error})" if self.message else ""
        after = f", after {crash}" if crash else ""
        return f"{self.checker}: {anomaly}{message}{after}"


def with_location(message: str, location: str) -> str:
    """Return both as one text."""
    return f"{message}, in {location}" if location else message


def signed_error(error: str, nodes: Collection[str] = ()) -> str:
    """Return `signed_message`, with the reason that it would cut from a long error."""
    ends = signed_message(error, nodes)
    return reason_in(whole_message(error, nodes)) if " ... " in ends else ends


def signed_fields(line: str, crash: LoggedCrash | None, nodes: Collection[str]) -> dict[str, Any]:
    """Return the fields that sign a finding with a program's `line`, and the `crash` behind it."""
    error, location = crash or (line, "")
    fields = {"message": without_particulars(rough_line(line, crash), nodes)}
    message = signed_error(error, nodes)
    if message != fields["message"]:
        fields["signed_message"] = message
    return {**fields, "signed_place": location} if location else fields


def error_and_location(fields: Mapping[str, Any]) -> tuple[str, str]:
    """Return what is equal in the findings that several checkers make of one crash."""
    found = Finding.of(fields)
    return found.signed_message or found.message, found.signed_place


def cause_in(fields: Mapping[str, Any]) -> Cause:
    """Return the cause of one finding."""
    found = Finding.of(fields)
    rough = rough_cause_in(found)
    message = found.signed_message or rough.message
    return msgspec.structs.replace(rough, message=message, place=found.signed_place)


def rough_cause_in(fields: Mapping[str, Any]) -> Cause:
    """Return the cause of one finding with the line that the program printed, and no location."""
    found = Finding.of(fields)
    anomaly, message = found.signed_as or found.invariant, found.message
    if not anomaly:
        # Its author's words are all that tells it from the other findings of its checker.
        message = message or without_particulars(found.what.partition("\n")[0])
    # A program that refuses to start has one bug, whether a kill or a power loss came before.
    code_point = "" if anomaly == _EXIT else found.crash_point
    return Cause(found.checker, anomaly or UNNAMED, code_point, message)
