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
    """One variant of a crash. Plain kills go through the kinds of moment `slower` times as fast,
    and take 1 / `cost` of the time. A variant that `is_dear` waits until all recordings have had
    the others; `CrashChoice.early_rank` has the exception.
    """

    name: str
    loss: Loss
    slower: int = 1
    cost: float = 1.0
    is_dear: bool = False


KILL: Final = CrashVariant("kill", "kill")
POWER_LOSS: Final = CrashVariant("power loss", "power loss", slower=3)
"""Every seed ends with a power loss too."""
PARTIAL_LOSS: Final = CrashVariant("partial loss", "partial loss", is_dear=True)
ZEROS: Final = CrashVariant("loss with zeros", "partial loss", is_dear=True)
CONTINUED: Final = CrashVariant(CONTINUED_RUN, "kill", cost=3.0, is_dear=True)
NEXT_VERSION: Final = CrashVariant(UPGRADE_AFTER_CRASH, "kill", is_dear=True)
VARIANTS: Final = (KILL, POWER_LOSS, PARTIAL_LOSS, ZEROS, CONTINUED, NEXT_VERSION)


def variants_for(
    *, kills: bool, power: bool, zeros: bool = True, upgrades: bool = False
) -> tuple[CrashVariant, ...]:
    """Return the variants for a system that may have these faults."""
    losses = (POWER_LOSS, PARTIAL_LOSS, *[ZEROS] * zeros) if power else ()
    plain = (*[KILL] * kills, *losses)
    further = (CONTINUED, *[NEXT_VERSION] * upgrades) if plain else ()
    return (*plain, *(variant._replace(loss=plain[0].loss) for variant in further))


def is_aimed_at(variant: CrashVariant, aim: StateAim) -> bool:
    """Return whether a state of this `variant` is like the one that has failed."""
    further = {CONTINUED_RUN: aim.second_life, UPGRADE_AFTER_CRASH: aim.upgrade}
    if any(further.values()) or variant.name in further:
        return further.get(variant.name, False)
    return variant.loss == aim.loss


def goal_of(kind: str, variant: str) -> str:
    """Return the name of the goal that is one kind of crash, tried in one variant."""
    return f"{variant}{_AT}{kind}"


def variant_and_kind(goal: str) -> tuple[str, str]:
    """Return what `goal_of` was given."""
    variant, _, kind = goal.partition(_AT)
    return variant, kind
