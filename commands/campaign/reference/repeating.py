"""``reprise replay`` and ``reprise shrink`` for a stored run of the reference cluster (Reprise's
own Raft store). `ReferenceRepeating` implements the interface `Repeating`, and does both in
simulation.
"""

from __future__ import annotations

from typing import Any, Final

from reprise.commands.campaign.reference.event_order import scenario_by_events
from reprise.commands.campaign.reference.recorded_run import recorded_plan
from reprise.commands.campaign.reference.replay_until import replay_until
from reprise.commands.campaign.reference.shrink.exact import shrink
from reprise.commands.campaign.reference.simulation import simulate
from reprise.commands.campaign.repeating.interface import (
    Conclusion,
    Repeating,
    RepeatJob,
    ReplayInspection,
)
from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.run.replay import chosen_cause, replay
from reprise.commands.campaign.shrink.result_folder import ShrunkFolder
from reprise.harness.errors import UserMistake
from reprise.harness.scenario import Scenario, load_scenario
from reprise.harness.store import RunFolder

SHRINK_BUDGET_S: Final = 60.0


class ReferenceRepeating(Repeating):
    """Replays and shrinks runs of the reference cluster; see `Repeating`."""

    def replay(self, job: RepeatJob, times: int | None) -> Conclusion:
        if times is not None:
            raise UserMistake(
                "--times is for runs of systems: the reference cluster repeats exactly"
            )
        runs: list[Finished] = []

        def simulate_and_keep(scenario: Scenario, **more: Any) -> Finished:
            runs.append(simulate(scenario, **more))
            return runs[-1]

        again = replay(job.run, job.known, simulate_and_keep, job.copy, job.cause)
        return Conclusion.of_replay(again, runs[-1].results)

    def look_into(self, job: RepeatJob, look: ReplayInspection) -> Conclusion:
        scenario = load_scenario(job.run.read_scenario(), job.known)
        if not scenario.simulated:
            return super().look_into(job, look)
        if look.calls_of is not None:
            raise UserMistake("--calls: the reference cluster makes no system calls in simulation")
        look.check(job.run.read_results(), others=[])
        if look.debugged is None and look.until_s is not None:
            return replay_until(job, scenario, look.until_s)
        from reprise.commands.campaign.reference.debugging import debug  # noqa: PLC0415 - seeds need no pdb

        return debug(job, scenario, look)

    def in_world(self, run: RunFolder, scenario: Scenario, world: str) -> Scenario:
        plan = recorded_plan(run, scenario)
        return scenario_by_events(plan, run.read_history().operations, run.read_trace(), world)

    def shrink(self, job: RepeatJob, budget_s: float | None, jobs: int) -> Conclusion:
        with job.progress("shrinking", 0) as bar:
            budget_s = budget_s or SHRINK_BUDGET_S
            summary = shrink(
                job.run,
                job.known,
                budget_s=budget_s,
                jobs=jobs,
                progress=bar.at,
                signature=job.cause,
            )
        shrunk = ShrunkFolder(job.run, chosen_cause(job.run, job.cause))
        return Conclusion.of_shrinking(summary, shrunk)
