"""Candidates for shrinking a failing run of a system: smaller versions of a scenario whose faults
have exact times. They have fewer workloads and faults, less time, and fewer nodes, clients and
operations. Nothing is run here.

The largest reductions come first, and those that make later runs shorter.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import Any

import msgspec

from reprise.commands.campaign.run.shared_plan import node_names
from reprise.commands.campaign.shrink.recorded_schedule import are_timed, moment_s
from reprise.commands.campaign.systems.joint_scenarios import with_fewer_workloads
from reprise.harness.list_shrinking import shorter_lists
from reprise.harness.scenario import NO_NEMESIS, At, ExactFault, Scenario
from reprise.nemesis.episodes.recording_stages import CRASH_OF_ALL, STAGE, UNDER_LOAD
from reprise.nemesis.episodes.steps import with_fewer_steps

LEAD_S = 1.0
"""Load before the first fault, so that there is something to lose."""
TAIL_S = 1.0
"""Load after the last fault."""
RATE_MIN_HZ = 5.0
SHORTER = 0.9
"""A version that takes more than this share of the time is not worth a run."""


def smaller_scenarios(scenario: Scenario) -> Iterator[Scenario]:
    """Yield smaller versions of `scenario`, in the order in which to try them.

    Partitions are aimed at the leader first: many failures need a leader that is cut off. One
    version differs in nothing else, and is not smaller.
    """
    if aim := scenario.drawn.states:  # each run has many states, so only whole stages are left out
        needed = (UNDER_LOAD, CRASH_OF_ALL, aim.stage)
        stages = [fault for fault in scenario.faults if fault.value.get(STAGE) in needed]
        if stages != scenario.faults:
            yield with_faults(scenario, stages)
        return
    yield from with_fewer_workloads(scenario)
    aimed = msgspec.structs.replace(
        scenario, faults=[_at_leader(fault) for fault in scenario.faults]
    )
    if aimed != scenario:
        yield from _halves(aimed)
        yield aimed
    yield from _halves(scenario)
    tight = trimmed(scenario, scenario.faults)
    for shorter in (_squeezed(tight), tight):
        if shorter.time_limit_s < SHORTER * scenario.time_limit_s:
            yield shorter
    yield from (with_faults(scenario, fewer) for fewer in shorter_lists(scenario.faults))
    for index, fault in enumerate(scenario.faults):
        for value in with_fewer_steps(fault.value):
            faults = [*scenario.faults]
            faults[index] = msgspec.structs.replace(fault, value=value)
            yield msgspec.structs.replace(scenario, faults=faults)
    for clients in (scenario.nodes, (scenario.nodes + scenario.concurrency) // 2):
        if clients < scenario.concurrency:
            yield msgspec.structs.replace(scenario, concurrency=clients)
    for share in (10, 3):
        if scenario.rate / share >= RATE_MIN_HZ:
            yield msgspec.structs.replace(scenario, rate=round(scenario.rate / share, 1))


def size_of(scenario: Scenario) -> dict[str, float]:
    """Return what `smaller_scenarios` reduces, by name."""
    steps = sum(len(fault.value.get("steps", ())) for fault in scenario.faults)
    return {
        "faults": len(scenario.faults),
        **({"steps": steps} if steps else {}),
        "seconds": scenario.time_limit_s,
        "clients": scenario.concurrency,
        "operations": round(scenario.rate * scenario.time_limit_s),
    }


def with_fewer_nodes(scenario: Scenario, sizes: Iterable[int]) -> Iterator[Scenario]:
    """Yield versions with those of these numbers of nodes that are smaller, the smallest first.
    Their faults no longer name the nodes that are gone.
    """
    for size in sorted({size for size in sizes if size < scenario.nodes}):
        gone = node_names(scenario.nodes)[size:]
        faults = [
            msgspec.structs.replace(
                fault,
                targets=_without(fault.targets, gone),
                value={name: _without(value, gone) for name, value in fault.value.items()},
            )
            for fault in scenario.faults
            if not fault.targets or _without(fault.targets, gone)
        ]
        yield msgspec.structs.replace(with_faults(scenario, faults), nodes=size)


def _without(value: Any, nodes: Sequence[str]) -> Any:
    if not isinstance(value, list):
        return value
    return [_without(item, nodes) for item in value if item not in nodes]


def _at_leader(fault: ExactFault) -> ExactFault:
    """Return a partition around the leader, and any other fault as it is."""
    if fault.value.get("around_leader") is not False:
        return fault
    return msgspec.structs.replace(fault, value={**fault.value, "around_leader": True})


def _halves(scenario: Scenario) -> Iterator[Scenario]:
    """Keep one half of the faults, or one of three, and the load around it."""
    faults = scenario.faults
    few = [[fault] for fault in faults] if len(faults) == 3 else islice(shorter_lists(faults), 2)
    return (trimmed(scenario, kept) for kept in few if kept)


def with_faults(scenario: Scenario, faults: Sequence[ExactFault]) -> Scenario:
    """Return the scenario with these faults in place of its own; none does not mean random ones."""
    nemesis = [NO_NEMESIS] if scenario.faults and not faults else scenario.nemesis
    return msgspec.structs.replace(scenario, faults=list(faults), nemesis=nemesis)


def trimmed(scenario: Scenario, faults: Sequence[ExactFault]) -> Scenario:
    """Return the scenario with these faults only, and with little load before and after them."""
    if not faults or not are_timed(faults):
        return with_faults(scenario, faults)
    earlier_s = max(0.0, min(map(moment_s, faults)) - LEAD_S)
    end_s = max(moment_s(fault) + _lasts_s(fault) for fault in faults) + TAIL_S
    moved = [_moved(fault, moment_s(fault) - earlier_s) for fault in faults]
    limit_s = round(min(scenario.time_limit_s, end_s) - earlier_s, 3)
    return msgspec.structs.replace(scenario, faults=moved, time_limit_s=limit_s)


def _squeezed(scenario: Scenario) -> Scenario:
    """Return the scenario with half the time between its faults."""
    if len(scenario.faults) < 2 or not are_timed(scenario.faults):
        return scenario
    first_s, last_s = moment_s(scenario.faults[0]), moment_s(scenario.faults[-1])
    moved = [_moved(fault, first_s + (moment_s(fault) - first_s) / 2) for fault in scenario.faults]
    limit_s = round(scenario.time_limit_s - (last_s - first_s) / 2, 3)
    return msgspec.structs.replace(scenario, faults=moved, time_limit_s=limit_s)


def _moved(fault: ExactFault, at_s: float) -> ExactFault:
    return msgspec.structs.replace(fault, when=At(time_s=round(at_s, 3)))


def _lasts_s(fault: ExactFault) -> float:
    return float(fault.value.get("duration_ns", 0) + fault.value.get("wait_ns", 0)) / 1e9
