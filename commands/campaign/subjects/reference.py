"""The reference cluster as a `Subject`. It runs in every world, and is searched, replayed and
shrunk in simulation.
"""

from __future__ import annotations

from collections.abc import Mapping
from collections.abc import Set as AbstractSet
from pathlib import Path
from typing import Any, Final

from cluster.worlds.ssh.addresses import SshAccess
from cluster.worlds.tape import Tape
from commands.campaign.cross_world.event_order import scenario_by_events
from commands.campaign.run.guarantees import needed_replays, standing_alone, with_gaps
from commands.campaign.run.outcome import Finished
from commands.campaign.run.places import PLACES, Needs, Say, prepared_image
from commands.campaign.run.plan import make_plan
from commands.campaign.run.real_nodes import execute
from commands.campaign.run.replay import recorded_plan, replay
from commands.campaign.run.requirements import check_requirements
from commands.campaign.run.simulation import simulate
from commands.campaign.search.profiles import draw_profile
from commands.campaign.search.swarm_config import draw_configuration
from commands.campaign.shrink.exact import describe_shrunk, shrink
from commands.campaign.shrink.result_folder import ShrunkFolder
from commands.campaign.subjects.interface import Conclusion, Job, Subject
from harness.errors import UserMistake
from harness.scenario import Scenario
from harness.store import RunFolder, open_run
from workloads.catalogue import WORKLOADS

USUAL: Final[dict[str, dict[str, Any]]] = {
    "sim": {"nodes": 5, "concurrency": 5, "rate": 20.0, "time_limit_s": 6.0},
    "local": {"nodes": 3, "concurrency": 5, "rate": 20.0, "time_limit_s": 12.0},
    "docker": {"nodes": 5, "concurrency": 5, "rate": 20.0, "time_limit_s": 12.0},
    "ssh": {"nodes": 3, "concurrency": 5, "rate": 20.0, "time_limit_s": 12.0},
}
"""World -> default size of a run."""

MAIN_WORKLOAD: Final = "registry"
SHRINK_BUDGET_S: Final = 60.0

MANY_SEEDS: Final = 20
"""From this number of seeds on, a search must have seen the facts that its workload needs
(`WorkloadEntry.over_many`).
"""

_LINKS: Final = {
    "cut-clients": ("cut", "clients cannot be cut off: "),
    "link-faults": ("link-faults", "links cannot be made bad: "),
}
"""What a fault needs -> its entry in `Needs.links`. The nodes cut the links between them by
themselves.
"""


class ReferenceCluster(Subject):
    """See `Subject`. `sizes` are the default sizes by world."""

    default_world = "sim"
    quick_seeds = True
    simulate = staticmethod(simulate)

    def __init__(self, sizes: Mapping[str, Mapping[str, Any]]) -> None:
        self._sizes = sizes

    def default_workload(self) -> str:
        return MAIN_WORKLOAD

    def usual_size(self, world: str, hosts: int = 0) -> Mapping[str, Any]:
        return {**self._sizes.get(world, {}), **({"nodes": hosts} if hosts else {})}

    def check(self, scenario: Scenario) -> None:
        check_requirements(scenario)

    def needs(self, scenario: Scenario, say: Say) -> Needs:
        plan = make_plan(scenario, Tape(scenario.seed))
        disk = {"disk"} if scenario.options.get("disk") == "mounted" else set()
        return Needs(
            nodes=len(plan.test.nodes),
            image=prepared_image,
            links=[link for need, link in _LINKS.items() if need in plan.needs],
            abilities=(plan.needs & {"limits", "realtime"}) | disk,
        )

    def run_name(self, scenario: Scenario) -> str:
        return scenario.name or Path(scenario.workload).stem

    def describe_nodes(self, scenario: Scenario) -> str:
        nodes_are = "simulated nodes" if scenario.simulated else PLACES[scenario.world].nodes_are
        return f"{scenario.nodes} {nodes_are}"

    def execute(self, scenario: Scenario, folder: RunFolder, reach: SshAccess | None) -> Finished:
        scenario = standing_alone(scenario)
        if not scenario.simulated:
            return with_gaps(execute(scenario, folder, reach))
        finished = simulate(scenario)
        folder.begin()
        return with_gaps(finished)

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

    def replay(self, job: Job, times: int | None) -> Conclusion:
        if times is not None:
            raise UserMistake(
                "--times is for runs of systems: the reference cluster repeats exactly"
            )
        runs: list[Finished] = []

        def simulate_and_keep(scenario: Scenario, **more: Any) -> Finished:
            runs.append(simulate(scenario, **more))
            return runs[-1]

        again = replay(job.run, job.known, simulate_and_keep, job.copy)
        return Conclusion.of_replay(again, runs[-1].results)

    def in_world(self, run: RunFolder, scenario: Scenario, world: str) -> Scenario:
        plan = recorded_plan(run, scenario)
        return scenario_by_events(plan, run.read_history().operations, run.read_trace(), world)

    def shrink(self, job: Job, budget_s: float | None, jobs: int) -> Conclusion:
        from reports.loading import write_report  # noqa: PLC0415 - workers need no pages
        from reports.shrink_page import write_shrink_page  # noqa: PLC0415 - workers need no pages

        with job.progress("shrinking", 0) as bar:
            budget_s = budget_s or SHRINK_BUDGET_S
            summary = shrink(job.run, job.known, budget_s=budget_s, jobs=jobs, progress=bar.at)

        def write_pages() -> None:
            shrunk = ShrunkFolder(job.run)
            write_report(shrunk.run)
            if summary["passing"]:
                write_report(open_run(Path(summary["passing"])))
            write_shrink_page(shrunk)

        return Conclusion.of_shrinking(summary, describe_shrunk(summary), write_pages)
