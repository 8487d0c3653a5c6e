"""The last phase of a nightly run: after the entries of its plan, bisect each cause of failure, to
find the commit and the hunks that introduced it. A bisection that does not finish in its time goes
on in the next night.
"""

from __future__ import annotations

import os
import time
from collections.abc import Mapping
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from reprise.cluster.masking.mask import Mask
from reprise.cluster.systems.secrets_around import secrets_around
from reprise.commands.campaign.bisect.job import BisectionOrder, bisect_run, note_guilty_hunks
from reprise.commands.campaign.nightly.bisection_start import (
    begin_or_resume,
    budget_s,
    earlier_commits,
    is_quick,
    setting_of,
)
from reprise.commands.campaign.nightly.passwords import supply_passwords
from reprise.commands.campaign.nightly.project import BUILD_LOG, build
from reprise.commands.campaign.nightly.proving_fixes import prove_fixes
from reprise.commands.campaign.run.progress import ProgressReporter
from reprise.commands.campaign.run.real_worlds import Say, ignore, reach_from_environment
from reprise.harness.errors import HarnessError, UserMistake
from reprise.harness.history.shown import printable
from reprise.harness.records.bisection import Bisection, Runs
from reprise.harness.records.night_bisections import KeptBisection, read_bisection, write_bisection
from reprise.harness.records.night_causes import KnownCause
from reprise.harness.records.night_folder import NightFolder
from reprise.harness.records.night_memory import read_memory
from reprise.harness.records.night_plan import NightPlan, PlanEntry
from reprise.harness.store import RunFolder, open_run
from reprise.reports.night_page import write_pages


def bisect_causes(plan: NightPlan, night: NightFolder, bar: ProgressReporter, notice: Say) -> None:
    """Bisect the causes that fail the night, or go on with that. Raises KeyboardInterrupt."""
    began_s = time.monotonic()
    prove_fixes(plan, night, bar, began_s)
    steps = {step.name: step for step in plan.steps}
    kept = [
        (cause, read_bisection(night.store, plan.name, cause))
        for cause in _causes_to_bisect(plan, night)
    ]
    # A reproducer that often fails needs few runs, and its result tells the others where to look.
    kept.sort(
        key=lambda pair: (
            not is_quick(pair[0], steps[pair[0].entry]),
            pair[1].turns,
            -_rate(pair[0]),
        )
    )
    must_build_again = False
    try:
        for cause, own in kept:
            step = steps[cause.entry]
            supply_passwords(step)
            likely = [other.result for _, other in kept if other.result and other is not own]
            try:
                run = _run_of(cause, night)
                if own.result and _is_final(own.result, own.made):  # its run may be a new copy
                    note_guilty_hunks(run, cause.example.cause, own.result)
                    continue
                order = _order(plan, night, step, (cause, own), began_s)
                bar.say(f"{cause.entry}: looking for the commit of {printable(cause.signature)}")
                own.turns += time.monotonic() < order.end_s
                must_build_again |= bool(order.build) and not order.with_overlay
                own.result, own.reason = bisect_run(replace(order, likely=likely))[0], ""
            except (HarnessError, OSError) as error:
                own.reason = _mask(plan, step).text(str(error)).partition("\n")[0]
            write_bisection(night.store, plan.name, cause, own)
            result = None if own.reason else own.result
            if result and (result.cure or result).end == "interrupted":
                raise KeyboardInterrupt
            write_pages(plan, night)
    finally:
        if must_build_again:
            _build_again(plan, night, notice)


def _causes_to_bisect(plan: NightPlan, night: NightFolder) -> list[KnownCause]:
    memory, entries = read_memory(night.store, plan.name), {step.name for step in plan.steps}
    return [
        cause for cause in memory.causes if memory.fails_night(cause) and cause.entry in entries
    ]


def _order(
    plan: NightPlan,
    night: NightFolder,
    step: PlanEntry,
    work: tuple[KnownCause, KeptBisection],
    began_s: float,
) -> BisectionOrder:
    """Raises UserMistake with the reason for no bisection."""
    cause, own = work
    run = _run_of(cause, night)
    setting = setting_of(plan, step, cause, run)
    begin_or_resume(own, cause, run, setting)
    return BisectionOrder(
        run=run,
        cause=cause.example.cause,
        revisions=(own.good, own.bad),
        here=Path(step.folder).resolve(),
        build=setting.build,
        with_overlay=setting.with_overlay,
        with_hunks=True,
        end_s=began_s + budget_s(plan, cause, step),
        jobs=os.cpu_count() or 1,
        reach=reach_from_environment(os.environ),
        say=ignore,
        older=earlier_commits(plan, night.store, cause),
        made=own.made,
        keep=partial(write_bisection, night.store, plan.name, cause, own),
    )


def _build_again(plan: NightPlan, night: NightFolder, notice: Say) -> None:
    """Without an overlay an old program may be installed, so no budget or Ctrl-C skips this."""
    built = build(plan.build, Path(plan.steps[0].folder)).masked(_mask(plan, plan.steps[0]))
    log = night.path / BUILD_LOG
    with log.open("a", encoding="utf-8") as file:
        file.write(f"\nreprise: the build after the bisection\n{built.output}")
    if built.ending:
        notice(f"after the bisection, the plan's build {built.ending}; see {log}, and run it again")


def _mask(plan: NightPlan, step: PlanEntry) -> Mask:
    return secrets_around(Path(step.folder), kept=plan.keep_variables).mask()


def _is_final(result: Bisection, made: Mapping[str, Runs]) -> bool:
    """Another result may be due to the night, for example to a server that a build needs."""
    if result.cure and result.cure.end == "none":
        return not any(runs.error for runs in made.values())
    return result.end == "already there" or bool(result.guilty_hunks)


def _run_of(cause: KnownCause, night: NightFolder) -> RunFolder:
    if not cause.example.can_run:
        raise UserMistake("it has no scenario that could be run on other commits")
    return open_run(night.store / cause.example.run)


def _rate(cause: KnownCause) -> float:
    return cause.reproducer.hits / (cause.reproducer.runs + 1)
