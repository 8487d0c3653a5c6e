"""The change that a guard tests: all that the checkout has beyond its merge base, as one commit.

So a bisection has nothing to narrow down, and finds hunks with the line numbers of today's files,
committed or not. No branch leads to that commit, and git deletes it in time.
"""

from __future__ import annotations

from pathlib import Path
from typing import NamedTuple

from reprise.cluster.systems.secrets_around import secrets_around
from reprise.commands.campaign.bisect.clone import top_of
from reprise.commands.campaign.bisect.history import History, commit_named, last_common_commit
from reprise.commands.campaign.project.commits import commit_in, commit_of_files, distrust_of
from reprise.harness.errors import UserMistake
from reprise.harness.git import git_text
from reprise.harness.records.night_evidence import Commit


class Change(NamedTuple):
    """The commit `whole` has the files of `head` with their edits, and `base` as its parent."""

    repository: Path
    base: Commit
    head: Commit
    whole: str

    def touches(self, file: Path) -> bool:
        """Return whether it has changed `file`."""
        if not (file := file.resolve()).is_relative_to(self.repository):
            return False
        ends = (self.base.id, self.whole)
        return bool(git_text(self.repository, "diff-tree", "-r", *ends, "--", str(file)))


def change_since(base: str, plan: Path) -> Change:
    """Return that of the repository with `plan`, or else of the current one. Raises UserMistake."""
    repository = top_of(plan.parent) or top_of(Path.cwd())
    if repository is None:
        raise UserMistake(
            distrust_of([plan.parent, Path.cwd()])
            or "guard compares two commits; run it in the git checkout of your program"
        )
    mask = secrets_around(plan.parent).mask()
    head = commit_in(repository).masked(mask)
    merge_base = last_common_commit(repository, commit_named(repository, "--base", base), "HEAD")
    if not merge_base:
        raise UserMistake(
            f"--base {base} has no commit in common with HEAD; "
            "a shallow clone needs git fetch --unshallow"
        )
    first = Commit(merge_base, History(repository).subject(merge_base)).masked(mask)
    return Change(repository, first, head, commit_of_files(repository, merge_base))
