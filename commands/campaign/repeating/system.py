"""``reprise replay`` and ``reprise shrink`` for a stored run of a user's system. `SystemRepeating`
implements the interface `Repeating`. A simulated run is repeated exactly. A run in real time is not
deterministic, so it is repeated several times.
"""

# ruff: noqa: PLC0415 - the simulator can be imported on Linux only, and workers need no pages
from __future__ import annotations

from pathlib import Path
from typing import Any, Final

import msgspec

from reprise.cluster.worlds.platforms import require_simulator
from reprise.commands.campaign.repeating.interface import (
    Conclusion,
    Repeating,
    RepeatJob,
    ReplayInspection,
)
from reprise.commands.campaign.run.world_errors import world_errors
from reprise.commands.campaign.shrink.statistical import describe_shrunk, shrink_system
from reprise.commands.campaign.systems.crash_states.stored_state import read_state
from reprise.commands.campaign.systems.recorded_faults import written_down
from reprise.commands.campaign.systems.repeats import (
    TIMES,
    Failure,
    describe_repeats,
    recorded_failure,
    repeat_failure,
)
from reprise.harness.scenario import Scenario, load_scenario
from reprise.harness.store import RunFolder, open_run
from reprise.reports.wording import counted

SHRINK_BUDGET_S: Final = 300.0


class SystemRepeating(Repeating):
    """Replays and shrinks runs of a user's system; see `Repeating`."""

    def replay(self, job: RepeatJob, times: int | None) -> Conclusion:
        if _is_simulated(job):
            from reprise.commands.campaign.repeating.exact_repeats import replay_exactly

            return replay_exactly(job, times)
        failure = msgspec.structs.replace(_prepared_failure(job), state=read_state(job.run))
        how_often = counted(times, "time") if times else f"up to {TIMES} times"
        what = (
            f"repeating the run {how_often} in real time, "
            f"each with {failure.scenario.time_limit_s:g} s of load"
        )
        if failure.state:
            what = f"starting the nodes on the stored crash state {how_often}"
        job.say(f"{what}; Ctrl-C ends it early")
        with job.progress("repeating the run", times or TIMES) as bar:
            summary = repeat_failure(
                failure,
                times=times,
                progress=lambda runs, failed: bar.at(runs, f"{failed} failed again"),
            )
        conclusion = _concluded(summary, describe_repeats(summary), confirmed=summary["again"])
        kept = open_run(Path(summary["run"]))
        return msgspec.structs.replace(conclusion, results=kept.read_results())

    def look_into(self, job: RepeatJob, look: ReplayInspection) -> Conclusion:
        if not _is_simulated(job):
            return super().look_into(job, look)
        from reprise.commands.campaign.repeating.look_into import look_into

        return look_into(job, look)

    def in_world(self, run: RunFolder, scenario: Scenario, world: str) -> Scenario:
        history, trace = run.read_history().operations, run.read_trace()
        written = written_down(scenario, run.read_results().plan, history, trace)
        return msgspec.structs.replace(written, world=world)

    def shrink(self, job: RepeatJob, budget_s: float | None, jobs: int) -> Conclusion:
        if _is_simulated(job):
            from reprise.commands.campaign.repeating.exact_repeats import shrink_exactly

            return shrink_exactly(job, budget_s or SHRINK_BUDGET_S, jobs)
        failure = _prepared_failure(job)
        with job.progress("shrinking", 0) as bar:
            budget_s = budget_s or SHRINK_BUDGET_S
            summary = shrink_system(
                failure, job.known, budget_s=budget_s, jobs=jobs, progress=bar.at
            )
        return _concluded(summary, describe_shrunk(summary), job.run, confirmed=summary["proved"])


def _is_simulated(job: RepeatJob) -> bool:
    """Return whether the run was simulated. Raises UserMistake if this machine cannot do that."""
    simulated = load_scenario(job.run.read_scenario(), job.known).simulated
    if simulated:
        with world_errors():
            require_simulator()
    return simulated


def _prepared_failure(job: RepeatJob) -> Failure:
    failure = recorded_failure(job.run, job.known, job.reach, job.copy, job.cause)
    job.prepare(failure.scenario)
    return failure


def _concluded(
    summary: dict[str, Any], text: str, *changed: RunFolder, confirmed: bool
) -> Conclusion:
    """Return the conclusion of repeats; their `summary` names the scenario of the one that was
    kept. The `changed` runs get a new report too.
    """
    from reprise.reports.loading import write_report

    def write_pages() -> None:
        for run in (open_run(Path(summary["scenario"]).parent), *changed):
            write_report(run)

    end: Final = "confirmed" if confirmed else "unconfirmed"
    return Conclusion(
        summary=summary,
        text=text,
        end="interrupted" if summary["interrupted"] else end,
        write_pages=write_pages,
    )
