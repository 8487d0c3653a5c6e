"""Replay the stored run of a simulated system, look into it, and shrink it."""

from __future__ import annotations

import shutil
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
from commands.campaign.systems.simulation import first_difference, run_simulator, simulate_system
from harness.errors import RunFailed, UserMistake, allowed_names
from harness.scenario import Scenario, load_scenario
from harness.store import RunFolder


def replay_exactly(job: Job, times: int) -> Conclusion:
    """Replay the run up to so many `times`, until it differs."""
    scenario, before = _stored_scenario(job, job.run), job.run.read_results().environment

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


def look_into(job: Job, until_s: float | None, calls_of: str | None) -> Conclusion:
    """Replay the run up to `until_s` seconds of its load, and keep its files as they are then, with
    the system calls of the node `calls_of`.
    """
    scenario, results = _stored_scenario(job, job.run), job.run.read_results()
    nodes = [*results.nodes, "clients"]
    if calls_of is not None and calls_of not in nodes:
        raise UserMistake(
            f"--calls: {calls_of!r} is no node of the run; {allowed_names(calls_of, nodes)}"
        )
    if until_s is not None and until_s * 1e9 > results.duration_ns:
        raise UserMistake(f"--until: the run has ended after {results.duration_ns / 1e9:.3f} s")
    folder = job.run.path / ("replayed" if until_s is None else f"until-{until_s:g}s")
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    calls = str(folder / f"calls-{calls_of}.txt") if calls_of else ""
    with job.progress("replaying", 0):
        ending = run_simulator(
            scenario,
            job.run.read_tape(),
            folder=str(folder),
            calls=calls,
            calls_of=calls_of or "",
            until_ns=None if until_s is None else round(until_s * 1e9),
        )
    if not ending.load_ns and until_s != 0 and not ending.obstacle:
        raise RunFailed(f"the nodes did not start this time; their logs are in {folder / 'nodes'}")
    history = RunFolder(folder).history
    same = not ending.obstacle and job.run.history.read_bytes().startswith(history.read_bytes())
    lines = [
        f"replayed up to {ending.load_ns / 1e9:.3f} s"
        + ("" if same else ", but not the same run: reprise replay says what differs"),
        f"  disks and logs:  {folder / 'nodes'}",
        *([f"  system calls:    {calls}"] if calls else []),
    ]
    summary = {"identical": same, "until_ns": ending.load_ns, "folder": str(folder), "calls": calls}
    return Conclusion(
        summary=summary, text="\n".join(lines), end="confirmed" if same else "unconfirmed"
    )


def shrink_exactly(job: Job, budget_s: float, jobs: int) -> Conclusion:
    """Shrink the failing run; see `commands.campaign.shrink.simulated`."""
    from reports.loading import write_report  # noqa: PLC0415 - workers need no pages
    from reports.shrink_page import write_shrink_page  # noqa: PLC0415 - workers need no pages

    failure, shrunk = recorded_failure(job.run, job.known), ShrunkFolder(job.run)
    starts = [_stored_scenario(job, run) for run in (job.run, shrunk.run) if run.results.exists()]
    with job.progress("shrinking", 0) as bar:
        summary = shrink_simulated(failure, starts, budget_s=budget_s, jobs=jobs, progress=bar.at)

    def write_pages() -> None:
        write_report(shrunk.run)
        write_shrink_page(shrunk)

    return Conclusion.of_shrinking(summary, describe_shrunk(summary), write_pages)


def _stored_scenario(job: Job, run: RunFolder) -> Scenario:
    scenario = load_scenario(run.read_scenario(), job.known)
    return msgspec.structs.replace(scenario, system=found_system(scenario.system, run.path))
