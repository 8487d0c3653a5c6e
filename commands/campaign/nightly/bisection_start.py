"""Decide whether a nightly run may bisect a cause of failure, for how long, and between which
commits. A bisection that an earlier night began is resumed.

It begins at the last commit that a night has tested without seeing the bug. If that commit has the
bug too, it goes further back, to the `earlier_commits`.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final, NamedTuple

from reprise.commands.campaign.bisect.history import last_common_commit
from reprise.commands.campaign.bisect.job import find_program, why_no_overlay
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.harness.code_version import release
from reprise.harness.errors import UserMistake
from reprise.harness.records.night_bisections import KeptBisection
from reprise.harness.records.night_causes import KnownCause
from reprise.harness.records.night_evidence import digest
from reprise.harness.records.night_folder import nights_of
from reprise.harness.records.night_memory import observations_of
from reprise.harness.records.night_plan import NightPlan, PlanEntry
from reprise.harness.records.shrunk import steadiest_run
from reprise.harness.store import RunFolder

BUDGET_S: Final = 20 * 60.0
_ON_REQUEST: Final = f'the plan needs bisect = "{BUDGET_S / 60:g}m" for that'


class Setting(NamedTuple):
    """What a bisection clones, and how it builds the commits."""

    repository: Path
    build: str
    with_overlay: bool


def budget_s(plan: NightPlan) -> float:
    """Return how long after its entries a night may still work on its bugs."""
    return BUDGET_S if plan.bisect_s is None else plan.bisect_s


def is_quick(cause: KnownCause, step: PlanEntry) -> bool:
    """Return whether `cause` is a simulated failure of the reference cluster."""
    return cause.example.world == "sim" and all(
        subject_of(scenario.system).quick_seeds for scenario in step.scenarios
    )


def setting_of(plan: NightPlan, step: PlanEntry, cause: KnownCause, run: RunFolder) -> Setting:
    """Return how `cause` is bisected. Raises UserMistake with the reason for no bisection."""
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
    if project is None:
        return Setting(repository, "", with_overlay=False)
    if plan.build and not here.is_relative_to(repository):
        raise UserMistake(
            "the plan lies outside the repository, so its build cannot run in a clone"
        )
    obstacle = "its build makes images" if step.built_images else why_no_overlay(run)
    if plan.bisect_s is None and plan.build and obstacle:
        raise UserMistake(
            f"{obstacle}, so the build of an old commit could replace your program; {_ON_REQUEST}"
        )
    is_only_described = project.files.keys() <= {project.main, *project.extensions.values()}
    if plan.bisect_s is None and not plan.build and is_only_described:
        raise UserMistake(f"its program does not come from the repository; {_ON_REQUEST}")
    return Setting(repository, plan.build, with_overlay=not obstacle)


def earlier_commits(plan: NightPlan, store: Path, cause: KnownCause) -> list[str]:
    """Return what the entry of `cause` has tested before that showed, the newest commit first."""
    commits = [
        observation.commit.id
        for night in sorted(nights_of(store, plan.name), key=lambda night: night.path, reverse=True)
        if night.path.name < cause.first_seen.night
        for observation in observations_of(night)
        if observation.entry == cause.entry
    ]
    return [commit for commit in dict.fromkeys(commits) if commit not in ("", cause.good_commit)]


def begin_or_resume(
    kept: KeptBisection, cause: KnownCause, run: RunFolder, setting: Setting
) -> None:
    """Give `kept` its commits, and drop those of its runs that no longer count.

    Raises UserMistake if there are no commits to bisect.
    """
    repository, scenario = (
        setting.repository,
        steadiest_run(run, cause.example.cause).read_scenario(),
    )
    basis = digest([scenario, setting.build, setting.with_overlay, release()])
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
