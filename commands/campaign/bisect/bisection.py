"""The steps of ``reprise bisect``, which finds the commit that introduced the bug of a failing run:
test the bad commit, then narrow the range down to the guilty one, and then test that without some
of its hunks.

A rare failure needs many runs for each good commit. So one clean run a step first gives a guess,
and only that is then tested in full. A wrong guess costs time, and decides nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from reprise.commands.campaign.bisect.history import History
from reprise.commands.campaign.bisect.hunks import Edits, smaller_cures
from reprise.commands.campaign.bisect.narrowing import Narrowing
from reprise.commands.campaign.bisect.reverts import Reverts
from reprise.commands.campaign.bisect.rules import (
    clean_runs_for_a_step,
    confidence_in,
    is_worth_a_guess,
)
from reprise.commands.campaign.run.cutting_off import OutOfTime
from reprise.harness.records.bisection import Bisection, Cure, Mark, Runs, TestedCommit
from reprise.harness.records.changes import Hunk

TestCommit = Callable[[str, int | None], TestedCommit]
"""Builds a commit and runs it until it has so many clean runs; with None, to measure the rate."""


def bisect(
    history: History,
    ends: tuple[str, str],
    test: TestCommit,
    likely: Sequence[str] = (),
    older: Sequence[str] | None = None,
    *,
    checks_rate: bool = False,
) -> Bisection:
    """Return what is known when the bisection ends, also by its budget or by Ctrl-C.

    `ends` are the good commit and the bad one. See `Narrowing` for `likely` and `older`.

    The cause may be rarer in old commits, as when a later bug has the same symptom. So a bisection
    that `checks_rate` measures it again in the commit that it has found, and adds missing runs.
    """
    good, bad = ends
    result = Bisection()
    narrowing = Narrowing(history, ends, likely, older)

    def mark(clean_needed: int, commit: str) -> Mark:
        tested = test(commit, clean_needed)
        result.tested[1:] = [*(old for old in result.tested[1:] if old.commit != commit), tested]
        return tested.mark

    try:
        result.tested.append(first := test(bad, None))
        if first.mark != "bad":
            return Bisection(end="not shown", tested=result.tested)
        commits = len(history.between([good], bad))
        needed = clean_runs_for_a_step(first.runs.rate, commits)
        if is_worth_a_guess(first.runs, needed):
            guess = Narrowing(history, ends, likely, older)
            guess.run(lambda commit: test(commit, 1).mark)
            narrowing = Narrowing(history, ends, guess.first_bad, older)
        result.end = narrowing.run(partial(mark, needed))
        while checks_rate and result.end == "found":
            there = test(narrowing.candidates()[0], None).runs
            if not there.hits or clean_runs_for_a_step(there.rate, commits) <= needed:
                break
            needed = clean_runs_for_a_step(there.rate, commits)
            narrowing = Narrowing(history, ends, narrowing.first_bad, older)
            result.end = narrowing.run(partial(mark, needed))
    except OutOfTime:
        result.end = "budget"
    except KeyboardInterrupt:
        result.end = "interrupted"
    result.good, result.oldest_bad = narrowing.good, narrowing.oldest_bad
    result.candidates = {commit: history.subject(commit) for commit in narrowing.candidates()}
    result.obstacle = narrowing.obstacle
    if result.tested and result.candidates:
        result.confidence = confidence_in(result.tested, result.tested[0].runs.rate)
    if result.end == "found":
        [result.commit] = result.candidates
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
