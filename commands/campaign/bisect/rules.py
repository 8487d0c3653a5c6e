"""The statistics of a bisection: how many runs of a commit are enough to call it good or bad, and
how sure the result is. Pure.

One run that shows the cause proves a commit bad. No number of runs proves it good, so the chance of
a wrong answer is shared out among the steps of the bisection.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final

from reprise.harness.records.bisection import Mark, Runs, TestedCommit
from reprise.harness.records.confidence import CONFIDENCE, chance_of_missing, clean_runs_needed
from reprise.harness.records.failure_cause import Cause
from reprise.harness.records.shrunk import FailureRate

RATE_HITS: Final = 8
FEWER_HITS: Final = 5
"""The rate is measured until the cause has shown so often. Fewer hits do if no run has missed it,
or after `RUNS_WITHOUT_HIT` runs.
"""
RUNS_WITHOUT_HIT: Final = 60
RATE_RUNS_MAX: Final = 300
"""A rate of one hit is so uncertain that each good commit would need more runs than these."""
_FEW_RUNS: Final = 5
_WASTED_MIN: Final = 6
_WASTED_PER_CLEAN_RUN: Final = 4
"""A commit is skipped when so many runs, and so many more for each clean one, have told nothing.
Both are multiplied by `Runs.runs_per_useful_run` of the bad commit.
"""


def is_rate_measured(runs: Runs) -> bool:
    """Return whether the bad commit needs no further run."""
    if runs.error or not runs.hits:
        return bool(runs.error) or runs.total >= RUNS_WITHOUT_HIT
    do_fewer = runs.hits == runs.total or runs.total >= RUNS_WITHOUT_HIT
    return runs.hits >= (FEWER_HITS if do_fewer else RATE_HITS) or runs.total >= RATE_RUNS_MAX


def clean_runs_for_a_step(rate: FailureRate, commits: int) -> int:
    """Return how many clean runs make a commit good, in a bisection of so many `commits`."""
    steps = commits.bit_length() + 1  # the commit that the user calls good is tested too
    return clean_runs_needed(rate.failed, rate.runs, 1 - (1 - CONFIDENCE) / steps)


def is_worth_a_guess(of_bad_commit: Runs, clean_needed: int) -> bool:
    """Return whether a good commit needs so many runs that a first pass with fewer saves time."""
    return clean_needed * of_bad_commit.runs_per_useful_run > _FEW_RUNS


def similar_cause(cause: Cause, others: Sequence[Cause], distinct: Collection[Cause]) -> str:
    """Return one of `others` that may be `cause` before its message or function was renamed.

    The `distinct` causes show beside it in one program, so they are other bugs.
    """
    similar = (
        other for other in others if other.checker == cause.checker and other not in distinct
    )
    return next((other.words for other in similar), "")


def mark_of(runs: Runs, clean_needed: int, runs_per_useful_run: float = 1.0) -> Mark | None:
    """Return what a commit is; None while it needs further runs.

    If most runs of the bad commit miss the crash point too, that is no sign of a changed program.
    """
    if runs.hits:
        return "bad"
    if runs.clean >= clean_needed:
        return "skip" if runs.similar else "good"
    wasted_max = runs_per_useful_run * (_WASTED_MIN + _WASTED_PER_CLEAN_RUN * runs.clean)
    return "skip" if runs.error or runs.wasted >= wasted_max else None


def confidence_in(tested: Sequence[TestedCommit], rate: FailureRate) -> float | None:
    """Return a lower bound for the chance that no commit with the cause was taken for good."""
    good = [result.runs for result in tested if result.mark == "good"]
    if not good:
        return None
    doubts = [chance_of_missing(rate.failed, rate.runs, runs.clean) for runs in good]
    return max(0.0, 1 - sum(doubts))
