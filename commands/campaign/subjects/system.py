"""A user's system (``--system``) as a `Subject`: the interface through which commands use the
program under test. The methods mostly call `commands.campaign.systems`; its default faults and
their pace are in `commands.campaign.systems.faults`.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, Final

from reprise.cluster.systems.placeholders import NAMES
from reprise.cluster.systems.system import System
from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.commands.campaign.project.systems import SystemLoader, absolute_paths, name_of
from reprise.commands.campaign.repeating.system import SystemRepeating
from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.run.real_worlds import Say, WorldNeeds, prepare_images
from reprise.commands.campaign.run.refusals import offering_another_world
from reprise.commands.campaign.subjects.interface import Subject
from reprise.commands.campaign.subjects.system_searching import SystemSearching
from reprise.commands.campaign.systems.controlled_run import with_disk_control
from reprise.commands.campaign.systems.crash_states.aimed_run import execute_scenario
from reprise.commands.campaign.systems.faults import system_faults
from reprise.commands.campaign.systems.options import system_with_options
from reprise.commands.campaign.systems.resolved_run import ResolvedRun, resolve
from reprise.commands.campaign.systems.validation import (
    check_system,
    try_system,
    unknown_placeholders,
)
from reprise.commands.campaign.systems.watching import SEEN, seen_in_short_run
from reprise.harness.errors import UserMistake
from reprise.harness.scenario import Scenario, workloads_in
from reprise.harness.store import RunFolder, folder_name

RATE_HZ: Final = 200.0
SIMULATED_RATE_HZ: Final = 50.0
"""A simulation costs processor time for each operation, and none for waiting."""
TIME_LIMIT_S: Final = 10.0
CLIENTS_MIN: Final = 5

_WARNINGS_MAX: Final = 10
_LINKS: Final = {
    "cut": "cut",
    "cut-clients": "cut",
    "limits": "limits",
    "link-faults": "link-faults",
}
"""What a fault needs -> what the agent on a host calls it (`cluster.worlds.hosts.ssh.abilities`).
"""


class SystemUnderTest(Subject):
    """A user's system; see `Subject`. `name` is a name of the catalogue or a file."""

    default_world = "local"
    repeating = SystemRepeating()

    def __init__(self, name: str) -> None:
        self._name, self._loader = name, SystemLoader()
        self.searching: SystemSearching = SystemSearching(self._loader)

    def __reduce__(self) -> tuple[Any, ...]:
        """A worker loads the system itself, but need not watch a short run again."""
        return type(self), (self._name,), SEEN

    def __setstate__(self, seen: Mapping[str, list[str]]) -> None:
        SEEN.update(seen)

    def default_workload(self) -> str:
        return ""

    def usual_size(self, world: str, hosts: int = 0) -> Mapping[str, Any]:
        nodes = self._loader.kind(self._name).nodes
        clients = max(CLIENTS_MIN, 2 * nodes)
        return {
            "nodes": nodes,
            "concurrency": clients,
            "rate": SIMULATED_RATE_HZ if world == "sim" else RATE_HZ,
            "time_limit_s": TIME_LIMIT_S,
        }

    def file_defaults(self) -> Mapping[str, Any]:
        return {"world": self.default_world, **self.usual_size(self.default_world)}

    def with_whole_paths(self, options: dict[str, Any], folder: Path) -> dict[str, Any]:
        return dict(absolute_paths(options, folder))

    def check(self, scenario: Scenario) -> None:
        with offering_another_world(scenario, try_system):
            check_system(scenario, self._kind(scenario))

    def try_world(self, scenario: Scenario) -> None:
        try_system(scenario)

    def needs_namespaces(self, world: str) -> bool:
        return world == "local"

    def needs(self, scenario: Scenario, say: Say) -> WorldNeeds:
        run = self._resolved(scenario)
        system = run.system
        for name in unknown_placeholders(system, scenario)[:_WARNINGS_MAX]:
            say(
                f"{scenario.system}: {{{name}}} is no placeholder, "
                "so the program gets it as it stands; "
                f"placeholders: {', '.join(NAMES)}, n1, n2 ... and options"
            )
        needed = system_faults(run).package.needs
        return WorldNeeds(
            nodes=scenario.nodes,
            image=lambda say: prepare_images(scenario, system, say),
            links=[(word, "") for need, word in _LINKS.items() if need in needed],
            abilities=frozenset({"disk"}),
            root=True,
        )

    def watch_files(self, scenario: Scenario) -> None:
        seen_in_short_run(self._resolved(scenario))

    def run_name(self, scenario: Scenario) -> str:
        workloads = "+".join(Path(name).stem for name in workloads_in(scenario.workload))
        system = Path(scenario.system).stem
        if system == "system":  # the usual name of the file says nothing
            with suppress(UserMistake):  # an edit during a search must not lose its failure
                system = name_of(self._kind(scenario))
        return folder_name(scenario.name or f"{workloads}-{system}")

    def describe_nodes(self, scenario: Scenario) -> str:
        return scenario.system

    def execute(self, scenario: Scenario, folder: RunFolder, reach: SshAccess | None) -> Finished:
        if scenario.simulated:
            return self.searching.simulate(scenario, folder=folder, twice=True)
        system = system_with_options(self._loader.kind_to_run(scenario), scenario)
        return execute_scenario(scenario, folder, reach, system)

    def controlled(
        self, finished: Finished, folder: RunFolder, reach: SshAccess | None
    ) -> Finished:
        return with_disk_control(finished, folder, partial(self.execute, reach=reach))

    def _kind(self, scenario: Scenario) -> type[System]:
        return self._loader.kind(scenario.system)

    def _resolved(self, scenario: Scenario) -> ResolvedRun:
        return resolve(scenario, system_with_options(self._kind(scenario), scenario))
