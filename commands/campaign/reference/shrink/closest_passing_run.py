"""Find the passing run that is most similar to a failing one, and the point where the two differ.

The candidates leave out one operation, one fault or the seeded bug. Of those that pass, the closest
has the longest common beginning of the trace: nothing before the first difference can explain the
failure.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import islice

import msgspec

from reprise.cluster.trace import Event
from reprise.commands.campaign.reference.simulation import simulate
from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.shrink.passes import singles_left_out
from reprise.commands.campaign.shrink.recorded_schedule import RecordedSchedule, scenario_of
from reprise.harness.errors import RunStuck, UserMistake
from reprise.harness.records.shrunk import ClosestPassingRun

SIBLINGS_MAX = 48
COMMON_SHOWN, AFTER_SHOWN = 6, 12
"""Number of events kept from before the first difference, and from each run after it."""


def find_closest_passing_run(
    schedule: RecordedSchedule, failing: Finished, over: Callable[[], bool]
) -> tuple[ClosestPassingRun, Finished] | None:
    """Return the closest passing run to `failing`, a run of `schedule`, with its details; None if
    every candidate fails.

    `over()` ends the search early with the best result so far.
    """
    best: tuple[int, str, Finished] | None = None
    passed = 0
    for left_out, other in islice(_siblings(schedule), SIBLINGS_MAX):
        if over() and passed:
            break
        try:
            finished = simulate(scenario_of(other))
        except (RunStuck, UserMistake):
            continue
        if finished.results.valid is False:
            continue
        passed += 1
        same = _same(failing.trace, finished.trace)
        if best is None or same > best[0]:
            best = same, left_out, finished
    return None if best is None else (_sibling(failing, *best, passed), best[2])


def _siblings(schedule: RecordedSchedule) -> Iterator[tuple[str, RecordedSchedule]]:
    if schedule.scenario.bug:
        clean = msgspec.structs.replace(schedule.scenario, bug="")
        yield (
            f"the seeded bug {schedule.scenario.bug}",
            msgspec.structs.replace(schedule, scenario=clean),
        )
    yield from singles_left_out(schedule)


def _sibling(
    failing: Finished, same: int, left_out: str, passing: Finished, passed: int
) -> ClosestPassingRun:
    here, there = (
        list(trace[same : same + AFTER_SHOWN]) for trace in (failing.trace, passing.trace)
    )
    return ClosestPassingRun(
        left_out=left_out,
        valid=passing.results.valid,
        same=same,
        parted_at_ns=min([event.at_ns for event in (*here[:1], *there[:1])], default=-1),
        common=list(failing.trace[max(0, same - COMMON_SHOWN) : same]),
        here=here,
        there=there,
        siblings=passed,
    )


def _same(first: Sequence[Event], second: Sequence[Event]) -> int:
    """Return the number of equal events at the beginning."""
    pairs = enumerate(zip(first, second, strict=False))
    return next((position for position, (a, b) in pairs if a != b), min(len(first), len(second)))
