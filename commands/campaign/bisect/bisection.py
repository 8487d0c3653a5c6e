"""The steps of ``reprise bisect``, which finds the commit that introduced the bug of a failing run:
test both ends of the range, then the commits that git chooses, and then the guilty commit without
some of its hunks.

A rare failure needs many runs for each good commit. So one clean run a step first gives a guess,
and only that is then tested in full. A wrong guess costs time, and decides nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from reprise.commands.campaign.bisect.clone import Clone
from reprise.commands.campaign.bisect.hunks import Edits, smaller_cures
from reprise.commands.campaign.bisect.reverts import Reverts
from reprise.commands.campaign.bisect.rules import (
    clean_runs_for_a_step,
    confidence_in,
    is_worth_a_guess,
)
from reprise.commands.campaign.run.cutting_off import OutOfTime
from reprise.harness.records.bisection import Bisection, Cure, End, Mark, Runs, TestedCommit
from reprise.harness.records.changes import Hunk

TestCommit = Callable[[str, int | None], TestedCommit]
"""Builds a commit and runs it until it has so many clean runs; with None, to measure the rate."""


def bisect(
    clone: Clone, good: str, bad: str, test: TestCommit, likely: Sequence[str] = ()
) -> Bisection:
    """Return what is known when the bisection ends, also by its budget or by Ctrl-C.

    The `likely` commits are tested first, each with its parent.
    """
    result = Bisection()
    try:
        result.end = _narrow(clone, (good, bad), test, result.tested, likely)
    except OutOfTime:
        result.end = "budget"
    except KeyboardInterrupt:
        result.end = "interrupted"
    if result.end in ("not shown", "already there"):
        return result
    candidates = clone.candidates()
    # If the oldest commit could not be tested, only the user's word says that it is good.
    if len(result.tested) > 1 and not _has_good(result.tested):
        candidates.append(good)
    if result.tested:
        result.confidence = confidence_in(result.tested, result.tested[0].runs.rate)
    result.candidates = {commit: clone.subject(commit) for commit in candidates}
    if result.end == "found" and len(candidates) > 1:
        result.end = "skipped"
    elif result.end == "found":
        result.commit = candidates[0]
    return result


def cure_of(commit: str, reverts: Reverts, test: TestCommit, likely: Sequence[Hunk] = ()) -> Cure:
    """Return what is known of the hunks of the guilty `commit`, also if the time ends."""
    cure = Cure(hunks_in_commit=len(reverts.edits))
    runs: dict[Edits, Runs] = {}

    def test_without(clean_needed: int, edits: Edits) -> Mark:
        tested = test(reverts.commit_without(edits), clean_needed)
        runs[edits] = tested.runs
        return tested.mark

    files, locations = {hunk.file for hunk in likely}, {hunk.place for hunk in likely}
    first = tuple(
        edit
        for edit in reverts.edits
        if edit.file in files and reverts.shown(edit).place in locations
    )
    try:
        cure.before = test(commit, None).runs
        if cure.before.hits:
            needed = clean_runs_for_a_step(cure.before.rate, len(reverts.edits))
            if is_worth_a_guess(cure.before, needed):
                first = [(), *smaller_cures(reverts.edits, partial(test_without, 1), first)][-1]
            for edits in smaller_cures(reverts.edits, partial(test_without, needed), first):
                cure.hunks, cure.reverted = [*map(reverts.shown, edits)], runs[edits]
        cure.end = "found" if cure.hunks else "none"
    except OutOfTime:
        cure.end = "budget"
    except KeyboardInterrupt:
        cure.end = "interrupted"
    return cure


def _narrow(
    clone: Clone,
    ends: tuple[str, str],
    test: TestCommit,
    tested: list[TestedCommit],
    likely: Sequence[str],
) -> End:
    """Add to `tested` until git has no further commit to test."""
    good, bad = ends
    tested.append(first := test(bad, None))
    if first.mark != "bad":
        return "not shown"
    clean_needed = clean_runs_for_a_step(first.runs.rate, len(clone.candidates()))
    if is_worth_a_guess(first.runs, clean_needed):
        try:
            _steps(clone, good, lambda commit: test(commit, 1), [first], likely)
            likely = clone.candidates()[:1]
        finally:
            clone.begin(good, bad)
    return _steps(clone, good, lambda commit: test(commit, clean_needed), tested, likely)


def _steps(
    clone: Clone,
    good: str,
    test: Callable[[str], TestedCommit],
    tested: list[TestedCommit],
    likely: Sequence[str],
) -> End:
    def is_open(commit: str) -> bool:
        """Once git has found the commit, it leaves its last suggestion as it was."""
        return commit not in [result.commit for result in tested] and commit in clone.candidates()

    def try_commit(commit: str) -> None:
        tested.append(test(commit))
        clone.mark(commit, tested[-1].mark)

    for suspect in (suspect for suspect in likely if suspect in clone.candidates()):
        for commit in filter(is_open, (suspect, clone.parent(suspect))):
            try_commit(commit)
    if not _has_good(tested):
        tested.append(test(good))
        if tested[-1].mark == "bad":
            return "already there"
    while is_open(commit := clone.next_commit()):
        try_commit(commit)
    return "found"


def _has_good(tested: Sequence[TestedCommit]) -> bool:
    return any(result.mark == "good" for result in tested)
