"""Use the hunks that a bisection has found for one cause: to test whether their revert cures
another cause too, whether a later commit still has them, and to look for a bug behind them.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from msgspec.structs import replace

from reprise.commands.campaign.bisect.bisection import TestCommit
from reprise.commands.campaign.bisect.clone import cloned
from reprise.commands.campaign.bisect.reverts import Reverts
from reprise.commands.campaign.bisect.rules import clean_runs_for_a_step
from reprise.commands.campaign.run.cutting_off import OutOfTime
from reprise.harness.git import git_text
from reprise.harness.records.bisection import Cure, TestedCommit
from reprise.harness.records.night_blame import Blame


class GuiltyChange:
    """The hunks of a `blame` in a `clone`; without known hunks, all of its commit."""

    def __init__(self, clone: Path, blame: Blame) -> None:
        self._reverts = reverts = Reverts(clone, blame.commit, ".")
        self._edits = reverts.edits_at(blame.hunks) if blame.hunks else reverts.edits
        self._has_hunks = bool(blame.hunks)

    def taken_from(self, commit: str) -> str:
        """Return a commit like `commit` without this change; `commit` itself if it lacks that."""
        return self._reverts.later_commit_without(commit, self._edits) or commit

    def is_gone_from(self, commit: str) -> bool:
        """Return whether `commit` has reverted or rewritten it.

        A change of just some lines of a whole commit says nothing, since most of them are harmless.
        """
        without = self._reverts.later_commit_without(commit, self._edits)
        return without == commit or (not without and self._has_hunks)


def is_gone(repository: Path, blame: Blame, commit: str) -> bool:
    """Return `GuiltyChange.is_gone_from` for the user's `repository`. Raises UserMistake."""
    changed = git_text(repository, "diff-tree", "-r", "-z", "--name-only", blame.commit, commit)
    files = tuple(filter(None, changed.split("\0")))
    if not files or (blame.hunks and not any(place.startswith(files) for place in blame.hunks)):
        return False
    with cloned(repository) as clone:
        return GuiltyChange(clone.folder, blame).is_gone_from(commit)


def without(changes: Sequence[GuiltyChange], test: TestCommit) -> TestCommit:
    """Return a `test` that takes these `changes` out of each commit first."""

    def test_without(commit: str, clean_needed: int | None) -> TestedCommit:
        cured = commit
        for change in changes:
            cured = change.taken_from(cured)
        return replace(test(cured, clean_needed), commit=commit)

    return test_without


def try_cure(clone: Path, commit: str, known: Cure, test: TestCommit) -> Cure:
    """Return whether the `known` hunks of `commit` cure the cause that `test` looks for.

    That takes the runs of two commits. A whole bisection would first have to find them.
    """
    reverts = Reverts(clone, commit, ".")
    cure = Cure(end="none", hunks_in_commit=known.hunks_in_commit)
    try:
        cure.before = test(commit, None).runs
        if cure.before.hits:
            edits = reverts.edits_at([hunk.place for hunk in known.hunks])
            needed = clean_runs_for_a_step(cure.before.rate, 1)
            tested = test(reverts.commit_without(edits), needed)
            cure.reverted = tested.runs
            if tested.mark == "good":
                cure.end, cure.hunks = "found", known.hunks
    except OutOfTime:
        cure.end = "budget"
    return cure
