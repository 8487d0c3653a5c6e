"""Which known bug is behind a symptom, with real git and made-up runs."""

import subprocess

import pytest

from reprise.commands.campaign.bisect.known_cures import GuiltyChange, try_cures, without
from reprise.commands.campaign.bisect.rules import mark_of
from reprise.harness.git import git_text
from reprise.harness.records import bisection
from reprise.harness.records.bisection import Runs
from reprise.harness.records.night_blame import Blame

pytestmark = pytest.mark.slow

SHOWN, CLEAN, MASKED, BROKEN = Runs(hits=8), Runs(clean=9), Runs(masked=6), Runs(error="no build")


@pytest.fixture(scope="module")
def repository(tmp_path_factory):
    """Each commit after the first adds one bug, which is the file a, b or c."""
    folder = tmp_path_factory.mktemp("repository")
    git = ["git", "-C", folder, "-c", "user.name=test", "-c", "user.email=test@localhost"]
    subprocess.run([*git, "init", "-q"], check=True)
    for name in "0abc":
        (folder / name).write_text(f"{name}\n")
        subprocess.run([*git, "add", name], check=True)
        subprocess.run([*git, "commit", "-qm", name], check=True)
    return folder


def changes_in(repository, names):
    commits = {name: git_text(repository, "log", "--format=%H", "--", name) for name in names}
    return [GuiltyChange(repository, Blame(commit=commits[name], subject=name)) for name in names]


def made_up_test(repository, runs_with):
    def run(commit, needed):
        runs = runs_with(git_text(repository, "ls-tree", "--name-only", commit).split())
        mark = mark_of(runs, needed or 1)
        return bisection.TestedCommit(commit=commit, subject="", mark=mark, runs=runs, log="")

    return run


def of_b_behind_a(bugs):
    return SHOWN if "b" in bugs else MASKED if "a" in bugs else CLEAN


def of_either(bugs):
    return SHOWN if "a" in bugs or "b" in bugs else CLEAN


def of_both_together(bugs):
    return SHOWN if "b" in bugs and "c" in bugs else CLEAN


def of_c(bugs):
    return SHOWN if "c" in bugs else CLEAN


def of_b_in_code_that_needs_a(bugs):
    return BROKEN if "a" not in bugs else SHOWN if "b" in bugs else CLEAN


@pytest.mark.parametrize(
    ("runs_with", "known", "guilty", "innocent"),
    [
        (of_b_behind_a, "ab", "b", ""),
        (of_b_behind_a, "b", "", ""),
        (of_either, "ba", "b", ""),
        (of_both_together, "abc", "b", ""),
        (of_c, "ab", "", "ab"),
        (of_c, "c", "c", ""),
        (of_b_in_code_that_needs_a, "ab", "b", ""),
        (lambda _: CLEAN, "ab", "", ""),
    ],
)
def test_a_symptom_goes_to_the_bug_whose_revert_cures_it(
    repository, runs_with, known, guilty, innocent
):
    """Runs that another bug has ended prove nothing, either way."""
    head = git_text(repository, "rev-parse", "HEAD")

    tried = try_cures(head, changes_in(repository, known), made_up_test(repository, runs_with))

    assert (tried.guilty.subject if tried.guilty else "") == guilty
    assert "".join(blame.subject for blame in tried.innocent) == innocent


@pytest.mark.parametrize("runs_with", [of_b_behind_a, of_b_in_code_that_needs_a])
def test_a_commit_is_judged_without_another_bug_unless_it_needs_its_lines(repository, runs_with):
    """The first commit with a bug has none of the other."""
    before_b = git_text(repository, "rev-parse", "HEAD~2")
    test = without(changes_in(repository, "a"), made_up_test(repository, runs_with))

    assert test(before_b, 3).mark == "good"


@pytest.mark.parametrize(("text", "expected"), [("old\n", True), ("bug, tidied\n", False)])
def test_lines_that_were_only_edited_are_not_reverted(tmp_path, text, expected):
    """A new bug would otherwise lose its hunk to any later edit of the same day."""
    git = ["git", "-C", tmp_path, "-c", "user.name=test", "-c", "user.email=test@localhost"]
    subprocess.run([*git, "init", "-q"], check=True)
    for content in ("old\n", "bug\n", text):
        (tmp_path / "file").write_text(content)
        subprocess.run([*git, "add", "file"], check=True)
        subprocess.run([*git, "commit", "-qm", content], check=True)
    guilty, head = git_text(tmp_path, "rev-parse", "HEAD^", "HEAD").split()

    assert GuiltyChange(tmp_path, Blame(commit=guilty)).is_reverted_in(head) is expected
