"""``replay --until`` and ``--debug`` for a user's system: replay a simulated run up to a moment,
and keep its disks, logs, system calls and stacks as they are then, for inspection.
"""

from __future__ import annotations

import shutil
from collections.abc import Sequence
from pathlib import Path
from typing import Any, NamedTuple

import msgspec
from msgspec.structs import replace

from reprise.cluster.trace import Event
from reprise.cluster.worlds.hosts.simulator.printed_event import PrintedEvent
from reprise.cluster.worlds.hosts.simulator.server import SimulationEnd
from reprise.cluster.worlds.hosts.simulator.simulator import PdbConnection
from reprise.commands.campaign.project.moves import moves_since
from reprise.commands.campaign.repeating.blamed_moment import BlamedMoment, blamed_moment
from reprise.commands.campaign.repeating.debuggers import debugger_lines, stopped_processes
from reprise.commands.campaign.repeating.exact_repeats import stored_scenario
from reprise.commands.campaign.repeating.interface import Conclusion, RepeatJob, ReplayInspection
from reprise.commands.campaign.systems.repeats import folder_for_repeats
from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.commands.campaign.systems.simulation import run_simulator
from reprise.harness.checkers.finding_order import summary as summary_of
from reprise.harness.errors import RunFailed, UserMistake
from reprise.harness.records.armed_crashes import ArmedCrash, armed_crashes
from reprise.harness.store import RunFolder
from reprise.reports.crash_lines import until_option

_BEFORE_END_NS = 4000
"""A replay stops only at a system call; the last before a node ends is within this time."""
_LAST_CALL_NS = 1000
"""Less than a call takes: a stop so long before a node exits is at the call of that exit."""
_AFTER_CRASH_NS = 1000
"""The time of a crash is rounded up to microseconds."""
_PRINTED_WITHIN_NS = 50_000_000
"""A long log keeps only rough times, which are too early; see `LogMarks`."""


class _Stop(NamedTuple):
    """Where the replay is to stop: at the time of `look`, unless at the call of one of these."""

    look: ReplayInspection
    crash: ArmedCrash | None = None
    blamed: BlamedMoment | None = None


def look_into(job: RepeatJob, look: ReplayInspection) -> Conclusion:
    """Replay the run as far as `look` says, and keep its files as they are then."""
    trace = job.run.read_trace()
    look.check(job.run.read_results(), others=["clients"])
    stop = _chosen_stop(job, look, trace)
    look, until_s = stop.look, stop.look.until_s
    base = folder_for_repeats(job.run, job.copy)
    folder = base / ("replayed" if until_s is None else f"until-{until_s:g}s")
    calls = str(folder / f"calls-{look.calls_of}.txt") if look.calls_of else ""
    with job.progress("replaying", 0):
        ending = _replay(job, stop, folder, calls)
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
            crashes = [] if stop.crash else _crashes_of(look.debugged, trace)
            raise UserMistake(f"--debug: {_why_not_stopped(look.debugged, ending, crashes)}")
        moves = moves_since(job.run, job.copy)
        processes = [] if ending.has_pdb else stopped_processes(ending.stopped, moves)
        summary |= {"node": look.debugged, "processes": msgspec.to_builtins(processes)}
        lines += [*_stop_lines(stop, ending), *debugger_lines(processes)]
    return Conclusion(
        summary=summary,
        text="\n".join(lines),
        end="confirmed" if same else "unconfirmed",
        release=ending.release,
        pdb=PdbConnection(ending.connection) if ending.connection and ending.has_pdb else None,
    )


def _chosen_stop(job: RepeatJob, look: ReplayInspection, trace: Sequence[Event]) -> _Stop:
    if look.debugged is None:
        return _Stop(look)
    if crash := _crash_at(look.until_s, _crashes_of(look.debugged, trace)):
        return _Stop(replace(look, until_s=crash.end.at_ns / 1e9), crash=crash)
    if look.until_s is None and (blamed := blamed_moment(job, trace, look.debugged)):
        look = replace(look, until_s=blamed.time_ns / 1e9, debugged=blamed.node)
        return _Stop(look, blamed=blamed)
    results = job.run.read_results()
    is_left_open = look.until_s is None and not look.debugged and results.valid is False
    if is_left_open and (crash := _crash_at(None, [*armed_crashes(trace)])):
        return _Stop(replace(look, until_s=crash.end.at_ns / 1e9, debugged=crash.end.node), crash)
    if not look.debugged:
        also = ", and --until" if look.until_s is None else ""
        raise UserMistake(f"--debug needs a node of the system ({', '.join(results.nodes)}){also}")
    if look.until_s is None:
        duration = f"{results.duration_ns / 1e9:.3f} s"
        raise UserMistake(f"--debug needs --until, the time to stop at; the run lasts {duration}")
    return _Stop(look)


def _replay(job: RepeatJob, stop: _Stop, folder: Path, calls: str) -> SimulationEnd:
    look, crash, blamed = stop
    run = resolve(stored_scenario(job, job.run))

    def replay(until_ns: int | None, printed: PrintedEvent | None = None) -> SimulationEnd:
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir()
        return run_simulator(
            run,
            job.run.read_tape(),
            folder=str(folder),
            moves=moves_since(job.run, job.copy),
            calls=calls,
            calls_of=look.calls_of or "",
            until_ns=until_ns,
            debugged=look.debugged or "",
            armed_since_ns=crash.since_ns if crash else None,
            printed=printed,
            opens_pdb=not look.no_pdb,
        )

    if blamed is None:
        return replay(None if look.until_s is None else round(look.until_s * 1e9))
    # No single write has the event if it comes from a map of the log, or if its line is split.
    for body in (blamed.printed, None) if blamed.printed else ():
        printed = PrintedEvent(node=blamed.node, time_ns=blamed.time_ns, body=body)
        ending = replay(blamed.time_ns + _PRINTED_WITHIN_NS, printed)
        if ending.is_at_call:
            return ending
        if ending.release is not None:
            ending.release()
    ending = replay(blamed.time_ns)
    if ending.stopped or ending.down_since_ns is None:
        return ending
    return replay(max(0, ending.down_since_ns - _LAST_CALL_NS))


def _stop_lines(stop: _Stop, ending: SimulationEnd) -> list[str]:
    lines, where = [], f" {stop.crash.end.message}" if stop.crash else ""
    if stop.blamed:
        lines.append(f"{stop.blamed.found.checker}: {summary_of(stop.blamed.found)}")
        where = " at the time of this finding"
        if stop.blamed.time_ns - ending.load_ns >= _LAST_CALL_NS:
            where = " just before it ends"
        where = " at the call that prints the event" if ending.is_at_call else where
    if ending.why_no_pdb:
        lines.append(f"pdb cannot start, because {ending.why_no_pdb}")
    advice = "" if ending.has_pdb else " Look at it from another terminal:"
    return [*lines, f"{stop.look.debugged} is stopped{where}.{advice}"]


def _crashes_of(node: str, trace: Sequence[Event]) -> list[ArmedCrash]:
    return [crash for crash in armed_crashes(trace) if crash.end.node == node]


def _crash_at(until_s: float | None, crashes: Sequence[ArmedCrash]) -> ArmedCrash | None:
    """Return the crash that has just happened at this time; without a time, the last one."""
    for crash in reversed(crashes):
        if until_s is None or 0 <= round(until_s * 1e9) - crash.end.at_ns <= _AFTER_CRASH_NS:
            return crash
    return None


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
