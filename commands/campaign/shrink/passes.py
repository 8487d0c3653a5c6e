"""The *passes* of shrinking, which reduce the schedule (operations and faults) of a failing run.
Each takes a schedule and yields smaller ones, the largest reduction first.

`minimiser` takes the first that still fails alike and applies the pass again. Every candidate is
smaller by the measure of its pass (fewer parts or nodes, simpler options, less time, shorter
numbers), so this ends. Sources: delta debugging (Zeller & Hildebrandt 2002) for leaving out ranges;
Hypothesis for lowering what cannot be left out.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Any, TypeVar

import msgspec
from msgspec.structs import replace

from reprise.commands.campaign.shrink.episode_passes import acting_steps, without_acting_steps
from reprise.commands.campaign.shrink.recorded_schedule import RecordedSchedule, moment_s
from reprise.commands.campaign.shrink.smaller_scenarios import with_fewer_nodes
from reprise.harness.fault_names import fault_name
from reprise.harness.list_shrinking import without
from reprise.harness.scenario import At, ExactFault
from reprise.nemesis.episodes.steps import with_fewer_steps
from reprise.workloads.exact import ExactStep

Pass = Callable[[RecordedSchedule], Iterator[RecordedSchedule]]
One = TypeVar("One")

CALM: dict[str, Any] = {
    "loss_percent": 0,
    "duplication_percent": 0,
    "delay_min_ms": 1,
    "delay_max_ms": 1,
    "poison": "none",
    "aimed_kill": False,
    "aimed_power_loss": False,
    "rollback": "at-once",
    "halt_strike": "none",
    "insists": False,
    "log_entries_kept": 0,
    "snapshot_threshold": 64,
    "durability": "data",
}
"""Option -> its simplest value; an option that the scenario does not have stays absent."""

GAPS_S = (0.05, 0.2, 0.5, 1.0)
"""Lengths to which a pause is shortened."""

DIGITS = (1, 2, 3, 4)
"""Decimal places of seconds, for times that are easy to read."""

LOWER: dict[str, tuple[Any, ...]] = {
    "again": (False,),
    "nth": (1,),
    "around_leader": (False,),
    "grudge": ("isolate-one", "halves"),
    "stall_ns": (0,),
    "duration_ns": (100_000_000, 500_000_000, 1_000_000_000),
}
"""Argument of a fault -> simpler values, the simplest first."""


def calmer(schedule: RecordedSchedule) -> Iterator[RecordedSchedule]:
    """Give options their simplest values: all at once, then those of the links, then one by one."""
    options = schedule.scenario.options
    changeable = [
        name for name, value in CALM.items() if name in options and options[name] != value
    ]
    links = [name for name in changeable if name.startswith(("loss", "duplication", "delay"))]
    groups = [changeable, links, *[[name] for name in changeable if name != "delay_min_ms"]]
    for group in groups:
        if group:
            calm = options | {name: CALM[name] for name in group}
            yield replace(schedule, scenario=replace(schedule.scenario, options=calm))


class Sweep(msgspec.Struct, frozen=True):
    """Parts that can be left out: how many a schedule has, and the schedule without a range of
    them.
    """

    count: Callable[[RecordedSchedule], int]
    without: Callable[[RecordedSchedule, slice], RecordedSchedule]


def _without_window(schedule: RecordedSchedule, gone: slice) -> RecordedSchedule:
    """Leave out all operations and faults in a range of time."""
    moments = sorted([*map(_order, schedule.steps), *map(_order, schedule.faults)])[gone]
    low, high = moments[0], moments[-1]
    steps = tuple([step for step in schedule.steps if not low <= _order(step) <= high])
    faults = tuple([fault for fault in schedule.faults if not low <= _order(fault) <= high])
    return replace(schedule, steps=steps, faults=faults)


def _without_faults(schedule: RecordedSchedule, gone: slice) -> RecordedSchedule:
    return replace(schedule, faults=tuple(without(schedule.faults, gone)))


def _without_steps(schedule: RecordedSchedule, gone: slice) -> RecordedSchedule:
    return replace(schedule, steps=tuple(without(schedule.steps, gone)))


WINDOWS = Sweep(lambda schedule: len(schedule.steps) + len(schedule.faults), _without_window)
FAULTS = Sweep(lambda schedule: len(schedule.faults), _without_faults)
STEPS = Sweep(lambda schedule: len(schedule.steps), _without_steps)
EPISODE_STEPS = Sweep(lambda schedule: len(acting_steps(schedule)), without_acting_steps)


def fewer_kinds(schedule: RecordedSchedule) -> Iterator[RecordedSchedule]:
    """Leave out all operations of one kind, such as all reads. They stand between the others, so a
    sweep would have to find them one by one.
    """
    for f in dict.fromkeys(step.f for step in schedule.steps):
        yield replace(schedule, steps=tuple(step for step in schedule.steps if step.f != f))


def fewer_nodes(
    schedule: RecordedSchedule, sizes: Sequence[int] = ()
) -> Iterator[RecordedSchedule]:
    """Use one of the `sizes` of a system, or fewer nodes of the reference cluster, spares first."""
    scenario = schedule.scenario
    options = {**scenario.options}
    spares = 0 if sizes else options.pop("spares", 0)
    whole = replace(scenario, nodes=scenario.nodes + spares, faults=[*schedule.faults])
    for reduced in with_fewer_nodes(whole, [scenario.nodes] if spares else sizes or (1, 2, 3, 4)):
        smaller = replace(scenario, nodes=reduced.nodes, options=options)
        yield replace(schedule, scenario=smaller, faults=tuple(reduced.faults))


def fewer_clients(schedule: RecordedSchedule) -> Iterator[RecordedSchedule]:
    """Use fewer clients: one for all operations, then consecutive numbers, then each client
    replaced by the first.
    """
    used = sorted({step.client for step in schedule.steps})
    consecutive = {client: index for index, client in enumerate(used)}
    if len(used) > 1:
        yield _with_clients(schedule, dict.fromkeys(used, 0))
    if schedule.scenario.concurrency > max(1, len(used)):
        yield _with_clients(schedule, consecutive)
    for client in used[1:]:
        merged = {number: 0 if number == client else number for number in used}
        yield _with_clients(schedule, merged)


def shorter_values(schedule: RecordedSchedule) -> Iterator[RecordedSchedule]:
    """Shorten transactions: a value that is a list of lists loses one of them, but never
    the last.
    """
    for position, step in enumerate(schedule.steps):
        parts = step.value
        if (
            isinstance(parts, list)
            and len(parts) > 1
            and all(isinstance(part, list) for part in parts)
        ):
            for left_out in range(len(parts) - 1, -1, -1):
                shorter = replace(step, value=parts[:left_out] + parts[left_out + 1 :])
                yield replace(schedule, steps=_put(schedule.steps, position, shorter))


def plainer_faults(schedule: RecordedSchedule) -> Iterator[RecordedSchedule]:
    """Give arguments of faults simpler values: the first occurrence, no repetition, a short time,
    the simplest partition.
    """
    for position, fault in enumerate(schedule.faults):
        for shorter in with_fewer_steps(fault.value):
            yield replace(
                schedule, faults=_put(schedule.faults, position, replace(fault, value=shorter))
            )
        for name, values in LOWER.items():
            now = fault.value.get(name)
            for value in values:
                if now is None or now == value:
                    break
                if isinstance(value, int) and not isinstance(value, bool) and now < value:
                    break
                plainer = replace(fault, value={**fault.value, name: value})
                yield replace(schedule, faults=_put(schedule.faults, position, plainer))


def less_time(schedule: RecordedSchedule) -> Iterator[RecordedSchedule]:
    """Shorten pauses: all of them, then one by one."""
    moments = sorted(
        {
            0.0,
            *[step.at_s for step in schedule.steps if not step.last],
            *map(moment_s, schedule.faults),
        }
    )
    gaps = list(pairwise(moments))
    for gap_s in GAPS_S:
        if any(after - before > gap_s + 1e-6 for before, after in gaps):
            yield _moved(schedule, _squeezed(moments, gap_s))
    for number, (before, after) in enumerate(gaps):
        for gap_s in GAPS_S:
            if after - before > 1.5 * gap_s:
                less_s = after - before - gap_s
                later = moments[number + 1 :]
                yield _moved(schedule, {moment: moment - less_s for moment in later})
                break


def from_time(schedule: RecordedSchedule, start_s: float, lead_s: float) -> RecordedSchedule:
    """Return what comes from `start_s` on, with `lead_s` of operations before it."""
    less_s = max(0.0, start_s - lead_s)
    steps = tuple(step for step in schedule.steps if step.last or step.at_s >= less_s)
    faults = tuple(fault for fault in schedule.faults if moment_s(fault) >= start_s)
    moments = [*(step.at_s for step in steps), *map(moment_s, faults)]
    earlier = {moment: round(moment - less_s, 9) for moment in moments}
    return _moved(replace(schedule, steps=steps, faults=faults), earlier)


def rounder(schedule: RecordedSchedule) -> Iterator[RecordedSchedule]:
    """Round times: all of them, then one by one."""
    moments = sorted({*[step.at_s for step in schedule.steps], *map(moment_s, schedule.faults)})
    for digits in DIGITS:
        yield _moved(schedule, {moment: round(moment, digits) for moment in moments}, last=True)
    for moment in moments:
        for digits in DIGITS:
            if round(moment, digits) == moment:
                break
            yield _moved(schedule, {moment: round(moment, digits)}, last=True)


def same_seed_zero(schedule: RecordedSchedule) -> Iterator[RecordedSchedule]:
    """Use the seed 0."""
    if schedule.scenario.seed:
        yield _with_seed(schedule, 0)


PASSES: tuple[Pass | Sweep, ...] = (
    calmer,
    WINDOWS,
    FAULTS,
    EPISODE_STEPS,
    STEPS,
    fewer_nodes,
    fewer_clients,
    shorter_values,
    plainer_faults,
    less_time,
)
"""The passes in order: those that make later runs cheaper come first."""

LAST: tuple[Pass, ...] = (less_time, rounder, same_seed_zero)
"""Passes that only make the result easier to read."""


def singles_left_out(schedule: RecordedSchedule) -> Iterator[tuple[str, RecordedSchedule]]:
    """Yield the schedule without each single fault and operation, with a description of what was
    left out.
    """
    for position, fault in enumerate(schedule.faults):
        rest = _without_faults(schedule, slice(position, position + 1))
        yield fault_words(fault), rest
    for position, step in enumerate(schedule.steps):
        when = "after the healing" if step.last else f"at {step.at_s:g} s"
        rest = _without_steps(schedule, slice(position, position + 1))
        yield f"the operation {step.f} {when}", rest


def fault_words(fault: ExactFault) -> str:
    """Return how a page names a fault that was left out."""
    return f"the fault {fault_name(fault.f)} at {moment_s(fault):g} s"


def with_seeds(schedule: RecordedSchedule, seeds: int) -> Iterator[RecordedSchedule]:
    """Yield the schedule with its own seed, then with others, `seeds` in all."""
    yield schedule
    for seed in range(1, seeds):
        yield _with_seed(schedule, seed)


def _put(items: tuple[One, ...], position: int, item: One) -> tuple[One, ...]:
    return (*items[:position], item, *items[position + 1 :])


def _order(part: ExactStep | ExactFault) -> tuple[bool, float]:
    """Return the position of a step or fault in the schedule; last steps come after everything
    else.
    """
    return (part.last, part.at_s) if isinstance(part, ExactStep) else (False, moment_s(part))


def _squeezed(moments: Sequence[float], gap_s: float) -> dict[float, float]:
    """Return the new time of each moment when no pause is longer than `gap_s`."""
    moved, now = {0.0: 0.0}, 0.0
    for before, after in pairwise(moments):
        now += min(after - before, gap_s)
        moved[after] = now
    return moved


def _moved(
    schedule: RecordedSchedule, moved: Mapping[float, float], *, last: bool = False
) -> RecordedSchedule:
    """Return the schedule with new times, sorted again. Times of last steps change only with
    `last`.
    """
    steps = [
        replace(step, at_s=moved.get(step.at_s, step.at_s)) if last or not step.last else step
        for step in schedule.steps
    ]
    faults = [
        replace(fault, when=At(time_s=moved.get(moment_s(fault), moment_s(fault))))
        for fault in schedule.faults
    ]
    return replace(
        schedule, steps=tuple(sorted(steps, key=_order)), faults=tuple(sorted(faults, key=_order))
    )


def _with_clients(schedule: RecordedSchedule, clients: Mapping[int, int]) -> RecordedSchedule:
    steps = tuple([replace(step, client=clients[step.client]) for step in schedule.steps])
    concurrency = max(clients.values(), default=0) + 1
    scenario = replace(schedule.scenario, concurrency=concurrency)
    return replace(schedule, scenario=scenario, steps=steps)


def _with_seed(schedule: RecordedSchedule, seed: int) -> RecordedSchedule:
    return replace(schedule, scenario=replace(schedule.scenario, seed=seed))
