"""Parses durations as users write them on the command line, in plans and in compose files."""

import math

import durationpy

from reprise.cluster.long_waits import WAIT_S_MAX

_DAY_S = 24 * 3600


def seconds_in(text: str) -> float:
    """Return the seconds in ``90``, ``500ms``, ``1h30m`` or ``2d``. Raises ValueError."""
    with_unit = f"{text}s" if text.replace(".", "", 1).isdigit() else text
    try:
        return float(durationpy.from_str(with_unit).total_seconds())
    except ValueError as error:
        if isinstance(error.__cause__, OverflowError):
            return math.inf
        raise ValueError(f"{text!r} is not a duration; write 90, 500ms, 10m or 1h30m") from None


def positive_seconds_in(text: str) -> float:
    """Like `seconds_in`, for a duration that must be above zero."""
    seconds = seconds_in(text)
    if seconds <= 0:
        raise ValueError(f"{text!r} is not a duration above zero")
    return seconds


def wait_in(text: str) -> float:
    """Like `positive_seconds_in`, for a time that a timer of Linux must be able to wait."""
    seconds = positive_seconds_in(text)
    if seconds > WAIT_S_MAX:
        raise ValueError(f"{text!r} is too long; write {WAIT_S_MAX // _DAY_S}d at most")
    return seconds
