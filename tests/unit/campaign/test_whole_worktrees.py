"""The worktree of a bug is whole or absent, and private."""

import subprocess
import sys
from pathlib import Path

import pytest

from reprise.commands.campaign.named_bugs.whole_worktree import worktrees_of
from reprise.commands.campaign.project.commits import commit_of_files
from reprise.harness.git import NOBODY, git_bytes, git_text

pytestmark = pytest.mark.slow

KILLED = """
import os, sys
from pathlib import Path
from reprise.commands.campaign.named_bugs.whole_worktree import worktrees_of

with worktrees_of(Path(sys.argv[1])) as worktrees, worktrees.adding("other", Path(), "@", "@"):
    os.kill(os.getpid(), 9)
"""


@pytest.fixture
def repository(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    (folder := tmp_path / "checkout").mkdir()
    (folder / "source").write_text("committed")
    for words in (["init"], ["add", "-A"], ["commit", "-m", "Begin"]):
        git_bytes(folder, *words, variables=NOBODY)
    return folder


def add(repository, inner=Path(), files="HEAD"):
    with worktrees_of(repository) as worktrees, worktrees.adding("bug", inner, "HEAD", files):
        assert not (worktrees.folder / "bug").exists() or inner.name
    return worktrees.folder / "bug" / inner


def listed(repository):
    return [line.split()[0] for line in git_text(repository, "worktree", "list").splitlines()[1:]]


def test_an_interrupted_worktree_leaves_nothing(repository):
    """Git does not list it either."""
    with worktrees_of(repository) as worktrees:
        with pytest.raises(KeyboardInterrupt), worktrees.adding("bug", Path(), "HEAD", "HEAD"):
            raise KeyboardInterrupt

        assert ([*worktrees.folder.iterdir()], listed(repository)) == ([], [])


def test_the_next_worktree_removes_what_a_kill_has_left(repository):
    """That was the worktree of another bug."""
    assert subprocess.call([sys.executable, "-c", KILLED, repository]) == -9

    top = add(repository)

    assert ([*top.parent.iterdir()], listed(repository)) == ([top], [str(top)])


@pytest.mark.parametrize("inner", [Path(), Path("checkout")])
def test_git_can_remove_a_worktree_and_it_can_be_made_again(repository, inner):
    """Only its owner can reach it."""
    git_text(repository, "worktree", "remove", "--force", str(add(repository, inner)))

    top = add(repository, inner)

    assert (listed(repository), git_text(top, "status", "--porcelain")) == ([str(top)], "")
    assert any(not folder.stat().st_mode & 0o077 for folder in top.parents[:3])


def test_a_worktree_has_the_edits_that_ran_as_uncommitted(repository):
    """The user has edited the file again since."""
    (repository / "source").write_text("ran")
    edited = commit_of_files(repository, "HEAD")
    (repository / "source").write_text("later")

    top = add(repository, files=edited)

    assert (top / "source").read_text() == "ran"
    assert git_text(top, "status", "--porcelain") == "M  source"
