"""Keep a night's record of where its causes of failure come from, and check the blame of earlier
nights against tonight's commit.
"""

from __future__ import annotations

from contextlib import suppress
from functools import cache
from pathlib import Path

import msgspec
from msgspec.structs import replace

from reprise.cluster.atomic_files import write_atomically
from reprise.cluster.masking.mask import Mask
from reprise.commands.campaign.bisect.job import find_program
from reprise.commands.campaign.bisect.known_cures import is_gone
from reprise.harness.errors import HarnessError
from reprise.harness.git import git_text
from reprise.harness.records.bisection import Bisection
from reprise.harness.records.night_bisections import read_bisection
from reprise.harness.records.night_blame import Blame, Origin, TracedCause, Tracing
from reprise.harness.records.night_causes import KnownCause
from reprise.harness.records.night_folder import NightFolder
from reprise.harness.records.night_memory import read_memory, read_tracing
from reprise.harness.records.night_plan import NightPlan, PlanEntry
from reprise.harness.store import open_run


def note_origin(
    night: NightFolder, cause: KnownCause, origin: Origin, *, has_lost_blame: bool = False
) -> None:
    """Store the `origin` that `cause` has from now on."""
    traced = {(other.entry, other.signature): other for other in read_tracing(night).causes}
    earlier = traced.get((cause.entry, cause.signature))
    traced[cause.entry, cause.signature] = TracedCause(
        entry=cause.entry,
        signature=cause.signature,
        origin=origin,
        has_lost_blame=has_lost_blame or bool(earlier and earlier.has_lost_blame),
    )
    write_atomically(night.tracing, msgspec.json.encode(Tracing(causes=(*traced.values(),))))


def check_blame(plan: NightPlan, night: NightFolder) -> None:
    """Let each cause begin anew that still shows although its guilty hunks are gone.

    One without hunks of its own has those of its bug.
    """
    steps, memory = {step.name: step for step in plan.steps}, read_memory(night.store, plan.name)
    leads = {cause.bug: cause for cause in memory.causes if cause.is_lead}
    lacks = cache(is_gone)
    for cause in filter(memory.fails_night, memory.causes):
        traced = cause if cause.origin.blame else leads.get(cause.bug, cause)
        blame, commit = traced.origin.blame, cause.last_seen.commit.id
        if not blame or blame.rewritten_by or cause.last_seen.night != night.path.name:
            continue
        # Without its run or its commit, nothing speaks against the blame.
        with suppress(HarnessError, OSError):
            repository = repository_of(cause, steps[cause.entry], night)
            # Lines that were edited before the bisection began have not fixed the bug.
            bisected = read_bisection(night.store, plan.name, traced).bad or blame.commit
            if lacks(repository, blame, commit) and not lacks(repository, blame, bisected):
                note_lost_blame(night, cause, blame)


def note_lost_blame(night: NightFolder, cause: KnownCause, blame: Blame) -> None:
    """Let `cause` begin anew, as the bug that the one of `blame` has hidden."""
    origin = Origin(hidden_by=(*cause.origin.hidden_by, blame))
    note_origin(night, cause, origin, has_lost_blame=True)


def repository_of(cause: KnownCause, step: PlanEntry, night: NightFolder) -> Path:
    """Return the top of the repository that has the program of `cause`. Raises UserMistake."""
    return find_program(open_run(night.store / cause.example.run), Path(step.folder).resolve())[1]


def blame_for(cause: KnownCause, result: Bisection, repository: Path, mask: Mask) -> Blame | None:
    """Return the blame that the `result` of a bisection of `cause` stands for.

    The first commit with the cause may be the one that has rewritten the hunks of the bug before.
    Unless it has guilty hunks of its own, it has only kept that bug.
    """
    if (commit := result.commit) is None:
        return None
    for earlier in cause.origin.hidden_by[-1:]:
        has_rewritten = is_gone(repository, earlier, commit)
        if has_rewritten and not is_gone(repository, earlier, f"{commit}^"):
            if not result.cure or result.cure.end not in ("found", "none"):
                return None
            if result.cure.end == "none":
                return replace(earlier, rewritten_by=commit)
    author = git_text(repository, "log", "-1", "--no-show-signature", "--format=%aN", commit)
    return Blame(
        commit=commit,
        subject=result.candidates[commit],
        author=mask.text(author),
        hunks=tuple(hunk.place for hunk in result.guilty_hunks),
    )
