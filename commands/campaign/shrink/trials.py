"""The bookkeeping for shrinking a failure in real time, where runs are not deterministic: decide
which smaller scenario runs next, and which one is the result. A `Tally` counts the runs of one
scenario. Pure.

One failure proves little, so a smaller scenario is taken only if it `Tally.is_reliable`. Every run
of a scenario counts towards its proof. One that passes twice is given up, and the search goes on
from the scenario before it.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from statistics import fmean
from typing import Final

import msgspec

from reprise.commands.campaign.shrink.smaller_scenarios import size_of, smaller_scenarios
from reprise.harness.scenario import Scenario

IN_A_ROW: Final = 3
"""Failures without a miss that a smaller scenario needs; two more for a miss. A scenario that fails
in half of its runs passes this once in six times, one that fails in 95 % nine times in ten.
"""

PROOF, PROOF_MIN = 10, 5
"""Runs of the result, and how many are enough if the budget is short."""

START_S: Final = 3.0
"""How much longer than its load a run takes, until one was measured."""


def is_proved(failed: int, runs: int) -> bool:
    """Return whether `failed` of `runs` are enough: one of ten may pass, and none of fewer."""
    return runs >= PROOF_MIN and runs - failed <= runs // PROOF


class Tally(msgspec.Struct, eq=False):
    """The runs of one scenario: those that have `failed` alike, have `missed`, or are `running`."""

    scenario: Scenario
    failed: int = 0
    missed: int = 0
    running: int = 0
    was_taken: bool = False
    """Whether it has been the smallest scenario."""

    @property
    def runs(self) -> int:
        """Those that have ended."""
        return self.failed + self.missed

    @property
    def begun(self) -> int:
        """Those that have ended or are running."""
        return self.runs + self.running

    @property
    def is_reliable(self) -> bool:
        """Whether it has failed often enough to be shrunk further."""
        return not self.is_refused and self.failed >= IN_A_ROW + 2 * self.missed

    @property
    def is_refused(self) -> bool:
        """Whether it is given up. A run that passes may end before one that began with it fails."""
        return self.missed > (1 if self.failed or self.running or self.was_taken else 0)


class ShrinkTrials:
    """What the runs have shown so far. `guesses` are tried first, and the first one is expected to
    fail. An `earlier` result is shrunk further.
    """

    def __init__(
        self, original: Scenario, guesses: Sequence[Scenario], earlier: Scenario | None = None
    ) -> None:
        self.tallies: list[Tally] = []
        self.original = self._tally(original)
        self._guesses = [self._tally(guess) for guess in guesses if guess != original]
        self._taken: list[Tally] = []
        self._smaller: dict[Tally, list[Tally]] = {}
        self._more_s: dict[bool, list[float]] = {True: [], False: []}
        """How much longer than its load each run took, by whether it has failed alike."""
        self._at_once = 1
        """The most runs that were under way at the same time."""
        if earlier is not None:
            self._take(self._tally(earlier))

    @property
    def smallest(self) -> Tally:
        """The smallest scenario that was taken and is not given up."""
        return next(
            (tally for tally in reversed(self._taken) if not tally.is_refused), self.original
        )

    def undecided(self) -> list[Tally]:
        """Return the smaller versions of `smallest` that may yet be taken, the best first."""
        if (smallest := self.smallest) not in self._smaller:
            smaller = map(self._tally, smaller_scenarios(smallest.scenario))
            guesses = self._guesses if smallest is self.original else []
            self._smaller[smallest] = [*dict.fromkeys([*guesses, *smaller])]
        return [
            tally for tally in self._smaller[smallest] if not (tally.is_refused or tally.was_taken)
        ]

    def begin(self, left_s: float) -> Tally | None:
        """Return the scenario of which a run begins now; None if none is of use in `left_s`."""
        wanted = self._wanted(left_s)
        tally = next((tally for tally in wanted if self._shortest_s(tally) <= left_s), None)
        if tally is not None:
            tally.running += 1
            self._at_once = max(self._at_once, sum(tally.running for tally in self.tallies))
        return tally

    def end(self, tally: Tally, alike: bool | None, took_s: float = 0.0) -> None:  # noqa: FBT001 - an outcome
        """Note whether a run has failed `alike`; None if it has no verdict."""
        tally.running -= 1
        if alike is not None:
            tally.failed += alike
            tally.missed += not alike
            self._more_s[alike].append(max(0.0, took_s - tally.scenario.time_limit_s))
        while taken := next((tally for tally in self.undecided() if tally.is_reliable), None):
            self._take(taken)

    def is_waiting(self) -> bool:
        """Return whether a run is under way whose outcome still matters."""
        open_tallies = [
            tally for tally in (*self._taken, *self.undecided()) if not tally.is_refused
        ]
        return any(tally.running for tally in (self.smallest, *open_tallies))

    def is_exhausted(self) -> bool:
        """Return whether every smaller scenario was tried and given up."""
        return not self.undecided() and not self._is_smaller(self.smallest)

    def result(self) -> Tally | None:
        """Return the smallest scenario that `is_proved`. Without one, return the best that has
        failed: the smallest that was taken, one that might have been, or one that was given up.
        """
        taken = self._taken[::-1]
        undecided = sorted(self.undecided(), key=lambda tally: tally.missed - tally.failed)
        proved = [tally for tally in taken if is_proved(tally.failed, tally.runs)]
        ranked = [*proved, self.smallest, *undecided, *taken]
        return next((tally for tally in ranked if tally.failed and self._is_smaller(tally)), None)

    def run_s(self, tally: Tally) -> float:
        """Return how long a run is expected to take. One that fails may wait much longer."""
        more_s = self._more_s[True] or self._more_s[False] or [START_S]
        return tally.scenario.time_limit_s + fmean(more_s)

    def needed_s(self) -> float:
        """Return a time that is enough to try what is `undecided`, and to prove a result."""
        runs_s = [self.run_s(tally) for tally in self.undecided() or [self.smallest]]
        return (sum(runs_s) + PROOF * max(runs_s)) / self._at_once + max(runs_s)

    def _wanted(self, left_s: float) -> Iterator[Tally]:
        """Yield what to run, the most useful first: smaller scenarios for whose proof there is
        time, the proof of the smallest so far, and then any smaller scenario.
        """
        smallest, undecided = self.smallest, self.undecided()
        if self._is_smaller(smallest):
            spare_s = left_s - self._proof_s(smallest)
            yield from self._to_try(
                [tally for tally in undecided if self._proof_s(tally) <= spare_s]
            )
            if smallest.begun < PROOF:
                yield smallest
        yield from self._to_try(undecided)

    def _to_try(self, candidates: Sequence[Tally]) -> Iterator[Tally]:
        """Yield those that lack a run. Most pass, so each gets only one until it has failed."""
        for candidate in candidates:
            if candidate.failed or candidate in self._guesses[:1]:
                if candidate.begun < PROOF_MIN + candidate.missed:
                    yield candidate
                if candidate.running:  # once it is taken, runs of the others are of no use
                    return
            elif not candidate.begun:
                yield candidate

    def _proof_s(self, tally: Tally) -> float:
        """Return how long the runs take that it lacks for the shortest proof."""
        lacking = max(0, (PROOF if tally.missed else PROOF_MIN) - tally.begun)
        return math.ceil(lacking / self._at_once) * self.run_s(tally)

    def _shortest_s(self, tally: Tally) -> float:
        """Return the time in which a run may be over. One that is late is merely cut off."""
        more_s = self._more_s[True] + ([] if tally.failed else self._more_s[False])
        return tally.scenario.time_limit_s + min(more_s, default=START_S)

    def _is_smaller(self, tally: Tally) -> bool:
        if tally.scenario.drawn.states:  # its test needs a rate, even if no stage can be left out
            return True
        return size_of(tally.scenario) != size_of(self.original.scenario)

    def _take(self, tally: Tally) -> None:
        tally.was_taken = True
        self._taken.append(tally)

    def _tally(self, scenario: Scenario) -> Tally:
        tally = next((tally for tally in self.tallies if tally.scenario == scenario), None)
        if tally is None:
            self.tallies.append(tally := Tally(scenario))
        return tally
