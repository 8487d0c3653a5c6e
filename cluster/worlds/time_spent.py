"""Measures how the time of a run divides into activities, such as starts, load and waits for
failovers. A search that runs out of its budget uses that to advise what to shorten. Pure.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Final

SPENT: Final = "spent_ms"
"""The fact of a run in real time that has the milliseconds of each activity."""

FIRST_START: Final = "the start of the nodes"
LOAD: Final = "load and faults"
RECOVERIES: Final = "waits for restarts and failovers"
BACKLOG: Final = "waits for earlier work"
ENDING: Final = "the last reads"
LATE_EFFECTS: Final = "the watch for late effects"

_REMEDIES: Final = {
    LOAD: "a lower --time-limit",
    BACKLOG: "a lower --rate or a shorter lease",
    LATE_EFFECTS: "a short lease with its settle_s",
}


class TimeSpent:
    """The time of each activity. A run does one thing at a time, and begins with its load.

    A simulation gives no clock: its seconds cost no budget, and to read them changes the run.
    """

    def __init__(self, now_ns: Callable[[], int] = lambda: 0) -> None:
        self._now_ns = now_ns
        self._total_ns: Counter[str] = Counter()
        self._activity, self._since_ns = LOAD, 0

    def turn_to(self, activity: str) -> None:
        """Count the time from now on for `activity`."""
        now_ns = self._now_ns()
        self._total_ns[self._activity] += now_ns - self._since_ns
        self._activity, self._since_ns = activity, now_ns

    @contextmanager
    def on(self, activity: str) -> Iterator[None]:
        """Count the time of the block for `activity`."""
        before = self._activity
        self.turn_to(activity)
        try:
            yield
        finally:
            self.turn_to(before)

    def totals_ms(self, first_start_ns: int) -> dict[str, int]:
        """Return the fact `SPENT`."""
        self.turn_to(self._activity)
        totals_ns = {FIRST_START: first_start_ns, **self._total_ns}
        return {activity: time_ns // 1_000_000 for activity, time_ns in totals_ns.items()}


def describe_longest(spent: Mapping[str, float]) -> str:
    """Say which activity took longest, and what would shorten it; ``""`` if that is not known."""
    if not any(spent.values()):
        return ""
    return _describe(spent, max(spent, key=spent.__getitem__))


def describe_long_wait(spent: Mapping[str, float]) -> str:
    """Say the same of the longest activity beside the load, if it took a quarter of the time."""
    long = [
        activity
        for activity in spent
        if activity != LOAD and 4 * spent[activity] > sum(spent.values())
    ]
    return _describe(spent, max(long, key=spent.__getitem__)) if long else ""


def _describe(spent: Mapping[str, float], activity: str) -> str:
    text = f"{100 * spent[activity] / sum(spent.values()):.0f} % of the time went into {activity}"
    return f"{text}; {_REMEDIES[activity]} shortens that" if activity in _REMEDIES else text
