"""A guilty commit is narrowed to its hunks, and only a revert that was run is named."""

import subprocess

import pytest

from reprise.commands.campaign.bisect.bisection import cure_of
from reprise.commands.campaign.bisect.hunks import Edit, smaller_cures
from reprise.commands.campaign.bisect.reverts import Reverts
from reprise.commands.campaign.reference.wrong_step import Visit, last_visit
from reprise.commands.campaign.run.cutting_off import OutOfTime
from reprise.harness.records import bisection
from reprise.harness.records.bisection import Cure, Runs
from reprise.harness.records.changes import Hunk, hunk_between, lines_today
from reprise.reports.bisection_text import cure_sentence

EDITS = tuple(Edit("f", range(at, at + 1), range(at, at + 1)) for at in range(0, 120, 10))


def fewest(guilty, together=(), likely=()):
    """A revert cures if it has all `guilty` hunks, and builds with all or none of `together`."""
    tried = []

    def test(edits):
        tried.append(numbers := {EDITS.index(edit) for edit in edits})
        if 0 < len(numbers & {*together}) < len(together):
            return "skip"
        return "good" if numbers >= {*guilty} else "bad"

    cures = [*smaller_cures(EDITS, test, tuple(EDITS[number] for number in likely))]
    return [EDITS.index(edit) for edit in cures[-1]] if cures else None, tried


@pytest.mark.parametrize("guilty", range(len(EDITS)))
def test_one_hunk_of_twelve_is_found_in_a_few_steps(guilty):
    """Each step halves them."""
    found, tried = fewest([guilty])

    assert found == [guilty]
    assert len(tried) <= 8


@pytest.mark.parametrize(
    ("guilty", "together", "found"),
    [([5], [5, 6], [5, 6]), ([3], [5, 6], [3]), ([11], [0, 11], [0, 11]), ([1, 9], [], [1, 9])],
)
def test_a_hunk_stays_with_those_that_it_needs(guilty, together, found):
    """Without them it does not build, or the bug remains."""
    assert fewest(guilty, together)[0] == found


def test_no_hunk_is_named_if_no_revert_cures():
    """The bug may lie in a part of the commit that has no hunks, such as a rename."""
    assert fewest([99])[0] is None


def test_the_hunk_of_another_cause_is_tried_first_but_not_believed():
    """If it cures, that is the only step."""
    assert fewest([7], likely=[7]) == ([7], [{7}])
    assert fewest([2], likely=[7])[0] == [2]


HISTORY = r"""
    commit() { git add -A; git -c user.name=a -c user.email=a@b commit -qm "$1"; }
    git init -q; git config diff.noprefix true; git config diff.interHunkContext 99
    printf 'def f():\n    a = 1\n    b = 2\n    c = 3\n    d = 4\n    return 5' > 'café x.py'
    seq 100 > old-name; seq 300 400 > only-moved; echo gone > gone
    printf '\0a' > binary; touch tool
    commit parent
    printf 'import os\ndef f():\n    a = 1\n    c = 3\n    d = 4\n    return 6\n' > 'café x.py'
    sed 's/^50$/fifty/' old-name > new-name; rm old-name gone; mv only-moved moved
    printf '\0b' > binary; echo new > new; chmod +x tool; ln -s new link
    commit guilty
"""


@pytest.fixture(scope="module")
def repository(tmp_path_factory):
    folder = tmp_path_factory.mktemp("repository")
    subprocess.run(["sh", "-ec", HISTORY], cwd=folder, check=True)
    return folder


def git(folder, *words):
    return subprocess.check_output(["git", *words], cwd=folder, text=True)


@pytest.mark.slow
def test_without_all_hunks_only_the_renames_are_left(repository):
    """Whole files count as one hunk: new, deleted and binary ones, links and modes."""
    reverts = Reverts(repository, "HEAD", ".")

    commit = reverts.commit_without(reverts.edits)

    left = git(repository, "diff", "-M100%", "--name-status", "HEAD^", commit).split()
    assert left == ["R100", "only-moved", "moved", "R100", "old-name", "new-name"]
    assert [reverts.shown(edit).place for edit in reverts.edits] == [
        *("binary", "café x.py:1", "café x.py:4", "café x.py:6"),
        *("gone", "link", "new", "new-name:50", "tool"),
    ]
    assert commit == reverts.commit_without(reverts.edits), "the next night must know its runs"


@pytest.mark.slow
def test_one_hunk_is_reverted_and_the_others_stay(repository):
    """The user's settings of git join no hunks."""
    reverts = Reverts(repository, "HEAD", "café x.py")

    commit = reverts.commit_without(reverts.edits[1:2])

    text = git(repository, "show", f"{commit}:café x.py")
    assert text == "import os\ndef f():\n    a = 1\n    b = 2\n    c = 3\n    d = 4\n    return 6\n"
    hunk = reverts.shown(reverts.edits[1])
    assert (hunk.function, [line.text for line in hunk.lines if line.sign != " "]) == (
        "f",
        ["    b = 2"],
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("tests", "words"),
    [
        (99, "The commit fails in 8 of 10 runs; with this hunk reverted, in 0 of 4."),
        (3, "The search for the hunk has not ended; 2 hunks to go."),
    ],
)
def test_the_claim_has_the_runs_that_were_made(repository, tests, words):
    """What is left when the time ends is not called guilty."""
    left = iter(range(tests))

    def test(commit, needed):
        if next(left, None) is None:
            raise OutOfTime
        is_bad = "return 6" in git(repository, "show", f"{commit}:café x.py")
        runs = Runs(hits=8, clean=2) if is_bad else Runs(clean=needed)
        mark = "bad" if is_bad else "good"
        return bisection.TestedCommit(commit=commit, subject="", mark=mark, runs=runs, log="")

    cure = cure_of("HEAD", Reverts(repository, "HEAD", "café x.py"), test)

    assert cure_sentence(cure) == words
    named = [hunk.place for hunk in bisection.Bisection(cure=cure).guilty_hunks]
    assert named == (["café x.py:6"] if tests == 99 else [])


def test_the_claim_counts_the_runs_that_it_leaves_out():
    """It also says how many clean runs have failed for something else."""
    before, reverted = (
        Runs(hits=5, clean=9, masked=2),
        Runs(clean=7, with_other_causes=3, unknown=1),
    )
    hunk = Hunk(file="a.py", function="", commit="", lines=(), more_lines=0, is_executed=True)

    sentence = cure_sentence(Cure(end="found", hunks=[hunk], before=before, reverted=reverted))

    assert sentence == (
        "The commit fails in 5 of 14 runs; with this hunk reverted, in 0 of 7. "
        "Of these, 3 still failed for another cause. Not counted: 3 runs that proved nothing."
    )


@pytest.mark.parametrize(
    ("added", "today", "lines"),
    [
        (range(2, 3), "a b c d", {3}),
        (range(2, 3), "new a b c d", {4}),
        (range(2, 3), "new a b renamed d", {4}),
        (range(2, 3), "a b d", set()),
        (range(2, 2), "new a b c d", {3, 4}),
    ],
)
def test_a_guilty_hunk_is_found_again_after_later_edits(added, today, lines):
    """The lines beside a removed one stand for it."""
    hunk = hunk_between("f", "", (["x"], range(1)), ([*"abcd"], added))

    assert lines_today(hunk, "a\nb\nc\nd", today.replace(" ", "\n")) == lines


def test_the_debugger_prefers_the_last_visit_of_the_node_that_goes_wrong():
    """Later visits do not count."""
    visits = [Visit("n1", 1), Visit("n1", 4), Visit("n2", 5), Visit("n1", 9)]

    assert last_visit(visits, 7, "n1") == 1
    assert last_visit(visits, 7, "n3") == 2
    assert last_visit(visits, 7, "n3", only="n3") is None
    assert last_visit(visits, 0, "n1") is None
