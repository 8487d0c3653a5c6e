"""Check that a run depends on its seed only: carry out some runs twice, and compare them."""

from __future__ import annotations

from collections.abc import Callable

from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.search.attempt import Attempt, finish
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.harness.errors import RunFailed


class NotDeterministic(RunFailed):
    """The same seed gave two different runs. No result of the simulator can be trusted until this
    is fixed.
    """


def is_checked(share: float, first: int = 0) -> Callable[[int], bool]:
    """Return a function that selects the attempts to carry out twice: number `first`, and evenly
    the fraction `share` (0 to 1).
    """

    def checked(number: int) -> bool:
        if share <= 0:
            return False
        return number == first or int(number * share) != int((number - 1) * share)

    return checked


def check_determinism(
    attempt: Attempt, first: Finished, interrupt: Callable[[], None] | None = None
) -> Finished:
    """Carry out `attempt` again, and return that run. Raises NotDeterministic with the first
    difference if it is not equal to `first`.
    """
    again = finish(attempt, interrupt)
    before, now = first.results.fingerprint, again.results.fingerprint
    if before == now:
        return again
    problem = f"seed {attempt.scenario.seed} ran twice and gave {before} and {now}"
    searching = subject_of(attempt.scenario.system).searching
    difference = searching.first_difference(attempt.scenario, attempt.recorded, first)
    raise NotDeterministic(f"{problem}; {difference}")
