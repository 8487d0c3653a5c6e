"""The user's project, as a nightly run sees it: find the git commit that each entry tests, and hash
the inputs, so that an interrupted night notices if they have changed.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from reprise.cluster.python_path import IN_CHECKOUT, ROOT
from reprise.commands.campaign.project.commits import (
    commit_in,
    commit_of_checkout,
    commit_of_files,
    commit_of_system,
    why_no_commit,
)
from reprise.commands.campaign.project.keeping import UsedFiles, project_of
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.harness.git import GitFailed
from reprise.harness.records.night_evidence import Commit, digest
from reprise.harness.records.night_plan import NightPlan, PlanEntry

BUILD_LOG: Final = "build.txt"


def inputs_of(plan: NightPlan, store: Path) -> str:
    """Return a hash of the commits, files and accepted causes of a night, as known before any run.

    If one of them changes, the finished runs of an interrupted night no longer count.
    """
    inputs: list[object] = []
    for step in plan.steps:
        inputs += [step.commit.id, step.accepts_all]
        for scenario in step.scenarios:
            if project := project_of(scenario, UsedFiles(), store.absolute()):
                inputs.append(project.files)
            if not step.accepts_all:  # otherwise the night itself adds to the file
                inputs.append(scenario.accept)
    return digest(inputs)


def with_commit(step: PlanEntry) -> PlanEntry:
    """Give an entry the commit of the repository that has its program, or else the plan."""
    folders = [Path(step.folder)]
    for scenario in step.scenarios[:1]:
        is_ours = subject_of(scenario.system).own_code
        if (commit := commit_of_checkout() if is_ours else commit_of_system(scenario.system)).id:
            return _at(step, commit, ROOT if is_ours else Path(scenario.system).parent)
        if is_ours and IN_CHECKOUT:
            folders.append(ROOT)
        elif Path(scenario.system).is_absolute():
            folders.append(Path(scenario.system).parent)
    if (commit := commit_in(folders[0])).id:
        return _at(step, commit, folders[0])
    return replace(step, why_no_commit=why_no_commit(folders))


def _at(step: PlanEntry, commit: Commit, folder: Path) -> PlanEntry:
    edited = ""
    if commit.is_dirty:
        with suppress(GitFailed, OSError):  # the repository may be read-only
            edited = commit_of_files(folder, commit.id)
    return replace(step, commit=commit, edited_commit=edited)
