"""Upgrade the trace events of earlier releases. Pure."""

from typing import Any

_ADDED_FIELDS: dict[tuple[str, int], tuple[int, list[Any]]] = {
    ("committed", 7): (3, [0, 0, []]),
    ("fault", 7): (3, [0]),
    ("installed", 7): (3, [""]),
    ("snapshot", 8): (4, [-1, []]),
    ("snapshot", 9): (5, [[]]),
}
"""(kind, length) of a trace event written by an earlier release -> position and values of the
fields that were added since.
"""


def upgraded_event(event: list[Any]) -> list[Any]:
    """Return a stored event with the fields that were added after it was written."""
    if event and (added := _ADDED_FIELDS.get((event[0], len(event)))):
        place, values = added
        return [*event[:place], *values, *event[place:]]
    return event
