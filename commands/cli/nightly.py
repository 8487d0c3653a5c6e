"""``reprise nightly``: run the entries of a plan one after the other, and write a summary page.

Each entry runs in a process of its own with a time budget (`nightly_entry`). Its outcome goes to a
journal, so that the same command continues an interrupted nightly run. The pages are written after
every entry, so that an interrupted run has them too.
"""

from __future__ import annotations

import multiprocessing
import os
import signal
import time
from contextlib import closing
from datetime import UTC, datetime
from importlib.util import find_spec
from pathlib import Path
from typing import Any, Final

import click
import msgspec

from commands.cli.exit_codes import Exit
from commands.cli.options import (
    check_store,
    known,
    output_options,
    read_text,
    scheduler_option,
    store_option,
)
from commands.cli.output import print_result
from commands.cli.progress import Progress, progress
from harness.errors import UserMistake
from harness.records.night_folder import NightFolder, open_night, read_runs
from harness.records.night_plan import NightPlan, Step
from harness.records.night_progress import (
    Begun,
    Done,
    Ended,
    Outcome,
    Stopped,
    given_up,
    grade,
    took_s,
    worst,
)

SEARCH_GRACE_S: Final = 120.0
"""Time that a search gets after its budget to store the runs it found."""
ENDING_GRACE_S: Final = 30.0
"""Time that an entry gets to clean up after it was asked to stop."""
CLEANUP_SHARE: Final = 0.8
"""The share of a budget's slack that an entry gets for that when its time is up."""

_EXITS: Final[dict[str, Exit]] = {
    "error": Exit.INTERNAL,
    "failed": Exit.INVALID,
    "unknown": Exit.UNKNOWN,
    "passed": Exit.VALID,
}


@click.command(name="nightly")
@click.argument("plan", type=click.Path(exists=True, dir_okay=False, path_type=Path))
@scheduler_option
@store_option
@output_options
def command(plan: Path, scheduler: str, store: Path, json: bool, quiet: bool) -> int:
    """Run PLAN, a list of searches, runs and explorations with a time budget each. Continue it if
    it was interrupted.

    Write an index page, JUnit XML and a text summary to STORE/nights. The exit code is that of the
    worst entry.
    """
    check_store(store)
    loaded = _load(plan, read_text(plan))
    now = datetime.now(UTC)
    start_time = now.strftime("%Y%m%dT%H%M%SZ")
    night = open_night(store, loaded.name, loaded.text, int(now.timestamp()), start_time)
    with night.writing() as journal, progress("nightly", len(loaded.steps), quiet=quiet) as bar:
        _run_entries(loaded, night, journal, bar, store=store, scheduler=scheduler)
    return _print_result(loaded, night, json=json, quiet=quiet)


def _load(plan: Path, text: str) -> NightPlan:
    from commands.campaign.nightly.plan import PlanContext, load_plan
    from commands.cli.nightly_exploration import request_of
    from commands.cli.scenarios import USUAL

    about = PlanContext(
        known=known(),
        usual=USUAL,
        read=lambda name: read_text(plan.parent / name),
        folder=plan.parent,
    )
    try:
        loaded = load_plan(text, about)
        for step in loaded.steps:
            if step.explore is not None:
                request_of(step)
    except UserMistake as mistake:
        raise UserMistake(f"{plan}: {mistake}") from None
    return loaded


def _run_entries(
    plan: NightPlan, night: NightFolder, journal: Any, bar: Progress, *, store: Path, scheduler: str
) -> None:
    """Run the entries that are not finished. The pages are written after Ctrl-C too."""
    from reports.night_page import write_pages

    progress = night.progress()
    if progress.attempts:
        bar.say(
            f"continuing {night.path}, {len(progress.outcomes)} of {len(plan.steps)} entries done"
        )
    for number, step in enumerate(plan.steps):
        if number in progress.outcomes:
            _shrink_failures(plan, step, progress.outcomes[number], night, bar)
            continue
        bar.at(number, step.name)
        outcome = given_up(progress.attempts.get(number, 0))
        try:
            if outcome is None:
                journal.write(Begun(number))
                outcome = _run_entry(step, progress.began_s, store, night.step(number), scheduler)
        except KeyboardInterrupt:
            journal.write(Stopped(number))
            write_pages(plan, night)
            raise
        journal.write(Done(number, outcome))
        write_pages(plan, night)
        bar.say(f"{step.name}: {grade(step, outcome)} in {outcome.wall_s:.1f} s")
        _shrink_failures(plan, step, outcome, night, bar)
    journal.write(Ended())
    write_pages(plan, night)
    _finish_night(plan, night, store, bar)
    bar.at(len(plan.steps), "done")


def _shrink_failures(
    plan: NightPlan, step: Step, outcome: Outcome, night: NightFolder, bar: Progress
) -> None:
    """Shrink the runs that failed unexpectedly, if they can be replayed, unless that is done. Each
    has the plan's time for it.
    """
    from commands.cli.nightly_entry import shrink_run
    from reports.night_page import can_shrink, shrunk_page, write_pages

    for run in outcome.runs:
        folder = Path(run.report).parent
        if not can_shrink(run) or step.expect == "invalid":
            continue
        if not plan.shrink_s or shrunk_page(run).exists() or not folder.exists():
            continue
        bar.say(f"{step.name}: shrinking {folder.parent.name}/{folder.name}")
        context = multiprocessing.get_context("spawn")
        log = night.path / "shrink.txt"
        process = context.Process(target=shrink_run, args=(folder, plan.shrink_s, log))
        process.start()
        try:
            process.join(plan.shrink_s + SEARCH_GRACE_S)
        finally:
            _stop(process)
        if process.exitcode:
            bar.say(f"{step.name}: not shrunk; see {log}")
        write_pages(plan, night)


def _finish_night(plan: NightPlan, night: NightFolder, store: Path, bar: Progress) -> None:
    """Draw the trends, delete old runs that passed, and send the summary, as the plan says."""
    from commands.campaign.nightly.pruning import prune
    from commands.campaign.nightly.webhook import post_summary
    from reports.night_page import write_pages

    if find_spec("pandas") and find_spec("matplotlib"):
        from reports.results.nights import write_trends

        if write_trends(store, plan.name, night.path / "trends.png"):
            write_pages(plan, night)
    if plan.keep_s:
        pruned = prune(store, plan.name, plan.keep_s, time.time())
        bar.say(
            f"deleted {pruned.deleted} old runs that passed; kept {pruned.kept} that did not pass"
        )
    if plan.webhook:
        failure = post_summary(plan.webhook, night.summary.read_text(encoding="utf-8"))
        bar.say(f"the summary was not sent: {failure}" if failure else "the summary was sent")


def _run_entry(step: Step, seed: int, store: Path, folder: Path, scheduler: str) -> Outcome:
    """Run `step` in a process within its budget and return the outcome. The process never outlives
    this call.
    """
    from commands.campaign.project.extensions import registered_files
    from commands.campaign.project.systems import is_python_file
    from commands.campaign.run.process_note import ProcessNote
    from commands.campaign.search.budget import slack_of
    from commands.cli.nightly_entry import ERROR_FILE, run_entry

    began_s = time.monotonic()
    limit_s = step.budget_s + (0.0 if step.kind == "run" else SEARCH_GRACE_S)
    context = multiprocessing.get_context("spawn")
    arguments = (step, seed, store.absolute(), folder, scheduler)
    with closing(ProcessNote()) as note:
        named = {"files": registered_files(), "note": note.path, "began_s": time.time()}
        process = context.Process(target=run_entry, args=arguments, kwargs=named)
        process.start()
        cleanup_s = ENDING_GRACE_S
        try:
            process.join(limit_s)
            late, times = process.exitcode is None, note.times()
            cleanup_s = min(cleanup_s, CLEANUP_SHARE * slack_of(step.budget_s))
        finally:
            _stop(process, cleanup_s)
        error = folder / ERROR_FILE
        system = step.scenarios[0].system if step.scenarios else ""
        if not late and not error.exists() and is_python_file(system):
            exited = str(note.crash(system, process.exitcode or 0))
        else:
            exited = f"the process exited with {process.exitcode}; see steps/{folder.name}/log.txt"
    found = read_runs(folder)
    planned = 1 if step.explore else len(step.scenarios)
    finished = sum(not run.interrupted for run in found.values())
    runs = tuple(found[number] for number in sorted(found))
    wall_s = round(took_s(step, time.monotonic() - began_s, runs), 3)
    if finished == planned:
        return Outcome(state="done", wall_s=wall_s, runs=runs)
    if late:
        words = (
            f"timed out after {step.budget_s:g} s; {finished} of {planned} runs were finished"
        ) + (f" ({times})" if times else "")
        return Outcome(state="late", wall_s=wall_s, runs=runs, words=words)
    words = error.read_text(encoding="utf-8") if error.exists() else exited
    return Outcome(state="failed", wall_s=wall_s, runs=runs, words=words)


def _stop(process: Any, cleanup_s: float = ENDING_GRACE_S) -> None:
    """Interrupt the process if it still runs, then kill it. Ctrl-C does not reach it: it leads its
    own session.
    """
    if process.exitcode is None:
        os.kill(process.pid, signal.SIGINT)
        process.join(cleanup_s)
    if process.exitcode is None:
        process.kill()
        process.join()


def _print_result(plan: NightPlan, night: NightFolder, *, json: bool, quiet: bool) -> int:
    """Print the summary and return the exit code."""
    from reports.night_page import printed_summary

    outcomes = night.progress().outcomes
    grades = [grade(step, outcomes[number]) for number, step in enumerate(plan.steps)]
    text = printed_summary(plan, night).rstrip()
    print_result(text, msgspec.json.decode(night.results.read_bytes()), json=json, quiet=quiet)
    return _EXITS[worst(grades)]
