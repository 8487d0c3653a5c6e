"""Apply passes and sweeps until nothing more can be left out. Decides what to try; runs nothing
itself.

Candidates are tried with the schedule's own seed first. When no pass helps any more, each candidate
is tried with a few other seeds as well: leaving something out shifts all later draws of the
network, so a failure may disappear by chance only.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Protocol

from commands.campaign.shrink.passes import LAST, PASSES, Pass, Sweep, with_seeds
from commands.campaign.shrink.recorded_schedule import RecordedSchedule

__all__ = ["SEEDS", "TryCandidates", "minimise"]

SEEDS = (1, 4, 16)
"""Number of seeds for each candidate, round by round."""


class TryCandidates(Protocol):
    """Tries candidates and returns the first that fails alike, None if there is none."""

    def __call__(self, candidates: Iterable[RecordedSchedule]) -> RecordedSchedule | None:
        """See the class."""


def minimise(
    course: RecordedSchedule, ask: TryCandidates, found: Callable[[RecordedSchedule], None]
) -> RecordedSchedule:
    """Return the smallest schedule that the passes reach from `course`, which fails.

    `found(course)` is called with every smaller one. Exceptions of `ask` end the reduction.
    """
    for seeds in SEEDS:
        course = _repeat_passes(course, PASSES, _with_more_seeds(ask, seeds), found)
    return _repeat_passes(course, LAST, ask, found)


def _repeat_passes(
    course: RecordedSchedule,
    passes: Iterable[Pass | Sweep],
    ask: TryCandidates,
    found: Callable[[RecordedSchedule], None],
) -> RecordedSchedule:
    """Apply `passes` repeatedly until a whole round changes nothing."""
    while True:
        before = course
        for reduction in passes:
            if isinstance(reduction, Sweep):
                course = _apply_sweep(course, reduction, ask, found)
            else:
                course = _apply_pass(course, reduction, ask, found)
        if course == before:
            return course


def _apply_pass(
    course: RecordedSchedule,
    reduction: Pass,
    ask: TryCandidates,
    found: Callable[[RecordedSchedule], None],
) -> RecordedSchedule:
    while (smaller := ask([new for new in reduction(course) if new != course])) is not None:
        course = smaller
        found(course)
    return course


def _apply_sweep(
    course: RecordedSchedule,
    sweep: Sweep,
    ask: TryCandidates,
    found: Callable[[RecordedSchedule], None],
) -> RecordedSchedule:
    """Leave out halves, quarters ... single parts, for each size once from the end to the beginning."""
    size = (sweep.count(course) + 1) // 2
    while size >= 1:
        end = sweep.count(course)
        while end > 0:
            starts = [max(0, start) for start in range(end - size, -size, -size)]
            candidates = [
                (start, sweep.without(course, slice(start, min(start + size, end))))
                for start in starts
            ]
            smaller = ask([candidate for _, candidate in candidates])
            if smaller is None:
                break
            end = _start_of(candidates, smaller)
            course = smaller
            found(course)
        size //= 2
    return course


def _start_of(candidates: list[tuple[int, RecordedSchedule]], taken: RecordedSchedule) -> int:
    """Return the start of the range that was left out in `taken`, which may have another seed."""
    return next(
        start
        for start, candidate in candidates
        if (candidate.steps, candidate.faults) == (taken.steps, taken.faults)
    )


def _with_more_seeds(ask: TryCandidates, seeds: int) -> TryCandidates:
    """Return `ask` extended to try every candidate with `seeds` seeds."""
    if seeds == 1:
        return ask

    return lambda candidates: ask(
        variant for course in candidates for variant in with_seeds(course, seeds)
    )
