"""Shrink a new cause of failure of a nightly run, in a child process. Shrinking reduces a failing
run to the smallest scenario that still fails for the same cause.
"""

from __future__ import annotations

import os
import sys
from functools import partial
from pathlib import Path
from typing import Final

from reprise.commands.campaign.nightly.processes import (
    SEARCH_GRACE_S,
    lead_session,
    restart_as_root,
    succeeds_in_process,
)
from reprise.commands.campaign.project.copies import choose_copy
from reprise.commands.campaign.repeating.changed_files import saving_changed_files
from reprise.commands.campaign.repeating.interface import RepeatJob
from reprise.commands.campaign.run.progress import ProgressReporter, no_progress
from reprise.commands.campaign.run.real_worlds import ignore
from reprise.commands.campaign.subjects.catalogue import subject_of_run
from reprise.commands.campaign.subjects.known_names import known_in
from reprise.harness.errors import HarnessError
from reprise.harness.history.shown import printable
from reprise.harness.records.night_causes import KnownCause
from reprise.harness.records.night_folder import NightFolder
from reprise.harness.records.night_plan import NightPlan
from reprise.harness.records.shrunk import shrunk_for
from reprise.harness.store import RunFolder, open_run
from reprise.reports.verdicts import shrink_command

SHRUNK_MAX: Final = 5
"""So many causes of an entry are shrunk in a night. One lost write can break a dozen rules."""


def shrink_cause(
    plan: NightPlan, cause: KnownCause, night: NightFolder, bar: ProgressReporter
) -> None:
    """Shrink the reproducer of `cause`, unless that is done or not possible."""
    run = RunFolder(night.store / cause.example.run)
    if not run.results.exists() or shrunk_for(run, cause.example.cause):
        return
    if not shrink_command(run.read_results()) and cause.example.world != "sim":
        return  # real nodes of the reference cluster cannot be replayed
    bar.say(f"{cause.entry}: shrinking {cause.example.run} for {printable(cause.signature)}")
    log = night.path / "shrink.txt"
    call = partial(shrink_run, run.path, plan.shrink_s, log, cause.signature)
    if not succeeds_in_process(call, 2 * plan.shrink_s + SEARCH_GRACE_S):
        bar.say(f"{cause.entry}: not shrunk; see {log}")


def shrink_run(run: Path, budget_s: float, log: Path, cause: str = "") -> None:
    """Shrink the failing run in the folder `run` for `cause`, and write the page of the result."""
    lead_session(log)
    folder = open_run(run)
    world = folder.read_results().world
    if subject_of_run(folder).needs_namespaces(world):
        restart_as_root(partial(shrink_run, run, budget_s, log, cause))
    copy = choose_copy(folder)
    # The entry has prepared the world.
    job = RepeatJob(
        run=folder,
        copy=copy,
        known=known_in(folder, copy),
        progress=no_progress,
        prepare=ignore,
        cause=cause,
        compare_s=budget_s,
    )
    with saving_changed_files(run, "shrink", print):
        try:
            conclusion = subject_of_run(folder).repeating.shrink(job, budget_s, os.cpu_count() or 1)
        except HarnessError as error:
            sys.exit(str(error))
        if conclusion.end == "interrupted":
            sys.exit("interrupted")  # without the page, which says that the run is shrunk
        conclusion.write_pages()
