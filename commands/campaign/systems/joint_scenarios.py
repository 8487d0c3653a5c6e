"""Derive scenarios from that of a *joint run*, in which several workloads run at once
(`workloads.joint`): keep only some of the workloads, with their options. Searches and shrinking
need that.

An option such as ``keys`` counts for each workload that has it; ``register.keys`` for that one.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, Final

import msgspec

from reprise.harness.history.joint import plain_name, qualified, workload_of
from reprise.harness.scenario import Scenario, workloads_in
from reprise.workloads.catalogue import WORKLOADS
from reprise.workloads.exact import EXACT

PROMISE: Final = "promise"
"""The option that checks something else than what the system promises."""


def option_types(workload: str) -> dict[str, Any]:
    """Return the options of one workload or of a joint run, with their types."""
    names = workloads_in(workload)
    types: dict[str, Any] = {}
    for name in names:
        own = {**WORKLOADS[name].options, PROMISE: str}
        types |= own
        if len(names) > 1:
            types |= {f"{name}.{option}": kind for option, kind in own.items()}
    return types


def with_workloads(scenario: Scenario, kept: Sequence[str]) -> Scenario:
    """Return the joint `scenario` with only the workloads `kept`, and their options."""
    workload = "+".join(kept)
    if workload == scenario.workload:
        return scenario
    gone = option_types(scenario.workload).keys() - option_types(workload).keys()
    options = {name: value for name, value in scenario.options.items() if name not in gone}
    if len(kept) == 1:
        for name, value in scenario.options.items():
            if name.startswith(f"{workload}."):
                options[name.removeprefix(f"{workload}.")] = value
    return msgspec.structs.replace(scenario, workload=workload, options=options)


def with_renamed(scenario: Scenario, old: str, new: str) -> Scenario:
    """Return `scenario` with another path for a workload's file, also in options and operations."""
    names = [new if name == old else name for name in workloads_in(scenario.workload)]
    options = {
        new + name.removeprefix(old) if name.startswith(f"{old}.") else name: value
        for name, value in scenario.options.items()
    }
    if EXACT in options:
        options[EXACT] = [
            step | {"f": qualified(new, plain_name(step["f"]))}
            if workload_of(step["f"]) == old
            else step
            for step in msgspec.to_builtins(options[EXACT])
        ]
    return msgspec.structs.replace(scenario, workload="+".join(names), options=options)


def with_fewer_workloads(scenario: Scenario) -> Iterator[Scenario]:
    """Yield the smaller versions of a joint run: each workload alone, then all but one.

    Listed operations name their clients, so a scenario that has them stays.
    """
    names = workloads_in(scenario.workload)
    if len(names) == 1 or EXACT in scenario.options:
        return
    for name in names:
        yield with_workloads(scenario, [name])
    for name in names if len(names) > 2 else ():
        yield with_workloads(scenario, [other for other in names if other != name])
