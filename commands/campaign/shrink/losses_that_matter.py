"""Find out which of the unsynced writes and changes of names that power losses dropped are needed
for a simulated failure. That tells the user which fsync is missing.

The seed runs again with everything kept. If it passes then, it runs with only half of the kinds of
files and names lost, and so on. Each loss that is named has thus been seen to fail. If power losses
have left zeros, it also runs on disks that leave none.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from functools import partial

from msgspec.structs import replace

from reprise.cluster.trace import Event, WorkLost, ZerosLeft
from reprise.cluster.worlds.disks.file_kinds import file_kind
from reprise.cluster.worlds.disks.mounted.backing import Losable
from reprise.commands.campaign.run.cutting_off import OutOfTime, give_up_at
from reprise.commands.campaign.systems.simulation import simulate_system
from reprise.harness.checkers.run.circumstances import UNSYNCED
from reprise.harness.errors import HarnessError
from reprise.harness.list_shrinking import shrink_list
from reprise.harness.records.failure_cause import fails_for, main_cause
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder

RERUNS_MAX, TIME_MAX_S = 8, 60.0
NONE_NEEDED = "none; it also fails if power losses keep everything"
NEEDS_ZEROS = "it needs zeros in place of unsynced bytes, as ext4 leaves them (see --no-zeros)"
_SHOWN = 3

Rerun = Callable[[Sequence[Losable]], Sequence[Event] | None]
"""Runs the seed with only these losses; returns its trace if it fails alike."""


def losses_that_matter(scenario: Scenario, run: RunFolder, until: float) -> str:
    """Return the needed losses of the stored `run` of `scenario` in words; ``""`` if they are not
    known at the time `until` (`time.time`), or after `TIME_MAX_S`.
    """
    results = run.read_results()
    cause, trace = main_cause(results), run.read_trace()
    may_explain = any(found.get(UNSYNCED) for found in results.evidence) or any(
        isinstance(event, WorkLost) and event.names for event in trace
    )
    has_zeros = any(isinstance(event, ZerosLeft) for event in trace)
    if cause is None or not (may_explain or has_zeros):
        return ""
    interrupt = partial(give_up_at, min(until, time.time() + TIME_MAX_S))

    def rerun(losable: Sequence[Losable]) -> Sequence[Event] | None:
        interrupt()
        finished = simulate_system(scenario, interrupt=interrupt, loses_only=tuple(losable))
        if finished.results.valid == "unknown" and not losable:
            raise OutOfTime  # it does not show that the losses matter
        return finished.trace if fails_for(cause, finished.results, finished.history) else None

    def is_gone_without_zeros() -> bool:
        interrupt()
        finished = simulate_system(replace(scenario, zeros=False), interrupt=interrupt)
        if finished.results.valid == "unknown":
            raise OutOfTime
        return not fails_for(cause, finished.results, finished.history)

    try:
        if not any(_losses(trace)):
            return NEEDS_ZEROS if is_gone_without_zeros() else ""
        losses = needed_losses(trace, rerun)
        needs_zeros = has_zeros and losses != NONE_NEEDED and is_gone_without_zeros()
    except (OutOfTime, HarnessError):
        return ""
    return f"{losses}; {NEEDS_ZEROS}" if needs_zeros else losses


def needed_losses(trace: Sequence[Event], rerun: Rerun) -> str:
    """Return in words which of the losses in the `trace` of a failure it needs. Pure."""
    if rerun([]) is not None:
        return NONE_NEEDED
    kinds = [*dict.fromkeys(kind for kind, _ in _losses(trace))]
    traces: dict[tuple[Losable, ...], Sequence[Event] | None] = {}

    def fails(some: list[Losable]) -> bool:
        if some and tuple(some) not in traces and len(traces) < RERUNS_MAX:
            traces[tuple(some)] = rerun(some)
        return traces.get(tuple(some)) is not None

    kinds = shrink_list(kinds, fails)
    trace = traces.get(tuple(kinds)) or trace
    lost = [*dict.fromkeys(description for kind, description in _losses(trace) if kind in kinds)]
    more = f", and {len(lost) - _SHOWN} more" if lost[_SHOWN:] else ""
    return f"{', '.join(lost[:_SHOWN])}{more}; with everything kept, this failure is gone"


def _losses(trace: Sequence[Event]) -> Iterator[tuple[Losable, str]]:
    """Yield each loss with its kind and in words, those of bytes first."""
    events = [event for event in trace if isinstance(event, WorkLost)]
    for event in events:
        for path, first, end in event.files:
            description = f"write {path}[{first}+{end - first}] on {event.node}"
            yield ("bytes", file_kind(path)), description
    for event in events:
        for path in event.names:
            kind = file_kind(path.rpartition("/")[2])
            description = (
                f"the change of the name {path} on {event.node} (its folder was not fsynced)"
            )
            yield ("name", kind), description
