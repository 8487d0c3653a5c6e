"""What ``reprise search`` needs to know about the reference cluster (Reprise's own Raft store): how
the scenario of each seed is drawn, how it is simulated, and what the seeds together must exercise
for a pass. It implements the interface `Searching`.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from collections.abc import Set as AbstractSet
from typing import Any, Final

from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.code_locations import explained
from reprise.commands.campaign.reference.first_difference import SeededRun, describe_difference
from reprise.commands.campaign.reference.guarantees import (
    GUARANTEES,
    needed_guarantees,
    needed_replays,
    needed_under_keys,
)
from reprise.commands.campaign.reference.profiles import draw_profile
from reprise.commands.campaign.reference.simulation import simulate
from reprise.commands.campaign.reference.swarm_config import draw_configuration
from reprise.commands.campaign.reference.world_abilities import named_nemeses
from reprise.commands.campaign.run.outcome import Finished, fact_total
from reprise.commands.campaign.run.shared_plan import node_names
from reprise.commands.campaign.seeds.seed_plan import SeedPosition
from reprise.commands.campaign.subjects.searching import Searching
from reprise.harness.scenario import PROFILE, Scenario
from reprise.workloads.catalogue import WORKLOADS
from reprise.workloads.exact import EXACT

MANY_SEEDS: Final = 20
"""From this number of seeds on, a search must have seen the facts that its workload needs
(`WorkloadEntry.over_many`).
"""
OF_PROFILES: Final = ("clock", "disk")
"""The kinds of fault that the profiles of any workload add to its own."""


class ReferenceSearching(Searching):
    """See `Searching`."""

    simulate = staticmethod(simulate)
    explained = staticmethod(explained)
    needed_guarantees = staticmethod(needed_guarantees)

    def can_search(self, world: str) -> bool:
        return world == "sim"

    def kinds_of_fault(self, scenario: Scenario, *, profiles: bool) -> Collection[str]:
        if scenario.faults or {EXACT, PROFILE} & scenario.options.keys():
            return ()
        if scenario.nemesis:
            return named_nemeses(scenario, {"nodes": node_names(scenario.nodes)})
        return (*WORKLOADS[scenario.workload].nemeses, *(OF_PROFILES if profiles else ()))

    def plan_seed(
        self, scenario: Scenario, chosen: AbstractSet[str], position: SeedPosition, *, wide: bool
    ) -> Scenario:
        tape = Tape(scenario.seed)
        if wide:
            return draw_configuration(scenario, chosen, tape.stream("widths"))
        return draw_profile(scenario, chosen, tape.stream("profile"))

    def first_difference(
        self, scenario: Scenario, recorded: Mapping[str, Sequence[int]], first: Finished
    ) -> str:
        return describe_difference(SeededRun(scenario, recorded), first)

    def exercised(self, facts: Mapping[str, Any]) -> tuple[int, ...]:
        guarantees = sum(bool(facts.get(fact)) for fact in GUARANTEES)
        return guarantees, fact_total(facts.get("replayed_registrations"))

    def needed_facts(self, scenario: Scenario, seeds: int) -> Mapping[str, int]:
        """Few seeds, and a scenario that chooses its own faults, need only what a single
        run needs.
        """
        needed = needed_replays(scenario)
        if seeds >= MANY_SEEDS:
            needed |= needed_under_keys(scenario)
        if seeds >= MANY_SEEDS and not scenario.nemesis and not scenario.faults:
            needed |= WORKLOADS[scenario.workload].over_many
        return needed
