"""`RunSignals` is the mutable state through which nemeses and checkers steer the generators while a
run goes on.

For example, the load thins out while a nemesis waits for a failover, and no further faults come
once the history is invalid.
"""

from collections.abc import Awaitable, Callable, Sized
from typing import Protocol, TypeVar

import msgspec

from reprise.cluster.worlds.time_spent import RECOVERIES, TimeSpent
from reprise.cluster.worlds.world import World

Result = TypeVar("Result")


class Backlog(Protocol):
    """The work that a system has acknowledged, and does in the background."""

    answers: int
    changes: int
    """How many reads have looked for the awaited work, and how many of them saw progress."""
    only_reads: bool
    """Whether clients hand in no further work until the wait ends."""

    @property
    def awaited(self) -> Sized:
        """The reads that have not seen their work yet."""

    def begin_wait(self, now_ns: int) -> None:
        """Let clients look for all work that was acknowledged until now."""

    def is_done(self) -> bool:
        """Return whether they have seen it."""

    def end_wait(self) -> None:
        """Go back to the usual load."""

    def overdue(self, least_ns: int) -> str:
        """Say which work was last seen undone `least_ns` or more after its acknowledgement."""


class ClientKnowledge(Protocol):
    """What clients know to be in the store. A restore takes part of that back."""

    def checkpoint(self, *, is_kept: bool) -> Callable[[], None]:
        """Return a function that forgets all later writes, and unless it `is_kept` all earlier."""


class RunSignals(msgspec.Struct):
    """What changes while a system runs. The generators of `harness.runner.signalled` follow it."""

    is_waiting: bool = False
    waits: int = 0
    """Whether the nemesis waits for a failover or a start, and how many such waits have begun."""
    has_failed: bool = False
    """Whether the history so far is invalid, so that further faults would only cost time."""
    is_stuck: bool = False
    """Whether the system does not work with all faults undone. A further one might cure it."""
    is_overdue: bool = False
    """Whether the ending has waited in vain for work."""
    differing_replicas: set[str] = set()
    """The nodes of each comparison that has waited in vain, so that the next one need not wait."""
    first_states: dict[str, int] = {}
    """The digest of what each node held before the load, or else at its first comparison."""
    gap_ns: int = 0
    """The time between operations while a step hurries the clients; otherwise 0."""
    backlogs: list[Backlog] = []
    memories: list[ClientKnowledge] = []
    restores: int = 0
    """How many backups were restored so far."""
    spent: TimeSpent = msgspec.field(default_factory=TimeSpent)
    awaited_kinds: frozenset[str] = frozenset()
    """The operations that an episode waits for. The load prefers them, or their workloads."""


def signals_of(world: World) -> RunSignals:
    """Return the signals of `world`; for the reference cluster, some that nothing follows."""
    return getattr(world, "signals", RunSignals())


async def outage(world: World, wait: Awaitable[Result], activity: str = RECOVERIES) -> Result:
    """Carry out a wait during which clients can achieve little; their load may be thin."""
    signals = signals_of(world)
    signals.is_waiting = True
    signals.waits += 1
    try:
        with signals.spent.on(activity):
            return await wait
    finally:
        signals.is_waiting = False
