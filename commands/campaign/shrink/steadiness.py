"""Find out whether a simulated failure shows sooner with other seeds before or after shrinking.

Shrinking keeps what fails with one seed, and writes down the time of each operation. The result may
need a coincidence that the load of the whole run brings about again and again. An edit of the
program acts like another seed, so bisections and proofs of a fix then repeat the whole run.
"""

from __future__ import annotations

import time
from contextlib import closing
from typing import Final

from msgspec.structs import replace

from reprise.commands.campaign.shrink.further_seeds import further_seeds
from reprise.commands.campaign.shrink.seed_count import other_seeds
from reprise.harness.records.failure_cause import Cause
from reprise.harness.records.shrunk import FailureRate
from reprise.harness.scenario import Scenario

_HITS: Final = 5
"""The whole run is repeated until it has failed so often."""


def is_steady(rate: FailureRate) -> bool:
    """Return whether a shrunk run fails so often that no other could save much time."""
    return rate.failed >= _HITS and 2 * rate.failed >= rate.runs


def is_whole_run_steadier(whole: FailureRate, shrunk: FailureRate, *, is_complete: bool) -> bool:
    """Decide by the runs that each has had in the same time.

    A run that is shrunk completely meets fewer other bugs, so it may fail half as often.
    """
    return whole.failed > 2 * shrunk.failed if is_complete else whole.failed >= shrunk.failed


def rates_in_equal_time(
    whole: Scenario, shrunk: Scenario, cause: Cause, *, budget_s: float, jobs: int
) -> tuple[FailureRate, FailureRate]:
    """Run both scenarios with other seeds, for `budget_s` at most."""
    began_s = time.monotonic()
    of_whole = _rate(whole, cause, jobs, budget_s / 2)
    return of_whole, _rate(shrunk, cause, jobs, time.monotonic() - began_s)


def _rate(scenario: Scenario, cause: Cause, jobs: int, budget_s: float) -> FailureRate:
    rate, end_s = FailureRate(0, 0), time.monotonic() + budget_s
    lenient = replace(scenario, must_strike=False)
    seeds = further_seeds(lenient, cause, seeds=other_seeds(scenario), jobs=jobs, end_s=end_s)
    with closing(seeds):
        for _, outcome in seeds:
            rate = FailureRate(rate.failed + (outcome == "alike"), rate.runs + 1)
            if rate.failed == _HITS:
                break
    return rate
