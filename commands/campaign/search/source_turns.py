"""Ask the sources of a search for runs (*attempts*) in the order of the policy, and keep the
account of the time that each has used. Pure.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from math import inf
from typing import Generic, TypeVar

from reprise.commands.campaign.judge.run_record import CauseAndAcceptance
from reprise.commands.campaign.search.attempt import Attempt
from reprise.commands.campaign.search.attempt_result import AttemptResult
from reprise.commands.campaign.search.policy import KNOWN_BUG_FACTOR, SHARES, Claim, Work, in_turn
from reprise.commands.campaign.search.sources.source import WAIT, Source

_Source = TypeVar("_Source", bound=Source)


def always(_claim: Claim) -> bool:
    """Let every claim start."""
    return True


class SourceTurns(Generic[_Source]):
    """Gives `sources` their turns. An attempt costs what was claimed for it, until it has ended.

    If the turns must be `repeatable`, it costs that for good: measured times differ between
    machines, and arrive in an order that depends on the number of jobs.
    """

    def __init__(self, sources: Sequence[_Source], *, repeatable: bool) -> None:
        self.sources, self._is_repeatable = sources, repeatable
        self._used = dict.fromkeys(sources, 0.0)
        self._level = 0.0
        """The most that a source had used when it got its turn."""
        self._under_way: dict[int, tuple[Attempt, _Source, Claim]] = {}
        """By the identity of the attempt, which is kept so that no other can have the same."""
        self._known: set[CauseAndAcceptance] = set()

    def next_attempt(
        self, left_s: float = inf, can_start: Callable[[Claim], bool] = always
    ) -> Attempt | None:
        """Return the next attempt, whose load may last `left_s`; None if there is none for now.

        If the source in turn cannot start, the others wait too. Short runs would otherwise keep the
        machine so busy that no long one ever begins.
        """
        claims = {source: claim for source in self.sources if (claim := source.claim(left_s))}
        for source in self._used.keys() - claims.keys():  # an idle source saves up no time
            self._used[source] = max(self._used[source], self._level)
        for source in in_turn(claims, self._used):
            claim = claims[source]
            answer = source.next_attempt(left_s) if can_start(claim) else WAIT
            if isinstance(answer, Attempt):
                self._under_way[id(answer)] = answer, source, claim
                self._level = max(self._level, self._used[source])
                self._charge(source, claim, claim.cost_s)
                return answer
            if answer == WAIT:
                break
        return None

    def source_of(self, attempt: Attempt) -> _Source:
        """Return the source of an attempt that is under way."""
        return self._under_way[id(attempt)][1]

    def end(self, attempt: Attempt, tries: Sequence[AttemptResult], took_s: float) -> None:
        """Take all tries of an attempt that `next_attempt` has returned."""
        _, source, claim = self._under_way.pop(id(attempt))
        record = tries[-1].record
        is_known_bug = record.outcome in ("failed", "masked") and self._known >= record.seen
        self._known |= record.seen
        if not self._is_repeatable:
            has_goal = attempt.has_goal or claim.work is Work.FIRST_SEEDS
            factor = KNOWN_BUG_FACTOR if is_known_bug and not has_goal else 1
            self._charge(source, claim, factor * took_s - claim.cost_s)
        source.end(tries)

    def _charge(self, source: _Source, claim: Claim, seconds: float) -> None:
        self._used[source] += seconds / SHARES[claim.work]
