"""End a run early when the time budget of its search is used up. Such a run is *cut off*: the
history so far is still checked for violations, but the run cannot pass.

A process carries out one run at a time, so the time of the cut belongs to the process, as the
listeners of `commands.campaign.run.stages` do.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from ctypes import c_bool
from math import ceil, inf
from typing import Final, TypeVar

import msgspec

from reprise.cluster.worlds.time_spent import describe_longest
from reprise.commands.campaign.run.shared_plan import PlannedTest
from reprise.commands.campaign.run.stages import StageTimes, listening
from reprise.harness.checkers.run.cut_off import OpenWait, Unfinished
from reprise.harness.verdict import safety_checkers

LOOK_S: Final = 0.05
"""How often a run in real time looks whether its time is up."""

_USUAL_REST_S: Final = 90.0
_WAITS: Final = 3
"""A run may wait for a recovery and for earlier work after its faults, after its closing crash, and
once more for late effects.
"""

AnyPlan = TypeVar("AnyPlan", bound=PlannedTest)

STOP_FLAG: Final[ContextVar[c_bool | None]] = ContextVar("stop_flag", default=None)
"""In a worker: the flag that its executor sets when it needs no more results."""


class OutOfTime(Exception):
    """The time is up, or the result is no longer needed. A run that `is_cut` catches this, and has
    its history so far judged; any other work is given up.
    """


class _Cut(msgspec.Struct):
    end_s: float
    is_first: bool
    times: StageTimes
    stop_flag: c_bool | None


_cuts: list[_Cut] = []


def give_up_at(end_s: float = inf) -> None:
    """Raise OutOfTime from `end_s` (`time.time`) on, or if the executor has stopped this call."""
    if time.time() >= end_s or STOP_FLAG.get():
        raise OutOfTime


@contextmanager
def cutting_off(end_s: float, *, is_first: bool, when_stopped: bool = False) -> Iterator[None]:
    """Cut off the run in the block at `end_s` (`time.time`), and perhaps `when_stopped` by the
    executor. `is_first` says whether it is the first run of its search.
    """
    cut = _Cut(end_s, is_first, StageTimes(), STOP_FLAG.get() if when_stopped else None)
    _cuts.append(cut)
    try:
        with listening(cut.times.add):
            yield
    finally:
        _cuts.pop()


def may_be_cut() -> bool:
    """Return whether the run of this process belongs to a search."""
    return bool(_cuts)


def cut_time_s() -> float:
    """Return when (`time.time`) the run of this process is cut off; infinite for never."""
    if not _cuts:
        return inf
    return 0.0 if _cuts[-1].stop_flag else _cuts[-1].end_s


def is_cut() -> bool:
    """Return whether the time is up."""
    return may_be_cut() and time.time() >= cut_time_s()


def budget_for_a_run(spent_s: float, rest_s: float = _USUAL_REST_S) -> str:
    """Return a budget for a first run that has `spent_s`, and may need `rest_s` from its start on.

    A search may start the nodes twice before the run that counts.
    """
    return f"{ceil((3 * spent_s + rest_s) / 60)}m"


def cut_off_message(spent: str, *, is_first: bool, budget: str, longest: str = "") -> str:
    """Say that a run was cut off, what it has `spent` its time on, and on what `longest`. A first
    run needs this `budget`.
    """
    spent = f" ({spent})" if spent else ""
    if not is_first:
        return f"the search ended before this run had a result{spent}"
    message = f"the time was up before the first run had a result{spent}; give it --budget {budget}"
    return f"{message}. {longest}" if longest else message


def for_safety(
    plan: AnyPlan,
    wait: OpenWait | None = None,
    *,
    overdue: str = "",
    spent: Mapping[str, float] | None = None,
) -> AnyPlan:
    """Return `plan` for a run that was cut off during `wait`: it cannot pass, and keeps only the
    checkers that need no end of the run. It may know better than its stages how it has `spent`
    its time, and which work is `overdue`.
    """
    cut, now_s = _cuts[-1], time.time()
    rest_s = plan.scenario.time_limit_s + _WAITS * plan.patience_s
    message = cut_off_message(
        cut.times.describe(now_s),
        budget=budget_for_a_run(sum(cut.times.seconds(now_s).values()), rest_s),
        is_first=cut.is_first and now_s >= cut.end_s,
        longest=describe_longest(spent or cut.times.seconds(now_s)),
    )
    kept = safety_checkers(plan.test.checkers)
    test = msgspec.structs.replace(
        plan.test, checkers=(Unfinished(message, wait, overdue), *kept), stimuli={}
    )
    return msgspec.structs.replace(plan, test=test)
