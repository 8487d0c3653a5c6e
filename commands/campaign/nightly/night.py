"""The main loop of ``reprise nightly``: run the entries of a plan (searches, runs and explorations)
one after the other, and then study the bugs that they found.

The outcome of each entry goes to a journal, so that the same command continues an interrupted
night. The pages are written after every entry, so that an interrupted night has them too.
"""

from __future__ import annotations

import time
from contextlib import AbstractContextManager, suppress
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from reprise.cluster.atomic_files import sync_tree
from reprise.cluster.worlds.masked_folder import masking
from reprise.commands.campaign.bisect.todays_build import Build, secrets_of_build
from reprise.commands.campaign.nightly.causes import accept_causes, try_known_causes
from reprise.commands.campaign.nightly.damaged_files import set_damaged_files_aside
from reprise.commands.campaign.nightly.entry import LOG_FILE, EntryOutput
from reprise.commands.campaign.nightly.entry_budget import run_within_budget
from reprise.commands.campaign.nightly.equal_files import share_equal_files
from reprise.commands.campaign.nightly.guard_folders import prune_guards
from reprise.commands.campaign.nightly.passwords import supply_passwords
from reprise.commands.campaign.nightly.project import BUILD_LOG, inputs_of
from reprise.commands.campaign.nightly.pruning import prune
from reprise.commands.campaign.nightly.skipping import skipped
from reprise.commands.campaign.nightly.studying import study_bugs
from reprise.commands.campaign.nightly.uncommitted import note_uncommitted
from reprise.commands.campaign.run.full_disk import despite_full_disk
from reprise.commands.campaign.run.progress import ProgressReporter, ShowProgress
from reprise.commands.campaign.run.real_worlds import Say
from reprise.harness.fetching import is_installed
from reprise.harness.records.night_folder import START_FORMAT, NightFolder, nights_of, open_night
from reprise.harness.records.night_memory import restore_reproducers, save_memory
from reprise.harness.records.night_plan import NightPlan
from reprise.harness.records.night_progress import (
    EntryBegun,
    EntryDone,
    EntryOutcome,
    EntryStopped,
    NightEnded,
    given_up,
)
from reprise.reports.night_page import view_of, write_pages


class NightOutput(NamedTuple):
    """How the command shows a night."""

    progress: ShowProgress
    notice: Say
    """Prints a warning, even if no progress is shown."""
    entry: EntryOutput


def begin_night(plan: NightPlan, store: Path, notice: Say) -> NightFolder:
    """Return the folder of a new night of `plan`, or of the one that was interrupted."""
    inputs = inputs_of(plan, store)
    set_damaged_files_aside(store, plan, inputs, notice)
    restore_reproducers(store, plan.name)
    now = datetime.now(UTC)
    start_time = now.strftime(START_FORMAT)
    return open_night(store, plan.name, plan.text, int(now.timestamp()), start_time, inputs=inputs)


def run_night(
    plan: NightPlan, built: Build, night: NightFolder, scheduler: str, output: NightOutput
) -> None:
    """Do what is left of `night`. After a full disk it goes on as after any interruption."""
    with (
        masking_logs(plan, night),
        output.progress("nightly", len(plan.steps)) as bar,
    ):
        go_on = partial(_go_on, plan, built, night, bar, scheduler=scheduler, output=output)
        despite_full_disk(night.store, go_on)
        despite_full_disk(night.store, partial(_finish_night, plan, night, night.store, bar))


def masking_logs(plan: NightPlan, night: NightFolder) -> AbstractContextManager[object]:
    """Mask the secrets in the logs of `night` when the block ends."""
    secrets = secrets_of_build(plan.build, Path(plan.steps[0].folder), plan.keep_variables)
    return masking(night.path, secrets, ("shrink.txt", "steps/*/*.txt"))


def _go_on(
    plan: NightPlan,
    built: Build,
    night: NightFolder,
    bar: ProgressReporter,
    *,
    scheduler: str,
    output: NightOutput,
) -> None:
    """Run the entries and bisections that are left, and end the journal."""
    store = night.store
    with night.writing() as journal:
        if plan.build:
            (night.path / BUILD_LOG).write_text(built.output, encoding="utf-8")
        if built.failure:
            _fail_entries(plan, night, journal, built)
        try:
            _run_entries(plan, night, journal, bar, store=store, scheduler=scheduler, output=output)
            study_began_s = time.monotonic()
            if not built.failure:
                study_bugs(plan, night, bar, output.notice)
        except KeyboardInterrupt:  # a CI job that is cancelled keeps only the memory
            with suppress(OSError):  # after a full disk the night would go on
                save_memory(store, plan.name, has_ended=False)
                write_pages(plan, night)
            raise
        journal.write(NightEnded(time.monotonic() - study_began_s))


def _fail_entries(plan: NightPlan, night: NightFolder, journal: Any, built: Build) -> None:
    """End the entries that are left. After a failed build they would test yesterday's program."""
    for number in sorted(range(len(plan.steps)) - night.progress().outcomes.keys()):
        (night.step(number) / LOG_FILE).write_text(built.output, encoding="utf-8")
        journal.write(
            EntryDone(number, EntryOutcome(state="failed", wall_s=0.0, words=built.failure))
        )


def _run_entries(
    plan: NightPlan,
    night: NightFolder,
    journal: Any,
    bar: ProgressReporter,
    *,
    store: Path,
    scheduler: str,
    output: NightOutput,
) -> None:
    """Run the entries that are not finished."""
    progress = night.progress()
    if progress.attempts:
        bar.say(
            f"continuing {night.path}, {len(progress.outcomes)} of {len(plan.steps)} entries done"
        )
    for number, step in enumerate(plan.steps):
        supply_passwords(step)
        if number in progress.outcomes:
            continue
        bar.at(number, step.name)
        outcome = given_up(progress.attempts.get(number, 0))
        try:
            # What has begun may have findings, and so is never skipped.
            if number not in progress.attempts and (outcome := skipped(step)):
                (night.step(number) / LOG_FILE).write_text(f"{outcome.words}\n", encoding="utf-8")
            if outcome is None:
                journal.write(EntryBegun(number))
                spent_s = try_known_causes(plan, number, night, bar, output.notice)
                folder = night.step(number)
                outcome = run_within_budget(
                    step,
                    progress.seed,
                    store,
                    folder,
                    scheduler,
                    output=output.entry,
                    spent_s=spent_s,
                )
        except KeyboardInterrupt:
            journal.write(EntryStopped(number))
            raise
        journal.write(EntryDone(number, outcome))
        write_pages(plan, night)
        [row] = [row for row in view_of(plan, night).rows if row.number == number]
        bar.say(f"{step.name}: {row.grade} in {outcome.wall_s:.1f} s")
        accept_causes(plan, number, night, bar)
        note_uncommitted(plan, night)
        save_memory(store, plan.name, has_ended=False)


def _finish_night(plan: NightPlan, night: NightFolder, store: Path, bar: ProgressReporter) -> None:
    """Write memory and pages, and delete old nights and guards."""
    save_memory(store, plan.name)
    write_pages(plan, night)
    # Nobody watches a night, so it installs nothing for a picture.
    can_plot = is_installed("matplotlib") and is_installed("pandas")
    if len(nights_of(store, plan.name)) > 1 and can_plot:
        from reprise.reports.results.nights import write_trends  # noqa: PLC0415 - needs the extra

        if write_trends(store, plan.name, night.path / "trends.png"):
            write_pages(plan, night)
    share_equal_files(store)
    sync_tree(night.path)  # the logs and copies to which its page links
    if plan.keep_s:
        pruned = prune(night, plan.keep_s, time.time())
        guards = prune_guards(store, plan.name, plan.keep_s, time.time())
        bar.say(
            f"old nights deleted: {pruned.nights}; old runs deleted: {pruned.runs}, "
            f"kept: {pruned.kept}; old guards deleted: {guards}"
        )
    bar.at(len(plan.steps), "done")
