"""Views of a trace that several checkers need, each computed once per trace.

A run has thousands of events and a dozen checkers, and a search must check it within milliseconds.
A checker that needs only restarts and faults should therefore not scan the whole trace.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import wraps
from typing import TypeVar

from reprise.cluster.trace import Appended, Applied, Committed, Event, Reported

View = TypeVar("View")


def once_per_trace(derive: Callable[[Sequence[Event]], View]) -> Callable[[Sequence[Event]], View]:
    """Make `derive` remember its result for the last trace, because several checkers ask for the
    same one in a row.
    """
    memory: list[tuple[Sequence[Event], int, View]] = []

    @wraps(derive)
    def remembered(trace: Sequence[Event]) -> View:
        if not memory or memory[0][0] is not trace or memory[0][1] != len(trace):
            memory[:] = [(trace, len(trace), derive(trace))]
        return memory[0][2]

    return remembered


_FREQUENT = frozenset({Appended, Applied, Committed, Reported})


@once_per_trace
def rare_events(trace: Sequence[Event]) -> list[Event]:
    """Return all events, in order, except those that every single log entry causes."""
    return [event for event in trace if type(event) not in _FREQUENT]
