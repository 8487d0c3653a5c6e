"""The steps of ``reprise guard``: run the reproducers of all past bugs, then the entries of the
plan for a short time, and after each step test on the base what has failed.
"""

from __future__ import annotations

import time
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from reprise.commands.campaign.bisect.todays_build import Build
from reprise.commands.campaign.guard.against_base import BaseJudge
from reprise.commands.campaign.guard.bug_checks import BugChecks
from reprise.commands.campaign.guard.change import Change
from reprise.commands.campaign.guard.scratch_night import begin_scratch_night, short_plan
from reprise.commands.campaign.nightly.bisecting import Bisections, bisecting
from reprise.commands.campaign.nightly.causes import try_known_causes
from reprise.commands.campaign.nightly.entry_budget import run_within_budget
from reprise.commands.campaign.nightly.equal_files import share_equal_files
from reprise.commands.campaign.nightly.guard_folders import (
    drop_programs,
    new_guard_folder,
    prune_guards,
)
from reprise.commands.campaign.nightly.night import NightOutput, masking_logs
from reprise.commands.campaign.nightly.passwords import supply_passwords
from reprise.commands.campaign.nightly.reproducer_process import REPRODUCERS_SHARE
from reprise.commands.campaign.nightly.skipping import skipped
from reprise.commands.campaign.nightly.uncommitted import note_uncommitted
from reprise.commands.campaign.run.progress import ProgressReporter
from reprise.harness.errors import UserMistake
from reprise.harness.records.guard import (
    GRADE_OF,
    INTERRUPTION,
    Check,
    CheckState,
    GuardResult,
    result_of,
)
from reprise.harness.records.night_causes import CauseMemory
from reprise.harness.records.night_folder import NightFolder
from reprise.harness.records.night_memory import read_memory
from reprise.harness.records.night_plan import NightPlan, PlanEntry
from reprise.harness.records.night_progress import EntryOutcome, grade
from reprise.reports.guard_summary import write_guard_files
from reprise.reports.night_summary import outcome_phrase


class GuardOrder(NamedTuple):
    """What to test. The plan is `built`, and the nights have their memory in `store`."""

    plan: NightPlan
    file: Path
    built: Build
    change: Change
    store: Path
    budget_s: float
    """The time for all reproducers, and as much again for all searches."""

    @property
    def is_plan_changed(self) -> bool:
        """Whether the change has edited the plan itself."""
        return self.change.touches(self.file)


def guard(order: GuardOrder, output: NightOutput) -> tuple[GuardResult, Path]:
    """Return the result, and the folder that has it and its runs. Raises UserMistake."""
    plan = short_plan(order.plan, order.budget_s)
    if not plan.steps:
        raise UserMistake(f"each entry of {order.file} must fail, so none can guard a change")
    past = read_memory(order.store, plan.name)
    with new_guard_folder(order.store, plan.name) as folder:
        result = _result(order._replace(plan=plan), folder, past, output)
        if result.grade == "passed":
            drop_programs(folder)
        write_guard_files(result, folder)
        if plan.keep_s:
            prune_guards(order.store, plan.name, plan.keep_s, time.time())
        share_equal_files(order.store)
    return result, folder


def _result(order: GuardOrder, folder: Path, past: CauseMemory, output: NightOutput) -> GuardResult:
    began_s, plan = time.monotonic(), order.plan
    night = begin_scratch_night(plan, order.store, folder, past, output.notice)
    if order.built.failure:
        checks = [Check(kind="setup", name="build", state="error", words=order.built.failure)]
    else:
        with masking_logs(plan, night), output.progress("guard", len(plan.steps)) as bar:
            checks = _checks(order, night, past, bar, output)
    if not past.nights:
        words = (
            f"{order.store} has no memory of the plan {plan.name}, so no past bug was tested; "
            "run a night first, or give the results folder of the nights as --store"
        )
        checks.append(Check(kind="setup", name="memory", state="unknown", words=words))
    change = order.change
    wall_s = time.monotonic() - began_s
    return result_of(plan.name, change.base, change.head, checks, wall_s)


def _checks(
    order: GuardOrder,
    night: NightFolder,
    past: CauseMemory,
    bar: ProgressReporter,
    output: NightOutput,
) -> list[Check]:
    """After Ctrl-C, return what is known so far."""
    plan, of_setup = order.plan, []
    outcomes = {step.name: outcome for step in plan.steps if (outcome := skipped(step))}
    runnable = [step for step in plan.steps if step.name not in outcomes]
    with bisecting(plan, night, bar, output.notice) as bisections:
        judge = BaseJudge(plan, night, order.change, past, bisections=bisections, bar=bar)
        bugs = BugChecks(replace(plan, steps=tuple(runnable)), night, past, judge)
        try:
            with bisections.paused():
                _try_reproducers(order, runnable, night, past, bar, output=output)
            bugs.judge_seen(is_plan_changed=order.is_plan_changed)
            bugs.judge_fixed()
            for step in runnable:
                if bugs.has_failed:  # the verdict stands
                    break
                outcomes[step.name] = _run_entry(plan, step, night, bisections, bar, output=output)
                bugs.judge_seen(is_plan_changed=order.is_plan_changed)
        except KeyboardInterrupt:
            bugs.leave_unjudged()
            of_setup.append(INTERRUPTION)
    note_uncommitted(plan, night)
    memory = read_memory(night.store, plan.name)
    failing = {cause.entry for cause in memory.causes if cause.last_seen.night == night.path.name}
    of_bugs = bugs.checks()
    entries = [
        entry_check(step, outcomes.get(step.name), has_causes=step.name in failing)
        for step in plan.steps
    ]
    if any(GRADE_OF[check.state] in ("failed", "unknown") for check in of_bugs):
        # Beside such a bug, the entry that has shown it must not look as if it had passed.
        entries = [
            check for check in entries if check.state != "passed" or check.name not in failing
        ]
    return [*of_bugs, *entries, *of_setup]


def _run_entry(
    plan: NightPlan,
    step: PlanEntry,
    night: NightFolder,
    bisections: Bisections,
    bar: ProgressReporter,
    *,
    output: NightOutput,
) -> EntryOutcome:
    number = plan.steps.index(step)
    bar.at(number, step.name)
    supply_passwords(step)
    with bisections.paused():
        seed, folder = night.progress().seed, night.step(number)
        return run_within_budget(step, seed, night.store, folder, "", output=output.entry)


def _try_reproducers(
    order: GuardOrder,
    steps: list[PlanEntry],
    night: NightFolder,
    past: CauseMemory,
    bar: ProgressReporter,
    *,
    output: NightOutput,
) -> None:
    steps = [step for step in steps if past.of_entry(step.name)]
    # A night gives the reproducers of an entry a share of its budget.
    budget_s = order.budget_s / max(1, len(steps)) / REPRODUCERS_SHARE
    timed = tuple(replace(step, budget_s=budget_s) for step in order.plan.steps)
    for step in steps:
        supply_passwords(step)
        number = order.plan.steps.index(step)
        try_known_causes(replace(order.plan, steps=timed), number, night, bar, output.notice)


def entry_check(step: PlanEntry, outcome: EntryOutcome | None, *, has_causes: bool) -> Check:
    """Return what an entry has proved. If it `has_causes`, the checks of their bugs judge these."""
    if outcome is None:
        words = "the guard has ended before it"
        return Check(kind="entry", name=step.name, state="not tested", words=words)
    state: CheckState = "unknown"
    words = outcome_phrase(step, outcome)
    match grade(step, outcome):
        case "error":
            state = "error"
        case "skipped":
            state = "not tested"
        case "passed":
            state, words = "passed", _phrase_of_a_pass(step, outcome)
        case "failed" if has_causes and _has_only_failures_or_passes(outcome):
            state, words = "passed", "it has run, and its failures are judged as bugs"
        case "unknown" if _is_only_too_short(outcome):
            state, words = "passed", f"no failure, but a night tests more: {outcome.runs[0].words}"
    return Check(kind="entry", name=step.name, state=state, words=words)


def _phrase_of_a_pass(step: PlanEntry, outcome: EntryOutcome) -> str:
    """The advice of a thin search is left out, since ``--budget`` of a guard is another option."""
    runs = tuple(replace(run, thin={}) for run in outcome.runs)
    words = outcome_phrase(step, replace(outcome, runs=runs))
    is_thin = any(run.thin for run in outcome.runs)
    return f"{words}; thin, since it had no time for all faults" if is_thin else words


def _has_only_failures_or_passes(outcome: EntryOutcome) -> bool:
    verdicts = {run.valid for run in outcome.runs}
    return outcome.state == "done" and False in verdicts and "unknown" not in verdicts


def _is_only_too_short(outcome: EntryOutcome) -> bool:
    """Return whether its searches lack only the time that a night has."""
    not_valid = [run for run in outcome.runs if run.valid is not True]
    is_done = outcome.state == "done" and bool(not_valid)
    return is_done and all(run.is_too_short for run in not_valid)
