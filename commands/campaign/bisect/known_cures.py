"""Use the hunks that a bisection has found for one cause: to test whether their revert cures
another cause too, whether a later commit still has them, and to look for a bug behind them.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import msgspec
from msgspec.structs import replace

from reprise.commands.campaign.bisect.bisection import TestCommit
from reprise.commands.campaign.bisect.clone import cloned
from reprise.commands.campaign.bisect.reverts import Reverts
from reprise.commands.campaign.bisect.rules import clean_runs_for_a_step
from reprise.harness.git import git_text
from reprise.harness.records.bisection import Runs, TestedCommit
from reprise.harness.records.night_blame import Blame


class GuiltyChange:
    """The hunks of a `blame` in a `clone`; without known hunks, all of its commit."""

    def __init__(self, clone: Path, blame: Blame) -> None:
        self._reverts = reverts = Reverts(clone, blame.commit, ".")
        self._edits = reverts.edits_at(blame.hunks) if blame.hunks else reverts.edits
        self.blame = blame

    def taken_from(self, commit: str) -> str:
        """Return a commit like `commit` without this change; `commit` itself if it lacks that."""
        return self._reverts.later_commit_without(commit, self._edits) or commit

    def is_reverted_in(self, commit: str) -> bool:
        """Return whether `commit` has the lines from before this change."""
        return self._reverts.later_commit_without(commit, self._edits) == commit

    def is_gone_from(self, commit: str) -> bool:
        """Return whether `commit` has reverted or rewritten it.

        A change of just some lines of a whole commit says nothing, since most of them are harmless.
        """
        without = self._reverts.later_commit_without(commit, self._edits)
        return without == commit or (not without and bool(self.blame.hunks))

    def removals_among(self, commits: Sequence[str]) -> list[str]:
        """Return those of the later `commits` with which it has gone, the last one first."""
        is_gone = [False, *map(self.is_gone_from, commits)]
        return [commit for at, commit in enumerate(commits) if is_gone[at + 1] > is_gone[at]][::-1]


def is_gone(repository: Path, blame: Blame, commit: str) -> bool:
    """Return `GuiltyChange.is_gone_from` for the user's `repository`. Raises UserMistake."""
    changed = git_text(repository, "diff-tree", "-r", "-z", "--name-only", blame.commit, commit)
    files = tuple(filter(None, changed.split("\0")))
    if not files or (blame.hunks and not any(place.startswith(files) for place in blame.hunks)):
        return False
    with cloned(repository) as clone:
        return GuiltyChange(clone.folder, blame).is_gone_from(commit)


def is_reverted(repository: Path, blame: Blame, commit: str) -> bool:
    """Return whether `commit` has the lines from before `blame` again. Raises UserMistake."""
    with cloned(repository) as clone:
        return GuiltyChange(clone.folder, blame).is_reverted_in(commit)


def without(changes: Sequence[GuiltyChange], test: TestCommit) -> TestCommit:
    """Return a `test` that takes these `changes` out of each commit first.

    Later code may need their lines. So a commit that cannot be judged without them is tested as it
    is.
    """

    def test_without(commit: str, clean_needed: int | None) -> TestedCommit:
        cured = taken_from(commit, changes)
        tested = test(cured, clean_needed)
        if tested.mark == "skip" and cured != commit:
            tested = test(commit, clean_needed)
        return replace(tested, commit=commit)

    return test_without


class TriedCures(msgspec.Struct, kw_only=True):
    """What the reverts of known bugs have shown about one cause."""

    guilty: Blame | None = None
    """The bug whose revert cures it. The runs `before` and after that revert prove it."""
    before: Runs = msgspec.field(default_factory=Runs)
    reverted: Runs = msgspec.field(default_factory=Runs)
    innocent: list[Blame] = []
    """The bugs without which it still shows."""


def try_cures(commit: str, changes: Sequence[GuiltyChange], test: TestCommit) -> TriedCures:
    """Find out which of the `changes` gives `commit` the cause that `test` looks for. The likeliest
    comes first. Raises OutOfTime.

    All of them are reverted at once, since each may end the runs before another's symptom shows.
    If that cures the cause, they are put back one at a time: a single failure then names the guilty
    one, whereas it takes many clean runs to clear one.
    """
    as_it_is = test(commit, None).runs
    if not as_it_is.hits:
        return TriedCures()
    clean_needed = clean_runs_for_a_step(as_it_is.rate, len(changes))

    def test_without(reverted: Sequence[GuiltyChange]) -> TestedCommit:
        return test(taken_from(commit, reverted), clean_needed)

    without_all = test_without(changes)
    if without_all.mark == "bad":
        return TriedCures(innocent=[change.blame for change in changes])
    if without_all.mark == "good" and len(changes) > 1:
        for change in changes:
            alone = test_without([other for other in changes if other is not change])
            if alone.mark == "bad":
                return TriedCures(guilty=change.blame, before=alone.runs, reverted=without_all.runs)
    # It needs several of them together, or the commit does not run without one.
    innocent = []
    for change in changes:
        without_one = test_without([change])
        if without_one.mark == "good":
            return TriedCures(guilty=change.blame, before=as_it_is, reverted=without_one.runs)
        if without_one.mark == "bad":
            innocent.append(change.blame)
    return TriedCures(innocent=innocent)


def taken_from(commit: str, changes: Sequence[GuiltyChange]) -> str:
    """Return a commit like `commit` without these `changes`.

    Their order is fixed, so that the same changes give the same commit, whose runs are kept.
    """
    for change in sorted(changes, key=lambda change: (change.blame.commit, change.blame.hunks)):
        commit = change.taken_from(commit)
    return commit
