"""Replay a simulated system up to a moment, to look at its disks, logs and system calls."""

from __future__ import annotations

import shutil

from commands.campaign.subjects.interface import Conclusion, Job, Look
from commands.campaign.systems.exact_repeats import stored_scenario
from commands.campaign.systems.simulation import run_simulator
from harness.errors import RunFailed, UserMistake, allowed_names
from harness.store import RunFolder


def look_into(job: Job, look: Look) -> Conclusion:
    """Replay the run up to `until_s` seconds of its load, and keep its files as they are then, with
    the system calls of the node `calls_of`.
    """
    until_s, calls_of = look.until_s, look.calls_of
    scenario, results = stored_scenario(job, job.run), job.run.read_results()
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
