"""The *goals* of a search: what it must have tried before it passes, such as a planned fault or a
kind of crash state. `judge` compares them with the runs that were made.

Nightly runs store the *age* of each goal, the nights since its last try, so that the next night
begins with the oldest.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from math import inf
from typing import Final

import msgspec

from reprise.commands.campaign.judge.fault_kinds import NO_DEMAND, FaultDemand
from reprise.commands.campaign.judge.run_record import SEED, AttemptKind
from reprise.harness.checkers.signature import Cause
from reprise.harness.run_result import RunResult

Ages = Mapping[str, int]
"""The name of a goal -> how many nights ago it was last tried."""
_FORGOTTEN_AFTER_NIGHTS: Final = 30
"""So long a goal is remembered that no night has seen since, such as one at a renamed file."""


class Goal(msgspec.Struct, frozen=True):
    """A planned fault, a recording, or a kind of crash with a kind of loss.

    An attempt of this `kind` covers it, in about `cost_s`.
    """

    name: str
    kind: AttemptKind = SEED
    cost_s: float = 1.0
    equal_to: str = ""
    """What covers it too: another attempt has begun from the very same state."""
    if_missing: str = ""
    """Why there is no pass unless it has passed; empty if a pass is only thin without it."""

    def is_in(self, covered: Collection[str]) -> bool:
        """Return whether one of these names covers it."""
        return self.name in covered or self.equal_to in covered


class Fix(msgspec.Struct, frozen=True):
    """The goal of giving `cause` the chance that it had in the run which has `failed`."""

    cause: Cause
    failed: RunResult
    has_exact_faults: bool
    is_neighbour: bool = False
    """See `commands.campaign.repeating.neighbours`."""


class Goals(msgspec.Struct, frozen=True, kw_only=True):
    """All that a verdict asks for, besides attempts that pass."""

    wanted: Sequence[Goal] = ()
    earlier: Ages = {}
    spent_s: Mapping[AttemptKind, float] = {}
    """The part of the search's time that each kind of attempt has had."""
    fix: Fix | None = None
    untested_workloads: Sequence[str] = ()
    kinds_of_fault: Collection[str] = ()
    """The nemeses that the seeds draw. At least one must have fired."""
    needed_faults: FaultDemand = NO_DEMAND
    """Each of these must have fired."""
    facts: Mapping[str, int] = {}
    """The smallest sum of each over all seeds."""
    guarantees: Mapping[str, str] = {}
    """Fact -> the guarantee that some seed must have exercised."""
    all_operations: bool = True
    """Whether each kind of operation needs an answer. A listed load has only some kinds."""


def turn_by_age(goal: str, earlier: Ages) -> float:
    """Sort goals that were never tried first, and then the oldest: those of an earlier build."""
    return -earlier.get(goal, inf)


def a_night_later(earlier: Ages, tried: Iterable[str], seen: Collection[str]) -> dict[str, int]:
    """Return the ages after a night that has `tried` some of the goals that it has `seen`."""
    kept = {
        goal: nights + 1
        for goal, nights in earlier.items()
        if nights < _FORGOTTEN_AFTER_NIGHTS or goal in seen
    }
    return kept | dict.fromkeys(tried, 1)
