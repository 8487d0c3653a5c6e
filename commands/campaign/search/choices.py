"""Choose what the user leaves open in ``reprise search``: the first seed and the number of seeds,
how each seed draws its settings (the *mode*), and which workloads run together in one seed (*joint*
workloads).
"""

from __future__ import annotations

import secrets
from collections.abc import Sequence
from collections.abc import Set as AbstractSet
from typing import Final

import msgspec

from reprise.commands.campaign.search.joint_workloads import joined
from reprise.commands.campaign.search.mode import SearchMode
from reprise.commands.campaign.subjects.interface import Subject
from reprise.harness.scenario import Scenario

USUAL_SEEDS: Final = 1000
REAL_TIME_SEEDS: Final = 20
"""The seeds of a search of a system, each of which takes as long as its load."""
RUN_SEEDS: Final = 100
MAIN_JOB_SEEDS: Final = 40
"""Enough for every crash point and every kind of rollback, as a test shows."""
FRESH_SEEDS: Final = 1_000_000


class SearchWishes(msgspec.Struct, frozen=True, kw_only=True):
    """What the user has asked of a search. `chosen` are the fields that options have set."""

    seeds: int | None
    first_seed: int | None
    budget_s: float | None
    chosen: AbstractSet[str]
    names_workload: bool
    has_scenario_file: bool
    wide: bool
    self_check: float


def is_quick(subject: Subject, scenario: Scenario) -> bool:
    """Return whether a seed of `scenario` takes so little time that many run by default."""
    return scenario.simulated and subject.quick_seeds


def choose_search(
    subject: Subject, scenarios: Sequence[Scenario], wishes: SearchWishes
) -> tuple[Scenario, int | None, SearchMode]:
    """Return the first seed of a search, its number of seeds and its mode. There is one of
    `scenarios` for each workload that it may run.
    """
    scenario, seeds, quick = scenarios[0], wishes.seeds, is_quick(subject, scenarios[0])
    if not quick and wishes.first_seed is None:  # a few slow seeds should differ each time
        scenario = msgspec.structs.replace(scenario, seed=secrets.randbelow(FRESH_SEEDS))
    if seeds is None and wishes.budget_s is None:
        seeds = USUAL_SEEDS if quick else REAL_TIME_SEEDS
    names = [each.workload for each in scenarios]
    mode = SearchMode(
        wide=wishes.wide,
        profiles=not wishes.wide and not wishes.has_scenario_file,
        chosen=wishes.chosen,
        self_check=wishes.self_check,
        workloads=() if wishes.names_workload else turns(subject, scenario, names, wishes.chosen),
    )
    return scenario, seeds, mode


def turns(
    subject: Subject, scenario: Scenario, workloads: Sequence[str], chosen: AbstractSet[str]
) -> tuple[str, ...]:
    """Return the single and joint `workloads` at which the seeds of a search take turns."""
    apart = subject.searching.workloads_apart(scenario)
    # A joint run would have the given number of clients for each of its workloads.
    return tuple(workloads) if "concurrency" in chosen else joined(workloads, apart)
