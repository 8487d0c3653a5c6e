"""Ask git how the commits of a bisection descend from each other."""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from pathlib import Path

from reprise.harness.errors import UserMistake
from reprise.harness.git import git_text


class History:
    """The commits of the repository in `folder`. Methods raise UserMistake if git fails."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    def subject(self, commit: str) -> str:
        """Return the first line of a commit's message."""
        return git_text(self._folder, "log", "-1", "--no-show-signature", "--format=%s", commit)

    def parents(self, commit: str) -> list[str]:
        """Return the parents of a commit, in their order."""
        return git_text(self._folder, "rev-parse", f"{commit}^@").split()

    def between(self, older: list[str], commit: str) -> list[str]:
        """Return `commit` and its ancestors that none of the `older` has, the newest first."""
        return git_text(self._folder, "rev-list", "--topo-order", commit, "--not", *older).split()

    def line(self, first: str, last: str) -> list[str]:
        """Return a way from `first` to `last`, with both. It takes first parents where it can."""
        listed = git_text(
            self._folder, "rev-list", "--parents", "--ancestry-path", f"{first}..{last}"
        )
        parents = {commit: others for commit, *others in map(str.split, listed.splitlines())}
        way = [last]
        while way[-1] != first:
            way.append(next(one for one in parents[way[-1]] if one in parents or one == first))
        return way[::-1]

    def first_parents(self, commit: str) -> list[str]:
        """Return the first parent of `commit`, the first parent of that, and so on."""
        return git_text(self._folder, "rev-list", "--first-parent", commit).split()[1:]

    def forks(self, commit: str, other: str) -> list[str]:
        """Return the newest commits that both descend from. After criss-cross merges these are
        several.
        """
        return git_text(self._folder, "merge-base", "--all", commit, other, allowed=1).split()

    def descends_from(self, commit: str, older: str) -> bool:
        """Return whether `older` is an ancestor of `commit`, and another commit."""
        return older != commit and last_common_commit(self._folder, commit, older) == older

    def edits_of(self, files: Collection[str], first: str, last: str) -> list[str]:
        """Return the commits of the `line` after `first` that change these `files`."""
        line = self.line(first, last)
        options = ("rev-list", "--full-history", f"{first}..{last}", "--")
        listed = git_text(self._folder, "--literal-pathspecs", *options, *files).split()
        return sorted({*listed} & {*line}, key=line.index)

    def reverts_of(self, commit: str, last: str) -> list[str]:
        """Return the commits up to `last` whose message says that they revert `commit`."""
        words = f"--grep=This reverts commit {commit}"
        return git_text(self._folder, "rev-list", words, f"{commit}..{last}").split()


def commit_range(repository: Path, good: str, bad: str) -> tuple[str, str]:
    """Return the commits that the user's two revisions name. Raises UserMistake."""
    first = commit_named(repository, "--good", good)
    last = commit_named(repository, "--bad", bad)
    if first == last or git_text(repository, "merge-base", first, last, allowed=1) != first:
        raise UserMistake(f"--good {good} must be a commit that {bad} descends from")
    return first, last


def last_common_commit(repository: Path, commit: str, other: str) -> str:
    """Return the newest commit that both descend from; ``""`` if the repository has none."""
    with suppress(UserMistake):
        return git_text(repository, "merge-base", commit, other)
    return ""


def commit_named(repository: Path, option: str, revision: str) -> str:
    """Return the commit that the user has given with `option`. Raises UserMistake."""
    arguments = ("rev-parse", "--quiet", "--verify", "--end-of-options", f"{revision}^{{commit}}")
    if commit := git_text(repository, *arguments, allowed=1):
        return commit
    raise UserMistake(
        f"{option} {revision} is no commit of {repository}; "
        "a shallow clone needs git fetch --unshallow"
    )
