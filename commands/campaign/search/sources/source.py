"""The protocol between a search and the sources of its runs (*attempts*). Pure."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence
from typing import Final, Literal

from reprise.commands.campaign.judge.goals import Goals
from reprise.commands.campaign.judge.tally import Tally
from reprise.commands.campaign.search.attempt import Attempt
from reprise.commands.campaign.search.attempt_result import AttemptResult
from reprise.commands.campaign.search.policy import Claim

WAIT: Final = "wait"
"""A source needs a result first, and no other source may have its worker meanwhile."""
Answer = Attempt | Literal["wait"] | None


class Source(ABC):
    """Has attempts of one kind. `left_s` is how long the load of a further run may last.

    In a simulated search, claims and attempts must not depend on which other attempts have ended,
    or the number of jobs would change the seeds. A source that needs a result answers `WAIT`.
    """

    @abstractmethod
    def claim(self, left_s: float) -> Claim | None:
        """Return what it would do with a worker; None if it has nothing for now."""

    @abstractmethod
    def next_attempt(self, left_s: float) -> Answer:
        """Return the attempt for its last claim. None passes the worker on to the next source."""

    def end(self, tries: Sequence[AttemptResult]) -> None:  # noqa: B027 - most need not
        """Take the tries of one of its own attempts, as soon as the last has ended."""

    def learn(self, result: AttemptResult) -> None:  # noqa: B027 - nor this
        """Take a seed of any source, when it counts."""

    def add_goals(self, goals: Goals, tally: Tally) -> Goals:
        """Return `goals` with what it asks of these attempts before the search passes."""
        return goals
