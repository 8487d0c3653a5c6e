"""Run one entry of a nightly plan (a search, a run or an exploration) in a child process, stop that
process when the entry's time budget is used up, and return its outcome.
"""

from __future__ import annotations

import multiprocessing
import signal
import time
from contextlib import closing
from pathlib import Path
from typing import Final, NamedTuple

from reprise.cluster.masking.active_masks import masked
from reprise.commands.campaign.nightly.entry import (
    ERROR_FILE,
    EXIT_DISK_FULL,
    EXIT_INTERRUPTED,
    EntryOutput,
    run_entry,
)
from reprise.commands.campaign.nightly.processes import (
    ENDING_GRACE_S,
    SEARCH_GRACE_S,
    start_process,
    stop_process,
)
from reprise.commands.campaign.project.extensions import registered_files
from reprise.commands.campaign.project.systems import is_python_file
from reprise.commands.campaign.run.full_disk import disk_full, has_free_space, wait_for_free_space
from reprise.commands.campaign.run.process_note import FROM_OUTSIDE, ProcessNote
from reprise.commands.campaign.search.budget import slack_of
from reprise.harness.records.night_folder import read_runs
from reprise.harness.records.night_plan import PlanEntry
from reprise.harness.records.night_progress import ATTEMPTS_MAX, EntryOutcome, took_s

CLEANUP_SHARE: Final = 0.8
"""The share of a budget's slack that an entry gets to clean up when its time is up."""


class _ProcessEnd(NamedTuple):
    """How the process of an entry has ended. The `reason` counts if it has left runs undone."""

    reason: str
    is_late: bool = False
    is_lost: bool = False
    """Whether the machine has ended it, so that another may do better."""


def run_within_budget(
    step: PlanEntry,
    seed: int,
    store: Path,
    folder: Path,
    scheduler: str,
    *,
    output: EntryOutput,
    spent_s: float = 0.0,
) -> EntryOutcome:
    """Run `step` in a process within its budget and return the outcome. The process never outlives
    this call. A search is shorter by the time that its reproducers have `spent_s`.

    After a process that was killed, or has met a full disk, another goes on. Raises DiskFull.
    """
    began_s = time.monotonic() - spent_s
    planned = 1 if step.explore else len(step.scenarios)
    for _ in range(ATTEMPTS_MAX):
        end = _run_process(step, seed, store, folder, scheduler, output=output, spent_s=spent_s)
        lines = read_runs(folder)
        finished = sum(not run.interrupted for run in lines.values())
        if finished == planned or not end.is_lost:
            break
        wait_for_free_space(store)
        spent_s = 0.0  # a search has recorded that time with its seeds
    runs = tuple(lines[number] for number in sorted(lines))
    wall_s = round(took_s(step, time.monotonic() - began_s, runs), 3)
    if finished == planned:
        return EntryOutcome(state="done", wall_s=wall_s, runs=runs)
    if end.is_late:
        message = (
            f"timed out after {step.budget_s:g} s; {finished} of {planned} runs were finished"
        ) + (f" ({end.reason})" if end.reason else "")
        return EntryOutcome(state="late", wall_s=wall_s, runs=runs, words=message)
    return EntryOutcome(state="failed", wall_s=wall_s, runs=runs, words=masked(end.reason))


def _run_process(
    step: PlanEntry,
    seed: int,
    store: Path,
    folder: Path,
    scheduler: str,
    *,
    output: EntryOutput,
    spent_s: float,
) -> _ProcessEnd:
    limit_s = step.budget_s + (0.0 if step.kind == "run" else SEARCH_GRACE_S)
    context = multiprocessing.get_context("spawn")
    arguments = (step, seed, store.absolute(), folder, scheduler)
    error = folder / ERROR_FILE
    error.unlink(missing_ok=True)  # that of an earlier process
    with closing(ProcessNote()) as note:
        named = {
            "output": output,
            "files": registered_files(),
            "note": note.path,
            "began_s": time.time() - spent_s,
        }
        process = context.Process(target=run_entry, args=arguments, kwargs=named)
        cleanup_s = ENDING_GRACE_S
        try:
            start_process(process)
            process.join(limit_s)
            code, times = process.exitcode, note.times()
            cleanup_s = min(cleanup_s, CLEANUP_SHARE * slack_of(step.budget_s))
        finally:
            stop_process(process, cleanup_s)
        if code is None:
            return _ProcessEnd(times, is_late=True)
        if code == EXIT_DISK_FULL or not has_free_space(store):
            return _ProcessEnd(str(disk_full(store)), is_lost=True)
        if error.exists():
            return _ProcessEnd(error.read_text(encoding="utf-8"))
        if code == EXIT_INTERRUPTED or -code in FROM_OUTSIDE:
            name = signal.Signals(-code).name if code < 0 else "a signal"
            hint = ", perhaps for lack of memory" if code == -signal.SIGKILL else ""
            return _ProcessEnd(f"the entry's process was killed by {name}{hint}", is_lost=True)
        system = step.scenarios[0].system if step.scenarios else ""
        if is_python_file(system):
            return _ProcessEnd(str(note.crash(system, code)))
    return _ProcessEnd(f"the process exited with {code}; see steps/{folder.name}/log.txt")
