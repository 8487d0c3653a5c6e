"""The stored result of ``reprise bisect``, which finds the commit that has introduced a bug. Data
only.

Each tested commit gets several runs, since the bug (the *cause*) may show only in some. A run is a
*hit* if it shows the bug, and *clean* if it could have and did not. `Cure` has the fewest hunks of
the guilty commit whose revert removes the bug.
"""

from __future__ import annotations

from typing import Literal

import msgspec

from reprise.harness.checkers.signature import Cause
from reprise.harness.records.changes import Hunk
from reprise.harness.records.fix_evidence import MAY_BE_HIDDEN, NO_FAULTS, NO_RULE, UNPROVEN, Lack
from reprise.harness.records.shrunk import FailureRate

Mark = Literal["good", "bad", "skip"]
"""The words of ``git bisect``."""
End = Literal["found", "skipped", "not shown", "already there", "budget", "interrupted"]


class Runs(msgspec.Struct, kw_only=True):
    """What the runs of one commit have shown."""

    hits: int = 0
    clean: int = 0
    at_neighbours: int = 0
    """So many of the clean ones lacked a crash point of the failure, and passed at those nearby."""
    with_other_causes: int = 0
    """So many of the clean ones failed only for other causes that the reproducer has too."""
    with_fewer_faults: int = 0
    """They passed, but lacked a fault or a crash point of the failure."""
    without_rule: int = 0
    """They passed, but did not evaluate the rule that the failure broke."""
    masked: int = 0
    """They failed for another cause, which may hide the one that is looked for."""
    other_causes: list[Cause] = []
    similar: str = ""
    """One of these that may be the same bug in other words."""
    unknown: int = 0
    cut_offs: int = 0
    """How often the time has ended before one more run was made."""
    error: str = ""
    """Why there are no further runs."""
    is_installed: bool = False
    """Whether its build has written a file outside the checkout that the failure has used."""
    by_own_harness: bool = False
    """Of the reference cluster: whether today's harness could not run this commit."""

    @property
    def rate(self) -> FailureRate:
        """The rate of the cause. A run with another cause counts as a miss, because it would be a
        clean one in a commit that has only this bug.
        """
        return FailureRate(self.hits, self.hits + self.clean + self.masked)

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

    @property
    def have_passed(self) -> bool:
        """Whether some have passed and none has failed, even if they prove little."""
        return self.total > self.unknown and not (self.hits or self.other_causes or self.error)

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


class Cure(msgspec.Struct, kw_only=True):
    """The fewest `hunks` of the guilty commit whose revert was shown to cure the cause."""

    end: Literal["found", "none", "budget", "interrupted"] = "interrupted"
    hunks: list[Hunk] = []
    hunks_in_commit: int = 0
    before: Runs = msgspec.field(default_factory=Runs)
    """The runs of the guilty commit, or those of `tested_at`."""
    reverted: Runs = msgspec.field(default_factory=Runs)
    """Those without `hunks`."""
    tested_at: str = ""
    """The later commit at which they were reverted, if they were known from another cause."""


class Bisection(msgspec.Struct, kw_only=True):
    """The result, as ``--json`` prints it."""

    end: End = "interrupted"
    commit: str | None = None
    """The first commit with the cause, if it was found."""
    candidates: dict[str, str] = {}
    """Each commit that may be the first -> its subject."""
    confidence: float | None = None
    tested: list[TestedCommit] = []
    cure: Cure | None = None
    """If the hunks of `commit` were asked for."""
    good: str = ""
    """The commit from which it has started. A night goes further back if the given one fails."""
    oldest_bad: str = ""
    """If the given good commit shows the cause: the oldest commit on the way back that does."""
    obstacle: str = ""
    """Why no commit is named, if `end` does not tell it."""

    @property
    def guilty_hunks(self) -> list[Hunk]:
        """Those of `cure`, once no fewer of them are enough."""
        return self.cure.hunks if self.cure and self.cure.end == "found" else []
