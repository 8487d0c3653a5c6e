"""Let a search cut off the run of this process, which then ends early and is still judged.

A process carries out one run at a time, so the time of the cut belongs to the process, as the
listeners of `commands.campaign.run.stages` do.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from math import inf
from typing import Final, TypeVar

import msgspec

from commands.campaign.run.shared_plan import Planned
from commands.campaign.run.stages import StageTimes, listening
from harness.checkers.run.cut_off import Unfinished, Wait
from harness.verdict import safety_checkers

LOOK_S: Final = 0.05
"""How often a run in real time looks whether its time is up."""

AnyPlan = TypeVar("AnyPlan", bound=Planned)


class CutOff(Exception):
    """Ends a run whose time is up; its history so far is judged."""


class _Cut(msgspec.Struct):
    end_s: float
    is_first: bool
    times: StageTimes


_cuts: list[_Cut] = []
_is_asked: list[bool] = []


@contextmanager
def cutting_off(end_s: float, *, is_first: bool) -> Iterator[None]:
    """Cut off the run in the block at `end_s` (`time.time`), or at `cut_now`. `is_first` says
    whether it is the first run of its search.
    """
    _cuts.append(cut := _Cut(end_s, is_first, StageTimes()))
    try:
        with listening(cut.times.add):
            yield
    finally:
        _cuts.pop()


def cut_now() -> None:
    """Cut off the run of this process, also if it has not begun. A signal handler may call this."""
    _is_asked.append(True)


def may_be_cut() -> bool:
    """Return whether the run of this process belongs to a search."""
    return bool(_cuts)


def cut_time_s() -> float:
    """Return when (`time.time`) the run of this process is cut off; infinite for never."""
    if not _cuts:
        return inf
    return 0.0 if _is_asked else _cuts[-1].end_s


def is_cut() -> bool:
    """Return whether the time is up."""
    return may_be_cut() and time.time() >= cut_time_s()


def cut_words(spent: str, *, is_first: bool) -> str:
    """Say that a run was cut off, and what it has `spent` its time on."""
    spent = f" ({spent})" if spent else ""
    if not is_first:
        return f"the search ended before this run had a result{spent}"
    return (
        f"the time was up before the first run had a result{spent}; "
        "give more (--budget), or make the runs shorter (--time-limit)"
    )


def for_safety(plan: AnyPlan, wait: Wait | None = None) -> AnyPlan:
    """Return `plan` for a run that was cut off during `wait`: it cannot pass, and keeps only the
    checkers that need no end of the run.
    """
    cut, now_s = _cuts[-1], time.time()
    words = cut_words(cut.times.words(now_s), is_first=cut.is_first and now_s >= cut.end_s)
    kept = safety_checkers(plan.test.checkers)
    test = msgspec.structs.replace(plan.test, checkers=(Unfinished(words, wait), *kept), stimuli={})
    return msgspec.structs.replace(plan, test=test)
