"""What ``reprise search`` needs to know about a user's system: its workloads, the scenario of each
seed, its planned faults and recordings, and what the search has and has not covered.
`SystemSearching` implements the interface `Searching`, mostly by calls of other modules.
"""

# ruff: noqa: PLC0415 - the simulator can be imported on Linux only
from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from collections.abc import Set as AbstractSet
from typing import Any

from reprise.cluster.systems.system import System
from reprise.commands.campaign.judge.fault_kinds import FaultDemand
from reprise.commands.campaign.project.systems import SystemLoader, with_options
from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.seeds.recording_plan import RecordingPlan, plan_recordings
from reprise.commands.campaign.seeds.seed_plan import (
    ListRank,
    SeedPosition,
    draws_its_kind,
    list_rank,
    listed_faults,
    plan_seed,
)
from reprise.commands.campaign.subjects.searching import Searching
from reprise.commands.campaign.systems.faults import faults_left_out
from reprise.commands.campaign.systems.options import system_with_options
from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.commands.campaign.systems.search_coverage import (
    draws_episodes,
    left_out,
    tests_a_database,
    went_through,
)
from reprise.commands.campaign.systems.supported_workloads import ClientProbe, supported_workloads
from reprise.commands.campaign.systems.versions import set_versions
from reprise.harness.errors import UserMistake, allowed_names
from reprise.harness.history.joint import JOINABLE
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder
from reprise.nemesis.catalogue import nemeses_in
from reprise.nemesis.episodes.planned_faults import SeenSites


class SystemSearching(Searching):
    """Tells a search how to test a user's system; see `Searching`."""

    def __init__(self, loader: SystemLoader) -> None:
        self._loader = loader

    def workloads(self, scenario: Scenario, probe: ClientProbe) -> list[str]:
        kind = self._loader.kind(scenario.system)
        return supported_workloads(scenario, kind, probe)

    def workloads_apart(self, scenario: Scenario) -> Collection[str]:
        declared = self.system(scenario).shares_data
        for name in declared:
            if name not in JOINABLE:
                raise UserMistake(
                    f"{scenario.system}: shares_data has the unknown workload {name!r}; "
                    f"{allowed_names(name, JOINABLE)}"
                )
        return declared

    def kinds_of_fault(self, scenario: Scenario, *, profiles: bool) -> Collection[str]:
        if scenario.faults:
            return ()
        return faults_left_out(scenario, self.system(scenario), profiles=profiles)[0]

    def fault_demand(self, scenario: Scenario) -> FaultDemand:
        system = self.system(scenario)
        drawn = self.kinds_of_fault(scenario, profiles=False)
        # A group such as ``all`` has more than the system asks for.
        asked = {*nemeses_in(system.faults), *scenario.nemesis}
        is_default = tuple(system.faults) == System.faults and draws_its_kind(scenario)
        return FaultDemand(tuple(kind for kind in drawn if kind in asked), is_default)

    def drawn_settings(self, scenario: Scenario) -> Collection[str]:
        names = (*self.system(scenario).draws, "value_bytes")
        return [name for name in names if name not in scenario.options]

    def everyday_faults(self, scenario: Scenario, seen: SeenSites) -> Mapping[str, float]:
        return listed_faults(scenario, self.system(scenario), seen)

    def recording_plan(
        self, scenario: Scenario, workloads: Collection[str]
    ) -> RecordingPlan | None:
        return plan_recordings(scenario, self.system(scenario), workloads)

    def list_rank(self, scenario: Scenario) -> ListRank:
        return list_rank(scenario, self.system(scenario))

    def went_through(
        self,
        scenario: Scenario,
        facts: Mapping[str, Any],
        workloads: Collection[str],
        *,
        profiles: bool,
    ) -> dict[str, Any]:
        system = self.system(scenario)
        happened, never = went_through(
            facts, type(system), scenario.nodes, is_database=tests_a_database(workloads)
        )
        never += left_out(scenario, system, facts, workloads, profiles=profiles)
        drawn = self.kinds_of_fault(scenario, profiles=profiles)
        has_episodes = draws_episodes(scenario, profiles=profiles)
        soon = [gap.message for gap in never if gap.comes_with_time(drawn, episodes=has_episodes)]
        others = [gap.message for gap in never if gap.message not in soon]
        gaps = [gap.message for gap in never if not (gap.is_listed and gap.message in soon)]
        return {"happened": happened, "never": [*soon, *others], "never_yet": soon, "gaps": gaps}

    def system(self, scenario: Scenario) -> System:
        kind = self._loader.kind(scenario.system)
        own = {name: value for name, value in scenario.options.items() if name in kind.options}
        system = with_options(kind, own)
        set_versions(system, scenario)
        return system

    def plan_seed(
        self, scenario: Scenario, chosen: AbstractSet[str], position: SeedPosition, *, wide: bool
    ) -> Scenario:
        return plan_seed(scenario, self.system(scenario), chosen, position)

    def simulate(self, scenario: Scenario, **more: Any) -> Finished:
        from reprise.commands.campaign.systems.simulation import simulate_system

        system = system_with_options(self._loader.kind_to_run(scenario), scenario)
        return simulate_system(scenario, system=system, **more)

    def simulate_into(
        self,
        scenario: Scenario,
        recorded: Mapping[str, Sequence[int]],
        folder: RunFolder,
        interrupt: Callable[[], None] | None = None,
    ) -> Finished:
        return self.simulate(scenario, recorded=recorded, interrupt=interrupt, folder=folder)

    def simulate_failure(
        self,
        scenario: Scenario,
        recorded: Mapping[str, Sequence[int]],
        interrupt: Callable[[], None],
    ) -> Finished:
        return self.simulate(scenario, recorded=recorded, interrupt=interrupt, with_stacks=True)

    def losses_that_matter(self, scenario: Scenario, run: RunFolder, until: float) -> str:
        from reprise.commands.campaign.shrink.losses_that_matter import losses_that_matter

        return losses_that_matter(scenario, run, until)

    def first_different_call(self, scenario: Scenario) -> str:
        from reprise.commands.campaign.systems.simulation import first_difference

        return first_difference(resolve(scenario))
