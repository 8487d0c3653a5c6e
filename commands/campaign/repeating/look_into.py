"""``replay --until`` and ``--debug`` for a user's system: replay a simulated run up to a moment,
and keep its disks, logs, system calls and stacks as they are then, for inspection.
"""

from __future__ import annotations

import shutil
from collections.abc import Sequence
from typing import Any

import msgspec

from reprise.cluster.worlds.hosts.simulator.server import SimulationEnd
from reprise.commands.campaign.project.moves import moves_since
from reprise.commands.campaign.repeating.debuggers import debugger_lines, stopped_processes
from reprise.commands.campaign.repeating.exact_repeats import stored_scenario
from reprise.commands.campaign.repeating.interface import Conclusion, RepeatJob, ReplayInspection
from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.commands.campaign.systems.simulation import run_simulator
from reprise.harness.errors import RunFailed, UserMistake
from reprise.harness.records.armed_crashes import ArmedCrash, armed_crashes
from reprise.harness.store import RunFolder
from reprise.reports.crash_lines import until_option

_BEFORE_END_NS = 4000
"""A replay stops only at a system call; the last before a node ends is within this time."""
_AFTER_CRASH_NS = 1000
"""The time of a crash is rounded up to microseconds."""


def look_into(job: RepeatJob, look: ReplayInspection) -> Conclusion:
    """Replay the run as far as `look` says, and keep its files as they are then."""
    crashes = [
        crash for crash in armed_crashes(job.run.read_trace()) if crash.end.node == look.debugged
    ]
    crash = _crash_at(look.until_s, crashes)
    if crash is not None:
        look = msgspec.structs.replace(look, until_s=crash.end.at_ns / 1e9)
    _check(job.run, look)
    scenario, until_s = stored_scenario(job, job.run), look.until_s
    folder = job.run.path / ("replayed" if until_s is None else f"until-{until_s:g}s")
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    calls = str(folder / f"calls-{look.calls_of}.txt") if look.calls_of else ""
    with job.progress("replaying", 0):
        ending = run_simulator(
            resolve(scenario),
            job.run.read_tape(),
            folder=str(folder),
            moves=moves_since(job.run, job.copy),
            calls=calls,
            calls_of=look.calls_of or "",
            until_ns=None if until_s is None else round(until_s * 1e9),
            debugged=look.debugged or "",
            armed_since_ns=crash.since_ns if crash else None,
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
    summary: dict[str, Any] = {
        "identical": same,
        "until_ns": ending.load_ns,
        "folder": str(folder),
        "calls": calls,
    }
    if look.debugged is not None:
        if not ending.stopped:
            raise UserMistake(
                f"--debug: {_why_not_stopped(look.debugged, ending, [] if crash else crashes)}"
            )
        processes = stopped_processes(ending.stopped)
        summary["processes"] = msgspec.to_builtins(processes)
        where = f" {crash.end.message}" if crash else ""
        lines += [f"{look.debugged} is stopped{where}. Look at it from another terminal:"]
        lines += debugger_lines(processes)
    return Conclusion(
        summary=summary,
        text="\n".join(lines),
        end="confirmed" if same else "unconfirmed",
        release=ending.release,
    )


def _crash_at(until_s: float | None, crashes: Sequence[ArmedCrash]) -> ArmedCrash | None:
    """Return the crash that has just happened at this time; without a time, the last one."""
    for crash in reversed(crashes):
        if until_s is None or 0 <= round(until_s * 1e9) - crash.end.at_ns <= _AFTER_CRASH_NS:
            return crash
    return None


def _check(run: RunFolder, look: ReplayInspection) -> None:
    results = run.read_results()
    look.check(results, others=["clients"])
    if look.debugged == "":
        raise UserMistake(f"--debug needs a node of the system: {', '.join(results.nodes)}")
    if look.debugged is not None and look.until_s is None:
        duration = f"{results.duration_ns / 1e9:.3f} s"
        raise UserMistake(f"--debug needs --until, the time to stop at; the run lasts {duration}")


def _why_not_stopped(node: str, ending: SimulationEnd, crashes: Sequence[ArmedCrash]) -> str:
    now = f"{ending.load_ns / 1e9:.3f} s"
    if ending.obstacle:
        return f"the replay has ended at {now}, because {ending.obstacle}; give an earlier --until"
    if ending.result is not None:
        return f"the replay has ended at {now}; give an earlier --until"
    if ending.down_since_ns is None:
        return f"{node} has not been started at {now}; give a later --until"
    for end, since_ns in crashes:
        if since_ns < ending.down_since_ns <= end.at_ns:
            until = until_option(end.at_ns)
            return f"{node} is down at {now}; to see it {end.message}, give {until}"
    before_s = max(0, ending.down_since_ns - _BEFORE_END_NS) / 1e9
    return f"{node} is down at {now}; to see it just before it ended, give --until {before_s:.6f}s"
