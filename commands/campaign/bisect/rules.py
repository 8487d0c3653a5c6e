"""When the runs of a commit say enough about it, and how sure a bisection is. Pure.

One run that shows the cause proves a commit bad. No number of runs proves it good, so the chance of
a wrong answer is shared out among the steps of the bisection.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final, Literal

import msgspec

from harness.records.confidence import CONFIDENCE, chance_of_missing, clean_runs_needed
from harness.records.failure_cause import Cause
from harness.records.fix_evidence import MAY_BE_HIDDEN, NO_FAULTS, NO_RULE, UNPROVEN, Lack
from harness.records.shrunk import FailureRate

Mark = Literal["good", "bad", "skip"]
"""The words of ``git bisect``."""

RATE_HITS: Final = 8
RATE_RUNS_MAX: Final = 60
"""The rate is measured until the cause has shown so often, or for so many runs."""
_WASTED_MIN: Final = 6
_WASTED_PER_CLEAN_RUN: Final = 4
"""A commit is skipped when so many runs, and so many more for each clean one, have told nothing.
Both are multiplied by `Runs.runs_per_useful_run` of the bad commit.
"""


class Runs(msgspec.Struct, kw_only=True):
    """What the runs of one commit have shown."""

    hits: int = 0
    clean: int = 0
    with_fewer_faults: int = 0
    """They passed, but lacked a fault or a crash point of the failure."""
    without_rule: int = 0
    """They passed, but did not evaluate the rule that the failure broke."""
    masked: int = 0
    """They failed for another cause, which may hide the one that is looked for."""
    other_causes: list[Cause] = []
    similar: str = ""
    """One of these that may be the same bug in other words; see `similar_cause`."""
    unknown: int = 0
    error: str = ""
    """Why there are no further runs."""
    by_own_harness: bool = False
    """Of the reference cluster: whether today's harness could not run this commit."""

    @property
    def rate(self) -> FailureRate:
        """The rate of the cause among the runs that could have shown it."""
        return FailureRate(self.hits, self.hits + self.clean)

    @property
    def total(self) -> int:
        """The number of runs."""
        return self.hits + self.clean + self.wasted

    @property
    def wasted(self) -> int:
        """The number of runs that say nothing about the cause."""
        return self.with_fewer_faults + self.without_rule + self.masked + self.unknown

    @property
    def runs_per_useful_run(self) -> float:
        """The ratio of all runs to those that could have shown the cause."""
        return self.total / (self.hits + self.clean) if self.hits else 1.0

    def add(self, lack: Lack | None) -> None:
        """Count a run that has not failed, which is clean only if it lacks no evidence."""
        self.unknown += lack == UNPROVEN
        self.masked += lack == MAY_BE_HIDDEN
        self.clean += lack is None
        self.with_fewer_faults += lack == NO_FAULTS
        self.without_rule += lack == NO_RULE


class TestedCommit(msgspec.Struct, frozen=True, kw_only=True):
    """One step of a bisection. `log` has the output of its build and its runs."""

    commit: str
    subject: str
    mark: Mark
    runs: Runs
    log: str


def is_rate_measured(runs: Runs) -> bool:
    """Return whether the bad commit needs no further run."""
    return runs.hits >= RATE_HITS or runs.total >= RATE_RUNS_MAX


def clean_runs_for_a_step(rate: FailureRate, commits: int) -> int:
    """Return how many clean runs make a commit good, in a bisection of so many `commits`."""
    steps = commits.bit_length() + 1  # the commit that the user calls good is tested too
    return clean_runs_needed(rate.failed, rate.runs, 1 - (1 - CONFIDENCE) / steps)


def similar_cause(cause: Cause, others: Sequence[Cause], distinct: Collection[Cause]) -> str:
    """Return one of `others` that may be `cause` before its message or function was renamed.

    The `distinct` causes show beside it in one program, so they are other bugs.
    """
    similar = (one for one in others if one.checker == cause.checker and one not in distinct)
    return next((one.words for one in similar), "")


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
    good = [one.runs for one in tested if one.mark == "good"]
    if not good:
        return None
    doubts = [chance_of_missing(rate.failed, rate.runs, runs.clean) for runs in good]
    return max(0.0, 1 - sum(doubts))
