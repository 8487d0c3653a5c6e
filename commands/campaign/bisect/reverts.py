"""Read the hunks of the commit that a bisection has blamed, and make commits in the temporary clone
that revert some of them. Testing these commits shows which hunks introduced the bug.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from itertools import groupby
from pathlib import Path
from typing import Final, NamedTuple

from reprise.commands.campaign.bisect.hunks import Edit, Edits, edits_in, lines_of, reverted
from reprise.harness.git import NOBODY, GitFailed, git_bytes
from reprise.harness.records.changes import Hunk, hunk_between

_OF_FILES: Final = ("100644", "100755")
"""The modes of what has lines."""


class _Change(NamedTuple):
    """The modes and objects of a file in the parent and in the commit."""

    old_mode: str
    new_mode: str
    old: str
    new: str


class Reverts:
    """The `edits` of `commit` below `folder`, against its first parent. A rename itself is none.

    Methods raise UserMistake if git fails.
    """

    def __init__(self, clone: Path, commit: str, folder: str) -> None:
        self._clone, self._commit = clone, commit
        self._changes: dict[str, _Change] = {}
        options = ("-r", "-z", "--find-renames", "--ignore-submodules=none")
        arguments = ("diff-tree", *options, f"{commit}^", commit, "--", folder)
        fields = iter(self._git(*arguments).split("\0")[:-1])
        for head in fields:
            *change, status = head.removeprefix(":").split()
            names = [next(fields) for _ in range(2 if status.startswith("R") else 1)]
            self._changes[names[-1]] = _Change(*change)
        self.edits: Edits = tuple(edit for file in self._changes for edit in self._edits_of(file))

    def commit_without(self, edits: Edits) -> str:
        """Return a new commit in which these edits are reverted."""
        self._git("read-tree", self._commit)
        for file, group in groupby(edits, lambda edit: edit.file):
            change, own = self._changes[file], [*group]
            mode, blob = change.old_mode, change.old
            if not own[0].is_whole_file:
                content = reverted(self._content(change.old), self._content(change.new), own)
                mode = change.new_mode
                blob = self._git("hash-object", "-w", "--stdin", stdin=content)
            # The mode of a file that the parent lacks is 0, which removes it.
            entry = f"{mode} {blob}\t{file}\0".encode(errors="surrogateescape")
            self._git("update-index", "-z", "--index-info", stdin=entry)
        return self._commit_on(self._commit, edits)

    def later_commit_without(self, later: str, edits: Edits) -> str:
        """Return a new commit like `later`, in which these edits are reverted.

        That is `later` itself if it has reverted them, and ``""`` if it has changed their lines.
        """
        options = ("-p", "--binary", "--full-index", self._commit, self.commit_without(edits))
        patch = git_bytes(self._clone, "diff-tree", *options)
        self._git("read-tree", later)
        try:
            self._git("apply", "--cached", "--3way", "--whitespace=nowarn", stdin=patch)
        except GitFailed:
            return ""
        is_same = self._git("write-tree") == self._git("rev-parse", f"{later}^{{tree}}")
        return later if is_same else self._commit_on(later, edits)

    def edits_at(self, places: Collection[str]) -> Edits:
        """Return the edits whose `Hunk.place` is one of `places`."""
        near = (edit for edit in self.edits if any(place.startswith(edit.file) for place in places))
        return tuple(edit for edit in near if self.shown(edit).place in places)

    def shown(self, edit: Edit) -> Hunk:
        """Return an edit with its lines."""
        change = self._changes[edit.file]
        old, new = ([] if edit.is_whole_file else self._lines(blob) for blob in change[2:])
        file = edit.file.encode(errors="surrogateescape").decode(errors="replace")
        return hunk_between(file, self._commit, (old, edit.old), (new, edit.new))

    def _commit_on(self, parent: str, edits: Edits) -> str:
        message = f"without {len(edits)} of the {len(self.edits)} hunks of {self._commit[:12]}"
        tree = self._git("write-tree")
        return self._git("commit-tree", "--no-gpg-sign", "-p", parent, "-m", message, tree)

    def _edits_of(self, file: str) -> Sequence[Edit]:
        change = self._changes[file]
        if change.old == change.new and change.old_mode == change.new_mode:
            return ()
        if change.old_mode not in _OF_FILES or change.new_mode not in _OF_FILES:
            return [Edit(file)]
        options = ("--no-ext-diff", "--no-textconv", "--no-color", "--inter-hunk-context=0")
        diff = git_bytes(self._clone, "diff", *options, "--unified=0", change.old, change.new)
        return edits_in(file, diff) or [Edit(file)]

    def _lines(self, blob: str) -> list[str]:
        return [line.decode(errors="replace").rstrip() for line in lines_of(self._content(blob))]

    def _content(self, blob: str) -> bytes:
        return git_bytes(self._clone, "cat-file", "blob", blob)

    def _git(self, *arguments: str, stdin: bytes = b"") -> str:
        """The clone's own index belongs to the commit that is checked out."""
        variables = {**NOBODY, "GIT_INDEX_FILE": str(self._clone / ".git" / "reverts.index")}
        output = git_bytes(self._clone, *arguments, stdin=stdin, variables=variables)
        return output.decode(errors="surrogateescape").removesuffix("\n")
