"""The *variants* in which a crash of all nodes is tried at a moment of a recorded run: a kill, a
whole or partial loss of unsynced data, a loss that leaves zeros, and a crash after which the run
continues or the next version starts.

Each variant at each kind of moment is one *goal* of a search, named like ``power loss at KIND``.
Pure.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from reprise.harness.records.cluster_states import CONTINUED_RUN, UPGRADE_AFTER_CRASH, Loss
from reprise.harness.scenario import StateAim

_AT: Final = " at "


class CrashVariant(NamedTuple):
    """One of them. Kills go through the kinds `slower` times as fast, and take 1 / `cost` of the
    time. Those that are `dear` wait until all recordings have had the others.
    """

    name: str
    loss: Loss
    slower: int = 1
    cost: float = 1.0
    is_dear: bool = False


KILL: Final = CrashVariant("kill", "kill")
POWER_LOSS: Final = CrashVariant("power loss", "power loss", slower=3)
"""Every seed ends with one too."""
PARTIAL_LOSS: Final = CrashVariant("partial loss", "partial loss", is_dear=True)
ZEROS: Final = CrashVariant("loss with zeros", "partial loss", is_dear=True)
CONTINUED: Final = CrashVariant(CONTINUED_RUN, "kill", cost=3.0, is_dear=True)
NEXT_VERSION: Final = CrashVariant(UPGRADE_AFTER_CRASH, "kill", is_dear=True)
VARIANTS: Final = (KILL, POWER_LOSS, PARTIAL_LOSS, ZEROS, CONTINUED, NEXT_VERSION)


def variants_for(
    *, kills: bool, power: bool, zeros: bool = True, upgrades: bool = False
) -> tuple[CrashVariant, ...]:
    """Return those for a system that may have these faults."""
    losses = (POWER_LOSS, PARTIAL_LOSS, *[ZEROS] * zeros) if power else ()
    plain = (*[KILL] * kills, *losses)
    further = (CONTINUED, *[NEXT_VERSION] * upgrades) if plain else ()
    return (*plain, *(way._replace(loss=plain[0].loss) for way in further))


def is_aimed_at(way: CrashVariant, aim: StateAim) -> bool:
    """Return whether a state of this `way` is like the one that has failed."""
    further = {CONTINUED_RUN: aim.second_life, UPGRADE_AFTER_CRASH: aim.upgrade}
    if any(further.values()) or way.name in further:
        return further.get(way.name, False)
    return way.loss == aim.loss


def goal_of(kind: str, way: str) -> str:
    """Return the name of the goal that is one kind of crash, tried in one way."""
    return f"{way}{_AT}{kind}"


def variant_and_kind(goal: str) -> tuple[str, str]:
    """Return what `goal_of` was given."""
    way, _, kind = goal.partition(_AT)
    return way, kind
