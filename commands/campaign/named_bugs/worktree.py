"""Get the commit of a stored run into a worktree of git, for ``replay NAME --debug``.

The worktree lies in the user's cache: inside the checkout, test runners and build tools would take
it for a part of the project. Nothing is built, because the build of an old commit may install it.
The files that git does not have, such as a compiled program, are those that the run has kept.
"""

from __future__ import annotations

import os
import shutil
import stat
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from reprise.cluster.atomic_files import replacing
from reprise.cluster.user_cache import cache_folder
from reprise.commands.campaign.bisect.job import find_program
from reprise.commands.campaign.named_bugs.whole_worktree import worktrees_of
from reprise.commands.campaign.project.commits import has_commit
from reprise.commands.campaign.project.copies import kept_copy, listed
from reprise.commands.campaign.project.files import hash_of
from reprise.commands.campaign.project.modes import restore_modes
from reprise.commands.campaign.run.other_code import results_with_commits
from reprise.harness.code_version import environment
from reprise.harness.errors import UserMistake
from reprise.harness.git import git_text
from reprise.harness.records.explanation import read_explanation
from reprise.harness.records.night_evidence import Commit
from reprise.harness.records.project import Project
from reprise.harness.store import RunFolder


class NoWorktree(UserMistake):
    """The run can be repeated only with the program that any replay would choose."""


class Worktree(NamedTuple):
    """The `commit` in the folder `top`."""

    commit: Commit
    top: Path
    root: Path
    """The folder of the project, or that of Reprise for the reference cluster."""
    project: Project | None
    is_new: bool
    lacks_edits: bool
    """Whether the run had uncommitted edits that the repository no longer has."""


def worktree_of(run: RunFolder, name: str, here: Path) -> Worktree:
    """Return the worktree for the `run` of the bug `name`. One that exists keeps all its edits.

    Raises NoWorktree and UserMistake.
    """
    results = results_with_commits(run)
    commit = Commit.of(results.commit)
    if not commit.id:
        raise NoWorktree("its run has no commit")
    try:
        project, repository, subfolder = find_program(run, here)
    except UserMistake:
        raise NoWorktree("there is no checkout of its program here") from None
    if commit.is_dirty and project is None and results.code_version == environment()["code"]:
        raise NoWorktree("its run had the changes that you have not committed")
    if not has_commit(repository, commit.id):
        raise UserMistake(f"{repository} lacks {commit.id[:12]}, the commit of {name}; fetch it")
    # The files of a project may lie beside its repository.
    around = os.path.commonpath([repository, (repository / subfolder).resolve()])
    inner = repository.relative_to(around)
    edited = _edited_commit(run, repository, commit)
    with worktrees_of(repository) as worktrees:
        own = worktrees.folder / f"{name}-{(edited or commit.id)[:7]}"
        top = own / inner
        root, is_new = (top / subfolder).resolve(), not (top / ".git").exists()
        sources = (kept_copy(run.path, project), repository / subfolder) if project else ()
        if is_new:
            with worktrees.adding(own.name, inner, commit.id, edited or commit.id) as draft:
                if project is not None:
                    _complete((draft / inner / subfolder).resolve(), project, sources, is_new=True)
        if project is not None and (missing := _complete(root, project, sources, is_new=False)):
            raise UserMistake(
                f"the run has kept no copy of {listed(missing)}; "
                f"build your program in {top}, and repeat this command"
            )
    return Worktree(commit, top, root, project, is_new, commit.is_dirty and not edited)


def _edited_commit(run: RunFolder, repository: Path, commit: Commit) -> str:
    """Return the commit with the uncommitted edits that `run` had, if `repository` has one."""
    for folder in (run.path, run.path.parent) if commit.is_dirty else ():  # it may be a shrunk run
        edited = read_explanation(folder).edited_commit
        if edited and has_commit(repository, edited):
            return edited if git_text(repository, "rev-parse", f"{edited}^") == commit.id else ""
    return ""


def _complete(root: Path, project: Project, sources: Sequence[Path], *, is_new: bool) -> list[str]:
    """Add the files of the run that the commit lacks, from its kept copy or from the checkout.

    Return those that neither has.
    """
    missing = []
    for name, wanted in project.files.items():
        target, today = root / name, sources[-1] / name
        if hash_of(target) == wanted or (target.exists() and not is_new):
            continue
        alike = [source / name for source in sources if hash_of(source / name) == wanted]
        if name in project.private and today.is_file() and not target.exists():
            alike.append(today)
        # A link of the commit may lead to the user's own files.
        if alike and target.parent.resolve().is_relative_to(cache_folder().resolve()):
            target.parent.mkdir(parents=True, exist_ok=True)
            mode = alike[0].stat().st_mode | stat.S_IWUSR  # a kept binary may be read-only
            with replacing(target, stat.S_IMODE(mode), is_synced=False) as copy:
                shutil.copyfile(alike[0], copy)
        elif not target.exists() and name not in project.written:
            missing.append(name)
    restore_modes(project, root)
    return missing
