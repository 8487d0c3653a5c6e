"""`SearchMode`: how a search chooses and checks its runs, and the run that this gives a seed. Pure.

Run number n has the scenario's seed plus n. A *wide* search also draws the settings that nobody
chose (`commands.campaign.reference.swarm_config`).
"""

from __future__ import annotations

from collections.abc import Set as AbstractSet
from math import inf

import msgspec
from msgspec.structs import replace

from reprise.commands.campaign.search.attempt import Attempt
from reprise.commands.campaign.seeds.seed_plan import SeedPosition
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.commands.campaign.subjects.searching import Searching
from reprise.harness.scenario import Scenario

SELF_CHECK_SHARE = 0.01
"""Fraction of the runs that are carried out twice."""


class OnlyStates(msgspec.Struct, frozen=True, kw_only=True):
    """What an exploration of crash states asks for. It has no other seeds."""

    power: bool
    states_max: float = inf


class SearchMode(msgspec.Struct, frozen=True, kw_only=True):
    """How a search chooses and checks its runs.

    `chosen` are the fields of the scenario that the user set; a `wide` search draws the others.
    With `profiles` each seed draws one of `commands.campaign.reference.profiles`, unless the
    scenario names its faults. `self_check` is the fraction of runs that are carried out twice.
    Seeds take turns at the `workloads`, if there are any, in place of the scenario's. For `is_long`
    see `SeedPosition`.
    """

    wide: bool = False
    profiles: bool = False
    chosen: AbstractSet[str] = frozenset()
    self_check: float = SELF_CHECK_SHARE
    workloads: tuple[str, ...] = ()
    is_long: bool = False
    cores: int = 1
    """How many runs can compute at the same time."""
    needs_all_guarantees: bool = False
    """Whether a pass needs every workload and each guarantee to be exercised, as in a night."""
    only_states: OnlyStates | None = None


PLAIN = SearchMode()
"""Run the scenario as it is, seed after seed."""

MIXED = SearchMode(profiles=True)
"""Let each seed draw a profile of faults."""


def fresh_attempt(
    scenario: Scenario, number: int, mode: SearchMode, left_s: float = inf
) -> Attempt:
    """Return run `number` of a search of `scenario`."""
    searching = subject_of(scenario.system).searching
    return attempt_at(searching, scenario, SeedPosition(number, left_s, mode.is_long), mode)


def attempt_at(
    searching: Searching, scenario: Scenario, position: SeedPosition, mode: SearchMode
) -> Attempt:
    """Return the run at this `position` of a search of `scenario`."""
    number = position.number
    plan = replace(scenario, seed=scenario.seed + number)
    if mode.wide or mode.profiles:
        plan = searching.plan_seed(plan, mode.chosen, position, wide=mode.wide)
    return Attempt(number, plan, may_be_longer=mode.profiles and "time_limit_s" not in mode.chosen)
