"""The greedy loop that all three shrinkers share: go from a failing scenario to the first smaller
one that fails too, until none does. It may also end by its budget or by Ctrl-C. Runs nothing
itself.

They differ in what they make smaller, and in how they find out that a candidate still fails:
`exact` and `simulated` by one run, `statistical` by several.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sized
from typing import Literal, TypeVar

from reprise.commands.campaign.run.cutting_off import OutOfTime
from reprise.harness.errors import UserMistake

Failing = TypeVar("Failing")
Candidate = TypeVar("Candidate")

ShrinkEnding = Literal["complete", "late", "interrupted"]
"""How shrinking ended: nothing more can be left out, the budget is used up, or the user interrupted
it.
"""


class CannotShrink(UserMistake):
    """The run has no failure, or does not fail again when its schedule is written down exactly."""


def descend(
    failing: Failing,
    smaller: Callable[[Failing], Iterable[Candidate]],
    first_failing: Callable[[Iterable[Candidate]], Failing | None],
) -> Failing:
    """Go from `failing` to the first of its `smaller` versions that fails, until none does."""
    while (step := first_failing(smaller(failing))) is not None:
        failing = step
    return failing


def how_it_ends(shrink: Callable[[], object], found: Sized) -> ShrinkEnding:
    """Call `shrink`, which adds to `found` whatever has failed again, and return how it has ended.

    Without any such result, a used budget raises CannotShrink and an interruption is passed on.
    """
    try:
        shrink()
    except OutOfTime:
        if not len(found):
            raise CannotShrink(
                "the budget ended before the run had failed once more; use a longer --budget"
            ) from None
        return "late"
    except KeyboardInterrupt:
        if not len(found):
            raise
        return "interrupted"
    return "complete"
