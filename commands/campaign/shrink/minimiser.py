"""The strategy for shrinking the schedule (operations and faults) of a failing run: apply *passes*,
which simplify it, and *sweeps*, which leave out ranges, until nothing more can go. Decides what to
try; runs nothing itself.

Candidates are tried with the schedule's own seed first. When no pass helps any more, each candidate
is tried with a few other seeds as well: leaving something out shifts all later draws of the
network, so a failure may disappear by chance only.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from functools import partial

from reprise.commands.campaign.shrink.descent import descend
from reprise.commands.campaign.shrink.passes import LAST, PASSES, Pass, Sweep, with_seeds
from reprise.commands.campaign.shrink.recorded_schedule import RecordedSchedule
from reprise.harness.list_shrinking import shrink_parts

SEEDS = (1, 4, 16)
"""Number of seeds for each candidate, round by round."""

TryCandidates = Callable[[Iterable[RecordedSchedule]], RecordedSchedule | None]
"""Tries candidates and returns the first that fails alike, None if there is none."""


def minimise(
    schedule: RecordedSchedule, ask: TryCandidates, found: Callable[[RecordedSchedule], None]
) -> RecordedSchedule:
    """Return the smallest schedule that the passes reach from `schedule`, which fails.

    `found(schedule)` is called with every smaller one. Exceptions of `ask` end the reduction.
    """

    def take(candidates: Iterable[RecordedSchedule]) -> RecordedSchedule | None:
        if smaller := ask(candidates):
            found(smaller)
        return smaller

    for seeds in SEEDS:
        schedule = repeat_passes(schedule, PASSES, take, seeds)
    return repeat_passes(schedule, LAST, take)


def repeat_passes(
    schedule: RecordedSchedule, passes: Iterable[Pass | Sweep], ask: TryCandidates, seeds: int = 1
) -> RecordedSchedule:
    """Apply `passes`, with so many `seeds` a candidate, until a whole round changes nothing."""

    def first(candidates: Iterable[RecordedSchedule]) -> RecordedSchedule | None:
        return ask(variant for candidate in candidates for variant in with_seeds(candidate, seeds))

    def leave_out(
        sweep: Sweep, whole: RecordedSchedule, ranges: list[slice]
    ) -> tuple[slice, RecordedSchedule] | None:
        candidates = [sweep.without(whole, gone) for gone in ranges]
        if (taken := first(candidates)) is None:
            return None
        parts = [
            (candidate.steps, candidate.faults) for candidate in candidates
        ]  # `taken` may have another seed
        return ranges[parts.index((taken.steps, taken.faults))], taken

    while True:
        before = schedule
        for reduction in passes:
            if isinstance(reduction, Sweep):
                schedule = shrink_parts(schedule, reduction.count, partial(leave_out, reduction))
            else:
                schedule = descend(schedule, partial(_changed, reduction), first)
        if schedule == before:
            return schedule


def _changed(reduction: Pass, old: RecordedSchedule) -> Iterator[RecordedSchedule]:
    return (new for new in reduction(old) if new != old)
