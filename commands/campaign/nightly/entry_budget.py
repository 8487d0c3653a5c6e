"""Run one entry of a nightly plan (a search, a run or an exploration) in a child process, stop that
process when the entry's time budget is used up, and return its outcome.
"""

from __future__ import annotations

import multiprocessing
import time
from contextlib import closing
from pathlib import Path
from typing import Final

from reprise.cluster.masking.active_masks import masked
from reprise.commands.campaign.nightly.entry import ERROR_FILE, EntryOutput, run_entry
from reprise.commands.campaign.nightly.processes import (
    ENDING_GRACE_S,
    SEARCH_GRACE_S,
    start_process,
    stop_process,
)
from reprise.commands.campaign.project.extensions import registered_files
from reprise.commands.campaign.project.systems import is_python_file
from reprise.commands.campaign.run.process_note import ProcessNote
from reprise.commands.campaign.search.budget import slack_of
from reprise.harness.records.night_folder import read_runs
from reprise.harness.records.night_plan import PlanEntry
from reprise.harness.records.night_progress import EntryOutcome, took_s

CLEANUP_SHARE: Final = 0.8
"""The share of a budget's slack that an entry gets to clean up when its time is up."""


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
    """
    began_s = time.monotonic() - spent_s
    limit_s = step.budget_s + (0.0 if step.kind == "run" else SEARCH_GRACE_S)
    context = multiprocessing.get_context("spawn")
    arguments = (step, seed, store.absolute(), folder, scheduler)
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
            late, times = process.exitcode is None, note.times()
            cleanup_s = min(cleanup_s, CLEANUP_SHARE * slack_of(step.budget_s))
        finally:
            stop_process(process, cleanup_s)
        error = folder / ERROR_FILE
        system = step.scenarios[0].system if step.scenarios else ""
        if not late and not error.exists() and is_python_file(system):
            exited = str(note.crash(system, process.exitcode or 0))
        else:
            exited = f"the process exited with {process.exitcode}; see steps/{folder.name}/log.txt"
    lines = read_runs(folder)
    planned = 1 if step.explore else len(step.scenarios)
    finished = sum(not run.interrupted for run in lines.values())
    runs = tuple(lines[number] for number in sorted(lines))
    wall_s = round(took_s(step, time.monotonic() - began_s, runs), 3)
    if finished == planned:
        return EntryOutcome(state="done", wall_s=wall_s, runs=runs)
    if late:
        message = (
            f"timed out after {step.budget_s:g} s; {finished} of {planned} runs were finished"
        ) + (f" ({times})" if times else "")
        return EntryOutcome(state="late", wall_s=wall_s, runs=runs, words=message)
    message = error.read_text(encoding="utf-8") if error.exists() else exited
    return EntryOutcome(state="failed", wall_s=wall_s, runs=runs, words=masked(message))
