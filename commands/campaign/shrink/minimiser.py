"""Apply passes and sweeps until nothing more can be left out. Decides what to try; runs nothing
itself.

Candidates are tried with the schedule's own seed first. When no pass helps any more, each candidate
is tried with a few other seeds as well: leaving something out shifts all later draws of the
network, so a failure may disappear by chance only.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Protocol

from commands.campaign.shrink.descent import descend
from commands.campaign.shrink.passes import LAST, PASSES, Pass, Sweep, with_seeds
from commands.campaign.shrink.recorded_schedule import RecordedSchedule

SEEDS = (1, 4, 16)
"""Number of seeds for each candidate, round by round."""


class TryCandidates(Protocol):
    """Tries candidates and returns the first that fails alike, None if there is none."""

    def __call__(self, candidates: Iterable[RecordedSchedule]) -> RecordedSchedule | None:
        """See the class."""


def minimise(
    schedule: RecordedSchedule, ask: TryCandidates, found: Callable[[RecordedSchedule], None]
) -> RecordedSchedule:
    """Return the smallest schedule that the passes reach from `schedule`, which fails.

    `found(schedule)` is called with every smaller one. Exceptions of `ask` end the reduction.
    """
    for seeds in SEEDS:
        schedule = _repeat_passes(schedule, PASSES, _with_more_seeds(ask, seeds), found)
    return _repeat_passes(schedule, LAST, ask, found)


def _repeat_passes(
    schedule: RecordedSchedule,
    passes: Iterable[Pass | Sweep],
    ask: TryCandidates,
    found: Callable[[RecordedSchedule], None],
) -> RecordedSchedule:
    """Apply `passes` repeatedly until a whole round changes nothing."""
    while True:
        before = schedule
        for reduction in passes:
            if isinstance(reduction, Sweep):
                schedule = _apply_sweep(schedule, reduction, ask, found)
            else:
                schedule = _apply_pass(schedule, reduction, ask, found)
        if schedule == before:
            return schedule


def _apply_pass(
    schedule: RecordedSchedule,
    reduction: Pass,
    ask: TryCandidates,
    found: Callable[[RecordedSchedule], None],
) -> RecordedSchedule:
    def smaller(old: RecordedSchedule) -> list[RecordedSchedule]:
        return [new for new in reduction(old) if new != old]

    return descend(schedule, smaller, ask, found)


def _apply_sweep(
    schedule: RecordedSchedule,
    sweep: Sweep,
    ask: TryCandidates,
    found: Callable[[RecordedSchedule], None],
) -> RecordedSchedule:
    """Leave out halves, quarters ... single parts, for each size once from the end to the
    beginning.
    """
    size = (sweep.count(schedule) + 1) // 2
    while size >= 1:
        end = sweep.count(schedule)
        while end > 0:
            starts = [max(0, start) for start in range(end - size, -size, -size)]
            candidates = [
                (start, sweep.without(schedule, slice(start, min(start + size, end))))
                for start in starts
            ]
            smaller = ask([candidate for _, candidate in candidates])
            if smaller is None:
                break
            end = _start_of(candidates, smaller)
            schedule = smaller
            found(schedule)
        size //= 2
    return schedule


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
        variant for schedule in candidates for variant in with_seeds(schedule, seeds)
    )
