"""`RunSignals`: what faults and checkers tell the generators of a run while it goes on."""

from collections.abc import Awaitable
from typing import TypeVar

import msgspec

from cluster.worlds.world import World

Result = TypeVar("Result")


class RunSignals(msgspec.Struct):
    """The world of a system has one; `harness.runner.signalled` has the generators."""

    is_waiting: bool = False
    waits: int = 0
    """Whether the nemesis waits for a failover or a start, and how many such waits have begun."""
    has_failed: bool = False
    """Whether the history so far is invalid, so that further faults would only cost time."""
    recovery_ns: int = 0
    """How long clients may be refused after an episode has undone its faults; 0: for any time."""
    has_jobs: bool = False
    """Whether the workload ``jobs`` runs, whose effects must go on within that time too."""
    lasting_exits: tuple[str, ...] = ()
    """See `harness.scenario.Drawn`."""
    rules: int = 0
    """See `harness.scenario.WORKLOAD_RULES`."""


def signals_of(world: World) -> RunSignals:
    """Return the signals of `world`; for the reference cluster, some that nothing follows."""
    return getattr(world, "signals", RunSignals())


async def outage(world: World, wait: Awaitable[Result]) -> Result:
    """Carry out a wait during which clients can achieve little; their load may be thin."""
    signals = signals_of(world)
    signals.is_waiting = True
    signals.waits += 1
    try:
        return await wait
    finally:
        signals.is_waiting = False
