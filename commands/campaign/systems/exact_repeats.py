"""Replay the stored run of a simulated system, and shrink it."""

from __future__ import annotations

from typing import Any

import msgspec

from commands.campaign.run.outcome import Finished
from commands.campaign.run.replay import replay
from commands.campaign.shrink.exact import describe_shrunk
from commands.campaign.shrink.result_folder import ShrunkFolder
from commands.campaign.shrink.simulated import shrink_simulated
from commands.campaign.subjects.interface import Conclusion, Job
from commands.campaign.systems.execution import found_system
from commands.campaign.systems.repeats import recorded_failure
from commands.campaign.systems.simulation import first_difference, simulate_system
from harness.scenario import Scenario, load_scenario
from harness.store import RunFolder


def replay_exactly(job: Job, times: int) -> Conclusion:
    """Replay the run up to so many `times`, until it differs."""
    scenario, before = stored_scenario(job, job.run), job.run.read_results().environment

    def simulate(_stored: Scenario, **more: Any) -> Finished:
        finished = simulate_system(scenario, **more)
        # A program that is not executed this time is a consequence of a difference, not its reason.
        results = finished.results.replace(environment=before | finished.results.environment)
        return msgspec.structs.replace(finished, results=results)

    with job.progress("replaying", times) as bar:
        for done in range(1, times + 1):
            again = replay(job.run, job.known, simulate) | {"runs": done}
            bar.at(done)
            if not again["identical"]:
                break
    if again["identical"]:
        again["words"] += ", and the logs of the nodes" + (f"; {times} times" if times > 1 else "")
    elif again["same_code"]:
        again["words"] += f"; {first_difference(scenario)}"
    return Conclusion.of_replay(again)


def shrink_exactly(job: Job, budget_s: float, jobs: int) -> Conclusion:
    """Shrink the failing run; see `commands.campaign.shrink.simulated`."""
    from reports.loading import write_report  # noqa: PLC0415 - workers need no pages
    from reports.shrink_page import write_shrink_page  # noqa: PLC0415 - workers need no pages

    failure, shrunk = recorded_failure(job.run, job.known), ShrunkFolder(job.run)
    starts = [stored_scenario(job, run) for run in (job.run, shrunk.run) if run.results.exists()]
    with job.progress("shrinking", 0) as bar:
        summary = shrink_simulated(failure, starts, budget_s=budget_s, jobs=jobs, progress=bar.at)

    def write_pages() -> None:
        write_report(shrunk.run)
        write_shrink_page(shrunk)

    return Conclusion.of_shrinking(summary, describe_shrunk(summary), write_pages)


def stored_scenario(job: Job, run: RunFolder) -> Scenario:
    """Return the scenario of `run`, with its system where it is found now."""
    scenario = load_scenario(run.read_scenario(), job.known)
    return msgspec.structs.replace(scenario, system=found_system(scenario.system, run.path))
