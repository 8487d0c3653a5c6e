"""The night in which a guard makes its runs. It has a store of its own, which begins with a copy of
the memory, so the nights never learn of a change that may not be merged.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

from msgspec.structs import replace

from reprise.commands.campaign.nightly.night import begin_night
from reprise.commands.campaign.run.real_worlds import Say
from reprise.harness.code_version import release
from reprise.harness.records.night_causes import FAILING, CauseMemory, KnownCause
from reprise.harness.records.night_folder import NightFolder
from reprise.harness.records.night_memory import (
    kept_reproducers,
    memory_folder,
    write_checkpoint,
)
from reprise.harness.records.night_plan import NightPlan
from reprise.harness.records.run_copies import copy_run

_SEARCH_MIN_S: Final = 15.0
_SHRINK_MAX_S: Final = 20.0
"""A little shrinking makes most failures frequent, and that is all that their bisection needs."""


def short_plan(plan: NightPlan, budget_s: float) -> NightPlan:
    """Return `plan` without the entries that must fail. Its searches share `budget_s`."""
    steps = [step for step in plan.steps if step.expect != "invalid"]
    searches = sum(step.kind == "search" for step in steps)
    share_s = max(_SEARCH_MIN_S, budget_s / max(1, searches))
    short = (
        # A bug of the base must not end a search.
        replace(step, budget_s=min(step.budget_s, share_s), keep_going=True)
        if step.kind == "search"
        else step
        for step in steps
    )
    return replace(
        plan,
        steps=tuple(short),
        shrink_s=min(plan.shrink_s, _SHRINK_MAX_S),
        bisect_s=plan.bisect_s or None,  # a guard cannot do without runs of the base
    )


def begin_scratch_night(
    plan: NightPlan, store: Path, scratch: Path, past: CauseMemory, say: Say
) -> NightFolder:
    """Return a night in the store `scratch`, which remembers the `past` of `store`."""
    memory = memory_folder(scratch, plan.name)
    memory.mkdir(parents=True)
    write_checkpoint(memory, replace(past, causes=tuple(map(_in_doubt, past.causes))))
    for run, kept in kept_reproducers(store, plan.name).items():
        copy_run(kept, scratch / run)
    return begin_night(plan, scratch, say)


def _in_doubt(cause: KnownCause) -> KnownCause:
    """A night gives a fixed cause only a few runs. Here it must prove its fix anew, and comes
    first. An old rate is the best guess of how many runs that takes.
    """
    if cause.state == "fixed":
        unproved = replace(cause.reproducer, clean=0)
        return replace(cause, state="back", reproducer=unproved, release=release())
    return replace(cause, state="open") if cause.state in FAILING else cause
