"""After its entries, a night looks for the commit and the hunks that have brought each cause."""

from __future__ import annotations

import os
import time
from functools import partial
from pathlib import Path
from typing import Final

from cluster.systems.secrets_around import secrets_around
from commands.campaign.bisect.clone import last_common_commit
from commands.campaign.bisect.job import Order, bisect_run, find_program, note_guilty_hunks
from commands.campaign.nightly.project import build
from commands.campaign.nightly.reproducer_process import run_reproducers
from commands.campaign.run.places import ignore, reach_from_environment
from commands.campaign.run.progress import Progress
from commands.campaign.subjects.catalogue import subject_of
from harness.code_version import release
from harness.errors import HarnessError, UserMistake
from harness.history.shown import printable
from harness.records.bisection import Bisection, Cure
from harness.records.night_bisections import KeptBisection, read_bisection, write_bisection
from harness.records.night_causes import KnownCause
from harness.records.night_evidence import digest
from harness.records.night_folder import NightFolder
from harness.records.night_memory import FIXES, causes_of_step, read_memory
from harness.records.night_plan import NightPlan, Step
from harness.records.project import Project
from harness.records.shrunk import smallest_run
from harness.store import RunFolder, open_run
from reports.night_page import write_pages

QUICK_BUDGET_S: Final = 170.0
"""The default for simulated failures of the reference cluster. With the cleanup it is 3 minutes."""
BUDGET_S: Final = 20 * 60.0
_ON_REQUEST: Final = f'the plan needs bisect = "{BUDGET_S / 60:g}m" for that'


def bisect_causes(plan: NightPlan, night: NightFolder, bar: Progress) -> None:
    """Bisect the causes that fail the night, or go on with that. Raises KeyboardInterrupt."""
    began_s, has_built = time.monotonic(), False
    _prove_fixes(plan, night, bar, began_s)
    steps = {step.name: step for step in plan.steps}
    memory = read_memory(night.store, plan.name)
    causes = [one for one in memory.causes if memory.fails_night(one) and one.entry in steps]
    kept = [(cause, read_bisection(night.store, plan.name, cause)) for cause in causes]
    # A reproducer that often fails needs few runs, and its result tells the others where to look.
    kept.sort(
        key=lambda one: (not _is_quick(one[0], steps[one[0].entry]), one[1].turns, -_rate(one[0]))
    )
    for cause, own in kept:
        step = steps[cause.entry]
        keep = partial(write_bisection, night.store, plan.name, cause, own)
        try:
            if own.result and _is_final(own.result):  # its run may be a new copy
                note_guilty_hunks(_run_of(cause, night), cause.example.cause, own.result)
                continue
            order = _order(plan, step, cause, _run_of(cause, night), own)(
                end_s=began_s + _budget_s(plan, cause, step),
                likely=[other.result for _, other in kept if other.result and other is not own],
                keep=keep,
            )
            bar.say(f"{cause.entry}: looking for the commit of {printable(cause.signature)}")
            own.turns += time.monotonic() < order.end_s
            has_built |= bool(order.build)
            own.result, own.reason = bisect_run(order)[0], ""
        except (HarnessError, OSError) as error:
            mask = secrets_around(Path(step.folder), kept=plan.keep_variables).mask()
            own.reason = mask.text(str(error)).partition("\n")[0]
        keep()
        if not own.reason and own.result and (own.result.cure or own.result).end == "interrupted":
            raise KeyboardInterrupt
        write_pages(plan, night)
    # A build that installs its program has left that of an old commit.
    if has_built and (failure := build(plan.build, Path(plan.steps[0].folder)).ending):
        bar.say(f"after the bisection, the plan's build {failure}; run it again")


def _prove_fixes(plan: NightPlan, night: NightFolder, bar: Progress, began_s: float) -> None:
    """Give more runs to the causes whose guilty commit is known, and that may have been fixed.

    The share of its entry is too short for a rare one. Half of the time is left for bisecting.
    """
    for number, step in enumerate(plan.steps):
        causes = [
            cause
            for cause in causes_of_step(step.name, night.step(number))
            if cause.state == "open" and cause.has_changed and not cause.problem
            if (result := read_bisection(night.store, plan.name, cause).result) and result.commit
        ]
        end_s = began_s + max((_budget_s(plan, one, step) for one in causes), default=0) / 2
        if step.scenarios and (left_s := end_s - time.monotonic()) > 0:
            bar.say(f"{step.name}: trying whether its causes are fixed ({len(causes)})")
            run_reproducers(plan, number, night, causes, FIXES, notice=bar.say, time_s=left_s)


def _budget_s(plan: NightPlan, cause: KnownCause, step: Step) -> float:
    if plan.bisect_s is not None:
        return plan.bisect_s
    return QUICK_BUDGET_S if _is_quick(cause, step) else BUDGET_S


def _is_final(result: Bisection) -> bool:
    """Another result may be due to the night, for example to a server that a build needs."""
    return result.end == "already there" or (result.cure or Cure()).end in ("found", "none")


def _run_of(cause: KnownCause, night: NightFolder) -> RunFolder:
    if not cause.example.can_run:
        raise UserMistake("it has no scenario that could be run on other commits")
    return open_run(night.store / cause.example.run)


def _order(
    plan: NightPlan, step: Step, cause: KnownCause, run: RunFolder, kept: KeptBisection
) -> partial[Order]:
    """Begin `kept`, unless it can go on. Raises UserMistake with the reason why it cannot."""
    if plan.bisect_s == 0:
        raise UserMistake('the plan has bisect = "0s"')
    if not step.commit.id:
        raise UserMistake(step.why_no_commit)
    if not cause.good_commit:
        raise UserMistake(
            "no earlier night has tested another commit; if one has passed this commit, "
            "only chance had hidden it"
        )
    if cause.fixed and cause.fixed.commit.is_dirty and cause.fixed.commit.id == cause.good_commit:
        raise UserMistake(
            "its fix was not committed when it was tested, so no commit is known to be good"
        )
    here = Path(step.folder).resolve()
    project, repository, _ = find_program(run, here)
    command = plan.build if project else ""
    if project and plan.bisect_s is None:
        _require_own_program(project, step)
    if command and not here.is_relative_to(repository):
        raise UserMistake(
            "the plan lies outside the repository, so its build cannot run in a clone"
        )
    basis = digest([smallest_run(run, cause.example.cause).read_scenario(), command, release()])
    last_end = kept.result.end if kept.result else ""
    if last_end in ("skipped", "not shown"):
        kept.made = {name: runs for name, runs in kept.made.items() if not runs.error}
    is_committed_now = last_end == "not shown" and kept.bad != cause.last_seen.commit.id
    if (
        kept.basis != basis
        or is_committed_now
        or not last_common_commit(repository, kept.good, kept.bad)
    ):
        kept.bad = cause.last_seen.commit.id
        kept.good = _good_commit(repository, cause.good_commit, kept.bad)
        kept.basis, kept.made = basis, {}
    return partial(
        Order,
        run=run,
        cause=cause.example.cause,
        revisions=(kept.good, kept.bad),
        here=here,
        build=command,
        with_hunks=True,
        jobs=os.cpu_count() or 1,
        reach=reach_from_environment(os.environ),
        say=ignore,
        made=kept.made,
    )


def _require_own_program(project: Project, step: Step) -> None:
    """A build in the clone must not replace what the user has installed by an old version."""
    if project.files.keys() <= {project.main, *project.extensions.values()}:
        raise UserMistake(f"its program does not come from the repository; {_ON_REQUEST}")
    if step.built_images:
        raise UserMistake(
            f"the build would give the names of your images to old ones; {_ON_REQUEST}"
        )


def _good_commit(repository: Path, tested: str, bad: str) -> str:
    """After a rebase or a reset, the last commit that both have may be good too."""
    good = last_common_commit(repository, tested, bad)
    if not good:
        raise UserMistake(
            f"the repository lacks the commits from {tested[:7]} to {bad[:7]}; "
            "in a shallow clone, fetch all of the history"
        )
    if good == bad:
        raise UserMistake(
            f"the branch went back to an ancestor of the last good commit, {tested[:7]}"
        )
    return good


def _is_quick(cause: KnownCause, step: Step) -> bool:
    return cause.example.world == "sim" and all(
        subject_of(one.system).quick_seeds for one in step.scenarios
    )


def _rate(cause: KnownCause) -> float:
    return cause.reproducer.hits / (cause.reproducer.runs + 1)
