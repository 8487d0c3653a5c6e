"""The moments at which a search with a budget must end. Pure.

A search ends within a tenth of its budget or 5 s, whichever is more. That *slack* is shared: runs
may go on for a part of it, then undo their faults and are judged, and the rest is for the report.
"""

from __future__ import annotations

from math import inf
from typing import Final, NamedTuple

FIRST_RUN_S: Final = 30.0
"""How long the first run of a search may last, however short the budget is."""
_SLACK_SHARE, _SLACK_MIN_S = 0.1, 5.0
_OF_RUNS, _OF_CLEANUP = 0.1, 0.7
_CLEANUP_MAX_S = 20.0


class Budget(NamedTuple):
    """Times are those of `time.time`, which other processes share; infinite without a budget."""

    end_s: float
    first_end_s: float
    """The end for the first run."""
    slack_s: float = inf

    def end_of(self, number: int) -> float:
        """Return the end for the run with this number."""
        return self.end_s if number > 0 else self.first_end_s

    @property
    def cut_s(self) -> float:
        """When runs in real time are cut off."""
        return self.end_s + _OF_RUNS * self.slack_s

    @property
    def cleanup_s(self) -> float:
        """How long a run that is cut off may take to end and be judged before it is killed."""
        return min(_CLEANUP_MAX_S, _OF_CLEANUP * self.slack_s)


NO_BUDGET: Final = Budget(inf, inf)


def budget_from(now_s: float, budget_s: float | None, spent_s: float = 0.0) -> Budget:
    """Return the budget of a search that goes on at `now_s`, and has used `spent_s` before."""
    if budget_s is None:
        return NO_BUDGET
    end_s = now_s + budget_s - spent_s
    return Budget(end_s, max(end_s, now_s + FIRST_RUN_S), slack_of(budget_s))


def slack_of(budget_s: float) -> float:
    """Return by how much a budget may be exceeded."""
    return max(_SLACK_MIN_S, _SLACK_SHARE * budget_s)
