"""``reprise nightly``: run the entries of a plan one after the other, and write a summary page.

Each entry runs in a process of its own with a time budget (`nightly_entry`). Its outcome goes to a
journal, so that the same command continues an interrupted nightly run. The pages are written after
every entry, so that an interrupted run has them too.

An entry first tries the reproducers of its known causes. After its own runs, each new cause is
shrunk and its rate is measured: by the next night the program may have been fixed.
"""

from __future__ import annotations

import multiprocessing
import os
import signal
import time
from collections.abc import Callable, Sequence
from contextlib import closing
from datetime import UTC, datetime
from functools import partial
from itertools import zip_longest
from multiprocessing import resource_tracker
from pathlib import Path
from typing import Any, Final

import click
import msgspec

from commands.campaign.extras import fetch_plotting
from commands.campaign.nightly.project import Build, build, commit_of, inputs_of
from commands.cli.exit_codes import Exit
from commands.cli.options import (
    check_store,
    known,
    output_options,
    read_text,
    scheduler_option,
    store_option,
)
from commands.cli.output import print_notice, print_result
from commands.cli.progress import Progress, progress
from harness.checkers.traits import PROMISES
from harness.errors import UserMistake
from harness.history.shown import printable
from harness.records.accept_file import add_accepted
from harness.records.night_causes import STATES, KnownCause
from harness.records.night_folder import START_FORMAT, NightFolder, nights_of, open_night, read_runs
from harness.records.night_memory import (
    RATES,
    RECHECK,
    causes_of_step,
    memory_folder,
    observation_file,
    restore_reproducers,
    save_memory,
)
from harness.records.night_plan import NightPlan, Step
from harness.records.night_progress import (
    Begun,
    Done,
    Ended,
    Outcome,
    Stopped,
    given_up,
    took_s,
)
from harness.records.night_sightings import shrunk_for
from harness.store import RunFolder

SEARCH_GRACE_S: Final = 120.0
"""Time that a search gets after its budget to store the runs it found."""
ENDING_GRACE_S: Final = 30.0
"""Time that an entry gets to clean up after it was asked to stop."""
CLEANUP_SHARE: Final = 0.8
"""The share of a budget's slack that an entry gets for that when its time is up."""
REPRODUCERS_SHARE: Final = 1 / 3
"""The share of an entry's budget that its reproducers may take."""
REPRODUCERS_MIN_S: Final = 10.0
"""They get this time even if the budget is shorter, because a run that is cut off is useless."""
SHRUNK_MAX: Final = 5
"""So many causes of an entry are shrunk in a night. One lost write can break a dozen rules."""

_EXITS: Final[dict[str, Exit]] = {
    "error": Exit.INTERNAL,
    "failed": Exit.INVALID,
    "unknown": Exit.UNKNOWN,
    "passed": Exit.VALID,
}


@click.command(name="nightly")
@click.argument("plan", type=click.Path(exists=True, dir_okay=False, path_type=Path))
@click.option(
    "--accept",
    type=click.Path(dir_okay=False, path_type=Path),
    metavar="FILE",
    help="Known causes, which do not fail the night (default: accept in the plan).",
)
@click.option("--accept-all", is_flag=True, help="Add all causes of this night to that file.")
@scheduler_option
@store_option
@output_options
def command(
    plan: Path, scheduler: str, store: Path, json: bool, quiet: bool, **accepting: Any
) -> int:
    """Run PLAN, a list of searches, runs and explorations with a time budget each. Continue it if
    it was interrupted.

    Write an index page, JUnit XML and a text summary to STORE/nights. They list every cause as
    new, open, accepted, fixed or back. The exit code is that of the worst entry.
    """
    check_store(store)
    text = read_text(plan)
    try:
        loaded, built = _build_and_load(plan, text, store, accepting, quiet=quiet)
    except UserMistake as mistake:
        raise UserMistake(f"{plan}: {mistake}") from None
    restore_reproducers(store, loaded.name)
    now = datetime.now(UTC)
    start_time = now.strftime(START_FORMAT)
    inputs = inputs_of(loaded, store)
    night = open_night(
        store, loaded.name, loaded.text, int(now.timestamp()), start_time, inputs=inputs
    )
    with night.writing() as journal, progress("nightly", len(loaded.steps), quiet=quiet) as bar:
        if loaded.build:
            (night.path / "build.txt").write_text(built.output, encoding="utf-8")
        if built.failure:
            _fail_entries(loaded, night, journal, built)
        _run_entries(loaded, night, journal, bar, store=store, scheduler=scheduler)
    return _print_result(loaded, night, json=json, quiet=quiet)


def _build_and_load(
    plan: Path, text: str, store: Path, accepting: dict[str, Any], *, quiet: bool
) -> tuple[NightPlan, Build]:
    """Build the user's program, and then check the entries, which may need its files."""
    from commands.campaign.nightly.plan import PlanContext, load_plan, name_and_build
    from commands.cli.nightly_exploration import request_of
    from commands.cli.scenarios import USUAL

    name, build_command = name_and_build(text)
    for newest in nights_of(store, name)[:1]:
        newest.require_no_writer()  # two nights would share one program and one memory
    if build_command and not quiet:
        print_notice(f"building: {build_command}")
    built = build(build_command, plan.parent) if build_command else Build()
    about = PlanContext(
        known=known(),
        usual=USUAL,
        read=lambda name: read_text(plan.parent / name),
        folder=plan.parent,
        **accepting,
    )
    try:
        loaded = load_plan(text, about)
        for step in loaded.steps:
            if step.explore is not None:
                request_of(step)
    except UserMistake as mistake:
        raise UserMistake(built.failure or str(mistake)) from None
    steps = tuple(msgspec.structs.replace(step, commit=commit_of(step)) for step in loaded.steps)
    return msgspec.structs.replace(loaded, steps=steps), built


def _fail_entries(plan: NightPlan, night: NightFolder, journal: Any, built: Build) -> None:
    """End the entries that are left. After a failed build they would test yesterday's program."""
    from commands.cli.nightly_entry import LOG_FILE

    for number in sorted(range(len(plan.steps)) - night.progress().outcomes.keys()):
        (night.step(number) / LOG_FILE).write_text(built.output, encoding="utf-8")
        journal.write(Done(number, Outcome(state="failed", wall_s=0.0, words=built.failure)))


def _run_entries(
    plan: NightPlan, night: NightFolder, journal: Any, bar: Progress, *, store: Path, scheduler: str
) -> None:
    """Run the entries that are not finished. The pages are written after Ctrl-C too."""
    from reports.night_page import view_of, write_pages

    progress = night.progress()
    if progress.attempts:
        bar.say(
            f"continuing {night.path}, {len(progress.outcomes)} of {len(plan.steps)} entries done"
        )
    for number, step in enumerate(plan.steps):
        if number in progress.outcomes:
            _study_causes(plan, number, night, bar)
            continue
        bar.at(number, step.name)
        outcome = given_up(progress.attempts.get(number, 0))
        try:
            if outcome is None:
                journal.write(Begun(number))
                spent_s = _try_known_causes(plan, number, night, bar)
                folder = night.step(number)
                outcome = _run_entry(
                    step, progress.began_s, store, folder, scheduler, spent_s=spent_s
                )
        except KeyboardInterrupt:
            journal.write(Stopped(number))
            write_pages(plan, night)
            raise
        journal.write(Done(number, outcome))
        write_pages(plan, night)
        [row] = [row for row in view_of(plan, night).rows if row.number == number]
        bar.say(f"{step.name}: {row.grade} in {outcome.wall_s:.1f} s")
        _study_causes(plan, number, night, bar)
        save_memory(store, plan.name, has_ended=False)
    journal.write(Ended())
    save_memory(store, plan.name)
    write_pages(plan, night)
    _finish_night(plan, night, store, bar)
    bar.at(len(plan.steps), "done")


def _try_known_causes(plan: NightPlan, number: int, night: NightFolder, bar: Progress) -> float:
    """Try the reproducers of an entry whose own runs have not begun; return the budget used."""
    from commands.cli.nightly_entry import LOG_FILE

    step, folder, began_s = plan.steps[number], night.step(number), time.monotonic()
    causes = [one for one in causes_of_step(step.name, folder) if one.example.can_run]
    if not causes or not step.scenarios or (folder / LOG_FILE).exists():
        return 0.0
    # If the time is too short for all, those come first that have waited longest.
    causes.sort(key=lambda one: (STATES.index(one.state), one.last_seen.night))
    bar.say(f"{step.name}: trying the reproducers of its known causes ({len(causes)})")
    _run_reproducers(plan, number, night, causes, RECHECK)
    return min(time.monotonic() - began_s, REPRODUCERS_SHARE * step.budget_s)


def _study_causes(plan: NightPlan, number: int, night: NightFolder, bar: Progress) -> None:
    """Shrink the runs that have become reproducers tonight, and measure their rates, unless that is
    done. With ``--accept-all``, write all causes of the entry to its file.
    """
    from reports.night_page import write_pages

    step, folder = plan.steps[number], night.step(number)
    if not step.scenarios:
        return
    causes = [one for one in causes_of_step(step.name, folder) if one.example.can_run]
    causes = [one for one in causes if one.example_night == night.path.name]
    if causes and not observation_file(folder, RATES).exists():
        if plan.shrink_s and step.expect != "invalid":
            for cause in _to_shrink(causes):
                _shrink(plan, cause, night, bar)
                write_pages(plan, night)
        bar.say(f"{step.name}: measuring how often its new reproducers fail ({len(causes)})")
        _run_reproducers(plan, number, night, causes, RATES)
    if step.accepts_all:  # only now, because the reproducers may have met further causes
        accepted = [one for one in causes_of_step(step.name, folder) if one.state == "accepted"]
        lines = [line for one in accepted for line in one.example.accept_lines]
        for line in add_accepted(Path(step.accept), lines):
            bar.say(f"added to {step.accept}: {printable(line)}")


def _to_shrink(causes: Sequence[KnownCause]) -> list[KnownCause]:
    """Choose up to `SHRUNK_MAX` causes, the gravest first, but each kind of promise in turn."""
    failing = [cause for cause in causes if cause.state != "accepted"]
    kinds = [[one for one in failing if one.example.promise == promise] for promise in PROMISES]
    return [cause for turn in zip_longest(*kinds) for cause in turn if cause][:SHRUNK_MAX]


def _shrink(plan: NightPlan, cause: KnownCause, night: NightFolder, bar: Progress) -> None:
    from commands.cli.nightly_entry import shrink_run
    from reports.verdicts import shrink_command

    run = RunFolder(night.store / cause.example.run)
    if not run.results.exists() or shrunk_for(run, cause.signature):
        return
    if not shrink_command(run.read_results()) and cause.example.world != "sim":
        return  # real nodes of the reference cluster cannot be replayed
    bar.say(f"{cause.entry}: shrinking {cause.example.run} for {printable(cause.signature)}")
    log = night.path / "shrink.txt"
    call = partial(shrink_run, run.path, plan.shrink_s, log, cause.signature)
    if not _succeeds_in_process(call, plan.shrink_s + SEARCH_GRACE_S):
        bar.say(f"{cause.entry}: not shrunk; see {log}")


def _run_reproducers(
    plan: NightPlan, number: int, night: NightFolder, causes: Sequence[KnownCause], part: str
) -> None:
    from commands.campaign.project.extensions import registered_files
    from commands.campaign.search.budget import slack_of
    from commands.cli.nightly_entry import REPRODUCERS_LOG, try_reproducers

    step, folder = plan.steps[number], night.step(number)
    share_s = max(REPRODUCERS_SHARE * step.budget_s, REPRODUCERS_MIN_S)
    call = partial(
        try_reproducers,
        step,
        causes,
        observation_file(folder, part),
        # The memory's copy comes first: the user may shrink the other, which changes its rate.
        places=[memory_folder(night.store, plan.name) / "runs", night.store],
        end_s=time.time() + share_s,
        are_seen=part == RATES,
        files=registered_files(),
    )
    if not _succeeds_in_process(call, share_s + slack_of(share_s)):
        print_notice(f"{step.name}: its reproducers did not end; see {folder / REPRODUCERS_LOG}")


def _succeeds_in_process(call: Callable[[], None], limit_s: float) -> bool:
    process = multiprocessing.get_context("spawn").Process(target=call)
    try:
        _start(process)
        process.join(limit_s)
    finally:
        _stop(process)
    return process.exitcode == 0


def _finish_night(plan: NightPlan, night: NightFolder, store: Path, bar: Progress) -> None:
    """Draw the trends, delete old runs that passed, and send the summary, as the plan says."""
    from commands.campaign.nightly.pruning import prune
    from commands.campaign.nightly.webhook import post_summary
    from reports.night_page import write_pages

    if len(nights_of(store, plan.name)) > 1 and fetch_plotting():
        from reports.results.nights import write_trends

        if write_trends(store, plan.name, night.path / "trends.png"):
            write_pages(plan, night)
    if plan.keep_s:
        pruned = prune(store, plan.name, plan.keep_s, time.time())
        bar.say(
            f"deleted {pruned.deleted} old runs that passed; kept {pruned.kept} that show a failure"
        )
    if plan.webhook:
        failure = post_summary(plan.webhook, night.summary.read_text(encoding="utf-8"))
        bar.say(f"the summary was not sent: {failure}" if failure else "the summary was sent")


def _run_entry(
    step: Step, seed: int, store: Path, folder: Path, scheduler: str, *, spent_s: float = 0.0
) -> Outcome:
    """Run `step` in a process within its budget and return the outcome. The process never outlives
    this call. A search is shorter by the time that its reproducers have `spent_s`.
    """
    from commands.campaign.project.extensions import registered_files
    from commands.campaign.project.systems import is_python_file
    from commands.campaign.run.process_note import ProcessNote
    from commands.campaign.search.budget import slack_of
    from commands.cli.nightly_entry import ERROR_FILE, run_entry

    began_s = time.monotonic() - spent_s
    limit_s = step.budget_s + (0.0 if step.kind == "run" else SEARCH_GRACE_S)
    context = multiprocessing.get_context("spawn")
    arguments = (step, seed, store.absolute(), folder, scheduler)
    with closing(ProcessNote()) as note:
        named = {"files": registered_files(), "note": note.path, "began_s": time.time() - spent_s}
        process = context.Process(target=run_entry, args=arguments, kwargs=named)
        cleanup_s = ENDING_GRACE_S
        try:
            _start(process)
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


def _start(process: Any) -> None:
    """Start the process with SIGINT blocked. Ctrl-C during its imports would print a traceback."""
    resource_tracker.ensure_running()  # its first start would unblock the signal
    before = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])
    try:
        process.start()
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


def _stop(process: Any, cleanup_s: float = ENDING_GRACE_S) -> None:
    """Interrupt the process if it still runs, then kill it. Ctrl-C does not reach it: it leads its
    own session.
    """
    if process.is_alive():
        os.kill(process.pid, signal.SIGINT)
        process.join(cleanup_s)
    if process.is_alive():
        process.kill()
        process.join()


def _print_result(plan: NightPlan, night: NightFolder, *, json: bool, quiet: bool) -> int:
    """Print the summary and return the exit code."""
    from reports.night_page import printed_summary, view_of

    worst = next(iter(view_of(plan, night).counts))
    text = printed_summary(plan, night).rstrip()
    print_result(text, msgspec.json.decode(night.results.read_bytes()), json=json, quiet=quiet)
    return _EXITS[worst]
