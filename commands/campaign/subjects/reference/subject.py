"""The reference cluster, Reprise's own Raft store, as a `Subject`: the interface through which
commands use the program under test. It runs in every world, and is searched, replayed and shrunk in
simulation.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.code_locations import executed_lines, explained
from reprise.commands.campaign.reference.guarantees import (
    prefers_mounted_disks,
    standing_alone,
    with_gaps,
)
from reprise.commands.campaign.reference.main_job import MAIN_WORKLOAD, as_main_job
from reprise.commands.campaign.reference.plan import make_plan
from reprise.commands.campaign.reference.real_nodes import execute
from reprise.commands.campaign.reference.real_worlds import prepared_image, slowdown_in
from reprise.commands.campaign.reference.repeating import ReferenceRepeating
from reprise.commands.campaign.reference.requirements import check_requirements
from reprise.commands.campaign.reference.simulation import simulate
from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.run.real_worlds import REAL_WORLDS, Say, WorldNeeds
from reprise.commands.campaign.subjects.interface import Subject
from reprise.commands.campaign.subjects.reference.searching import ReferenceSearching
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder, folder_name

USUAL: Final[dict[str, dict[str, Any]]] = {
    "sim": {"nodes": 5, "concurrency": 5, "rate": 20.0, "time_limit_s": 6.0},
    "local": {"nodes": 3, "concurrency": 5, "rate": 20.0, "time_limit_s": 12.0},
    "docker": {"nodes": 5, "concurrency": 5, "rate": 20.0, "time_limit_s": 12.0},
    "ssh": {"nodes": 3, "concurrency": 5, "rate": 20.0, "time_limit_s": 12.0},
}
"""World -> default size of a run."""

_LINKS: Final = {
    "cut-clients": ("cut", "clients cannot be cut off: "),
    "link-faults": ("link-faults", "links cannot be made bad: "),
}
"""What a fault needs -> its entry in `WorldNeeds.links`. The nodes cut the links between them by
themselves.
"""


class ReferenceCluster(Subject):
    """See `Subject`. `sizes` are the default sizes by world."""

    default_world = "sim"
    quick_seeds = True
    own_code = "cluster/reference"
    searching = ReferenceSearching()
    repeating = ReferenceRepeating()
    as_main_job = staticmethod(as_main_job)
    prefers_mounted_disks = staticmethod(prefers_mounted_disks)

    def __init__(self, sizes: Mapping[str, Mapping[str, Any]] | None = None) -> None:
        self._sizes = USUAL if sizes is None else sizes

    def default_workload(self) -> str:
        return MAIN_WORKLOAD

    def usual_size(self, world: str, hosts: int = 0) -> Mapping[str, Any]:
        return {**self._sizes.get(world, {}), **({"nodes": hosts} if hosts else {})}

    def check(self, scenario: Scenario) -> None:
        check_requirements(scenario)

    def needs(self, scenario: Scenario, say: Say) -> WorldNeeds:
        plan = make_plan(scenario, Tape(scenario.seed))
        disk = {"disk"} if scenario.options.get("disk") == "mounted" else set()
        return WorldNeeds(
            nodes=len(plan.test.nodes),
            image=prepared_image,
            links=[link for need, link in _LINKS.items() if need in plan.needs],
            abilities=(plan.needs & {"limits", "realtime"}) | disk,
        )

    def executed_lines(
        self, scenario: Scenario, run: RunFolder, files: Sequence[str]
    ) -> dict[str, set[int]] | None:
        return executed_lines(scenario, run, files) if scenario.simulated else None

    def run_name(self, scenario: Scenario) -> str:
        return folder_name(scenario.name or Path(scenario.workload).stem)

    def describe_nodes(self, scenario: Scenario) -> str:
        nodes_are = (
            "simulated nodes" if scenario.simulated else REAL_WORLDS[scenario.world].nodes_are
        )
        return f"{scenario.nodes} {nodes_are}"

    def load_real_s(self, scenario: Scenario) -> float:
        return scenario.time_limit_s * slowdown_in(scenario.world)

    def execute(self, scenario: Scenario, folder: RunFolder, reach: SshAccess | None) -> Finished:
        scenario = standing_alone(scenario)
        if not scenario.simulated:
            return with_gaps(execute(scenario, folder, reach))
        finished = simulate(scenario)
        folder.begin()
        return with_gaps(explained(finished))
