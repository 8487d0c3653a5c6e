"""Decide whether a nightly run may bisect a cause of failure, for how long, and between which
commits. A bisection that an earlier night began is resumed.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

from reprise.commands.campaign.bisect.clone import last_common_commit
from reprise.commands.campaign.bisect.job import find_program
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.harness.code_version import release
from reprise.harness.errors import UserMistake
from reprise.harness.records.night_bisections import KeptBisection
from reprise.harness.records.night_causes import KnownCause
from reprise.harness.records.night_evidence import digest
from reprise.harness.records.night_plan import NightPlan, PlanEntry
from reprise.harness.records.project import Project
from reprise.harness.records.shrunk import smallest_run
from reprise.harness.store import RunFolder

QUICK_BUDGET_S: Final = 170.0
"""The default for simulated failures of the reference cluster. With the cleanup it is 3 minutes."""
BUDGET_S: Final = 20 * 60.0
_ON_REQUEST: Final = f'the plan needs bisect = "{BUDGET_S / 60:g}m" for that'


def budget_s(plan: NightPlan, cause: KnownCause, step: PlanEntry) -> float:
    """Return how long after its entries a night may still work on `cause`."""
    if plan.bisect_s is not None:
        return plan.bisect_s
    return QUICK_BUDGET_S if is_quick(cause, step) else BUDGET_S


def is_quick(cause: KnownCause, step: PlanEntry) -> bool:
    """Return whether `cause` is a simulated failure of the reference cluster."""
    return cause.example.world == "sim" and all(
        subject_of(scenario.system).quick_seeds for scenario in step.scenarios
    )


def repository_and_build(
    plan: NightPlan, step: PlanEntry, cause: KnownCause, run: RunFolder
) -> tuple[Path, str]:
    """Return what to clone, and its build. Raises UserMistake with the reason for no bisection."""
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
    return repository, command


def begin_or_resume(
    kept: KeptBisection, cause: KnownCause, run: RunFolder, repository: Path, command: str
) -> None:
    """Give `kept` its commits, and drop those of its runs that no longer count.

    Raises UserMistake if there are no commits to bisect.
    """
    basis = digest([smallest_run(run, cause.example.cause).read_scenario(), command, release()])
    last_end = kept.result.end if kept.result else ""
    if kept.result and (kept.result.cure or kept.result).end in ("skipped", "not shown", "none"):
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


def _require_own_program(project: Project, step: PlanEntry) -> None:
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
