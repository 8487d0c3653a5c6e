"""Which kinds of fault a search must have had before it passes, and which it has had. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from reprise.commands.campaign.judge.run_record import RunRecord
from reprise.harness.checkers.run.crash_facts import (
    KINDS_OF_FAULT,
    fired_kinds,
    kinds_without_effect,
)
from reprise.harness.checkers.run.episode_facts import UPGRADED
from reprise.harness.checkers.run.fired_faults import FIRED


class FaultDemand(NamedTuple):
    """The nemeses that a system asks for, and that its world can make.

    If they are only the default, one that cannot have an effect is not missed: nobody has asked for
    partitions between nodes that never talk.
    """

    kinds: tuple[str, ...] = ()
    is_default: bool = False


NO_DEMAND: Final = FaultDemand()


class KindsTried:
    """The nemeses whose kind of fault has `fired` in a run with a verdict, and those that were
    `in_vain` in some run.
    """

    def __init__(self) -> None:
        self.fired: set[str] = set()
        self.in_vain: set[str] = set()

    def add(self, record: RunRecord) -> None:
        """Take one more run. An accepted cause would keep a second one from its verdict too."""
        self.in_vain.update(kinds_without_effect(record.facts))
        if record.is_judged or (record.outcome == "masked" and record.accepted_causes):
            self.fired |= _fired_in(record.facts)

    def missing(self, demand: FaultDemand) -> list[str]:
        """Return the kinds that a pass still needs."""
        done = self.fired | self.in_vain if demand.is_default else self.fired
        return [kind for kind in demand.kinds if kind not in done]


def _fired_in(facts: Mapping[str, Any]) -> set[str]:
    """Where a kind leaves events, only these count: the nemesis ``disk`` may just slow a disk."""
    by_events = fired_kinds({FIRED: facts.get(FIRED, {})})
    upgrade = {"upgrade"} if facts.get("episodes", {}).get(UPGRADED) else set()
    return by_events | upgrade | (fired_kinds(facts) - KINDS_OF_FAULT.keys())
