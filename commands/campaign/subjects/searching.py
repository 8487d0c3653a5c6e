"""`Searching`: what a search of many seeds needs to know about the program under test (its
*subject*), such as the workloads, the scenario of each seed, and what a pass must have exercised. A
user's system and the reference cluster each implement it.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from collections.abc import Set as AbstractSet
from typing import Any, Protocol

from reprise.cluster.systems.system import System
from reprise.commands.campaign.judge.fault_kinds import NO_DEMAND, FaultDemand
from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.seeds.recording_plan import RecordingPlan
from reprise.commands.campaign.seeds.seed_plan import ListRank, SeedPosition
from reprise.commands.campaign.systems.supported_workloads import ClientProbe
from reprise.harness.errors import UserMistake
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder
from reprise.nemesis.episodes.planned_faults import SeenSites


class Searching(Protocol):
    """The part of a subject that searches use. Methods with a body are right for a subject that has
    nothing to add.
    """

    def can_search(self, world: str) -> bool:
        """Return whether many seeds may be run in `world`."""
        return True

    def workloads(self, scenario: Scenario, probe: ClientProbe) -> list[str]:
        """Return the workloads of a search that names none."""
        raise UserMistake("no workload: name one, or give --scenario")

    def workloads_apart(self, scenario: Scenario) -> Collection[str]:
        """Return the workloads that are declared to share data, and so join no others."""
        return ()

    def kinds_of_fault(self, scenario: Scenario, *, profiles: bool) -> Collection[str]:
        """Return the nemeses whose kinds of fault the seeds of a search draw; with `profiles` they
        draw their kind of run too.
        """

    def fault_demand(self, scenario: Scenario) -> FaultDemand:
        """Return the kinds of fault without which no search of `scenario` passes."""
        return NO_DEMAND

    def drawn_settings(self, scenario: Scenario) -> Collection[str]:
        """Return the options that seeds draw, and that may change what a node stores."""
        return ()

    def everyday_faults(self, scenario: Scenario, seen: SeenSites) -> Mapping[str, float]:
        """Return the list that a search works through once its runs have `seen` these crash sites,
        with the seconds of each planned fault.
        """
        return {}

    def recording_plan(
        self, scenario: Scenario, workloads: Collection[str]
    ) -> RecordingPlan | None:
        """Return the runs that a search records for their crash states, if it has any."""
        return None

    def list_rank(self, scenario: Scenario) -> ListRank:
        """Return how much the list of faults promises beside seeds with random faults."""
        return "usual"

    def went_through(
        self,
        scenario: Scenario,
        facts: Mapping[str, Any],
        workloads: Collection[str],
        *,
        profiles: bool,
    ) -> dict[str, Any]:
        """Return the fields `happened`, `never`, `never_yet` and `gaps` of a search that has
        passed `workloads` with these summed facts; none if they are not known.
        """
        return {}

    def plan_seed(
        self, scenario: Scenario, chosen: AbstractSet[str], position: SeedPosition, *, wide: bool
    ) -> Scenario:
        """Return `scenario` with what its seed draws at this `position` of a search; the fields
        `chosen` by the user stay.
        """

    def simulate(
        self,
        scenario: Scenario,
        *,
        recorded: Mapping[str, Sequence[int]] | None = None,
        interrupt: Callable[[], None] | None = None,
    ) -> Finished:
        """Plan, simulate and judge one seed of a search, see
        `commands.campaign.reference.simulation`.
        """

    def simulate_into(
        self,
        scenario: Scenario,
        recorded: Mapping[str, Sequence[int]],
        folder: RunFolder,
        interrupt: Callable[[], None] | None = None,
    ) -> Finished:
        """Like `simulate`, for a run that is stored in `folder`."""
        return self.explained(self.simulate(scenario, recorded=recorded, interrupt=interrupt))

    def simulate_failure(
        self,
        scenario: Scenario,
        recorded: Mapping[str, Sequence[int]],
        interrupt: Callable[[], None],
    ) -> Finished:
        """Like `simulate`, for a seed that has failed; a system also gets `Finished.stacks`."""
        return self.simulate(scenario, recorded=recorded, interrupt=interrupt)

    def explained(self, finished: Finished) -> Finished:
        """Return the run with those details of its findings that only a stored run is worth."""
        return finished

    def first_different_call(self, scenario: Scenario) -> str:
        """Simulate twice and say at which system call the runs differ; ``""``: it makes no such
        calls.
        """
        return ""

    def first_difference(
        self, scenario: Scenario, recorded: Mapping[str, Sequence[int]], first: Finished
    ) -> str:
        """Simulate a seed that did not repeat its `first` run again, and say where runs differ."""
        return self.first_different_call(scenario)

    def losses_that_matter(self, scenario: Scenario, run: RunFolder, until: float) -> str:
        """Say which losses of power losses the stored failure of `scenario` needs; ``""`` if that
        is not known at the time `until` (`time.time`).
        """
        return ""

    def needed_facts(self, scenario: Scenario, seeds: int) -> Mapping[str, int]:
        """Return the smallest sums of facts with which a simulated search of so many
        seeds passes.
        """
        return {}

    def needed_guarantees(self, scenario: Scenario) -> dict[str, str]:
        """Return the guarantees that a long search must exercise, by the facts that show them."""
        return {}

    def exercised(self, facts: Mapping[str, Any]) -> tuple[int, ...]:
        """Rank a valid run by how much it has exercised. A search shows the highest."""
        return ()

    def system(self, scenario: Scenario) -> System | None:
        """Return the system with the options of `scenario`; None for the reference cluster."""
        return None
