"""A system (``--system``) as a `Subject`. In real time its failures are replayed and shrunk by
repeats, in simulation exactly. Its default faults and their pace are in
`commands.campaign.systems.faults`.
"""

# ruff: noqa: PLC0415 - the simulator can be imported on Linux only, and workers need no pages
from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from pathlib import Path
from typing import Any, Final

import msgspec

from cluster.systems.placeholders import NAMES
from cluster.worlds.platforms import require_simulator
from cluster.worlds.ssh.addresses import SshAccess
from cluster.worlds.tape import Tape
from commands.campaign.run.outcome import Finished
from commands.campaign.run.places import Needs, Say, prepared_image
from commands.campaign.run.world_errors import world_errors
from commands.campaign.shrink.statistical import describe_shrunk, shrink_system
from commands.campaign.subjects.interface import Conclusion, Job, Look, Subject
from commands.campaign.systems.catalogue import absolute_paths, load_system
from commands.campaign.systems.execution import (
    check_system,
    execute_system,
    unknown_placeholders,
)
from commands.campaign.systems.faults import system_faults
from commands.campaign.systems.images import image_source
from commands.campaign.systems.kinds_of_run import draw_kind
from commands.campaign.systems.plan import system_with_options
from commands.campaign.systems.recorded_faults import written_down
from commands.campaign.systems.repeats import (
    TIMES,
    Failure,
    describe_repeats,
    recorded_failure,
    repeat_failure,
)
from commands.campaign.systems.supported_workloads import Probe, supported_workloads
from commands.campaign.systems.went_through import went_through
from harness.errors import UserMistake
from harness.scenario import Scenario, load_scenario
from harness.store import RunFolder, folder_name, open_run
from workloads.on_systems import ON_SYSTEMS

RATE_HZ: Final = 200.0
SIMULATED_RATE_HZ: Final = 50.0
"""A simulation costs processor time for each operation, and none for waiting."""
TIME_LIMIT_S: Final = 10.0
CLIENTS_MIN: Final = 5
SHRINK_BUDGET_S: Final = 300.0

_WARNINGS_MAX: Final = 10
_LINKS: Final = {
    "cut": "cut",
    "cut-clients": "cut",
    "limits": "limits",
    "link-faults": "link-faults",
}
"""What a fault needs -> what the agent on a host calls it (`cluster.worlds.ssh.abilities`)."""


class SystemUnderTest(Subject):
    """See `Subject`. `name` is a name of the catalogue or a file."""

    default_world = "local"

    def __init__(self, name: str) -> None:
        self._name = name

    def default_workload(self) -> str:
        raise UserMistake(f"name a workload for the system: {', '.join(ON_SYSTEMS)}")

    def usual_size(self, world: str, hosts: int = 0) -> Mapping[str, Any]:
        nodes = load_system(self._name).nodes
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
        check_system(scenario)

    def needs_namespaces(self, world: str) -> bool:
        return world == "local"

    def needs(self, scenario: Scenario, say: Say) -> Needs:
        system = system_with_options(load_system(scenario.system), scenario)
        for name in unknown_placeholders(system, scenario)[:_WARNINGS_MAX]:
            say(
                f"{scenario.system}: {{{name}}} is no placeholder, "
                "so the program gets it as it stands; "
                f"placeholders: {', '.join(NAMES)}, n1, n2 ... and options"
            )
        needed = system_faults(scenario, system).package.needs
        return Needs(
            nodes=scenario.nodes,
            image=lambda say: prepared_image(say, image_source(scenario, system)),
            links=[(word, "") for need, word in _LINKS.items() if need in needed],
            abilities=frozenset({"disk"}),
            root=True,
        )

    def run_name(self, scenario: Scenario) -> str:
        files = f"{Path(scenario.workload).stem}-{Path(scenario.system).stem}"
        return scenario.name or folder_name(files)

    def describe_nodes(self, scenario: Scenario) -> str:
        return scenario.system

    def execute(self, scenario: Scenario, folder: RunFolder, reach: SshAccess | None) -> Finished:
        if scenario.simulated:
            return self.simulate(scenario, folder=folder, twice=True)
        return execute_system(scenario, folder, reach)

    def simulate(self, scenario: Scenario, **more: Any) -> Finished:
        from commands.campaign.systems.simulation import simulate_system

        return simulate_system(scenario, **more)

    def workloads(self, scenario: Scenario, probe: Probe) -> list[str]:
        return supported_workloads(scenario, probe)

    def went_through(
        self, scenario: Scenario, facts: Mapping[str, Any]
    ) -> tuple[dict[str, int], list[str]]:
        return went_through(facts, load_system(self._name), scenario.nodes)

    def draw_settings(
        self, scenario: Scenario, chosen: AbstractSet[str], tape: Tape, *, wide: bool
    ) -> Scenario:
        return draw_kind(scenario, load_system(self._name), chosen, tape.stream("kind of run"))

    def simulate_into(
        self,
        scenario: Scenario,
        recorded: Mapping[str, Sequence[int]],
        folder: RunFolder,
        interrupt: Callable[[], None] | None = None,
    ) -> Finished:
        return self.simulate(scenario, recorded=recorded, interrupt=interrupt, folder=folder)

    def first_different_call(self, scenario: Scenario) -> str:
        from commands.campaign.systems.simulation import first_difference

        return first_difference(scenario)

    def look_into(self, job: Job, look: Look) -> Conclusion:
        if not _is_simulated(job):
            return super().look_into(job, look)
        from commands.campaign.systems.look_into import look_into

        return look_into(job, look)

    def replay(self, job: Job, times: int | None) -> Conclusion:
        if _is_simulated(job):
            from commands.campaign.systems.exact_repeats import replay_exactly

            return replay_exactly(job, times)
        failure = _prepared_failure(job)
        with job.progress("repeating the run", times or TIMES) as bar:
            summary = repeat_failure(
                failure,
                times=times,
                progress=lambda runs, failed: bar.at(runs, f"{failed} failed again"),
            )
        conclusion = _concluded(summary, describe_repeats(summary), confirmed=summary["again"])
        kept = open_run(Path(summary["run"]))
        return msgspec.structs.replace(conclusion, results=kept.read_results())

    def in_world(self, run: RunFolder, scenario: Scenario, world: str) -> Scenario:
        history, trace = run.read_history().operations, run.read_trace()
        written = written_down(scenario, run.read_results().plan, history, trace)
        return msgspec.structs.replace(written, world=world)

    def shrink(self, job: Job, budget_s: float | None, jobs: int) -> Conclusion:
        if _is_simulated(job):
            from commands.campaign.systems.exact_repeats import shrink_exactly

            return shrink_exactly(job, budget_s or SHRINK_BUDGET_S, jobs)
        failure = _prepared_failure(job)
        with job.progress("shrinking", 0) as bar:
            budget_s = budget_s or SHRINK_BUDGET_S
            summary = shrink_system(failure, job.known, budget_s=budget_s, progress=bar.at)
        return _concluded(summary, describe_shrunk(summary), confirmed=summary["proved"])


def _is_simulated(job: Job) -> bool:
    """Return whether the run was simulated. Raises UserMistake if this machine cannot do that."""
    simulated = load_scenario(job.run.read_scenario(), job.known).simulated
    if simulated:
        with world_errors():
            require_simulator()
    return simulated


def _prepared_failure(job: Job) -> Failure:
    failure = recorded_failure(job.run, job.known, job.reach, job.copy)
    job.prepare(failure.scenario)
    return failure


def _concluded(summary: dict[str, Any], text: str, *, confirmed: bool) -> Conclusion:
    """Return the conclusion of repeats; their `summary` names the scenario of the one that was
    kept.
    """
    from reports.loading import write_report

    return Conclusion(
        summary=summary,
        text=text,
        end="confirmed" if confirmed else "unconfirmed",
        write_pages=lambda: write_report(open_run(Path(summary["scenario"]).parent)),
    )
