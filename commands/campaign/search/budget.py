"""Compute from the time budget of a search when its runs are cut off, and when it must be over.
Pure.

A search ends within a tenth of its budget or 5 s, whichever is more. That *slack* is shared: runs
may go on for a part of it, then undo their faults and are judged, and the rest is for the report.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from math import inf
from typing import Any, Final, NamedTuple

from reprise.harness.checkers.run.episode_facts import LAST_EPISODE
from reprise.harness.generator import SECOND_NS
from reprise.harness.scenario import Scenario

FIRST_RUN_S: Final = 30.0
"""How long the first run of a search may last, however short the budget is."""
_SLACK_SHARE, _SLACK_MIN_S = 0.1, 5.0
_OF_RUNS, _OF_CLEANUP = 0.1, 0.7
_CLEANUP_MAX_S = 20.0
BESIDES_LOAD_S: Final = 6.0
"""How much longer than its load a run in real time takes, until that was measured."""
WINDING_DOWN: Final = 2.0
"""A run with episodes gets so many times `besides_load_s` to end: the episode that is under way
still undoes its faults, and a run that is cut off cannot pass.
"""


class SearchBudget(NamedTuple):
    """When a search must end. Times are those of `time.time`, which other processes share; infinite
    without a budget.
    """

    end_s: float
    first_end_s: float
    """The end for the first run, and for disk controls."""
    slack_s: float = inf

    def end_of(self, number: int) -> float:
        """Return the end for the run with this number."""
        return self.end_s if number > 0 else self.first_end_s

    def with_time_for_a_control(self, now_s: float) -> SearchBudget:
        """Return a budget in which a needed run that is due now has the time of a first run."""
        return self._replace(first_end_s=max(self.first_end_s, now_s + FIRST_RUN_S))

    @property
    def cut_s(self) -> float:
        """When runs in real time are cut off."""
        return self.end_s + _OF_RUNS * self.slack_s

    @property
    def cleanup_s(self) -> float:
        """How long a run that is cut off may take to end and be judged before it is killed."""
        return min(_CLEANUP_MAX_S, _OF_CLEANUP * self.slack_s)


NO_BUDGET: Final = SearchBudget(inf, inf)


def budget_from(now_s: float, budget_s: float | None, spent_s: float = 0.0) -> SearchBudget:
    """Return the budget of a search that goes on at `now_s`, and has used `spent_s` before."""
    if budget_s is None:
        return NO_BUDGET
    end_s = now_s + budget_s - spent_s
    return SearchBudget(end_s, max(end_s, now_s + FIRST_RUN_S), slack_of(budget_s))


def slack_of(budget_s: float) -> float:
    """Return by how much a budget may be exceeded."""
    return max(_SLACK_MIN_S, _SLACK_SHARE * budget_s)


def besides_load_s(ran: Scenario, facts: Mapping[str, Any], took_s: float) -> float:
    """Return how much time a run like one that `took_s` needs besides its load.

    The load lasts until the time limit, or until the last episode begins if that is later. A run
    that must end sooner has fewer episodes, but still a last one.
    """
    last_s = float(facts.get(LAST_EPISODE, 0)) / SECOND_NS
    if ran.drawn.entries:  # it ends when these are done
        return took_s - last_s
    return took_s - max(ran.time_limit_s, last_s)


def left_for_load_s(left_s: float, measured_s: Sequence[float]) -> float:
    """Return how long a load may last if its run must be over in `left_s`, and earlier runs have
    needed `measured_s` besides their loads.
    """
    # Some runs wait long for a node, and the others must not be shortened for that.
    usual_s = sorted(measured_s)[len(measured_s) // 4] if measured_s else BESIDES_LOAD_S
    # A short load has no time to give away.
    return round(max(left_s - WINDING_DOWN * usual_s, min(left_s - usual_s, usual_s)), 1)
