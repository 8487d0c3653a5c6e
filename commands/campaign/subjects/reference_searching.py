"""How the reference cluster is searched: in simulation."""

from __future__ import annotations

from collections.abc import Mapping
from collections.abc import Set as AbstractSet
from typing import Final

from cluster.worlds.tape import Tape
from commands.campaign.run.guarantees import needed_replays
from commands.campaign.run.simulation import simulate
from commands.campaign.search.profiles import draw_profile
from commands.campaign.search.swarm_config import draw_configuration
from commands.campaign.subjects.searching import Searching
from harness.scenario import Scenario
from workloads.catalogue import WORKLOADS

MANY_SEEDS: Final = 20
"""From this number of seeds on, a search must have seen the facts that its workload needs
(`WorkloadEntry.over_many`).
"""


class ReferenceSearching(Searching):
    """See `Searching`."""

    simulate = staticmethod(simulate)

    def can_search(self, world: str) -> bool:
        return world == "sim"

    def draw_settings(
        self, scenario: Scenario, chosen: AbstractSet[str], tape: Tape, *, wide: bool
    ) -> Scenario:
        if wide:
            return draw_configuration(scenario, chosen, tape.stream("widths"))
        return draw_profile(scenario, chosen, tape.stream("profile"))

    def needed_facts(self, scenario: Scenario, seeds: int) -> Mapping[str, int]:
        """Few seeds, and a scenario that chooses its own faults, need only what a single
        run needs.
        """
        needed = needed_replays(scenario)
        if seeds >= MANY_SEEDS and not scenario.nemesis and not scenario.faults:
            needed |= WORKLOADS[scenario.workload].over_many
        return needed
